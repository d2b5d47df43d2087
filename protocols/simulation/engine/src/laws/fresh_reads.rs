//! R13, R14 (Raft's thesis §6.4), M8 (Multi-Paxos): a read sees every entry that any replica knew to be committed when the read
//! was requested. This holds for reads confirmed by a round of messages and for reads under a lease.

use std::collections::HashMap;

use qlab_kernel::{Index, Protocol, SessionId};

use super::{ObservedBurst, Verdict, broken};
use crate::process::Done;

/// The last index that any replica had committed when each query was first sent.
#[derive(Debug)]
pub struct FreshReads {
    law: &'static str,
    floors: HashMap<(SessionId, u64), Index>,
}

impl FreshReads {
    /// `law` is the name to report if the law is broken.
    pub fn new(law: &'static str) -> Self {
        Self { law, floors: HashMap::new() }
    }

    /// A query is sent while entries up to `committed` are committed.
    pub fn asked(&mut self, session: SessionId, sequence: u64, committed: Index) {
        self.floors.entry((session, sequence)).or_insert(committed);
    }

    /// Checks the queries that a burst has answered.
    pub fn check<P: Protocol>(&self, burst: &ObservedBurst<'_, P>) -> Verdict {
        for done in &burst.output.done {
            let Done::Queried { index, queries } = done else { continue };
            for query in queries {
                let floor = self.floors.get(query).copied().unwrap_or_default();
                if *index < floor {
                    let node = burst.node;
                    let what =
                        format!("a read at {node} sees up to {index}, but {floor} was committed before");
                    return broken(self.law, what);
                }
            }
        }
        Ok(())
    }
}

//! Maelstrom's workloads without keys, for a program that speaks its protocol.
//!
//! The load generator only says when a read or a write is due. A workload's `Ledger` makes the request, and judges each answer as it
//! arrives. So no answer is kept, although a read may return a whole set. To add a workload, write a file like `echo.rs`, and list it below.

mod broadcast;
mod clients;
mod echo;
mod g_counter;
mod g_set;
mod pn_counter;
mod unique_ids;

use std::fmt;
use std::io::{self, Read, Write};
use std::time::Duration;

use qlab_gossip::kv::objects::ObjectKind;
use qlab_products::maelstrom::floor::acknowledge;
use qlab_report::Verdict;
use serde_json::Value;

pub use self::clients::{Clients, ObjectClients};

static KINDS: &[&Kind] =
    &[&echo::KIND, &unique_ids::KIND, &g_set::KIND, &broadcast::KIND, &g_counter::KIND, &pn_counter::KIND];

/// One of the workloads.
#[derive(Debug)]
struct Kind {
    name: &'static str,
    /// What may follow the name and a colon. The first one is the default.
    variants: &'static [&'static str],
    /// The verdict on correct nodes. With [`Verdict::Converged`] they have a state, which the request `read` returns.
    verdict: Verdict,
    /// The ledger of a measurement.
    ledger: fn(&Program) -> Box<dyn Ledger>,
    /// A single node that only answers: the fields of its answer to a request. Its state begins as null.
    floor: fn(state: &mut Value, request: &Value) -> Value,
}

/// The requests of one measurement, and what their answers have shown. An error is a violation, as the rest of a sentence that begins with
/// the node which has answered.
trait Ledger: Send {
    /// The request that each node gets after `init`.
    fn greeting(&self) -> Option<Value> {
        None
    }

    /// The body of the next write. Writes are numbered from 0, and none is sent twice.
    fn write(&mut self, number: usize, sent_ns: u64) -> Value;

    /// A write was acknowledged with this body. One that is neither acknowledged nor refused may take effect at any time.
    fn acknowledged(&mut self, number: usize, call: Call, body: &Value) -> Result<(), String>;

    /// A node has said that a write has no effect.
    fn refused(&mut self, _number: usize) -> Result<(), String> {
        Ok(())
    }

    /// A read was answered with this body.
    fn read(&mut self, _call: Call, _body: &Value) -> Result<(), String> {
        Ok(())
    }

    /// A sentence on what is still wrong with the last read of each node; `None` if they have converged.
    fn difference(&self) -> Option<String> {
        None
    }

    /// For each acknowledged write whose way can be seen: when it was sent, and the last time at which it was not on all nodes.
    fn spread_ns(&self) -> Vec<(u64, u64)> {
        Vec::new()
    }
}

/// A request that was answered. The times count from the start of the nodes, and enclose its effect.
#[derive(Clone, Copy, Debug)]
struct Call {
    node: usize,
    sent_ns: u64,
    answered_ns: u64,
}

/// A workload and its variant, as a plan names them: `echo`, `broadcast:line`.
#[derive(Clone, Copy, Debug)]
pub struct Requests {
    kind: &'static Kind,
    variant: Option<&'static str>,
}

impl Requests {
    /// The names of all.
    pub fn names() -> impl Iterator<Item = &'static str> {
        KINDS.iter().map(|kind| kind.name)
    }

    /// `None` if no workload has this name. The error names its variants.
    pub fn find(text: &str) -> Result<Option<Self>, String> {
        let (name, variant) =
            text.split_once(':').map_or((text, None), |(name, variant)| (name, Some(variant)));
        let Some(kind) = KINDS.iter().find(|kind| kind.name == name) else { return Ok(None) };
        let known = |variant| {
            let advice = match kind.variants {
                [] => format!("write {name}"),
                variants => format!("choose one of {}", variants.join(", ")),
            };
            let found = kind.variants.iter().copied().find(|known| *known == variant);
            found.ok_or_else(|| format!("the workload {name} has no variant {variant:?}: {advice}"))
        };
        Ok(Some(Self { kind, variant: variant.map(known).transpose()? }))
    }

    /// The verdict on correct nodes.
    pub fn verdict(self) -> Verdict {
        self.kind.verdict
    }

    /// Whether nodes have a state that can be read.
    pub fn has_reads(self) -> bool {
        self.kind.verdict == Verdict::Converged
    }

    /// The data type of the built-in gossip that can take these requests.
    pub fn object_kind(self) -> Option<ObjectKind> {
        let kinds = [(&g_set::KIND, ObjectKind::GrowSet), (&g_counter::KIND, ObjectKind::GCounter)];
        kinds.into_iter().find(|(kind, _)| kind.name == self.kind.name).map(|(_, object)| object)
    }

    /// Runs the node that only answers, until its input ends.
    pub fn serve_floor(self, input: &mut dyn Read, output: &mut dyn Write) -> io::Result<()> {
        let mut state = Value::Null;
        acknowledge(input, output, &mut |request| (self.kind.floor)(&mut state, request))
    }

    fn variant(self) -> &'static str {
        self.variant.or(self.kind.variants.first().copied()).unwrap_or_default()
    }
}

impl PartialEq for Requests {
    fn eq(&self, other: &Self) -> bool {
        (self.kind.name, self.variant) == (other.kind.name, other.variant)
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.name)?;
        self.variant.map_or(Ok(()), |variant| write!(f, ":{variant}"))
    }
}

/// The workload.
#[derive(Clone, Debug)]
pub struct Program {
    /// Which one it is.
    pub requests: Requests,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// The time without requests between the load and the last reads.
    pub quiet: Duration,
    /// Whether faults kill nodes. One that restarts may have to learn again what others had told it.
    pub has_restarts: bool,
}

#[cfg(test)]
mod testing {
    use super::*;

    /// The ledger of a workload for nodes `n0`, `n1`, …
    pub(super) fn ledger(name: &str, nodes: usize, has_restarts: bool) -> Box<dyn Ledger> {
        let requests = Requests::find(name).unwrap().unwrap();
        let nodes = (0..nodes).map(|node| qlab_products::maelstrom::Names::default().of(node)).collect();
        (requests.kind.ledger)(&Program { requests, nodes, quiet: Duration::ZERO, has_restarts })
    }

    /// A call that takes 5 ns.
    pub(super) const fn call(node: usize, sent_ns: u64) -> Call {
        Call { node, sent_ns, answered_ns: sent_ns + 5 }
    }

    #[test]
    fn every_workload_passes_its_own_floor() {
        for kind in KINDS {
            let (mut ledger, mut state) = (ledger(kind.name, 1, false), Value::Null);
            for number in 0..100 {
                let (now_ns, read) = (20 * number as u64, serde_json::json!({ "type": "read" }));
                let answer = (kind.floor)(&mut state, &ledger.write(number, now_ns));
                assert_eq!(ledger.acknowledged(number, call(0, now_ns), &answer), Ok(()), "{}", kind.name);
                if kind.verdict == Verdict::Converged {
                    assert_ne!(ledger.difference(), None, "{}: the last read lacks a write", kind.name);
                    assert_eq!(ledger.read(call(0, now_ns + 10), &(kind.floor)(&mut state, &read)), Ok(()));
                }
                assert_eq!(ledger.difference(), None, "{}", kind.name);
            }
        }
    }
}

//! The check of [Maelstrom's workloads without keys](qlab_workloads::program).
//!
//! After the load the nodes get no request for a while, and then each is read once, as in Maelstrom. There is no earlier or second read,
//! because a read can move a node forward: it would repair what the check is to find. So the time until nodes converge is not known.

use std::sync::Arc;
use std::time::Duration;

use qlab_loadgen::run::Outcome;
use qlab_report::format::numbers::nanoseconds;
pub use qlab_workloads::program::{Clients, Program, Requests};

use super::verdict::Judgement;
use super::{Check, Findings, LastReads, Replicas, Setting, Workload};
use crate::common::clock::{Stopwatch, wait};

/// Longest time for which the wait before the last reads ignores an interrupt.
const INTERRUPT_CHECK: Duration = Duration::from_millis(100);

impl Workload for Program {
    fn last_reads(&self) -> LastReads {
        if self.requests.has_reads() {
            LastReads::EveryNode { after: self.quiet }
        } else {
            LastReads::Nothing
        }
    }

    fn check(&self, _: Setting) -> anyhow::Result<Box<dyn Check>> {
        Ok(Box::new(Checked { program: self.clone(), clients: Arc::new(Clients::new(self)) }))
    }
}

struct Checked {
    program: Program,
    clients: Arc<Clients>,
}

impl Checked {
    /// Leaves the nodes alone for their quiet time, and judges one read of each.
    fn read_last(&self, replicas: &mut dyn Replicas, judgement: &mut Judgement) -> anyhow::Result<()> {
        let (quiet, waited) = (self.program.quiet, Stopwatch::start());
        while waited.elapsed() < quiet && !replicas.is_interrupted() {
            wait(INTERRUPT_CHECK.min(quiet));
        }
        let Some(reads) = replicas.read_all()? else {
            judgement.mark_incomplete("the nodes were not seen to be equal");
            return Ok(());
        };
        let unread = self.program.nodes.iter().zip(reads).find_map(|(node, read)| Some((node, read.err()?)));
        if let Some((node, failure)) = unread {
            judgement.mark_incomplete(&format!("node {node} has not answered its last read: {failure}"));
        } else if let Some(how) = self.clients.difference() {
            judgement.violate(&format!("{quiet:?} after the load, {how}"));
        }
        Ok(())
    }
}

impl Check for Checked {
    fn clients(&self) -> Option<Arc<Clients>> {
        Some(self.clients.clone())
    }

    fn finish(
        self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings> {
        let (requests, window) = (self.program.requests, outcome.recorder.span());
        let mut findings = Findings::from(Judgement::of(requests.verdict(), self.clients.answers()));
        let read_interval_ns = self.clients.read_interval_ns();
        if requests.has_reads() {
            findings.freshness.promise = Some("eventual".to_owned());
            if self.clients.violation().is_none() {
                self.read_last(replicas, &mut findings.judgement)?;
            }
        }
        if let Some(how) = self.clients.violation() {
            findings.judgement.violate(&how);
        }
        if let Some(interval_ns) = read_interval_ns.filter(|_| findings.judgement.verdict.holds()) {
            findings.visible_ns = self.clients.visible_ns(window);
            findings.remark = findings.visible_ns.as_ref().filter(|_| self.program.nodes.len() > 1).map(|times| {
                let [median, longest, interval] =
                    [times.value_at_quantile(0.5), times.max(), interval_ns].map(|ns| nanoseconds(ns as f64));
                format!(
                    "a value was acknowledged and on all nodes after {median} at the median and {longest} at most. These are lower bounds: the load \
                     reads a node about every {interval}"
                )
            });
        }
        Ok(findings)
    }
}

#[cfg(test)]
mod tests {
    use qlab_loadgen::recorder::Recorder;
    use qlab_loadgen::window::Window;
    use qlab_report::Verdict;

    use super::*;

    #[test]
    fn each_node_is_read_once_after_its_quiet_time() {
        /// A node that notes when it is read.
        struct Node(Arc<Clients>, Stopwatch, Vec<Duration>);

        impl Replicas for Node {
            fn statuses(&mut self) -> anyhow::Result<Vec<Vec<qlab_host::control::Status>>> {
                Ok(Vec::new())
            }

            fn read_all(
                &mut self,
            ) -> anyhow::Result<Option<Vec<Result<(), qlab_products::client::Failure>>>> {
                self.0.enter_read(0, 0, &Ok(serde_json::json!({ "value": 0 })));
                self.2.push(self.1.elapsed());
                Ok(Some(vec![Ok(())]))
            }
        }

        let (requests, quiet) = (Requests::find("g-counter").unwrap().unwrap(), Duration::from_millis(30));
        let program = Program { requests, nodes: vec!["n0".into()], quiet, has_restarts: false };
        let check = program.check(Setting { generators: 1, is_one_host: true }).unwrap();
        let mut node = Node(check.clients().unwrap(), Stopwatch::start(), Vec::new());
        let findings = check.finish(&mut Outcome::empty(Recorder::new(Window::NONE, 1)), &mut node).unwrap();
        assert_eq!(findings.judgement.verdict, Verdict::Converged);
        assert!(matches!(node.2[..], [at] if at >= quiet), "{:?}", node.2);
    }
}

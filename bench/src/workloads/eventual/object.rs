//! A set or counter of the built-in gossip, judged by [the rules for programs](qlab_workloads::program).
//!
//! Replicas report hashes of their objects. So once they are equal, one last read stands for all of them.

use std::sync::Arc;

use qlab_causality::context::version_of;
use qlab_gossip::kv::objects::ObjectKind;
use qlab_loadgen::object::Object;
use qlab_loadgen::run::Outcome;
use qlab_report::Verdict;
use qlab_system::Eventual;
use qlab_workloads::program::{ObjectClients, Program};

use super::EventualStore;
use super::convergence::{Comparison, Settlement};
use crate::workloads::verdict::Judgement;
use crate::workloads::{Check, Findings, LastReads, Probing, Replicas, Setting, Settling, Workload};

/// The workload.
pub(crate) struct ReplicatedObject {
    pub(crate) program: Program,
    pub(crate) kind: ObjectKind,
    /// The promise of the store that holds the object.
    pub(crate) store: Eventual,
}

impl Workload for ReplicatedObject {
    fn last_reads(&self) -> LastReads {
        EventualStore(self.store).last_reads()
    }

    fn check(&self, _: Setting) -> anyhow::Result<Box<dyn Check>> {
        let object = Arc::new(ObjectClients::new(&self.program, self.kind));
        Ok(Box::new(Checked { object, settlement: Settlement::new(self.store), drained_ns: 0 }))
    }

    fn probe(&self) -> Option<Probing> {
        Some(Probing::Spread(Eventual { last_writer_wins: false, version_of, ..self.store }))
    }
}

struct Checked {
    object: Arc<ObjectClients>,
    settlement: Settlement,
    /// When the load ended.
    drained_ns: u64,
}

impl Check for Checked {
    fn object(&self) -> Option<Arc<dyn Object>> {
        Some(self.object.clone())
    }

    fn settle(&mut self, replicas: &mut dyn Replicas, drained_ns: u64) -> anyhow::Result<Settling> {
        self.drained_ns = drained_ns;
        self.settlement.settle(replicas, drained_ns)
    }

    fn finish(self: Box<Self>, outcome: &mut Outcome, _: &mut dyn Replicas) -> anyhow::Result<Findings> {
        let mut judgement = Judgement::of(Verdict::Converged, self.object.clients.answers());
        match &self.settlement.comparison {
            Comparison::Stuck(difference) => judgement.violate(difference),
            Comparison::Unknown(why) => judgement.mark_incomplete(why),
            Comparison::Equal { .. } if outcome.verified && !self.object.was_read_since(self.drained_ns) => {
                judgement.mark_incomplete("the last read has not returned the object");
            }
            Comparison::Equal { .. }
                if outcome.verified
                    && let Some(how) = self.object.difference() =>
            {
                judgement.violate(&format!("after the load, {how}"));
            }
            // If the last read is missing, the caller says so.
            Comparison::Equal { .. } => {}
        }
        if let Some(how) = self.object.clients.violation() {
            judgement.violate(&how);
        }
        let mut findings = Findings::from(judgement);
        findings.freshness.promise = Some("eventual (no lost update)".to_owned());
        Ok(findings)
    }
}

#[cfg(test)]
mod tests {
    use qlab_host::control::{ContentStatus, Status};
    use qlab_loadgen::recorder::Recorder;
    use qlab_loadgen::window::Window;
    use qlab_products::client::Failure;

    use super::*;
    use crate::plan::tests::plan;

    struct EqualReplicas;

    impl Replicas for EqualReplicas {
        fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
            let content = Some(ContentStatus { ranges: vec![(0, 7)], in_transit: 0 });
            Ok(vec![vec![Status { content, ..Status::default() }; 3]])
        }

        fn read_all(&mut self) -> anyhow::Result<Option<Vec<Result<(), Failure>>>> {
            Ok(None)
        }
    }

    /// The verdict if two adds are acknowledged, and the last read returns what `answer` makes of their values.
    fn verdict(workload: &str, answer: fn([u64; 2]) -> Vec<u64>) -> Verdict {
        verdict_of_load_until(0, workload, answer)
    }

    /// The same if the load ends at this time. The only read is sent at time zero.
    fn verdict_of_load_until(drained_ns: u64, workload: &str, answer: fn([u64; 2]) -> Vec<u64>) -> Verdict {
        let point = &plan(&format!("system = 'gossip'\nworkload = '{workload}'")).unwrap().points[0];
        let mut check = point.workload().check(Setting { generators: 1, is_one_host: true }).unwrap();
        let object = check.object().unwrap();
        let values = [1, 2].map(|id| u64::from_be_bytes(object.value(id)));
        assert_eq!(object.value(1), values[0].to_be_bytes(), "a retry adds another value");
        [1, 2].into_iter().for_each(|id| object.written(id, 0, true));
        check.settle(&mut EqualReplicas, drained_ns).unwrap();
        let numbers = answer(values).into_iter().flat_map(u64::to_be_bytes);
        object.read(0, &Vec::from_iter([0, 1].into_iter().chain(numbers)));
        let mut outcome = Outcome::empty(Recorder::new(Window::NONE, 1));
        outcome.verified = true;
        check.finish(&mut outcome, &mut EqualReplicas).unwrap().judgement.verdict
    }

    #[test]
    fn a_set_that_drops_or_invents_an_element_is_violated() {
        assert_eq!(verdict("g-set", Vec::from), Verdict::Converged);
        assert_eq!(verdict("g-set", |[first, _]| vec![first]), Verdict::Violated);
        assert_eq!(verdict("g-set", |[first, second]| vec![first, second, 9]), Verdict::Violated);
    }

    #[test]
    fn a_read_from_before_the_end_of_the_load_proves_nothing() {
        assert_eq!(verdict_of_load_until(u64::MAX / 2, "g-set", Vec::from), Verdict::Unknown);
    }

    #[test]
    fn a_counter_that_drops_or_repeats_an_add_is_violated() {
        assert_eq!(verdict("g-counter", |[first, second]| vec![first + second]), Verdict::Converged);
        assert_eq!(verdict("g-counter", |[first, _]| vec![first]), Verdict::Violated);
        assert_eq!(verdict("g-counter", |[first, second]| vec![2 * first + second]), Verdict::Violated);
    }
}

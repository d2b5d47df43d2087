//! A turn of replicas on this host. The thread of their measurement takes the place of the barrier.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_host::control::Status;
use qlab_loadgen::clock::monotonic_ns;
use qlab_probes::effort::Effort;

use crate::agent::barrier::{Passed, Step};
use crate::agent::turn::Attendee;
use crate::cluster::Cluster;
use crate::cluster::used::Used;
use crate::common::interrupt::Interrupt;

pub(super) struct Here<'a> {
    pub(super) cluster: &'a mut (dyn Cluster + 'static),
    /// Offers the load of the turn. Returns false if the load has ended instead.
    pub(super) load: &'a mut dyn FnMut(&mut (dyn Cluster + 'static)) -> anyhow::Result<bool>,
    pub(super) interrupt: &'a Interrupt,
}

impl Attendee for Here<'_> {
    type Counters = Vec<Used>;

    fn pass(&mut self, step: Step) -> anyhow::Result<Option<Passed>> {
        let goes_on = match step {
            Step::Drained => (self.load)(self.cluster)?,
            Step::Compared(_) => !self.is_cancelled(),
            Step::Begin | Step::Resumed | Step::Rested | Step::End => true,
        };
        Ok(goes_on.then(|| Passed::of([&step], monotonic_ns())))
    }

    fn is_cancelled(&mut self) -> bool {
        self.interrupt.is_requested()
    }

    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        self.cluster.effort(patience)
    }

    fn counters(&mut self) -> anyhow::Result<Vec<Used>> {
        self.cluster.used()
    }

    fn statuses(&mut self) -> anyhow::Result<BTreeMap<u16, Vec<Status>>> {
        let mut by_replica = BTreeMap::<u16, Vec<Status>>::new();
        for status in self.cluster.statuses()?.into_iter().flatten() {
            by_replica.entry(status.node).or_default().push(status);
        }
        Ok(by_replica)
    }

    fn stand_still(&mut self, _: Passed) -> anyhow::Result<()> {
        self.cluster.stand_still()
    }

    fn resume(&mut self, _: Passed) -> anyhow::Result<()> {
        self.cluster.resume()
    }
}

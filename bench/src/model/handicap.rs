//! Conditions that both a real and a modelled cluster can have. The two get them by different means, so each tests the other: real
//! processes are pinned, and their transport and journal emulate the limits, while the model gets other hardware.

use std::time::Duration;

use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::{Hardware, Link};
use serde::Deserialize;

use crate::common::cores::Cores;

/// What Linux adds to a sleep by default.
const TIMER_SLACK_NS: u64 = 50_000;

/// By default there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Handicap {
    /// For a cluster on one machine.
    pub(crate) pinning: Option<Pinning>,
    /// The bandwidth of each replica's link.
    pub(crate) link_bytes_per_s: Option<u64>,
    /// What each sync takes longer, in whole milliseconds.
    pub(crate) sync_delay: Duration,
    /// The processor that [`Pinning::LeaderAlone`] leaves to the first replica of a real cluster.
    pub(crate) leader_core: Option<usize>,
}

/// The cores of replicas and clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Pinning {
    OneCore,
    TwoCores,
    /// The first replica has one core, and everything else another one.
    LeaderAlone,
    /// The same for a single server. The model has its clients as the cluster `lan` does.
    Apart,
}

impl Handicap {
    pub(crate) fn apply(self, hardware: &mut Hardware) {
        let clients = hardware.seats.len() - 1;
        for (place, seat) in hardware.seats.iter_mut().enumerate() {
            seat.cores = match self.pinning {
                None => seat.cores.clone(),
                Some(Pinning::TwoCores) => 0..2,
                Some(Pinning::LeaderAlone | Pinning::Apart) if place == 0 => 1..2,
                Some(Pinning::OneCore | Pinning::LeaderAlone | Pinning::Apart) => 0..1,
            };
            if let Some(per_s) = self.link_bytes_per_s.filter(|_| place != clients) {
                let link = hardware.links[seat.link];
                seat.link = hardware.links.len();
                hardware.links.push(Link { bytes_per_s: link.bytes_per_s.min(per_s as f64), ..link });
            }
        }
        if self.pinning == Some(Pinning::Apart) {
            hardware.elastic_cores = 0..1;
        }
        for disk in hardware.disks.iter_mut().filter(|_| !self.sync_delay.is_zero()) {
            // A real journal sleeps for that time. Its timer is late, and its disk rests meanwhile.
            let delay_ns =
                nanoseconds(self.sync_delay) + TIMER_SLACK_NS + std::mem::take(&mut disk.waking_ns);
            disk.sync.0.iter_mut().for_each(|sync_ns| *sync_ns += delay_ns);
        }
    }

    /// The processors of a real cluster and its load generator. The calling thread must not be pinned yet.
    pub(crate) fn cores(self) -> Vec<usize> {
        match (self.pinning, &Cores::allowed()[..]) {
            (Some(Pinning::OneCore), &[first, ..]) => vec![first],
            (Some(_), &[first, .., last]) => vec![first, last],
            (_, all) => all.to_vec(),
        }
    }

    /// Pins the calling thread, whose cores a real cluster and its load generator inherit.
    pub(crate) fn pin(&mut self) -> anyhow::Result<()> {
        let (Some(pinning), &[first, .., last]) = (self.pinning, &Cores::allowed()[..]) else {
            return Ok(());
        };
        self.leader_core = matches!(pinning, Pinning::LeaderAlone | Pinning::Apart).then_some(last);
        if pinning == Pinning::TwoCores { Cores::of(&[first, last]) } else { Cores::of(&[first]) }.pin()
    }
}

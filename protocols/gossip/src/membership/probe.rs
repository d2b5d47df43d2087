//! Probes: directly, then through other nodes (SWIM §3.1), one node in each period, in round-robin order (§4.3).

use std::time::Duration;

use qlab_kernel::{NodeId, Time};
use rand_pcg::Pcg32;

use super::{Health, Membership};
use crate::Config;
use crate::message::Body;
use crate::roster::Laps;

/// The probe of this period, and when the next one begins.
#[derive(Debug, Default)]
pub(super) struct Probe {
    interval: Duration,
    timeout: Duration,
    proxies: usize,
    laps: Laps,
    sequence: u64,
    /// The probed node; `None` if no acknowledgement is awaited.
    target: Option<NodeId>,
    /// Time at which other nodes are asked to probe; `None` afterwards.
    indirect_probes_at: Option<Time>,
    next: Time,
}

impl Probe {
    pub(super) fn new(config: &Config, first: Time) -> Self {
        Self {
            interval: config.probe_interval,
            timeout: config.probe_timeout,
            proxies: config.proxies,
            next: first,
            ..Self::default()
        }
    }

    pub(super) fn deadline(&self) -> Time {
        self.indirect_probes_at.map_or(self.next, |time| time.min(self.next))
    }
}

impl Membership {
    pub(super) fn tick_probe(&mut self, now: Time, chance: &mut Pcg32) -> Vec<(NodeId, Body)> {
        if self.probe.next <= now {
            self.end_probe(now);
            self.begin_probe(now, chance)
        } else if self.probe.indirect_probes_at.is_some_and(|time| time <= now) {
            self.request_indirect_probes(chance)
        } else {
            Vec::new()
        }
    }

    /// The acknowledgement of a probe, whichever node sent it.
    pub(crate) const fn acknowledge_ping(&self, sequence: u64, prober: NodeId) -> Body {
        Body::Ack { sequence, prober, target: self.me }
    }

    /// Forwards an indirect probe to its target.
    pub(crate) fn relay_ping(&self, from: NodeId, sequence: u64, target: NodeId) -> Option<(NodeId, Body)> {
        let known = self.roster.contains(target) && target != self.me;
        known.then_some((target, Body::Ping { sequence, prober: from }))
    }

    /// Handles an acknowledgement: of this node's own probe, or to forward.
    pub(crate) fn receive_ack(
        &mut self,
        sequence: u64,
        prober: NodeId,
        target: NodeId,
    ) -> Option<(NodeId, Body)> {
        if prober != self.me {
            let known = self.roster.contains(prober);
            return known.then_some((prober, Body::Ack { sequence, prober, target }));
        }
        // A late acknowledgement carries the number of an earlier probe.
        if sequence == self.probe.sequence && self.probe.target == Some(target) {
            self.probe.target = None;
            self.probe.indirect_probes_at = None;
        }
        None
    }

    fn end_probe(&mut self, now: Time) {
        if let Some(target) = self.probe.target.take() {
            self.counters.unanswered += 1;
            self.suspect(now, target);
        }
    }

    fn begin_probe(&mut self, now: Time, chance: &mut Pcg32) -> Vec<(NodeId, Body)> {
        self.probe.next = now + self.probe.interval;
        self.probe.indirect_probes_at = None;
        let Some(target) = self.next_target(chance) else { return Vec::new() };
        self.counters.probes += 1;
        self.probe.sequence += 1;
        self.probe.target = Some(target);
        self.probe.indirect_probes_at = Some(now + self.probe.timeout);
        vec![(target, Body::Ping { sequence: self.probe.sequence, prober: self.me })]
    }

    /// The next node in round-robin order that is not dead. Tries at most as many nodes as the roster has.
    fn next_target(&mut self, chance: &mut Pcg32) -> Option<NodeId> {
        for _ in 0..self.roster.len() {
            let node = self.probe.laps.next(&self.roster, chance);
            if node != self.me && self.state(node).health != Health::Dead {
                return Some(node);
            }
        }
        None
    }

    fn request_indirect_probes(&mut self, chance: &mut Pcg32) -> Vec<(NodeId, Body)> {
        self.probe.indirect_probes_at = None;
        let Some(target) = self.probe.target else { return Vec::new() };
        let sequence = self.probe.sequence;
        let proxies = self.roster.choose(self.probe.proxies, &[self.me, target], chance);
        proxies.into_iter().map(|proxy| (proxy, Body::PingRequest { sequence, target })).collect()
    }
}

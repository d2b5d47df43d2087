//! Membership and failure detection: SWIM (Das, Gupta, Motivala, "SWIM: scalable weakly-consistent infection-style process group
//! membership protocol", 2002), with suspicion and incarnations (§4.2), round-robin probing (§4.3) and dissemination piggybacked
//! on other messages (§4.1).
//!
//! In every period a node probes one other node, first directly and then through other nodes. A node that acknowledges neither
//! probe is suspected. A suspect that does not object in time is declared dead. A node objects by raising its incarnation, which
//! no other node may do (S1).
//!
//! There are two additions. Every message carries its sender's incarnation, which is equivalent to a rumour that the sender is
//! alive. Every message to a node that is considered suspect or dead starts with the rumour about that node (Lifeguard's buddy
//! system, Dadgar, Phillips, Currey, 2018), so that a live node objects at once, also after a partition.

mod probe;
mod rumours;
mod suspicions;

use std::collections::BTreeMap;

use qlab_kernel::{NodeId, Time, mutant};
use rand_pcg::Pcg32;

use crate::config::log2_ceil;
use crate::member_state::{Health, Incarnation, MemberState, RUMOURS_PER_MESSAGE_MAX, Rumour};
use crate::message::Body;
use crate::{Config, Life, Roster};

use probe::Probe;
use rumours::Rumours;
use suspicions::Suspicions;

/// Counters since the start, for measurements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Probes started.
    pub probes: u64,
    /// Probes without an acknowledgement.
    pub unanswered: u64,
    /// Suspects that this node declared dead because they did not object in time.
    pub declared_dead: u64,
    /// Suspicions of this node to which it objected.
    pub objections: u64,
}

/// One node's view of the state of all others.
#[derive(Debug)]
pub struct Membership {
    me: NodeId,
    incarnation: Incarnation,
    roster: Roster,
    /// The state of each node in this view; [`MemberState::FIRST`] if absent.
    states: BTreeMap<NodeId, MemberState>,
    suspicions: Suspicions,
    rumours: Rumours,
    probe: Probe,
    counters: Counters,
}

impl Membership {
    /// A member at the start of a life. It considers every node alive, and probes from `first_probe` on.
    #[must_use]
    pub fn new(me: NodeId, life: Life, roster: Roster, config: &Config, first_probe: Time) -> Self {
        let scale = log2_ceil(roster.len());
        let incarnation = Incarnation::of(life);
        let mut rumours = Rumours::new(config.rumour_multiplier * scale);
        rumours.spread(me, MemberState::alive(incarnation));
        Self {
            me,
            incarnation,
            roster,
            states: BTreeMap::new(),
            suspicions: Suspicions::new(config.probe_interval * config.suspicion_multiplier * scale),
            rumours,
            probe: Probe::new(config, first_probe),
            counters: Counters::default(),
        }
    }

    /// This node's own incarnation.
    #[must_use]
    pub const fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// The state of a node in this view.
    #[must_use]
    pub fn state(&self, node: NodeId) -> MemberState {
        if node == self.me {
            return MemberState::alive(self.incarnation);
        }
        self.states.get(&node).copied().unwrap_or(MemberState::FIRST)
    }

    /// The health of every node whose state has changed since the start.
    pub(crate) fn healths(&self) -> impl Iterator<Item = (NodeId, Health)> {
        self.states.iter().map(|(node, state)| (*node, state.health))
    }

    /// Counters since the start.
    #[must_use]
    pub const fn counters(&self) -> Counters {
        self.counters
    }

    /// The time at which `tick` must run next.
    #[must_use]
    pub fn deadline(&self) -> Time {
        let probe = self.probe.deadline();
        self.suspicions.deadline().map_or(probe, |suspicion| suspicion.min(probe))
    }

    /// The rumours to send along with a message to `to`.
    pub(crate) fn rumours_for(&mut self, to: NodeId) -> Vec<Rumour> {
        let state = self.state(to);
        if state.health == Health::Alive {
            return self.rumours.take(RUMOURS_PER_MESSAGE_MAX);
        }
        let mut rumours = vec![Rumour { node: to, state }];
        rumours.extend(self.rumours.take(RUMOURS_PER_MESSAGE_MAX - 1));
        rumours
    }

    /// Applies a rumour if its state is greater than the known one. Returns false if the rumour is about a node outside the
    /// roster.
    pub(crate) fn receive_rumour(&mut self, now: Time, rumour: Rumour) -> bool {
        let Rumour { node, state } = rumour;
        if node == self.me {
            self.receive_rumour_about_self(state);
            return true;
        }
        if !self.roster.contains(node) {
            return false;
        }
        if state > self.state(node) {
            self.set_state(now, node, state);
        }
        true
    }

    /// A peer knows this node in `life`, which this node does not remember: it lost its disk. It continues in a later life.
    pub(crate) fn start_later_life(&mut self, life: Life) {
        if life >= self.incarnation.life && life < Life::LAST {
            self.announce(Incarnation::of(life.next()));
        }
    }

    /// Declares suspects dead whose timeout has passed, and continues probing. Returns the messages to send.
    pub(crate) fn tick(&mut self, now: Time, chance: &mut Pcg32) -> Vec<(NodeId, Body)> {
        while let Some(node) = self.suspicions.due(now) {
            self.counters.declared_dead += 1;
            let state = MemberState { health: Health::Dead, ..self.state(node) };
            self.set_state(now, node, state);
        }
        self.tick_probe(now, chance)
    }

    fn set_state(&mut self, now: Time, node: NodeId, state: MemberState) {
        assert!(state > self.state(node), "S1: the state of a member never decreases");
        self.states.insert(node, state);
        match state.health {
            Health::Suspect => self.suspicions.begin(now, node),
            Health::Alive | Health::Dead => self.suspicions.end(node),
        }
        self.rumours.spread(node, state);
    }

    fn suspect(&mut self, now: Time, node: NodeId) {
        let state = self.state(node);
        let incarnation = state.incarnation;
        mutant!("swim: a node raises the incarnation of another node", incarnation = incarnation.raised());
        let suspicion = MemberState { incarnation, health: Health::Suspect };
        if suspicion > state {
            self.set_state(now, node, suspicion);
        }
    }

    /// Handles a rumour about this node itself.
    fn receive_rumour_about_self(&mut self, state: MemberState) {
        if state.incarnation > self.incarnation {
            self.start_later_life(state.incarnation.life);
        } else if state.incarnation == self.incarnation && state.health != Health::Alive {
            mutant!("swim: a suspected node does not refute the suspicion", { return });
            self.counters.objections += 1;
            self.announce(self.incarnation.raised());
        }
    }

    fn announce(&mut self, incarnation: Incarnation) {
        assert!(incarnation > self.incarnation, "S1: an incarnation never decreases");
        self.incarnation = incarnation;
        self.rumours.spread(self.me, MemberState::alive(incarnation));
    }

    /// Panics if an invariant of this node alone is broken.
    pub fn check(&self) {
        for (node, state) in &self.states {
            let suspected = self.suspicions.contains(*node);
            assert_eq!(
                state.health == Health::Suspect,
                suspected,
                "only suspects have a deadline, and each has one"
            );
        }
        assert!(self.states.len() < self.roster.len(), "only other members of the roster have a state");
        assert!(self.rumours.len() <= self.roster.len(), "more than one rumour about a node");
    }
}

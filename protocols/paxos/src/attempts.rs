//! Attempts to answer commands, one for each register that has any: the phase of the proposer, and the time of its next timeout.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_parts::Resend;
use qlab_parts::hash_maps::HashMap;
use qlab_parts::prefetch::prefetch;
use smallvec::SmallVec;

use crate::Ballot;
use crate::message::Step;
use crate::record::{Accepted, Stored};
use crate::registers::Place;

/// A register with commands that wait for an answer.
#[derive(Clone, Debug)]
pub(crate) struct Attempt<V, C> {
    pub(crate) phase: Phase<V>,
    pub(crate) commands: C,
    /// The highest ballot that other acceptors have reported as promised.
    pub(crate) seen: Ballot,
    /// Number of back-offs since the last decision.
    pub(crate) rejections: u32,
    /// Set while phase 1 waits for another proposer.
    pub(crate) yields_until: Option<Time>,
    /// When the current question was last sent. Repetitions of earlier phases count, too: silent replicas may be busy.
    pub(crate) resend: Resend,
    /// Round trips since the last decision.
    pub(crate) round_trips: u64,
}

/// The phase of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Phase<V> {
    /// Asks what the acceptors have accepted.
    Reading { round: u64, answers: SmallVec<[(NodeId, Option<Accepted<V>>); 2]> },
    /// Phase 1. `round` identifies it like a read's question, because its promises can answer reads too.
    Preparing {
        ballot: Ballot,
        round: u64,
        promised: NodeSet,
        rejected: NodeSet,
        highest: Option<Accepted<V>>,
    },
    /// Phase 2.
    Accepting { ballot: Ballot, value: V, accepted: NodeSet, rejected: NodeSet },
    /// Waits before it prepares a higher ballot.
    BackingOff,
}

impl<V, C> Attempt<V, C> {
    pub(crate) const fn new(commands: C) -> Self {
        let phase = Phase::BackingOff;
        Self {
            phase,
            commands,
            seen: Ballot::ZERO,
            rejections: 0,
            yields_until: None,
            resend: Resend::new(Time(0)),
            round_trips: 0,
        }
    }
}

impl<V: Stored> Phase<V> {
    pub(crate) fn reading(round: u64) -> Self {
        Self::Reading { round, answers: SmallVec::new() }
    }

    pub(crate) const fn preparing(ballot: Ballot, round: u64) -> Self {
        let (promised, rejected) = (NodeSet::EMPTY, NodeSet::EMPTY);
        Self::Preparing { ballot, round, promised, rejected, highest: None }
    }

    pub(crate) const fn accepting(ballot: Ballot, value: V) -> Self {
        Self::Accepting { ballot, value, accepted: NodeSet::EMPTY, rejected: NodeSet::EMPTY }
    }

    /// What the phase asks of an acceptor; `None` if that has agreed.
    pub(crate) fn question(&self, to: NodeId) -> Option<Step<V>> {
        match self {
            Self::Reading { round, answers } if answers.iter().all(|(node, _)| *node != to) => {
                Some(Step::Ask { round: *round })
            }
            Self::Preparing { ballot, promised, .. } if !promised.contains(to) => {
                Some(Step::Prepare { ballot: *ballot })
            }
            Self::Accepting { ballot, value, accepted, .. } if !accepted.contains(to) => {
                Some(Step::Accept { ballot: *ballot, value: value.clone() })
            }
            _ => None,
        }
    }

    /// Adds an acceptor's answer. Returns whether it is new and answers the question of this phase.
    pub(crate) fn add(&mut self, from: NodeId, answer: Step<V>) -> bool {
        match (self, answer) {
            (Self::Reading { round, answers }, Step::Told { round: answered, accepted })
                if *round == answered && answers.iter().all(|(node, _)| *node != from) =>
            {
                answers.push((from, accepted));
            }
            (
                Self::Preparing { ballot, promised, highest, .. },
                Step::Promise { ballot: answered, accepted },
            ) if *ballot == answered => {
                promised.insert(from);
                if accepted.as_ref().map(|it| it.ballot) > highest.as_ref().map(|it| it.ballot) {
                    *highest = accepted;
                }
            }
            (Self::Accepting { ballot, accepted, .. }, Step::Accepted { ballot: answered })
                if *ballot == answered =>
            {
                accepted.insert(from);
            }
            _ => return false,
        }
        true
    }

    /// The acceptors that have rejected the ballot, if this phase has one.
    pub(crate) const fn rejected(&mut self) -> Option<(Ballot, &mut NodeSet)> {
        match self {
            Self::Preparing { ballot, rejected, .. } | Self::Accepting { ballot, rejected, .. } => {
                Some((*ballot, rejected))
            }
            Self::Reading { .. } | Self::BackingOff => None,
        }
    }
}

/// Attempts by the place of their registers.
#[derive(Clone, Debug)]
pub(crate) struct Attempts<V, C> {
    /// The slot and the timeout of each attempt.
    index: HashMap<Place, (usize, Option<Time>)>,
    slots: Vec<Option<Attempt<V, C>>>,
    vacant: Vec<usize>,
    /// The timeouts, and some that were replaced. The earliest one is valid.
    alarms: BinaryHeap<Reverse<(Time, Place)>>,
}

/// Alarms for each slot, above which the replaced ones are dropped.
const ALARMS_PER_SLOT_MAX: usize = 4;

impl<V, C> Default for Attempts<V, C> {
    fn default() -> Self {
        Self { index: HashMap::new(), slots: Vec::new(), vacant: Vec::new(), alarms: BinaryHeap::new() }
    }
}

impl<V, C> Attempts<V, C> {
    pub(crate) fn get(&self, place: Place) -> Option<&Attempt<V, C>> {
        self.slots[self.index.get(&place)?.0].as_ref()
    }

    pub(crate) fn get_mut(&mut self, place: Place) -> Option<&mut Attempt<V, C>> {
        self.slots[self.index.get(&place)?.0].as_mut()
    }

    pub(crate) fn prefetch(&self, place: Place) {
        if let Some((slot, _)) = self.index.get(&place) {
            prefetch(&self.slots[*slot]);
        }
    }

    /// Begins an attempt. The caller sets its timeout when it sends the first question.
    pub(crate) fn begin(&mut self, place: Place, commands: C) {
        let slot = self.vacant.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(Attempt::new(commands));
        assert!(self.index.insert(place, (slot, None)).is_none(), "a register has one attempt at a time");
    }

    pub(crate) fn remove(&mut self, place: Place) -> Option<Attempt<V, C>> {
        let (slot, _) = self.index.remove(&place)?;
        self.vacant.push(slot);
        self.drop_replaced_alarms();
        self.slots[slot].take()
    }

    /// Replaces the timeout of an attempt.
    pub(crate) fn set_alarm(&mut self, place: Place, at: Time) {
        if let Some((_, timeout)) = self.index.get_mut(&place)
            && timeout.replace(at) != Some(at)
        {
            self.alarms.push(Reverse((at, place)));
            self.drop_replaced_alarms();
        }
    }

    fn drop_replaced_alarms(&mut self) {
        let is_valid = |Reverse((at, place)): &Reverse<(Time, Place)>| {
            self.index.get(place).is_some_and(|(_, timeout)| *timeout == Some(*at))
        };
        if self.alarms.len() > ALARMS_PER_SLOT_MAX * self.slots.len() {
            self.alarms =
                self.index.iter().filter_map(|(place, (_, at))| Some(Reverse(((*at)?, *place)))).collect();
        }
        while self.alarms.peek().is_some_and(|alarm| !is_valid(alarm)) {
            self.alarms.pop();
        }
    }

    /// The earliest timeout.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.alarms.peek().map(|Reverse((at, _))| *at)
    }

    /// The attempt with the earliest timeout, if that has passed. The caller sets another timeout.
    pub(crate) fn due(&self, now: Time) -> Option<Place> {
        self.alarms.peek().and_then(|Reverse((at, place))| (*at <= now).then_some(*place))
    }

    pub(crate) fn count(&self) -> usize {
        self.index.len()
    }

    /// The attempts, in the order of their registers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Place, &Attempt<V, C>)> {
        let mut places: Vec<Place> = self.index.keys().copied().collect();
        places.sort_unstable();
        places.into_iter().filter_map(|place| Some((place, self.get(place)?)))
    }
}

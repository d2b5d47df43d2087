//! The state machine that a replica runs, and its calls from the host.

use std::fmt;
use std::str::FromStr;

use qlab_kernel::client::Form;
use qlab_kernel::{Batch, Chain, Image, Index, Term, Time};
use strum::IntoEnumIterator;

use crate::lock::Metronome;
use crate::lock::lease::TICK_INTERVAL;
use crate::lookahead::{commands, prefetch_group};
use crate::parked::Parked;
use crate::{Answers, Kv, Locks, RestoreError, Service};

/// The kind of state machine that is replicated.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::VariantNames,
)]
#[strum(serialize_all = "lowercase")]
pub enum MachineKind {
    /// The [key-value store](crate::kv).
    #[default]
    Kv,
    /// The [lock service](crate::lock).
    Locks,
}

/// There is no state machine with this name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no state machine {0:?}; choose kv or locks")]
pub struct UnknownMachine(String);

impl MachineKind {
    /// The name on the command line, in plans and in configurations.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl FromStr for MachineKind {
    type Err = UnknownMachine;

    fn from_str(text: &str) -> Result<Self, UnknownMachine> {
        let known = Self::iter().find(|kind| kind.name() == text);
        known.ok_or_else(|| UnknownMachine(text.to_owned()))
    }
}

impl fmt::Display for MachineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A state machine of either kind with its sessions, and what a replica keeps beside it.
#[derive(Clone, Debug)]
pub struct Application(State);

#[derive(Clone, Debug)]
enum State {
    Kv(Box<Service<Kv>>),
    Locks(Box<LockState>),
}

/// The lock service, the queries that wait for its locks, and the source of its ticks.
#[derive(Clone, Debug, Default)]
struct LockState {
    service: Service<Locks>,
    parked: Parked,
    metronome: Metronome,
}

impl LockState {
    /// The time by which parked queries are answered in unison; `None` if each replica uses its clock.
    fn common_time(&self) -> Option<Time> {
        let ticks = self.service.machine().ticks();
        self.metronome.is_in_unison.then(|| Time(ticks * TICK_INTERVAL.as_nanos() as u64))
    }
}

impl Application {
    /// Creates a state machine of this kind in its initial state: [`Service::new`].
    #[must_use]
    pub fn new(kind: MachineKind, hash_key: u64, sessions_max: usize) -> Self {
        Self(match kind {
            MachineKind::Kv => State::Kv(Box::new(Service::new(hash_key, sessions_max))),
            MachineKind::Locks => State::Locks(Box::new(LockState {
                service: Service::new(hash_key, sessions_max),
                ..LockState::default()
            })),
        })
    }

    /// Makes all replicas request equal ticks, and answer a parked query after the same entry, so that a client can compare their answers.
    pub fn act_in_unison(&mut self) {
        if let State::Locks(state) = &mut self.0 {
            state.metronome.is_in_unison = true;
        }
    }

    /// Executes an entry: [`Service::apply`].
    pub fn apply(&mut self, index: Index, batch: &Batch, answers: &mut impl Answers) {
        match &mut self.0 {
            State::Kv(service) => service.apply(index, batch, answers),
            State::Locks(state) => {
                state.service.apply(index, batch, answers);
                if let Some(now) = state.common_time() {
                    state.parked.answer(&state.service, now, answers);
                }
            }
        }
    }

    /// See [`Service::repeat_outcomes`].
    pub fn repeat_outcomes(&self, batch: &Batch, answers: &mut impl Answers) -> bool {
        match &self.0 {
            State::Kv(service) => service.repeat_outcomes(batch, answers),
            State::Locks(state) => state.service.repeat_outcomes(batch, answers),
        }
    }

    /// Executes an entry that can be undone: [`Service::apply_tentatively`].
    pub fn apply_tentatively(&mut self, index: Index, batch: &Batch, view: Term, answers: &mut impl Answers) {
        match &mut self.0 {
            State::Kv(service) => service.apply_tentatively(index, batch, view, answers),
            State::Locks(state) => state.service.apply_tentatively(index, batch, view, answers),
        }
    }

    /// Makes the entry that was executed tentatively final: [`Service::confirm`].
    pub fn confirm(&mut self) -> Batch {
        match &mut self.0 {
            State::Kv(service) => service.confirm(),
            State::Locks(state) => state.service.confirm(),
        }
    }

    /// Answers queries: [`Service::query`]. The lock service answers some of them later, when their answer has changed, so it cannot
    /// answer them unordered.
    pub fn query(
        &mut self,
        batch: &Batch,
        unordered_in: Option<Form>,
        now: Time,
        answers: &mut impl Answers,
    ) {
        match &mut self.0 {
            State::Kv(service) => service.query(batch, unordered_in, answers),
            State::Locks(state) => {
                assert_eq!(unordered_in, None, "queries of locks must be ordered");
                let now = state.common_time().unwrap_or(now);
                state.parked.query(&state.service, batch, now, answers);
            }
        }
    }

    /// Asks the processor for the memory that the first few of these queries need.
    pub fn prefetch<'a>(&self, queries: impl Iterator<Item = &'a Batch>) {
        if let Some(kv) = self.kv() {
            prefetch_group(queries.flat_map(commands), kv);
        }
    }

    /// Ends a burst. `now` must be read from the clock after all calls above.
    pub fn conclude(&mut self, now: Time, answers: &mut impl Answers) {
        if let State::Locks(state) = &mut self.0 {
            state.metronome.hear(state.service.machine().ticks(), now);
            if !state.metronome.is_in_unison {
                state.parked.answer(&state.service, now, answers);
            }
        }
    }

    /// The request that this replica must propose itself if it leads.
    pub fn propose(&mut self, now: Time) -> Option<Batch> {
        match &mut self.0 {
            State::Locks(state) if state.service.machine().needs_time() => state.metronome.propose(now),
            _ => None,
        }
    }

    /// The time at which a leader must call `propose` again.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        match &self.0 {
            State::Locks(state) if state.service.machine().needs_time() => state.metronome.due(),
            _ => None,
        }
    }

    /// Takes a snapshot of the state: [`Service::capture`].
    #[must_use]
    pub fn capture(&self) -> Image {
        match &self.0 {
            State::Kv(service) => service.capture(),
            State::Locks(state) => state.service.capture(),
        }
    }

    /// Restores the state from a snapshot: [`Service::restore`].
    pub fn restore(&mut self, index: Index, image: Image) -> Result<(), RestoreError> {
        match &mut self.0 {
            State::Kv(service) => service.restore(index, image),
            State::Locks(state) => state.service.restore(index, image),
        }
    }

    /// The hash of all applied entries, and the index of the last one.
    #[must_use]
    pub const fn chain(&self) -> Chain {
        match &self.0 {
            State::Kv(service) => service.chain(),
            State::Locks(state) => state.service.chain(),
        }
    }

    /// The key-value store, if this is one.
    #[must_use]
    pub const fn kv(&self) -> Option<&Kv> {
        match &self.0 {
            State::Kv(service) => Some(service.machine()),
            State::Locks(_) => None,
        }
    }

    /// The lock service, if this is one.
    #[must_use]
    pub const fn locks(&self) -> Option<&Locks> {
        match &self.0 {
            State::Kv(_) => None,
            State::Locks(state) => Some(state.service.machine()),
        }
    }
}

//! The parameters of a run.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_CEILING};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;

use super::outcome::RunError;
use crate::arrivals::{Load, Surge};
use crate::audit::Audit;
use crate::history::{HISTORY_OPERATIONS_MAX, Piece};
use crate::keys::{KEYS_MAX, KeyDistribution};
use crate::mix::Mix;
use crate::object::Object;
use crate::portion::Portion;
use crate::seeds::stream_seed;
use crate::share::Share;
use crate::shared_loop::SharedLoop;
use crate::sizes::ValueSizes;
use crate::tape::TAPE_ENTRIES_MAX;
use crate::workload::{Acquisition, Workload};

/// The tape of a closed loop in a simulation, whose slow cores answer few operations. Drawing the usual one
/// would take longer than the load.
const SIMULATED_TAPE_ENTRIES: usize = 1 << 15;

/// Parameters of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Spec {
    /// Index of this generator's key in the cluster's list of clients.
    pub client: u16,
    /// How load is offered.
    pub load: Load,
    /// Times with more load, in their order; none in a closed loop. None overlaps another.
    pub surges: Vec<Surge>,
    /// The interval for which an open loop gathers arrivals; `None` to send each when it is due.
    pub gather_ns: Option<NonZeroU64>,
    /// The service that operations use.
    pub workload: Workload,
    /// What an operation on locks does if its lock is held.
    pub acquisition: Acquisition,
    /// The replicated object that takes all operations; `None` for a load on keys. It exists in one process only.
    #[serde(skip)]
    pub object: Option<Arc<dyn Object>>,
    /// The operations that exist for the verdict.
    pub audit: Audit,
    /// Shares of reads and writes, for a store.
    pub mix: Mix,
    /// Number of keys, 1 to [`KEYS_MAX`].
    pub keys: u32,
    /// How keys are chosen.
    pub key_distribution: KeyDistribution,
    /// Sizes of values.
    pub values: ValueSizes,
    /// Sessions, at least one per connection.
    pub sessions: usize,
    /// Unanswered commands per session, separately for reads and writes.
    pub window: u64,
    /// What planned faults add to the time of a write, without any queue.
    pub slowdown: Duration,
    /// Most operations that the load puts into one request. With 1, an operation never waits for others.
    pub pack: u32,
    /// Whether every key is written once before the load.
    pub preload: bool,
    /// Whether every key that may have been written is read once after the load, which shows whether acknowledged writes were
    /// lost.
    pub verify: bool,
    /// Longest time between the load and that read, for replicas that need time to converge.
    pub settle: Duration,
    /// True once the replicas have converged: the reads begin before [`settle`](Self::settle) has passed. `None` if the caller does not
    /// observe the replicas.
    #[serde(skip)]
    pub settled: Option<watch::Receiver<bool>>,
    /// Whether writes carry the context of the last read, and reads return several values: see [`sightings`](crate::sightings).
    pub contexts: bool,
    /// The acknowledged writes of one key in so many are recorded one by one, so that replicas can report when they hold them; 0 for
    /// none. [`KeyTag::is_sampled`](qlab_kernel::eventual::KeyTag::is_sampled) chooses the keys.
    pub tracked_one_in: u32,
    /// Load before the measured window.
    pub warmup: Duration,
    /// The measured window.
    pub measure: Duration,
    /// Load after the measured window.
    pub cooldown: Duration,
    /// Length of the recorder's slices: one second, less in fault runs.
    pub slice: Duration,
    /// Longest time at the start in which no further session opens.
    pub connect_timeout: Duration,
    /// Time without an answer after which a command is sent again, to another replica.
    pub timeout: Duration,
    /// Time without an answer after which a command is given up.
    pub give_up: Duration,
    /// Seed of the tape and of all other random choices.
    pub seed: u64,
    /// Makes the ids of sessions differ between runs with the same seed.
    pub entropy: u64,
    /// Id of the first value. If the store is not empty, take [`Outcome::next_value_id`](super::Outcome::next_value_id) of the
    /// previous run.
    pub first_value_id: u64,
    /// The part of the load that this generator offers.
    pub share: Share,
    /// The arrivals that this generator takes.
    pub portion: Portion,
    /// The closed loop that it shares with the other generators of its process; `None` if the loop is its own.
    #[serde(skip)]
    pub shared_loop: Option<Arc<SharedLoop>>,
    /// When the load begins, by the monotonic clock. The caller sends this time once all generators that share the load are ready.
    /// `None` for a generator that begins as soon as it can.
    #[serde(skip)]
    pub start: Option<watch::Receiver<Option<u64>>>,
    /// Highest number of operations kept in memory.
    pub history_operations_max: usize,
    /// Receives the oldest operations when there are more. If no receiver has room for them, the load ends as if it had been
    /// stopped.
    #[serde(skip)]
    pub history_taker: Option<Sender<Piece>>,
}

/// The defaults of `qlab run`, without an audit.
impl Default for Spec {
    fn default() -> Self {
        Self {
            client: 0,
            load: Load::Closed { outstanding: 64 },
            surges: Vec::new(),
            gather_ns: None,
            workload: Workload::Store,
            acquisition: Acquisition::Queue,
            object: None,
            audit: Audit::default(),
            mix: Mix::reads(0.0).expect("0 is a valid fraction"),
            keys: 10_000,
            key_distribution: KeyDistribution::Uniform,
            values: ValueSizes::fixed(256).expect("256 is a valid size"),
            sessions: 16,
            window: 1024,
            slowdown: Duration::ZERO,
            pack: 1,
            preload: true,
            verify: true,
            settle: Duration::ZERO,
            settled: None,
            contexts: false,
            tracked_one_in: 0,
            warmup: Duration::from_secs(2),
            measure: Duration::from_secs(5),
            cooldown: Duration::from_millis(500),
            slice: Duration::from_secs(1),
            connect_timeout: Duration::from_secs(10),
            timeout: Duration::from_secs(1),
            give_up: Duration::from_secs(10),
            seed: 7,
            entropy: 0,
            first_value_id: 1,
            share: Share::WHOLE,
            portion: Portion::default(),
            shared_loop: None,
            start: None,
            history_operations_max: HISTORY_OPERATIONS_MAX,
            history_taker: None,
        }
    }
}

impl Spec {
    /// The part of this load that one of several generators offers. They begin when `start` says.
    #[must_use]
    pub fn shared(self, share: Share, start: watch::Receiver<Option<u64>>) -> Self {
        let load = match self.load {
            Load::Closed { outstanding } => Load::Closed { outstanding: share.part(outstanding) },
            // Every generator draws the whole tape.
            open @ Load::Open { .. } => open,
        };
        Self {
            load,
            // Connections are divided in the same way, so each has a session.
            sessions: share.part(u32::try_from(self.sessions).unwrap_or(u32::MAX)) as usize,
            // One generator writes the keys, and the others wait for it. With contexts, each writes its own.
            preload: self.preload && (share.number == 0 || self.contexts),
            entropy: stream_seed(self.entropy, share.number.into()),
            history_operations_max: self.history_operations_max / share.of as usize,
            share,
            start: Some(start),
            ..self
        }
    }

    /// Checks that the parameters agree with each other and with the number of connections to each group.
    pub(super) fn check(&self, links: usize, groups: usize) -> Result<(), RunError> {
        let sessions_max = SESSIONS_CEILING / groups;
        let complaint = match self.load {
            _ if !(1..=sessions_max).contains(&self.sessions) => {
                format!("sessions is {}, but must be 1 to {sessions_max}", self.sessions)
            }
            _ if !(1..=SESSION_WINDOW).contains(&self.window) => {
                format!("window is {}, but must be 1 to {SESSION_WINDOW}", self.window)
            }
            _ if self.sessions < links => {
                format!(
                    "sessions is {}, but {links} connections need at least one session each",
                    self.sessions
                )
            }
            _ if !(1..=KEYS_MAX).contains(&self.keys) => {
                format!("keys is {}, but must be 1 to {KEYS_MAX}", self.keys)
            }
            _ if self.workload != Workload::Store && (self.preload || self.verify) => {
                "locks are neither written before the load nor read after it: set preload and verify to false"
                    .to_owned()
            }
            _ if self.pack == 0 => "pack is 0, but a request carries at least one operation".to_owned(),
            _ if self.give_up < self.timeout => {
                format!("give_up is {:?}, but must be at least the timeout, {:?}", self.give_up, self.timeout)
            }
            _ if self.slice.is_zero() || self.measure.is_zero() => {
                "slice and measure must be above zero".to_owned()
            }
            Load::Closed { outstanding } if u64::from(outstanding) > self.room() => {
                let (load, room) = (self.load, self.room());
                format!(
                    "load {load} exceeds the windows of all sessions, {room}: use more sessions or larger windows"
                )
            }
            _ => return self.key_distribution.check_keys(self.keys, self.share.of).map_err(RunError::Spec),
        };
        Err(RunError::Spec(complaint))
    }

    /// Operations that the windows of all sessions allow.
    pub(super) fn room(&self) -> u64 {
        self.window * self.sessions as u64
    }

    /// Entries for the whole load, up to the limit of a tape.
    pub(super) fn tape_entries(&self) -> usize {
        let seconds = (self.warmup + self.measure + self.cooldown).as_secs_f64();
        match self.load {
            Load::Closed { .. } if qlab_os::model::is_counted() => SIMULATED_TAPE_ENTRIES,
            Load::Closed { .. } => TAPE_ENTRIES_MAX / 4,
            Load::Open { rate_per_s, .. } => ((rate_per_s * seconds) as usize).clamp(1, TAPE_ENTRIES_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_generator_has_a_session_for_each_of_its_connections() {
        let (_, start) = watch::channel(None);
        let spec = Spec { sessions: 5, ..Spec::default() };
        let parts = [0, 1].map(|number| {
            let share = Share { number, of: 2 };
            let part = spec.clone().shared(share, start.clone());
            part.check(share.part(5) as usize, 1).unwrap();
            part.sessions
        });
        assert_eq!(parts, [3, 2]);
    }
}

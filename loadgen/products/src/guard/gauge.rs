//! Lets connections and operations reach a member in steps, and reads its memory between the steps.
//!
//! A step is a quarter of the room that the member last reported below its ceiling. What was unanswered before that reading counts as part
//! of the step. So the member stays below its ceiling even if everything takes four times its estimate, and for whatever reason: a buffer
//! for a slow replica, for example. The next reading begins when half of a step is taken, so a load waits only if the room is small.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::client::{Failure, Pending, in_time};
use crate::steward::Steward;
use crate::stream::lock;

/// The room of a member, in steps. A value can be in the request, the store, the buffer of the log and that of the replicas at once.
pub const STEPS_PER_ROOM: u64 = 4;
/// Longest time for a reading.
const READ_TIME_MAX: Duration = Duration::from_secs(4);
/// Pause after a reading.
const READ_PAUSE: Duration = Duration::from_millis(1);
/// Pause after a reading that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How far the load may fill the memory of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ceiling {
    /// The most that the member may report as used.
    pub bytes: u64,
    /// The load generators that share the room; at least 1.
    pub generators: u32,
    /// What the user is told if the room does not suffice.
    pub when_reached: String,
}

/// The steps of one load generator at one member. Dropping it ends the readings.
#[derive(Debug)]
pub(super) struct Gauge {
    shared: Arc<Shared>,
    readings: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    ceiling: Ceiling,
    level: Mutex<Level>,
    reading_is_due: Notify,
}

/// Sums of estimated bytes, over the tickets in their order.
#[derive(Debug, Default)]
struct Level {
    issued: u64,
    ended: u64,
    /// Tickets up to here may be sent.
    allowed: u64,
    /// `None` before the first reading.
    step: Option<u64>,
    /// Why the last reading has failed, if it has.
    failure: Option<Failure>,
    /// The tickets that wait, by their positions. After a stall they are thousands, so a reading wakes only those that it concerns.
    waiting: BTreeMap<u64, Waker>,
}

/// The place of a connection or of operations in the steps. It is dropped when the member has answered.
pub(super) struct Ticket {
    shared: Arc<Shared>,
    bytes: u64,
    /// [`Level::issued`] with this ticket.
    position: u64,
}

impl Gauge {
    /// `open` connects to the member.
    pub(super) fn start(
        ceiling: Ceiling,
        open: impl Fn() -> Pending<Arc<dyn Steward>> + Send + Sync + 'static,
    ) -> Self {
        let mut gauge = Self::without_readings(ceiling);
        gauge.readings.spawn(gauge.shared.clone().read(open));
        gauge
    }

    fn without_readings(ceiling: Ceiling) -> Self {
        let shared = Shared { ceiling, level: Mutex::default(), reading_is_due: Notify::new() };
        Self { shared: Arc::new(shared), readings: JoinSet::new() }
    }

    /// Whether a ticket for so many bytes would not have to wait.
    pub(super) fn allows(&self, bytes: u64) -> bool {
        let level = lock(&self.shared.level);
        level.issued + bytes <= level.allowed
    }

    pub(super) fn ticket(&self, bytes: u64) -> Ticket {
        let mut position = 0;
        self.shared.count(|level| {
            level.issued += bytes;
            position = level.issued;
        });
        Ticket { shared: self.shared.clone(), bytes, position }
    }
}

impl Ticket {
    /// Waits for its step. Fails with `Refused` if no step is large enough, and with `Busy` if the member cannot be read.
    pub(super) async fn turn(&self) -> Result<(), Failure> {
        let poll = poll_fn(|context| {
            let mut level = lock(&self.shared.level);
            self.decision(&level).map(Poll::Ready).unwrap_or_else(|| {
                level.waiting.insert(self.position, context.waker().clone());
                Poll::Pending
            })
        });
        poll.await
    }

    fn decision(&self, level: &Level) -> Option<Result<(), Failure>> {
        if self.position <= level.allowed {
            Some(Ok(()))
        } else if level.step.is_some_and(|step| step < self.bytes) {
            Some(Err(Failure::Refused(self.shared.ceiling.when_reached.clone())))
        } else {
            level.failure.as_ref().map(|failure| Err(Failure::Busy(failure.to_string())))
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.shared.count(|level| {
            level.ended += self.bytes;
            level.waiting.remove(&self.position);
        });
    }
}

impl Shared {
    fn count(&self, change: impl FnOnce(&mut Level)) {
        let mut level = lock(&self.level);
        change(&mut level);
        if level.needs_reading() {
            self.reading_is_due.notify_one();
        }
    }

    async fn read(self: Arc<Self>, open: impl Fn() -> Pending<Arc<dyn Steward>>) {
        let mut kept: Option<Arc<dyn Steward>> = None;
        loop {
            while !lock(&self.level).needs_reading() {
                self.reading_is_due.notified().await;
            }
            let ended = lock(&self.level).ended;
            let reading = async {
                let steward = match kept.take() {
                    Some(steward) => steward,
                    None => open().await?,
                };
                let used = steward.clone().condition().await?.used_bytes;
                kept = Some(steward);
                used.ok_or_else(|| Failure::unknown("it no longer reports its memory"))
            };
            let used = in_time(READ_TIME_MAX, reading).await;
            let pause = if used.is_ok() { READ_PAUSE } else { RETRY_PAUSE };
            self.note(ended, used);
            sleep(pause).await;
        }
    }

    /// Takes a reading that began when [`Level::ended`] had this value.
    fn note(&self, ended: u64, used_bytes: Result<u64, Failure>) {
        let level = &mut *lock(&self.level);
        if let Ok(used) = used_bytes {
            let step =
                self.ceiling.bytes.saturating_sub(used) / STEPS_PER_ROOM / u64::from(self.ceiling.generators);
            // Tickets that were given up before their turn have ended too, and must not lengthen the step.
            (level.allowed, level.step) = (ended.min(level.allowed) + step, Some(step));
        }
        level.failure = used_bytes.err();
        // The first ticket beyond the step must learn whether any step is large enough.
        for (position, waker) in &level.waiting {
            waker.wake_by_ref();
            if *position > level.allowed && level.failure.is_none() {
                break;
            }
        }
    }
}

impl Level {
    fn needs_reading(&self) -> bool {
        self.step.is_none_or(|step| self.issued + step / 2 > self.allowed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CEILING_BYTES: u64 = 4000;

    fn gauge(generators: u32) -> Gauge {
        Gauge::without_readings(Ceiling { bytes: CEILING_BYTES, generators, when_reached: "full".into() })
    }

    /// Takes a reading, and returns how many of the tickets may then be sent.
    fn allowed(gauge: &Gauge, used: u64, tickets: &[Ticket]) -> usize {
        let ended = lock(&gauge.shared.level).ended;
        gauge.shared.note(ended, Ok(used));
        tickets.iter().filter(|ticket| ticket.decision(&lock(&gauge.shared.level)) == Some(Ok(()))).count()
    }

    #[test]
    fn a_member_is_filled_up_to_its_ceiling_even_if_the_estimate_is_four_times_too_low() {
        for (generators, true_bytes) in [(1, 5), (1, 10), (1, 40), (3, 40)] {
            let (gauge, mut used) = (gauge(generators), 0);
            let mut tickets = Vec::from_iter((0..1000).map(|_| gauge.ticket(10)));
            while let count @ 1.. = allowed(&gauge, used, &tickets) {
                used += tickets.drain(..count).count() as u64 * true_bytes * u64::from(generators);
            }
            assert!((CEILING_BYTES - 120..=CEILING_BYTES).contains(&used), "{used}");
            assert_eq!(
                tickets[0].decision(&lock(&gauge.shared.level)),
                Some(Err(Failure::Refused("full".into())))
            );
        }
    }

    #[test]
    fn nothing_is_sent_before_a_reading_and_at_most_one_step_is_unanswered() {
        let gauge = gauge(1);
        let mut tickets = Vec::from_iter((0..1000).map(|_| gauge.ticket(10)));
        assert_eq!(tickets[0].decision(&lock(&gauge.shared.level)), None);
        assert_eq!([allowed(&gauge, 0, &tickets), allowed(&gauge, 0, &tickets)], [100, 100]);
        tickets.truncate(500);
        assert_eq!(allowed(&gauge, 0, &tickets), 200, "a reading adds at most one step");
        gauge.shared.note(0, Err(Failure::closed()));
        assert!(matches!(tickets[200].decision(&lock(&gauge.shared.level)), Some(Err(Failure::Busy(_)))));
    }
}

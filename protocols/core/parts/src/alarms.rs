//! Timers of operations that have not ended.
//!
//! An alarm repeats a request only to the peers for which [`qlab_kernel::path`] allows it. While it allows
//! none, the alarm rings after each shortest wait, so a new connection is used soon. The wait grows with each
//! repetition until it is long enough for a request that has arrived. So every silent peer is asked again.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::{Effects, NodeSet, Protocol, Time};

use crate::Resend;

/// Maximum number of times that a wait is doubled.
const DOUBLINGS_MAX: u32 = 3;

/// Timers of operations, by round. Each wait is twice as long as the one before, up to a limit: a replica may be silent because
/// it is still busy with earlier requests.
#[derive(Clone, Debug)]
pub struct Alarms {
    wait: Duration,
    /// One queue for each length of wait, so that each queue is ordered by time. Alarms of ended rounds may remain in the queues.
    queues: [VecDeque<Alarm>; DOUBLINGS_MAX as usize + 1],
}

/// The timer of one round.
#[derive(Clone, Copy, Debug)]
pub struct Alarm {
    at: Time,
    /// The round.
    pub round: u64,
    resend: Resend,
}

impl Alarm {
    /// Whether the request was sent only once so far.
    #[must_use]
    pub const fn is_first(&self) -> bool {
        self.resend.is_first()
    }
}

impl Alarms {
    /// The first alarm of each round is due after `wait`.
    #[must_use]
    pub fn new(wait: Duration) -> Self {
        Self { wait, queues: Default::default() }
    }

    /// Sets the first alarm of a round.
    pub fn set(&mut self, now: Time, round: u64) {
        self.push(round, Resend::new(now));
    }

    /// Sets the next alarm of the same round, and returns the peers to ask now: those of the `silent` ones
    /// that need the request again, and the `unasked` ones.
    pub fn repeat<P: Protocol>(
        &mut self,
        now: Time,
        alarm: Alarm,
        silent: NodeSet,
        unasked: NodeSet,
        effects: &Effects<P>,
    ) -> NodeSet {
        let mut due = unasked;
        for peer in silent.iter() {
            if alarm.resend.is_due(now, effects.path(peer), self.wait) {
                due.insert(peer);
            }
        }
        if due.is_empty() {
            self.queues[0].push_back(Alarm { at: now + self.wait, ..alarm });
        } else {
            self.set_again(now, alarm);
        }
        due
    }

    fn set_again(&mut self, now: Time, mut alarm: Alarm) {
        alarm.resend.note_repeated(now);
        self.push(alarm.round, alarm.resend);
    }

    fn push(&mut self, round: u64, resend: Resend) {
        let at = resend.sent_at() + resend.wait(self.wait, DOUBLINGS_MAX);
        self.queues[resend.doublings(DOUBLINGS_MAX) as usize].push_back(Alarm { at, round, resend });
    }

    /// Time of the earliest alarm.
    #[must_use]
    pub fn next(&self) -> Option<Time> {
        self.queues.iter().filter_map(VecDeque::front).map(|alarm| alarm.at).min()
    }

    /// Removes an alarm that is due.
    pub fn take_due(&mut self, now: Time) -> Option<Alarm> {
        self.queues.iter_mut().find_map(|queue| queue.pop_front_if(|alarm| alarm.at <= now))
    }

    /// Drops alarms of ended rounds from the front of each queue, so that they do not determine the next deadline.
    pub fn forget_ended(&mut self, is_in_progress: impl Fn(u64) -> bool) {
        for queue in &mut self.queues {
            while queue.pop_front_if(|alarm| !is_in_progress(alarm.round)).is_some() {}
        }
    }

    /// Number of alarms, those of ended rounds included.
    #[must_use]
    pub fn count(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_doubles_after_each_alarm_up_to_a_limit() {
        let mut alarms = Alarms::new(Duration::from_nanos(10));
        alarms.set(Time(0), 7);
        let mut waits = Vec::new();
        let mut now = Time(0);
        for _ in 0..8 {
            let next = alarms.next().expect("an alarm is set");
            assert!(alarms.take_due(Time(next.0 - 1)).is_none());
            let alarm = alarms.take_due(next).expect("the alarm is due");
            assert_eq!(alarm.round, 7);
            waits.push(next.0 - now.0);
            now = next;
            alarms.set_again(now, alarm);
        }
        assert_eq!(waits, [10, 20, 40, 80, 80, 80, 80, 80]);
        alarms.forget_ended(|round| round != 7);
        assert_eq!((alarms.count(), alarms.next()), (0, None));
    }
}

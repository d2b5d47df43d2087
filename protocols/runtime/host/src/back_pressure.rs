//! How much a replica reads from its clients. What it does not read waits in their connections, and not among
//! the replicas' own messages.
//!
//! The core's [backlog](qlab_kernel::Protocol::backlog) is limited in commands and in bytes. Its bytes are
//! estimated from recent requests and answers, so a small read of a large value counts as large.
//!
//! A replica that [waits](crate::waits) for distant peers or slow disks needs a longer backlog to stay busy. By Little's law, that is
//! its rate times the wait. The rate is the highest that the replica has shown, so the backlog grows as in slow start, and an outage
//! does not shrink it. Executing a log after a restart counts too. Only memory caps the backlog.
//!
//! Heartbeats and votes wait for the end of a burst. So a replica whose bursts take long reads fewer requests,
//! which also makes its entries smaller. Packed requests count by their commands. On a core that is neither slow
//! nor crowded, a burst may have 8,192.
//!
//! Large values take most of their time outside the burst, while they are received and sent. So a replica whose
//! whole turns take long reads fewer bytes.

use std::time::Duration;

use qlab_kernel::Time;
use qlab_kernel::limits::BURST_INPUTS_MAX;
use qlab_parts::coordinator::COMMANDS_IN_PROGRESS_MAX;
use qlab_transport::Room;

/// Commands that may always wait: enough to keep a core busy if nothing else takes time. With 2,048, so many commands of CASPaxos
/// compete for their keys that some never succeed.
const COMMANDS_BASE: usize = 512;
/// The same in bytes: two of the largest entries.
const BYTES_BASE: usize = 2 << 20;
/// As many more may wait as the replica answers in so many phases. A command takes up to three round trips, and two syncs that
/// each wait for the one before. So the backlog grows until a resource is full.
const PHASES: u32 = 8;
/// The shortest time over which a rate is taken. Answers come in batches.
const PERIOD_MIN: Duration = Duration::from_millis(100);
/// With another burst, a core would refuse requests as busy.
const COMMANDS_MAX: usize = COMMANDS_IN_PROGRESS_MAX - 2 * BURST_COMMANDS_MAX;
/// Answers that may wait for a client beyond QUIC's window. With more, that client is not read.
pub(crate) const UNSENT_BYTES_MAX: usize = 1 << 20;
/// The commands over which the mean size is taken, at most.
const RECENT_COMMANDS: usize = 4096;
/// A burst should be much shorter than an election timeout.
const BURST_TIME_MAX: Duration = Duration::from_millis(50);
/// The limit of requests grows until bursts take this long, so it does not depend on the load before.
const BURST_TIME_AIM: Duration = Duration::from_millis(40);
/// Requests that a burst may always take. With fewer, its fixed costs would dominate.
const BURST_REQUESTS_MIN: usize = 32;
/// The limit of a replica that has not timed a burst yet.
const BURST_REQUESTS_FIRST: usize = 128;
/// Bytes that a burst may always take: the largest value.
const BURST_BYTES_MIN: usize = 128 << 10;
/// Commands that a burst of packed requests may take on a fast core.
const BURST_COMMANDS_MAX: usize = 8 * BURST_INPUTS_MAX;
/// The limit of requests does not grow for so many times the length of a burst. The work that they cause comes
/// in later bursts.
const CALM_BURSTS: u32 = 4;

#[derive(Debug)]
pub(crate) struct BackPressure {
    /// The time for which the backlog must last.
    cover: Duration,
    /// The time over which the next rate is taken.
    period: Duration,
    peak: PeakRate,
    /// What the transport holds for a peer. With a larger backlog, it could drop messages.
    bytes_max: usize,
    /// A backup of a Byzantine system answers far more commands than it is sent.
    requested: MeanSize,
    answered: MeanSize,
    /// The requests that a burst may take, and those that the present one has taken.
    requests_max: usize,
    requests: usize,
    /// The requests in it that are packed, counted by their commands, and the same for the last burst with any.
    packed: usize,
    last_packed: usize,
    /// The end of the present period, its longest burst, and whether one has reached the limit.
    grows_from: Time,
    longest: Duration,
    is_limited: bool,
    /// The bytes of requests and their answers that a burst may take, and those that the last one has taken.
    burst_bytes_max: usize,
    burst_bytes: usize,
}

/// The size of recent commands.
#[derive(Debug, Default)]
struct MeanSize {
    commands: usize,
    bytes: usize,
}

impl MeanSize {
    const fn add(&mut self, commands: usize, bytes: usize) {
        self.commands += commands;
        self.bytes += bytes;
        if self.commands > RECENT_COMMANDS {
            self.commands /= 2;
            self.bytes /= 2;
        }
    }

    fn bytes(&self) -> usize {
        self.bytes / self.commands.max(1)
    }
}

/// The highest rate at which commands were answered in one period.
#[derive(Debug, Default)]
struct PeakRate {
    period: Duration,
    ends_at: Time,
    commands: usize,
    per_s: f64,
}

impl PeakRate {
    /// A period that begins now has the length `period`.
    fn add(&mut self, now: Time, commands: usize, period: Duration) {
        if now >= self.ends_at {
            (self.period, self.ends_at, self.commands) = (period, now + period, 0);
        }
        self.commands += commands;
        self.per_s = self.per_s.max(self.commands as f64 / self.period.as_secs_f64());
    }
}

impl BackPressure {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            cover: Duration::ZERO,
            period: PERIOD_MIN,
            peak: PeakRate::default(),
            bytes_max,
            requested: MeanSize::default(),
            answered: MeanSize::default(),
            requests_max: BURST_REQUESTS_FIRST,
            requests: 0,
            packed: 0,
            last_packed: 0,
            grows_from: Time(0),
            longest: Duration::ZERO,
            is_limited: false,
            burst_bytes_max: usize::MAX,
            burst_bytes: 0,
        }
    }

    /// One phase of a command now waits for so long, at the slowest replica and at this one.
    pub(crate) fn set_phases(&mut self, slowest: Duration, own: Duration) {
        (self.cover, self.period) = (PHASES * slowest, PERIOD_MIN.max(PHASES * own));
    }

    pub(crate) fn requested(&mut self, commands: usize, bytes: usize) {
        self.requests += commands.max(1);
        if commands > 1 {
            self.packed += commands;
        }
        self.requested.add(commands, bytes);
        self.burst_bytes += bytes + commands * self.answered.bytes();
    }

    pub(crate) fn answered(&mut self, now: Time, commands: usize, bytes: usize) {
        self.peak.add(now, commands, self.period);
        self.answered.add(commands, bytes);
    }

    /// A burst has ended, and has left this backlog.
    pub(crate) fn end_burst(&mut self, began: Time, now: Time, backlog: usize) {
        let took = now.since(began);
        if self.requests > 0 {
            self.last_packed = std::mem::take(&mut self.packed);
        }
        self.is_limited |=
            std::mem::take(&mut self.requests).max(backlog) >= self.requests_max.min(COMMANDS_BASE);
        self.longest = self.longest.max(took);
        if took > BURST_TIME_MAX {
            self.requests_max = BURST_REQUESTS_MIN.max(self.requests_max / 2);
        } else if now < self.grows_from {
            return;
        } else if self.is_limited {
            let factor = BURST_TIME_AIM.div_duration_f64(self.longest).clamp(1.0, 2.0);
            self.requests_max = BURST_INPUTS_MAX.min((self.requests_max as f64 * factor) as usize);
        }
        // A single long stall must not limit the bursts for long.
        self.grows_from = now + std::mem::take(&mut self.longest).min(BURST_TIME_MAX) * CALM_BURSTS;
        self.is_limited = false;
    }

    /// The messages of the last burst are sent, and the datagrams for the next one received.
    pub(crate) fn end_turn(&mut self, took: Duration) {
        let taken = std::mem::take(&mut self.burst_bytes);
        if took > BURST_TIME_MAX {
            self.burst_bytes_max = BURST_BYTES_MIN.max(taken.min(self.burst_bytes_max) / 2);
        } else if took <= BURST_TIME_MAX / 2 {
            self.burst_bytes_max = self.burst_bytes_max.saturating_mul(2);
        }
    }

    /// What the next burst may take from clients. `core_bytes` is what the core takes without a refusal.
    pub(crate) fn room(&self, backlog: usize, core_bytes: usize) -> Room {
        let waiting = (self.peak.per_s * self.cover.as_secs_f64()).round() as usize;
        let backlog_max = (COMMANDS_BASE.min(self.requests_max) + waiting).min(COMMANDS_MAX);
        // One burst of packed requests must not fill the backlog, or its phases would overlap with no others.
        if backlog >= backlog_max && backlog > self.last_packed {
            return Room::NONE;
        }
        let command_bytes = (self.requested.bytes() + self.answered.bytes()).clamp(1, BYTES_BASE);
        let bytes_max = (BYTES_BASE + waiting * command_bytes).min(self.bytes_max);
        let bytes = bytes_max.saturating_sub(backlog * command_bytes).min(core_bytes);
        let bytes = bytes.min(self.burst_bytes_max);
        // A command of a packed request costs less than a request.
        let commands_max =
            if self.requests_max < BURST_INPUTS_MAX { 2 * self.requests_max } else { BURST_COMMANDS_MAX };
        // Openings and subscriptions have no command. After a restart, hundreds of them must not pass for large requests.
        let commands = bytes.div_ceil(command_bytes).min(commands_max);
        if commands == 0 {
            Room::NONE
        } else {
            Room { frames: self.requests_max, bytes, commands: Some(commands) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: usize = 32 << 20;

    fn backlog_max(pressure: &BackPressure) -> usize {
        (0..).find(|backlog| pressure.room(*backlog, usize::MAX) == Room::NONE).unwrap()
    }

    #[test]
    fn small_commands_are_limited_by_their_number_and_large_ones_by_their_bytes() {
        // One command in each millisecond.
        let limit = |phase_ms, request_bytes, answer_bytes| {
            let mut pressure = BackPressure::new(BYTES_MAX);
            pressure.requests_max = BURST_INPUTS_MAX;
            pressure.set_phases(Duration::from_millis(phase_ms), Duration::from_millis(phase_ms));
            for ms in 0..3 * RECENT_COMMANDS as u64 {
                pressure.requested(1, request_bytes);
                pressure.answered(Time(ms * 1_000_000), 1, answer_bytes);
            }
            backlog_max(&pressure)
        };
        assert_eq!([limit(0, 256, 0), limit(30, 256, 0)], [512, 512 + 240]);
        assert_eq!([limit(0, 1 << 16, 0), limit(0, 0, 1 << 16)], [32, 32]);
        assert_eq!([limit(30, 1 << 16, 0), limit(300, 1 << 16, 0)], [32 + 240, BYTES_MAX >> 16]);
        assert_eq!(limit(0, 0, 8 << 20), 1);
        assert_eq!(BackPressure::new(BYTES_MAX).room(0, 0), Room::NONE);
    }

    #[test]
    fn a_replica_takes_what_it_answers_in_eight_phases_at_its_highest_rate() {
        let mut pressure = BackPressure::new(BYTES_MAX);
        pressure.requests_max = BURST_INPUTS_MAX;
        let mut limit = |phase_ms, milliseconds: std::ops::Range<u64>, commands_per_ms| {
            pressure.set_phases(Duration::from_millis(phase_ms), Duration::from_millis(phase_ms));
            milliseconds.for_each(|ms| pressure.answered(Time(ms * 1_000_000), commands_per_ms, 0));
            backlog_max(&pressure)
        };
        assert_eq!(limit(30, 0..0, 0), 512);
        assert_eq!(limit(30, 0..2000, 5), 512 + 8 * 30 * 5);
        assert_eq!(limit(30, 2000..4000, 0), 512 + 8 * 30 * 5, "an outage");
        assert_eq!(limit(30, 4000..5000, 600), 512 + 8 * 30 * 600);
        assert_eq!(limit(0, 0..0, 0), 512, "a slow disk is quick again");
        assert_eq!(limit(200, 0..0, 0), COMMANDS_MAX);
    }

    #[test]
    fn short_bursts_take_few_packed_requests() {
        let mut pressure = BackPressure::new(BYTES_MAX);
        assert_eq!(pressure.room(0, usize::MAX).commands, Some(256));
        pressure.requests_max = BURST_INPUTS_MAX;
        assert_eq!(pressure.room(0, usize::MAX).commands, Some(8192));
    }

    #[test]
    fn one_burst_of_packed_requests_does_not_fill_the_backlog() {
        let mut pressure = BackPressure::new(BYTES_MAX);
        (0..10).for_each(|_| pressure.requested(64, 6400));
        pressure.end_burst(Time(0), Time(0), 640);
        assert_eq!([640, 641].map(|backlog| pressure.room(backlog, usize::MAX).is_open()), [true, false]);
    }

    #[test]
    fn a_long_turn_halves_the_bytes_of_a_burst_and_a_short_one_doubles_them() {
        let mut pressure = BackPressure::new(BYTES_MAX);
        pressure.requested(1, 16 << 10);
        let commands = [10, 80, 80, 80, 80, 80, 40, 10, 10].map(|turn_ms| {
            let Room { frames, commands, .. } = pressure.room(0, usize::MAX);
            assert_eq!(frames, 128, "frames without a command are no large requests");
            (0..commands.unwrap()).for_each(|_| pressure.requested(1, 16 << 10));
            pressure.end_turn(Duration::from_millis(turn_ms));
            commands.unwrap()
        });
        assert_eq!(commands, [128, 128, 64, 32, 16, 8, 8, 8, 16]);
    }

    #[test]
    fn a_backup_that_only_answers_does_not_take_its_commands_for_large_ones() {
        let mut pressure = BackPressure::new(BYTES_MAX);
        pressure.requested(1, 24);
        (0..100_000).for_each(|_| pressure.answered(Time(1), 10, 10_000));
        assert_eq!(pressure.room(100, usize::MAX).commands, Some(2 * pressure.requests_max));
    }

    #[test]
    fn bursts_are_short_on_a_slow_core_and_soon_full_on_a_fast_one() {
        let bursts = |request_us| {
            let (mut pressure, mut now) = (BackPressure::new(BYTES_MAX), Time(0));
            let burst = |_| {
                let (began, requests) = (now, pressure.room(0, usize::MAX).frames);
                (0..requests).for_each(|_| pressure.requested(1, 100));
                now = now + Duration::from_micros(request_us * requests as u64);
                pressure.end_burst(began, now, 0);
                requests
            };
            Vec::from_iter((0..100).map(burst))
        };
        assert_eq!(bursts(2)[20..], [1024; 80]);
        assert_eq!([bursts(180), bursts(220)].map(|bursts| bursts[99]), [222, 181]);
        assert_eq!(bursts(2000)[2..], [32; 98]);
    }
}

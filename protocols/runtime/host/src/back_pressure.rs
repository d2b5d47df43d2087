//! How much a replica reads from its clients. What it does not read waits in their connections, and not among
//! the replicas' own messages.
//!
//! The core's [backlog](qlab_kernel::Protocol::backlog) is limited in commands and in bytes. Its bytes are
//! estimated from recent requests and answers, so a small read of a large value counts as large.
//!
//! Distant replicas need a longer backlog to stay busy. It follows the highest rate that the replica has shown,
//! so it grows as in slow start. It never shrinks, and executing a log after a restart counts too.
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
use qlab_transport::Room;

/// Commands that may wait at a replica whose peers are near. With 2,048, so many commands of CASPaxos compete
/// for their keys that some never succeed.
const COMMANDS_MAX: usize = 512;
/// As many more may wait as the replica has answered within so many round trips. A command takes up to three,
/// so the backlog grows until a resource is full.
const PERIOD_ROUND_TRIPS: u32 = 8;
/// But only one for every so many microseconds of the round trip. That allows 333,000 commands per second, or
/// half as many if each takes two round trips.
const COMMAND_GAP_US: usize = 3;
/// Bytes that may wait at a replica whose peers are near: two of the largest entries.
const BYTES_MAX: usize = 2 << 20;
/// Further bytes for each microsecond of the round trip, which allows 400 MB/s.
const BYTES_PER_US: usize = 400;
/// Answers that may wait for a client beyond QUIC's window. With more, that client is not read.
pub(crate) const UNSENT_BYTES_MAX: usize = 1 << 20;
/// The commands over which the mean size is taken, at most.
const RECENT_COMMANDS: usize = 4096;
/// A burst should be much shorter than an election timeout.
const BURST_TIME_MAX: Duration = Duration::from_millis(50);
/// The limit of requests grows until bursts take this long, so it does not depend on the load before.
const BURST_TIME_AIM: Duration = Duration::from_millis(40);
/// Requests that a burst may always take. With fewer, its fixed costs would dominate.
const BURST_REQUESTS_MIN: usize = 64;
/// The same in bytes: the largest value.
const BURST_BYTES_MIN: usize = 128 << 10;
/// Commands that a burst of packed requests may take on a fast core.
const BURST_COMMANDS_MAX: usize = 8 * BURST_INPUTS_MAX;
/// The limit of requests does not grow for so many times the length of a burst. The work that they cause comes
/// in later bursts.
const CALM_BURSTS: u32 = 4;

#[derive(Debug)]
pub(crate) struct BackPressure {
    /// Commands that may wait because of the distance, at most.
    distant_commands_max: usize,
    peak: PeakCount,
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

/// The most commands that were answered in one period.
#[derive(Debug, Default)]
struct PeakCount {
    period: Duration,
    ends_at: Time,
    present: usize,
    most: usize,
}

impl PeakCount {
    fn add(&mut self, now: Time, commands: usize) {
        if now >= self.ends_at {
            (self.ends_at, self.present) = (now + self.period, 0);
        }
        self.present += commands;
        self.most = self.most.max(self.present);
    }
}

impl BackPressure {
    pub(crate) fn new(round_trip: Duration) -> Self {
        let round_trip_us = round_trip.as_micros() as usize;
        Self {
            distant_commands_max: round_trip_us / COMMAND_GAP_US,
            peak: PeakCount { period: PERIOD_ROUND_TRIPS * round_trip, ..PeakCount::default() },
            bytes_max: BYTES_MAX + round_trip_us * BYTES_PER_US,
            requested: MeanSize::default(),
            answered: MeanSize::default(),
            requests_max: 2 * BURST_REQUESTS_MIN,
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

    pub(crate) fn requested(&mut self, commands: usize, bytes: usize) {
        self.requests += commands.max(1);
        if commands > 1 {
            self.packed += commands;
        }
        self.requested.add(commands, bytes);
        self.burst_bytes += bytes + commands * self.answered.bytes();
    }

    pub(crate) fn answered(&mut self, now: Time, commands: usize, bytes: usize) {
        self.peak.add(now, commands);
        self.answered.add(commands, bytes);
    }

    /// A burst has ended, and has left this backlog.
    pub(crate) fn end_burst(&mut self, began: Time, now: Time, backlog: usize) {
        let took = now.since(began);
        if self.requests > 0 {
            self.last_packed = std::mem::take(&mut self.packed);
        }
        self.is_limited |=
            std::mem::take(&mut self.requests).max(backlog) >= self.requests_max.min(COMMANDS_MAX);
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
        let distant_commands = self.peak.most.min(self.distant_commands_max);
        // One burst of packed requests must not fill the backlog, or its phases would overlap with no others.
        if backlog >= COMMANDS_MAX.min(self.requests_max) + distant_commands && backlog > self.last_packed {
            return Room::NONE;
        }
        let command_bytes = (self.requested.bytes() + self.answered.bytes()).clamp(1, self.bytes_max);
        let bytes = self.bytes_max.saturating_sub(backlog * command_bytes).min(core_bytes);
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

    #[test]
    fn small_commands_are_limited_by_their_number_and_large_ones_by_their_bytes() {
        let backlog_max = |round_trip_ms, request_bytes, answer_bytes| {
            let mut pressure = BackPressure::new(Duration::from_millis(round_trip_ms));
            pressure.requests_max = BURST_INPUTS_MAX;
            for _ in 0..3 * RECENT_COMMANDS {
                pressure.requested(1, request_bytes);
                pressure.answered(Time(1), 1, answer_bytes);
            }
            (0..).find(|backlog| pressure.room(*backlog, usize::MAX) == Room::NONE).unwrap()
        };
        assert_eq!([backlog_max(0, 256, 0), backlog_max(30, 256, 0)], [512, 10_512]);
        assert_eq!([backlog_max(0, 1 << 16, 0), backlog_max(0, 0, 1 << 16)], [32, 32]);
        assert_eq!(backlog_max(30, 1 << 16, 0), 216);
        assert_eq!(backlog_max(0, 0, 8 << 20), 1);
        assert_eq!(BackPressure::new(Duration::ZERO).room(0, 0), Room::NONE);
    }

    #[test]
    fn a_distant_replica_takes_what_it_has_answered_in_eight_round_trips_and_keeps_that_limit() {
        let mut pressure = BackPressure::new(Duration::from_millis(30));
        pressure.requests_max = BURST_INPUTS_MAX;
        let mut backlog_max = |milliseconds: std::ops::Range<u64>, commands_per_ms| {
            milliseconds.for_each(|ms| pressure.answered(Time(ms * 1_000_000), commands_per_ms, 0));
            (0..).find(|backlog| pressure.room(*backlog, usize::MAX) == Room::NONE).unwrap()
        };
        assert_eq!(backlog_max(0..0, 0), 512);
        assert_eq!(backlog_max(0..2000, 5), 512 + 8 * 30 * 5);
        assert_eq!(backlog_max(2000..4000, 0), 512 + 8 * 30 * 5, "an outage");
        assert_eq!(backlog_max(4000..5000, 300), 10_512);
    }

    #[test]
    fn short_bursts_take_few_packed_requests() {
        let mut pressure = BackPressure::new(Duration::ZERO);
        assert_eq!(pressure.room(0, usize::MAX).commands, Some(256));
        pressure.requests_max = BURST_INPUTS_MAX;
        assert_eq!(pressure.room(0, usize::MAX).commands, Some(8192));
    }

    #[test]
    fn one_burst_of_packed_requests_does_not_fill_the_backlog() {
        let mut pressure = BackPressure::new(Duration::ZERO);
        (0..10).for_each(|_| pressure.requested(64, 6400));
        pressure.end_burst(Time(0), Time(0), 640);
        assert_eq!([640, 641].map(|backlog| pressure.room(backlog, usize::MAX).is_open()), [true, false]);
    }

    #[test]
    fn a_long_turn_halves_the_bytes_of_a_burst_and_a_short_one_doubles_them() {
        let mut pressure = BackPressure::new(Duration::ZERO);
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
        let mut pressure = BackPressure::new(Duration::ZERO);
        pressure.requested(1, 24);
        (0..100_000).for_each(|_| pressure.answered(Time(1), 10, 10_000));
        assert_eq!(pressure.room(100, usize::MAX).commands, Some(2 * pressure.requests_max));
    }

    #[test]
    fn bursts_are_short_on_a_slow_core_and_soon_full_on_a_fast_one() {
        let bursts = |request_us| {
            let (mut pressure, mut now) = (BackPressure::new(Duration::ZERO), Time(0));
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
        assert_eq!(bursts(1000)[1..], [64; 99]);
    }
}

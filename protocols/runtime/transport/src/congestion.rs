//! The congestion controllers of QUIC, and the time in which their windows limit a sender.
//!
//! A window is full if the bytes in flight leave no room for another datagram when an acknowledgement
//! arrives. It then counts as full since the previous acknowledgement, for at most one round trip. So a
//! connection whose peer is silent does not count.
//!
//! A window that is full for a moment limits nothing: after each loss, BBR sends for one round trip only as
//! much as is acknowledged, and then catches up. So the meter counts whole periods of several round trips, in
//! most of which the window was full.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quinn_proto::RttEstimator;
use quinn_proto::congestion::{
    Bbr, BbrConfig, Controller, ControllerFactory, Cubic, CubicConfig, NewReno, NewRenoConfig,
};
use serde::{Deserialize, Serialize};

/// The shortest period, in round trips.
const PERIOD_ROUND_TRIPS: u32 = 4;
/// The share of a period in which the window must be full. A sender with a backlog also waits for its pacer.
const FULL_SHARE_MIN: f64 = 2.0 / 3.0;

/// One of quinn's congestion controllers.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::VariantNames,
)]
#[strum(serialize_all = "lowercase")]
pub enum Congestion {
    /// RFC 9002. It halves its window after a loss.
    #[default]
    NewReno,
    /// RFC 8312.
    Cubic,
    /// Its window follows the measured bandwidth and round trip. quinn calls it experimental.
    Bbr,
}

impl Congestion {
    /// Its name in flags, plans and results.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The time in which at least one connection of a socket had a full congestion window. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct CongestionMeter(Arc<Mutex<Congested>>);

#[derive(Debug, Default)]
struct Congested {
    total: Duration,
    /// The end of the last time that was counted.
    until: Option<Instant>,
}

impl CongestionMeter {
    /// The time since the socket was bound, in nanoseconds.
    #[must_use]
    pub fn total_ns(&self) -> u64 {
        self.lock().total.as_nanos() as u64
    }

    /// A window was full for this time until `now`. What another connection has covered counts once.
    fn add(&self, time: Duration, now: Instant) {
        let mut congested = self.lock();
        let uncounted = congested.until.map_or(time, |until| now.saturating_duration_since(until));
        congested.total += uncounted.min(time);
        congested.until = Some(now);
    }

    fn lock(&self) -> MutexGuard<'_, Congested> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes the controller of each connection.
pub(crate) struct Factory {
    pub(crate) congestion: Congestion,
    pub(crate) initial_window_bytes: u64,
    pub(crate) meter: CongestionMeter,
}

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let (bytes, meter) = (self.initial_window_bytes, self.meter.clone());
        match self.congestion {
            Congestion::NewReno => {
                let config = Arc::new(NewRenoConfig::default().initial_window(bytes).clone());
                Box::new(Metered::new(NewReno::new(config, now, mtu), meter, now, mtu))
            }
            Congestion::Cubic => {
                let config = Arc::new(CubicConfig::default().initial_window(bytes).clone());
                Box::new(Metered::new(Cubic::new(config, now, mtu), meter, now, mtu))
            }
            Congestion::Bbr => {
                let config = Arc::new(BbrConfig::default().initial_window(bytes).clone());
                Box::new(Metered::new(Bbr::new(config, mtu), meter, now, mtu))
            }
        }
    }
}

/// Passes all calls on to a controller, and notes when its window is full. A controller in a box of its own
/// would cost each packet another cache miss.
#[derive(Clone)]
struct Metered<C> {
    inner: C,
    meter: CongestionMeter,
    mtu: u16,
    /// `None` between acknowledgements.
    acknowledged: Option<Acknowledged>,
    period: Period,
}

impl<C> Metered<C> {
    const fn new(inner: C, meter: CongestionMeter, now: Instant, mtu: u16) -> Self {
        Self { inner, meter, mtu, acknowledged: None, period: Period::new(now) }
    }
}

/// The present period of one connection. It begins when the window becomes full.
#[derive(Clone, Copy)]
struct Period {
    start: Instant,
    /// When the previous acknowledgement arrived.
    acknowledged_at: Instant,
    /// The time in which the window was full.
    full: Duration,
}

impl Period {
    const fn new(start: Instant) -> Self {
        Self { start, acknowledged_at: start, full: Duration::ZERO }
    }

    /// Notes an acknowledgement. Returns the length of the period if it ends now, and counts.
    fn note(&mut self, is_full: bool, round_trip: Duration, now: Instant) -> Option<Duration> {
        if is_full {
            self.full += now.saturating_duration_since(self.acknowledged_at).min(round_trip);
        } else if self.full.is_zero() {
            *self = Self::new(now);
            return None;
        }
        self.acknowledged_at = now;
        let length = now.saturating_duration_since(self.start);
        if length < PERIOD_ROUND_TRIPS * round_trip {
            return None;
        }
        let full = std::mem::replace(self, Self::new(now)).full;
        (full.as_secs_f64() > FULL_SHARE_MIN * length.as_secs_f64()).then_some(length)
    }
}

/// What one acknowledgement has covered so far.
#[derive(Clone, Copy)]
struct Acknowledged {
    bytes: u64,
    /// The window before the acknowledgement arrived.
    window_bytes: u64,
    round_trip: Duration,
}

impl<C: Controller + Clone + 'static> Controller for Metered<C> {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.inner.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        let first = || Acknowledged { bytes: 0, window_bytes: self.inner.window(), round_trip: rtt.get() };
        self.acknowledged.get_or_insert_with(first).bytes += bytes;
        self.inner.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest: Option<u64>) {
        if let Some(Acknowledged { bytes, window_bytes, round_trip }) = self.acknowledged.take() {
            let is_full = in_flight + bytes + u64::from(self.mtu) >= window_bytes;
            if let Some(length) = self.period.note(is_full, round_trip, now) {
                self.meter.add(length, now);
            }
        }
        self.inner.on_end_acks(now, in_flight, app_limited, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.inner.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.mtu = mtu;
        self.inner.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.inner.window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.inner.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        Box::new(self.inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::clock;

    #[test]
    fn each_name_has_its_controller_with_the_initial_window() {
        let [new_reno, cubic, bbr] =
            [Congestion::NewReno, Congestion::Cubic, Congestion::Bbr].map(|congestion| {
                let factory = Arc::new(Factory {
                    congestion,
                    initial_window_bytes: 1 << 20,
                    meter: CongestionMeter::default(),
                });
                let controller = factory.build(clock(), 1200);
                assert_eq!(controller.window(), 1 << 20);
                controller.into_any()
            });
        assert!(new_reno.is::<NewReno>() && cubic.is::<Cubic>() && bbr.is::<Bbr>());
    }

    #[test]
    fn a_period_counts_only_if_its_window_was_mostly_full() {
        let counted_ms = |acknowledgements: &[(u64, bool)]| {
            let (start, ms) = (clock(), Duration::from_millis);
            let mut period = Period::new(start);
            let counted =
                acknowledgements.iter().filter_map(|it| period.note(it.1, ms(10), start + ms(it.0)));
            counted.sum::<Duration>().as_millis()
        };
        assert_eq!(counted_ms(&[(10, true), (20, false), (30, true), (40, true), (50, true)]), 40);
        assert_eq!(counted_ms(&[(10, true), (20, false), (30, true), (40, false)]), 0);
        assert_eq!(counted_ms(&[(10, true), (1_000, true)]), 0, "the peer was silent");
        assert_eq!(counted_ms(&[(30, false), (40, true), (50, true), (60, true), (70, true)]), 40);
    }

    #[test]
    fn overlapping_times_count_once() {
        let (meter, start, ms) = (CongestionMeter::default(), clock(), Duration::from_millis);
        for at_ms in [100, 110, 110, 500] {
            meter.add(ms(80), start + ms(at_ms));
        }
        assert_eq!(Duration::from_nanos(meter.total_ns()), ms(80 + 10 + 80));
    }
}

//! The parameters of clocks in a plan, besides those of all cells.

use qlab_host::clock::Oscillator;
use qlab_host::control::Order;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::scalar::SERIES_SEPARATOR;

use super::{Kind, Point, in_range};

/// Most microseconds by which an oscillator can be off: a day.
const AHEAD_US_MAX: f64 = 86_400e6;

/// Numbers that replicas take in turn, written `250000:-40000`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "toml::Value", into = "String")]
#[schemars(with = "String")]
struct Series(Vec<i64>);

impl From<Series> for String {
    fn from(series: Series) -> Self {
        let numbers: Vec<String> = series.0.iter().map(i64::to_string).collect();
        numbers.join(&SERIES_SEPARATOR.to_string())
    }
}

impl TryFrom<toml::Value> for Series {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let numbers: Result<_, _> = text.split(SERIES_SEPARATOR).map(str::parse).collect();
        numbers.map(Self).map_err(|_| format!("{text:?} is not a series of whole numbers such as 100:-300"))
    }
}

impl Series {
    fn check(&self, key: &str, max: f64) -> Result<(), String> {
        self.0.iter().try_for_each(|number| in_range(key, *number as f64, (-max, max)))
    }

    fn in_turn(&self) -> impl Iterator<Item = i64> {
        self.0.iter().copied().cycle()
    }
}

/// The error that a round trip between any two continents allows.
const DISTANT_BOUND_MS: u64 = 200;

/// The table `[cell.clock]` of a plan.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClockSetup {
    /// Number of replicas whose clocks the others follow: those with the lowest numbers.
    pub references: u32,
    /// Number of references that are wrong. No two of them agree.
    false_references: u32,
    /// How far the first false reference is ahead, in microseconds. The second one is behind by twice that, and so on.
    false_by_us: u32,
    /// How far each of the first references is ahead, in microseconds, in place of the two options above.
    references_ahead_us: Option<Series>,
    /// How far the oscillators of the clocks that follow references are ahead at the start, in microseconds.
    ahead_us: Series,
    /// How much too fast these oscillators are, in parts per million.
    fast_ppm: Series,
    /// The largest error of an oscillator's frequency that the protocol assumes, in parts per million.
    frequency_error_ppm_max: u32,
    /// Time between two requests to a reference.
    pub poll_interval_ms: u64,
    /// Delay of every datagram.
    delay_ms: u64,
    /// Maximum random delay on top of that.
    jitter_ms: u64,
    /// Percentage of datagrams that are lost.
    loss_percent: u32,
    /// Number of threads that keep the processors busy.
    pub busy_threads: u32,
    /// Whether followers are cut off from all other replicas for a third of the time.
    isolated: bool,
}

impl Default for ClockSetup {
    fn default() -> Self {
        Self {
            references: 1,
            false_references: 0,
            false_by_us: 50_000,
            references_ahead_us: None,
            ahead_us: Series(vec![250_000, -40_000, 1_000_000]),
            fast_ppm: Series(vec![100, -300, 20]),
            frequency_error_ppm_max: qlab_clocks::sync::Config::default().frequency_error_ppm_max,
            poll_interval_ms: 100,
            delay_ms: 0,
            jitter_ms: 0,
            loss_percent: 0,
            busy_threads: 0,
            isolated: false,
        }
    }
}

impl ClockSetup {
    /// The options of the protocol.
    pub fn options(&self) -> toml::Table {
        toml::Table::from_iter([
            ("references".to_owned(), i64::from(self.references).into()),
            ("poll_interval_ms".to_owned(), self.poll_interval_ms.cast_signed().into()),
            ("frequency_error_ppm_max".to_owned(), i64::from(self.frequency_error_ppm_max).into()),
        ])
    }

    /// Checks that the point can be measured.
    pub(super) fn check(&self, point: &Point) -> Result<(), String> {
        in_range("references", self.references.into(), (1.0, f64::from(point.replicas) - 1.0))?;
        in_range("false_references", self.false_references.into(), (0.0, self.references.into()))?;
        if let Some(series) = &self.references_ahead_us {
            in_range(
                "the length of references_ahead_us",
                series.0.len() as f64,
                (1.0, self.references.into()),
            )?;
            series.check("references_ahead_us", AHEAD_US_MAX)?;
        }
        self.ahead_us.check("ahead_us", AHEAD_US_MAX)?;
        // A worse oscillator voids every bound.
        self.fast_ppm.check("fast_ppm", self.frequency_error_ppm_max.into())?;
        in_range("loss_percent", self.loss_percent.into(), (0.0, 90.0))?;
        in_range("busy_threads", self.busy_threads.into(), (0.0, 64.0))
    }

    /// The order that gives the links their condition outside faults; `None` if they are undisturbed then.
    pub(super) fn usual_links(&self) -> Option<Order> {
        let Self { delay_ms, jitter_ms, loss_percent, .. } = *self;
        let order = Order::Link { delay_ms, jitter_ms, loss: f64::from(loss_percent) / 100.0 };
        (delay_ms + jitter_ms > 0 || loss_percent > 0).then_some(order)
    }

    /// The faults of the middle third of the window.
    pub fn faults(&self) -> Vec<Kind> {
        self.isolated.then_some(Kind::Isolate { from: self.references as u16 }).into_iter().collect()
    }

    /// Whether more than half of the references show the true time.
    pub fn has_true_majority(&self) -> bool {
        let references = self.oscillators(self.references, |_| 0);
        2 * references.iter().filter(|reference| reference.ahead_ns == 0).count() > references.len()
    }

    /// The error below which a claim shows that a clock follows its references: one that does not must allow for the largest offset of
    /// the oscillators. Where these are nearly right, it is what a slow link allows.
    pub fn informative_bound_ns(&self, replicas: u32) -> u64 {
        let offsets_us = self.ahead_us.in_turn().take((replicas - self.references) as usize);
        let offset_us = offsets_us.map(i64::unsigned_abs).max().unwrap_or_default();
        let link_ms = DISTANT_BOUND_MS + 2 * (self.delay_ms + self.jitter_ms);
        1_000 * offset_us.max(1_000 * link_ms)
    }

    /// The oscillators of all replicas, in the order of their numbers: references first. `now_ns` returns what the clock of a replica's
    /// host machine shows.
    pub fn oscillators(&self, replicas: u32, now_ns: impl Fn(u32) -> u64) -> Vec<Oscillator> {
        let off_by_ns = i64::from(self.false_by_us) * 1_000;
        let reference = |number: u32| Oscillator {
            ahead_ns: match number {
                _ if let Some(Series(ahead_us)) = &self.references_ahead_us => {
                    ahead_us.get(number as usize).map_or(0, |ahead_us| ahead_us * 1_000)
                }
                _ if number >= self.false_references => 0,
                even if even % 2 == 0 => off_by_ns * i64::from(number + 1),
                _ => -off_by_ns * i64::from(number + 1),
            },
            ..Oscillator::default()
        };
        let follower = |(number, (ahead_us, fast_ppm))| Oscillator {
            ahead_ns: ahead_us * 1_000,
            fast_ppb: fast_ppm * 1_000,
            since_ns: now_ns(number),
        };
        let followers = (self.references..replicas).zip(self.ahead_us.in_turn().zip(self.fast_ppm.in_turn()));
        (0..self.references).map(reference).chain(followers.map(follower)).collect()
    }
}

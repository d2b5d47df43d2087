//! The keys of a cell. The value of each is checked here, whether a plan or a flag has set it.

use std::time::Duration;

use qlab_loadgen::mix::Mix;
use qlab_report::{Durability, Verdict};
use qlab_transport::Congestion;
use strum::{IntoEnumIterator, VariantNames};

use super::groups::GROUPS_MAX;
use super::point::NOT_IN_NAMES;
use super::preset::key_distribution;
use super::size::CONNECTIONS_MAX;
use super::sizes::{is_compound, value_sizes};
use super::{EmulatedDisk, Load, Machine, Point, Preset, Random, Scalar, Sites, System, TIME_MAX};

/// Highest number of rounds of a plan.
pub(super) const ROUNDS_MAX: i64 = 100;
/// The shortest measurement.
pub(super) const MEASURE_MIN: Duration = Duration::from_millis(100);
/// The shortest turn, and the one that a precision implies.
pub(super) const TURN_MIN: Duration = Duration::from_millis(20);
/// Highest number of replicas of one system.
pub(super) const REPLICAS_MAX: i64 = 63;
/// The key that gives the number of replicas by the faults that they tolerate.
pub(super) const TOLERATE: &str = "tolerate";
/// The keys by which a cell departs from the rounds and the times of its plan.
pub(super) const ROUNDS_MAX_KEY: &str = "rounds_max";
pub(super) const TURN_LENGTH_KEY: &str = "turn_length";
pub(super) const WARMUP_LENGTH_KEY: &str = "warmup_length";
pub(super) const MEASURE_LENGTH_KEY: &str = "measure_length";
/// The keys that name the cell to which a load in percent refers.
pub(super) const PERCENT_KEYS: [&str; 2] = ["percent_of", "percent_of_own"];
/// Highest number of keys.
const KEYS_MAX: i64 = 1 << 31;
/// Highest number of operations in one request.
const PACK_MAX: i64 = 4096;
/// Longest interval for which arrivals are gathered: half of the margin of a turn.
const GATHER_US_MAX: i64 = 5000;
/// Longest time that idle replicas may look for news. A longer one keeps a processor busy for nothing.
const SPIN_US_MAX: i64 = 1000;
/// Sizes of datagrams, from the least that QUIC needs to what a jumbo frame carries.
const DATAGRAM_BYTES: (i64, i64) = (1200, 8952);
/// Timeouts of clients, from the interval in which they are checked to ten minutes.
const CLIENT_TIMEOUT_MS: (i64, i64) = (10, 600_000);
/// Load generators per cell.
const GENERATORS_MAX: i64 = 64;

impl Point {
    /// The keys of a cell besides its name and the tables of switches.
    pub const KEYS: [&'static str; 41] = [
        "system",
        "program",
        "replicas",
        TOLERATE,
        "groups",
        "durability",
        EmulatedDisk::KEY,
        "workload",
        "value_bytes",
        "read_fraction",
        "delete_fraction",
        "cas_fraction",
        "keys",
        "key_distribution",
        "load",
        PERCENT_KEYS[0],
        PERCENT_KEYS[1],
        "connections",
        "client_timeout_ms",
        "pack",
        "gather_us",
        "spin_us",
        "datagram_bytes",
        "congestion",
        "generators",
        "faults",
        "profile",
        "expected",
        "slo",
        Machine::KEYS[0],
        Machine::KEYS[1],
        Machine::KEYS[2],
        Machine::KEYS[3],
        Sites::KEYS[0],
        Sites::KEYS[1],
        Sites::KEYS[2],
        Sites::LEADER,
        ROUNDS_MAX_KEY,
        TURN_LENGTH_KEY,
        WARMUP_LENGTH_KEY,
        MEASURE_LENGTH_KEY,
    ];

    /// The form in which the names of cells and the results have a parameter's value, however it was typed.
    pub(super) fn normal(key: &str, value: &Scalar) -> Result<Scalar, String> {
        let Scalar::Text(text) = value else { return Ok(value.clone()) };
        Ok(Scalar::Text(match key {
            "system" => text.parse::<System>()?.to_string(),
            "load" => text.parse::<Load>()?.to_string(),
            "key_distribution" => key_distribution(text)?.to_string(),
            "congestion" => congestion(text)?.name().to_owned(),
            EmulatedDisk::KEY => EmulatedDisk::normal(text)?,
            "faults" => text.split_whitespace().collect(),
            "value_bytes" if is_compound(text) => value_sizes(value)?.to_string(),
            "workload" => Preset::read(text)?.name,
            "acquire" => text.to_lowercase(),
            "expected" | "percent_of" | "percent_of_own" | "program" | "slo" => text.clone(),
            TURN_LENGTH_KEY | WARMUP_LENGTH_KEY | MEASURE_LENGTH_KEY => text.clone(),
            key if Sites::KEYS.contains(&key) || key == Sites::LEADER => Sites::normal(key, text),
            key => return Scalar::typed(key, text),
        }))
    }

    /// Sets one parameter; the error names the valid values.
    pub(super) fn set(&mut self, key: &str, value: &Scalar) -> Result<(), String> {
        match key {
            "system" => self.system = value.word()?,
            "replicas" => self.replicas = value.whole((1, REPLICAS_MAX))?,
            // The key `system` sorts before this one.
            TOLERATE => {
                let for_each = if self.system.about().tolerates_byzantine { 3 } else { 2 };
                self.replicas =
                    for_each * value.whole::<u32>((0, (REPLICAS_MAX - 1) / i64::from(for_each)))? + 1;
            }
            "groups" => self.groups = value.whole((1, GROUPS_MAX))?,
            "slo" => self.slo = value.word()?,
            "durability" => self.durability = durability(value)?,
            EmulatedDisk::KEY => self.disk = EmulatedDisk::read(&value.to_string())?,
            "program" => self.program = Some(value.word()?),
            "workload" => self.preset = Some(Preset::read(&value.word::<String>()?)?),
            "value_bytes" => self.values = value_sizes(value)?,
            "read_fraction" => self.mix = Mix::reads(value.real((0.0, 1.0))?).expect("the share was checked"),
            "delete_fraction" => self.delete_fraction = value.real((0.0, 1.0))?,
            "cas_fraction" => self.cas_fraction = Some(value.real((0.0, 1.0))?),
            "profile" => self.is_profiled = value.boolean()?,
            "keys" => self.keys = value.whole((1, KEYS_MAX))?,
            "key_distribution" => self.key_distribution = key_distribution(&value.word::<String>()?)?,
            "load" => self.load = value.word()?,
            "percent_of" => self.percent_of = Some(value.word()?),
            // It sorts after `percent_of`.
            "percent_of_own" if self.percent_of.is_some() => {
                return Err("remove either this key or percent_of".into());
            }
            "percent_of_own" => (self.percent_of, self.percent_of_own) = (Some(value.word()?), true),
            "connections" => self.connections = value.whole((1, CONNECTIONS_MAX.into()))?,
            "client_timeout_ms" => self.client_timeout_ms = Some(value.whole(CLIENT_TIMEOUT_MS)?),
            "pack" => self.pack = value.whole((1, PACK_MAX))?,
            "gather_us" => self.gather_us = value.whole((0, GATHER_US_MAX))?,
            "spin_us" => self.spin_us = value.whole((0, SPIN_US_MAX))?,
            "datagram_bytes" => self.datagram_bytes = Some(value.whole(DATAGRAM_BYTES)?),
            "congestion" => self.congestion = congestion(&value.word::<String>()?)?,
            "generators" => self.generators = value.whole((1, GENERATORS_MAX))?,
            "faults" => {
                self.random = Random::read(&value.word::<String>()?)?;
                if self.random.is_none() {
                    self.faults = value.word()?;
                }
            }
            ROUNDS_MAX_KEY => self.rounds_max = Some(value.whole((1, ROUNDS_MAX))?),
            TURN_LENGTH_KEY => self.turn_length = Some(duration(value, TURN_MIN)?),
            WARMUP_LENGTH_KEY => self.warmup_length = Some(duration(value, Duration::ZERO)?),
            MEASURE_LENGTH_KEY => self.measure_length = Some(duration(value, MEASURE_MIN)?),
            "expected" => self.expected = Some(expected(value)?),
            key if Machine::KEYS.contains(&key) => self.machine.set(key, value)?,
            key if Sites::KEYS.contains(&key) || key == Sites::LEADER => self.sites.set(key, value)?,
            switch => _ = self.switches.insert(switch.to_owned(), switch_value(value)?),
        }
        Ok(())
    }
}

fn durability(value: &Scalar) -> Result<Durability, String> {
    let name: String = value.word()?;
    let known = qlab_input::name(&name, Durability::iter(), |class| class.name());
    known.ok_or_else(|| {
        format!("unknown durability {name:?}; choose one of {}", Durability::VARIANTS.join(", "))
    })
}

fn congestion(name: &str) -> Result<Congestion, String> {
    qlab_input::name(name, Congestion::iter(), |it| it.name()).ok_or_else(|| {
        let names = Congestion::VARIANTS.join(", ");
        format!("unknown congestion controller {name:?}; choose one of {names}")
    })
}

/// The verdict of a control. All others mean that a guarantee holds, or that nothing is known.
fn expected(value: &Scalar) -> Result<Verdict, String> {
    let name: String = value.word()?;
    let known = qlab_input::name(&name, [Verdict::Refused, Verdict::Violated], |verdict| verdict.name());
    known.ok_or_else(|| format!("unknown verdict of a control {name:?}; choose refused or VIOLATED"))
}

/// The value of a switch, which becomes part of the names of cells.
fn switch_value(value: &Scalar) -> Result<String, String> {
    let text = value.to_string();
    if text.is_empty() || text.contains(NOT_IN_NAMES) {
        return Err(format!(
            "invalid value {text:?}: it must not be empty or contain spaces, commas, | or line breaks"
        ));
    }
    Ok(text)
}

pub(super) fn duration(value: &Scalar, min: Duration) -> Result<Duration, String> {
    let text = value.to_string();
    match qlab_input::duration(&text)? {
        time if (min..=TIME_MAX).contains(&time) => Ok(time),
        _ => Err(format!("{text:?} is not a time from {} to 1h", qlab_input::written_duration(min))),
    }
}

//! The operations, keys and values of a cell: as single parameters, or as a workload of YCSB or Maelstrom.

mod properties;

use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::keys::{KeyDistribution, SKEW_MAX, YCSB_SKEW};
use qlab_loadgen::mix::Mix;
use qlab_loadgen::sizes::ValueSizes;
use qlab_machines::MachineKind;

use super::scalar::plain_name;
use super::{Load, Point};
use crate::common::files::{is_path, read_file};
use crate::workloads::program::Requests;

/// The time for which `conflict` should not use a key again: so many of the longest round trips, and at least so many seconds. In a
/// closed loop, so many mean latencies.
const APART_ROUND_TRIPS: f64 = 4.0;
const APART_S_MIN: f64 = 0.1;
const APART_LATENCIES: f64 = 10.0;
/// Records in the files that YCSB ships.
const YCSB_RECORDS: u32 = 1000;
/// Bytes of such a record: ten fields of 100 bytes.
const YCSB_RECORD_BYTES: u32 = 1000;
/// Share by which the number of hot keys may be rounded without a note.
const ROUNDING_MAX: f64 = 0.05;
/// Maelstrom's workloads for which there is no check.
const UNSUPPORTED: [&str; 3] = ["kafka", "txn-list-append", "txn-rw-register"];
/// Why a workload with scans is refused.
const NO_SCANS: &str = "scans are not supported, because the verdict checks each key on its own";

/// What the key `workload` names: a mix of operations, and the parameters that come with it.
#[derive(Clone, Debug, PartialEq)]
pub struct Preset {
    /// Its name, or its file.
    pub name: String,
    /// `None` if its operations are on keys.
    pub(super) requests: Option<Requests>,
    pub(super) mix: Mix,
    /// The share of the operations that delete. `mix` has them as writes.
    pub(super) delete_fraction: f64,
    pub(super) keys: Option<u32>,
    pub(super) key_distribution: Option<KeyDistribution>,
    pub(super) values: Option<ValueSizes>,
}

impl Preset {
    /// The keys of a cell that a workload may set. Those that the cell has itself stay.
    pub(super) const SETS: [&'static str; 4] = ["read_fraction", "keys", "key_distribution", "value_bytes"];

    /// Maelstrom's workload of registers: half of the operations read, a quarter write, and a quarter read and then swap.
    pub(super) fn lin_kv() -> Self {
        Self::of("lin-kv", Mix::of(0.5, 0.25, 0.0).expect("the shares add up to less than 1"))
    }

    fn of(name: &str, mix: Mix) -> Self {
        Self {
            name: name.to_owned(),
            requests: None,
            mix,
            delete_fraction: 0.0,
            keys: None,
            key_distribution: None,
            values: None,
        }
    }

    /// The workload with this name, or in this file.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let name = plain_name(text);
        match (&name[..], name.parse().ok().and_then(|letter| Some((letter, Mix::ycsb(letter)?)))) {
            (_, Some((letter, mix))) => Ok(Self {
                keys: Some(YCSB_RECORDS),
                key_distribution: Some(match letter {
                    'd' => KeyDistribution::Latest { skew: YCSB_SKEW },
                    _ => KeyDistribution::Zipfian,
                }),
                values: ValueSizes::fixed(YCSB_RECORD_BYTES).ok(),
                ..Self::of(&name, mix)
            }),
            ("e", _) => Err(format!("YCSB's workload e scans, and {NO_SCANS}: choose a, b, c, d or f")),
            ("lin-kv", _) => Ok(Self::lin_kv()),
            _ if let Some(requests) = Requests::find(&name)? => {
                let mix = Mix::reads(if requests.has_reads() { 0.5 } else { 0.0 }).expect("both are shares");
                Ok(Self { requests: Some(requests), ..Self::of(&name, mix) })
            }
            (name, _) if UNSUPPORTED.contains(&name) => Err(format!(
                "Maelstrom's workload {name} is not supported, because no verdict checks logs with offsets or transactions: choose one of {}",
                of_maelstrom()
            )),
            _ if is_path(text) || text.ends_with(".properties") => {
                properties::workload(text, &read_file(text)?)
            }
            _ => Err(format!(
                "unknown workload {text:?}; choose one of a, b, c, d, f, {}, or give the path of a property file of YCSB",
                of_maelstrom()
            )),
        }
    }
}

fn of_maelstrom() -> String {
    Vec::from_iter(["lin-kv"].into_iter().chain(Requests::names())).join(", ")
}

impl Point {
    /// Takes the parameters of the workload that the cell does not set itself.
    pub(super) fn apply_workload(&mut self, is_unset: impl Fn(&str) -> bool) {
        self.preset = self.preset.take().filter(|_| self.has("workload"));
        let Some(Preset { mix, delete_fraction, keys, key_distribution, values, .. }) = self.preset.clone()
        else {
            return;
        };
        self.mix = if is_unset("read_fraction") { mix } else { self.mix };
        self.delete_fraction =
            if is_unset("delete_fraction") { delete_fraction } else { self.delete_fraction };
        self.keys = keys.filter(|_| is_unset("keys")).unwrap_or(self.keys);
        self.key_distribution =
            key_distribution.filter(|_| is_unset("key_distribution")).unwrap_or(self.key_distribution);
        self.values = values.filter(|_| is_unset("value_bytes")).unwrap_or(self.values.clone());
    }

    /// The requests of its load, if that is not on keys.
    pub fn requests(&self) -> Option<Requests> {
        self.preset.as_ref()?.requests
    }

    /// A note if the keys are not chosen as the name of their distribution says.
    pub(super) fn note_on_keys(&self) -> Option<String> {
        let (distribution, keys) = (self.key_distribution, self.keys);
        let what = match (distribution, distribution.hot_keys(keys)) {
            (KeyDistribution::Uniform, _) => return None,
            _ if !self.has("key_distribution") => return None,
            _ if distribution.conflict_share().is_some() => self.note_on_conflict()?,
            (KeyDistribution::Fresh, _) if self.mix.read_fraction() == 1.0 => {
                "reads one absent key, because nothing is written: lower the share of reads".to_owned()
            }
            (KeyDistribution::Fresh, _) => return None,
            _ if keys == 1 && self.mix.insert_fraction() == 0.0 => "has no effect with one key".to_owned(),
            (KeyDistribution::Hotspot { keys: share, operations }, Some(hot)) if share != operations => {
                let (wanted, hot) = (share * f64::from(keys), f64::from(hot));
                // If nearly all keys are hot, the number of the others matters.
                let is_close = (hot - wanted).abs() <= ROUNDING_MAX * wanted.min(f64::from(keys) - wanted);
                (!is_close).then(|| format!("makes {hot} of {keys} keys hot, because it is rounded to whole keys and leaves neither part empty"))?
            }
            (KeyDistribution::Hotspot { keys: share, operations }, _) if share == operations => {
                "is about uniform, because its two shares are equal".to_owned()
            }
            (KeyDistribution::Hotspot { .. }, _) => "has no effect with one key".to_owned(),
            (KeyDistribution::Zipf { skew: 0.0 }, _) => "is uniform".to_owned(),
            (KeyDistribution::Latest { .. }, _)
                if self.mix.read_fraction() == 0.0 && self.mix.insert_fraction() == 0.0 =>
            {
                "writes all keys in turn and prefers none, because nothing is read: set a share of reads"
                    .to_owned()
            }
            _ => return None,
        };
        Some(format!("the key distribution {distribution} {what}"))
    }

    /// A note if `conflict` may use a key again before its last operation has ended.
    fn note_on_conflict(&self) -> Option<String> {
        self.key_distribution.conflict_share().filter(|share| *share < 1.0)?;
        let round_trip_s = self.placement.as_ref().map_or(0.0, |it| it.longest_round_trip().as_secs_f64());
        let apart_s = (APART_ROUND_TRIPS * round_trip_s).max(APART_S_MIN);
        let keys = f64::from(self.keys);
        let again =
            format!("uses each key again after about {keys} operations, so more than its share may conflict");
        let needed = match self.load {
            Load::Offered(Offered::Open { rate_per_s, .. }) => (rate_per_s * apart_s).ceil(),
            Load::Offered(Offered::Closed { outstanding }) => APART_LATENCIES * f64::from(outstanding),
            _ => {
                return Some(format!(
                    "{again} above {:.0} operations per second: higher rates need more keys",
                    keys / apart_s
                ));
            }
        };
        (keys < needed).then(|| format!("{again}: set keys to at least {needed}"))
    }

    /// Checks that there are enough keys, and that the system has the operations of the workload.
    pub(super) fn check_workload(&self) -> Result<(), String> {
        self.key_distribution.check_keys(self.keys, self.generators)?;
        let Some(Preset { name, mix, requests, .. }) = &self.preset else { return Ok(()) };
        let system = self.system;
        Err(match self.machine.kind {
            MachineKind::Locks if !system.is_routed() => {
                "locks have a workload of their own: leave this one out".to_owned()
            }
            _ if let Some(requests) = requests
                && !system.capabilities().any_request
                && self.object_kind().is_none() =>
            {
                let takers =
                    if requests.object_kind().is_some() { "gossip and --program" } else { "--program" };
                format!("{system} cannot take the workload {name}: it is for {takers}")
            }
            _ if self.mix != *mix && !requests.is_some_and(Requests::has_reads) => {
                format!("the workload {name} has its own share of reads: leave read_fraction out")
            }
            _ if mix.modify_fraction() > 0.0 && self.cas_fraction.is_none() && !system.swaps() => {
                format!(
                    "the workload {name} has read-modify-writes, but {system} has no compare-and-set: choose another of them"
                )
            }
            _ => return Ok(()),
        })
    }
}

/// Reads a key distribution as people type it.
pub(super) fn key_distribution(text: &str) -> Result<KeyDistribution, String> {
    let mut parts = text.split(':');
    let kind = plain_name(parts.next().unwrap_or_default());
    let read = if kind == "conflict" { qlab_input::share } else { qlab_input::number };
    let number = |part| read(part).map_or_else(|_| ":".to_owned(), |number| format!(":{number}"));
    (kind + &parts.map(number).collect::<String>()).parse().map_err(|_| {
        format!(
            "invalid key distribution {text:?}: write uniform, zipfian, latest, fresh, zipf:S or latest:S, with S from 0 to {SKEW_MAX}, \
             hotspot:KEYS:OPERATIONS, with two shares, or conflict:SHARE, such as conflict:2%"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflict_says_how_many_keys_it_needs() {
        assert_eq!(key_distribution("Conflict:0.02").unwrap().to_string(), "conflict:2%");
        let point = |text: &str, keys: u32| Point {
            keys,
            key_distribution: key_distribution(text).unwrap(),
            ..Point::new(String::new())
        };
        assert!(point("conflict:2%", 1).check_workload().unwrap_err().ends_with("set more keys"));
        assert!(point("conflict:2%", 100).note_on_keys().unwrap().ends_with("set keys to at least 640"));
        for enough in [point("conflict:2%", 640), point("conflict:100%", 1)] {
            assert_eq!((enough.check_workload(), enough.note_on_keys()), (Ok(()), None));
        }
    }
}

//! A cluster file: keys at its top hold for all machines, and those in a table `[[machine]]` for one.

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use qlab_input::text::line_at;
use qlab_input::{count, duration, list, rate, share, size, switch};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::common::files::{is_path, read_file, toml_fault};
use crate::plan::{ClientSite, Distances, Point, Sites};

const BUILT_IN: [(&str, &str); 3] = [
    ("lan", include_str!("../../clusters/lan.toml")),
    ("cloud", include_str!("../../clusters/cloud.toml")),
    ("here", include_str!("../../clusters/here.toml")),
];
/// The keys of both places, of the top alone, and of a machine alone.
const KEYS: &str = "cores, speed, bandwidth, round_trip, mtu, sync, sync_p99, syncs_per_s, disk_bandwidth";
const TOP_KEYS: &str = "zones, zone_round_trip, sites, client_site, distances and tables [[machine]]";
const MACHINE_KEYS: &str = "count, replicas, clients and round_trips";
/// The longest round trip and the longest sync.
const TIME_MAX: Duration = Duration::from_secs(10);

/// A cluster as its file describes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Blueprint {
    pub(crate) name: String,
    pub(super) source: String,
    pub(super) common: Machine,
    /// Without any, each replica has a common one.
    pub(crate) machines: Vec<Machine>,
    /// `FILE:LINE` of the last machine.
    last_machine: String,
    /// Machines are in these in turn.
    zones: usize,
    zone_round_trip: Option<Duration>,
    /// The values of [`Sites::KEYS`], for which flags and plans have the same keys.
    pub(crate) sites: [Option<String>; 3],
}

/// `None` stands for the figure of this host machine.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Machine {
    pub(super) cores: Option<usize>,
    pub(super) speed: f64,
    pub(super) bytes_per_s: f64,
    /// To a machine like itself.
    pub(super) round_trip: Duration,
    /// To each machine, instead.
    pub(super) round_trips: Vec<Duration>,
    pub(super) mtu: u32,
    pub(super) sync: Option<Duration>,
    pub(super) sync_p99: Option<Duration>,
    pub(super) syncs_per_s: Option<f64>,
    pub(super) disk_bytes_per_s: Option<f64>,
    pub(super) zone: usize,
    /// How many it takes. Machines take replicas in their order.
    pub(super) replicas: usize,
    pub(crate) has_clients: bool,
}

impl Blueprint {
    /// The cluster that `--cluster` names.
    pub(crate) fn read(typed: &str) -> Result<Self, String> {
        match qlab_input::name(typed, BUILT_IN, |(name, _)| *name) {
            Some((name, text)) => Self::parse(name, text),
            None if is_path(typed) => Self::parse(typed, &read_file(typed)?),
            None => Err(format!(
                "--cluster: {typed:?} is not known: choose lan, cloud, here, or the path of a .toml file"
            )),
        }
    }

    /// `file` names the cluster, and the text in errors.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Self, String> {
        let mut blueprint = Self {
            // With its extension, a file cannot be taken for a cluster that is built in.
            name: Path::new(file).file_name().unwrap_or_default().to_string_lossy().into_owned(),
            source: text.to_owned(),
            common: Machine { speed: 1.0, replicas: 1, ..Machine::default() },
            zones: 1,
            ..Self::default()
        };
        [BUILT_IN[0], (file, text)]
            .into_iter()
            .try_for_each(|(file, text)| Reader { file, text }.read(&mut blueprint))?;
        Ok(blueprint)
    }

    /// The machines for a point, and the place of each replica's.
    pub(crate) fn place(&self, point: &Point) -> Result<(Vec<Machine>, Vec<usize>), String> {
        let needed = point.processes() as usize;
        let mut machines =
            if self.machines.is_empty() { vec![self.common.clone(); needed] } else { self.machines.clone() };
        machines.iter_mut().zip(0..).for_each(|(machine, place)| machine.zone = place % self.zones);
        let homes = machines
            .iter()
            .zip(0..)
            .flat_map(|(machine, place)| std::iter::repeat_n(place, machine.replicas));
        let homes = Vec::from_iter(homes.take(needed));
        if homes.len() < needed {
            return Err(format!(
                "{}: too few machines: {} has {needed} replicas, and the machines up to this last one take {}; add machines, or raise the count of one",
                self.last_machine,
                point.system,
                homes.len()
            ));
        }
        Ok((machines, homes))
    }

    /// The longest round trip that the file states.
    pub(crate) fn longest_round_trip(&self) -> Duration {
        let stated = self
            .machines
            .iter()
            .chain([&self.common])
            .flat_map(|it| it.round_trips.iter().chain([&it.round_trip]));
        stated.chain(&self.zone_round_trip).copied().max().unwrap_or_default()
    }

    /// Between the machines at two places.
    pub(super) fn round_trip(&self, machines: &[Machine], from: usize, to: usize) -> Duration {
        if from == to {
            return Duration::ZERO;
        }
        let (one, other) = (&machines[from], &machines[to]);
        let of_zones = self.zone_round_trip.filter(|_| one.zone != other.zone).unwrap_or_default();
        let stated = one.round_trips.get(to).or(other.round_trips.get(from)).copied();
        stated.unwrap_or(of_zones.max((one.round_trip + other.round_trip) / 2))
    }
}

impl Machine {
    /// `others` are the further keys that are known at this place of the file.
    fn set(&mut self, key: &str, text: &str, others: &str) -> Result<(), String> {
        let sync = || within(duration(text)?, Duration::from_micros(1)..=TIME_MAX);
        match key {
            "cores" => self.cores = whole_or_all(text, 1..=1024)?,
            "speed" => self.speed = within(share(text.trim_end_matches(['x', '×']))?, 0.01..=100.0)?,
            "bandwidth" => self.bytes_per_s = bandwidth(text)?,
            "round_trip" => self.round_trip = round_trip(text)?,
            "mtu" => self.mtu = within(size(text)?, 1280..=65_536)? as u32,
            "sync" => (self.sync, self.sync_p99) = (Some(sync()?), None),
            "sync_p99" => {
                let median = self.sync.ok_or("state the median as sync, too")?;
                self.sync_p99 = Some(within(sync()?, median..=TIME_MAX)?);
            }
            "syncs_per_s" => self.syncs_per_s = Some(within(rate(text)?, 1.0..=1e9)?),
            "disk_bandwidth" => self.disk_bytes_per_s = Some(bandwidth(text)?),
            _ => return Err(format!("this key is not known here; there are {KEYS}, {others}")),
        }
        Ok(())
    }
}

struct Reader<'a> {
    file: &'a str,
    text: &'a str,
}

impl Reader<'_> {
    fn read(&self, blueprint: &mut Blueprint) -> Result<(), String> {
        let parsed = DeTable::parse(self.text).map_err(|error| toml_fault(self.file, self.text, &error));
        let mut top = parsed.map_err(|(place, reason)| format!("{place}: {reason}"))?.into_inner();
        let machines = top.remove("machine");
        self.each(&top, |key, text| {
            match (key, Sites::KEYS.iter().position(|known| *known == key)) {
                ("distances", Some(place)) => {
                    blueprint.sites[place] = Some(Distances::locate(&Sites::normal(key, text), self.file))
                }
                (_, Some(place)) => blueprint.sites[place] = Some(Sites::normal(key, text)),
                ("zone_round_trip", _) if top.contains_key("zones") => {
                    blueprint.zone_round_trip = Some(round_trip(text)?)
                }
                ("zones", _) if top.contains_key("zone_round_trip") => {
                    blueprint.zones = within(count(text)?, 1..=64)? as usize
                }
                ("zones" | "zone_round_trip", _) => {
                    return Err("state both zones and zone_round_trip".to_owned());
                }
                _ => blueprint.common.set(key, text, TOP_KEYS)?,
            }
            Ok(())
        })?;
        let distances =
            || Distances::read(blueprint.sites[2].as_deref().unwrap_or(Sites::default().distances()));
        self.each(&top, |key, text| match key {
            "distances" => distances().map(drop),
            "client_site" => {
                // The sites that `all` stands for have a check of their own.
                let text = Sites::normal(key, text);
                let sites = if text == "all" { Vec::new() } else { ClientSite::read(&text, &[])? };
                sites.iter().try_for_each(|site| distances()?.check_site(&site.name))
            }
            "sites" => Sites::normal(key, text).split('+').try_for_each(|site| distances()?.check_site(site)),
            _ => Ok(()),
        })?;
        let Some(machines) = machines else { return Ok(()) };
        let misshapen = || format!("{}: write each machine as a table [[machine]]", self.place(&machines));
        let mut listed = Vec::new();
        for machine in machines.get_ref().as_array().ok_or_else(misshapen)? {
            blueprint.last_machine = self.place(machine);
            self.read_machine(machine.get_ref().as_table().ok_or_else(misshapen)?, blueprint)?;
            listed
                .extend(blueprint.machines.last().map(|last| (self.place(machine), last.round_trips.len())));
        }
        let all = blueprint.machines.len();
        let uneven = listed.into_iter().find(|(_, times)| ![0, all].contains(times));
        uneven.map_or(Ok(()), |(place, times)| {
            Err(format!("{place}: round_trips has {times} times: write one for each of the {all} machines"))
        })
    }

    fn read_machine(&self, table: &DeTable<'_>, blueprint: &mut Blueprint) -> Result<(), String> {
        let (mut machine, mut copies) = (blueprint.common.clone(), 1);
        self.each(table, |key, text| {
            match key {
                "count" => copies = within(count(text)?, 1..=1024)? as usize,
                "replicas" => machine.replicas = whole_or_all(text, 0..=64)?.unwrap_or(usize::MAX),
                "clients" => machine.has_clients = switch(text)?,
                "round_trips" => {
                    machine.round_trips = list(text)?.into_iter().map(round_trip).collect::<Result<_, _>>()?
                }
                _ => machine.set(key, text, MACHINE_KEYS)?,
            }
            Ok(())
        })?;
        if machine.has_clients && !table.contains_key("replicas") {
            machine.replicas = 0;
        }
        blueprint.machines.extend(std::iter::repeat_n(machine, copies));
        if blueprint.machines.iter().filter(|machine| machine.has_clients).count() > 1 {
            let place = &blueprint.last_machine;
            return Err(format!(
                "{place}: only one machine can have the clients; without the key clients, they get as many as they need"
            ));
        }
        Ok(())
    }

    /// Passes each key with its value as it was typed, in the order of the alphabet.
    fn each(
        &self,
        table: &DeTable<'_>,
        mut take: impl FnMut(&str, &str) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut entries = Vec::from_iter(table);
        entries.sort_by_key(|(key, _)| key.get_ref());
        entries.into_iter().try_for_each(|(key, value)| {
            take(key.get_ref(), &self.typed(value))
                .map_err(|reason| format!("{}: {key}: {reason}", self.place(key)))
        })
    }

    fn typed(&self, value: &Spanned<DeValue<'_>>) -> String {
        match value.get_ref() {
            DeValue::String(text) => text.trim().to_owned(),
            DeValue::Array(values) => Vec::from_iter(values.iter().map(|value| self.typed(value))).join(", "),
            _ => self.text[value.span()].to_owned(),
        }
    }

    fn place<T>(&self, part: &Spanned<T>) -> String {
        format!("{}:{}", self.file, line_at(self.text, part.span().start))
    }
}

fn within<T: PartialOrd + std::fmt::Debug>(value: T, range: RangeInclusive<T>) -> Result<T, String> {
    if range.contains(&value) {
        Ok(value)
    } else {
        Err(format!("{value:?} is not from {:?} to {:?}", range.start(), range.end()))
    }
}

fn whole_or_all(text: &str, range: RangeInclusive<u64>) -> Result<Option<usize>, String> {
    if text.eq_ignore_ascii_case("all") { Ok(None) } else { Ok(Some(within(count(text)?, range)? as usize)) }
}

fn round_trip(text: &str) -> Result<Duration, String> {
    within(duration(text)?, Duration::ZERO..=TIME_MAX)
}

fn bandwidth(text: &str) -> Result<f64, String> {
    let bytes_per_s = qlab_input::bandwidth(text)?;
    if bytes_per_s < 1000.0 {
        Err(format!("{text:?} carries next to nothing: state at least 1 kB/s"))
    } else {
        Ok(bytes_per_s)
    }
}

/// A bandwidth as people state that of a link: `10 Gbit/s`.
pub(crate) fn bits(bytes_per_s: f64) -> String {
    let units = [(1e9, 'G'), (1e6, 'M')];
    let (unit, prefix) = units.into_iter().find(|(unit, _)| 8.0 * bytes_per_s >= *unit).unwrap_or((1e3, 'k'));
    format!("{} {prefix}bit/s", (80.0 * bytes_per_s / unit).round() / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Draft;

    fn placed(text: &str) -> Result<(Vec<Machine>, Vec<usize>), String> {
        Blueprint::parse("c.toml", text)?.place(&Draft::one_cell().finish().unwrap().points[0])
    }

    #[test]
    fn a_machine_has_the_common_keys_unless_it_states_its_own() {
        let text = "bandwidth = '1 Gbps'\nsync = '2 ms'\n[[machine]]\nreplicas = 2\nspeed = '50%'\n[[machine]]\ncount = 4\nbandwidth = '1MiB/s'";
        let (machines, homes) = placed(text).unwrap();
        let figures = |it: &Machine| (it.speed, it.bytes_per_s, it.sync.unwrap().as_millis(), it.mtu);
        assert_eq!(
            [&machines[0], &machines[4]].map(figures),
            [(0.5, 125e6, 2, 1500), (1.0, 1_048_576.0, 2, 1500)]
        );
        assert_eq!(homes, [0, 0, 1]);
        assert_eq!(placed("[[machine]]\nclients = true\n[[machine]]\ncount = 3").unwrap().1, [1, 2, 3]);
        assert_eq!(BUILT_IN.map(|(_, text)| placed(text).unwrap().1), [[0, 1, 2], [0, 1, 2], [0, 0, 0]]);
    }

    #[test]
    fn round_trips_come_from_lists_zones_or_the_two_machines() {
        let text = "zones = 2\nzone_round_trip = '5ms'\n[[machine]]\ncount = 2\n[[machine]]\nround_trip = '300us'\n\
                    [[machine]]\nround_trips = ['7ms', '1ms', '1ms', 0]";
        let (blueprint, machines) = (Blueprint::parse("c", text).unwrap(), placed(text).unwrap().0);
        assert_eq!(
            [0, 1, 2, 3].map(|to| blueprint.round_trip(&machines, 0, to).as_micros()),
            [0, 5000, 200, 7000]
        );
    }

    #[test]
    fn a_wrong_file_is_refused_with_its_line() {
        for (text, reason) in [
            (
                "\nbandwith = '1 Gbit/s'",
                "bandwith: this key is not known here; there are cores, speed, bandwidth",
            ),
            ("[[machine]]\nzones = 2", "zones: this key is not known here"),
            ("\nbandwidth = 0", "carries next to nothing"),
            ("[[machine]]\ndisk_bandwidth = '0 MB/s'", "carries next to nothing"),
            ("\nbandwidth = 10", "such as 10 Gbit/s"),
            ("\nspeed = 0", "is not from 0.01"),
            ("\ncores = 0", "is not from 1"),
            ("\nsync_p99 = '1ms'", "state the median"),
            ("\nsync_p99 = '1ms'\nsync = '2ms'", "1ms is not from 2ms"),
            ("\nzones = 3", "state both"),
            ("\nsites = ['virginia', 'atlantis']", "atlantis"),
            ("\n[machine]", "[[machine]]"),
            ("\n[[machine]]\ncount = 3\nclients = true", "only one machine"),
            ("\n[[machine]]\ncount = 3\nround_trips = ['1ms']", "each of the 3 machines"),
            ("[[machine]]\n[[machine]]", "too few machines: raft has 3 replicas"),
        ] {
            let error = placed(text).unwrap_err();
            assert!(error.starts_with("c.toml:2: ") && error.contains(reason), "{error}");
        }
    }
}

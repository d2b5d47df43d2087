//! A cluster file: keys at its top hold for all machines, and those in a table `[[machine]]` for one.
//!
//! What a file leaves out comes from a calibration. The completed file is the whole model.

mod reader;

use std::path::Path;
use std::time::Duration;

use qlab_probes::calibration::{Processor, Work};
use strum::IntoEnumIterator;

use self::reader::Reader;
use super::machine::{Machine, StatedDisk, quoted, quoted_time};

use crate::common::calibration::{Calibration, Parts};
use crate::common::files::{is_path, read_file};
use crate::plan::{Distances, Point, Sites};

const LAN: (&str, &str) = ("lan", include_str!("../../clusters/lan.toml"));
const REFERENCE: (&str, &str) = ("reference", include_str!("../../clusters/reference.toml"));
const BUILT_IN: [(&str, &str); 4] = [
    LAN,
    ("cloud", include_str!("../../clusters/cloud.toml")),
    ("here", include_str!("../../clusters/here.toml")),
    REFERENCE,
];

/// A cluster as its file describes it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Blueprint {
    pub(crate) name: String,
    /// The costs that it states, and where the others come from.
    pub(crate) processor: Processor,
    pub(super) base: Base,
    pub(crate) common: Machine,
    /// Without any, each replica has a common one.
    pub(crate) machines: Vec<Machine>,
    /// `FILE:LINE` of the last machine.
    pub(super) last_machine: String,
    /// Machines are in these in turn.
    pub(super) zones: usize,
    pub(super) zone_round_trip: Option<Duration>,
    /// The values of [`Sites::KEYS`], for which flags and plans have the same keys.
    pub(crate) sites: [Option<String>; 3],
}

/// A processor that has a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Base {
    #[default]
    Here,
    Reference,
}

impl Base {
    pub(super) const ALL: [(Self, &'static str); 2] = [(Self::Here, "here"), (Self::Reference, "reference")];
}

impl Blueprint {
    /// What names a cluster, as the end of a list.
    pub(super) const CHOICES: &'static str = "lan, cloud, here, reference, or the path of a .toml file";

    /// The cluster that `--cluster` names.
    pub(crate) fn read(typed: &str) -> Result<Self, String> {
        Self::named(typed)?
            .ok_or_else(|| format!("--cluster: {typed:?} is not known: choose {}", Self::CHOICES))
    }

    /// `None` if the text is neither a name nor a path.
    pub(super) fn named(typed: &str) -> Result<Option<Self>, String> {
        match qlab_input::name(typed, BUILT_IN, |(name, _)| *name) {
            Some((name, text)) => Self::parse(name, text).map(Some),
            None if is_path(typed) => Self::parse(typed, &read_file(typed)?).map(Some),
            None => Ok(None),
        }
    }

    /// `file` names the cluster, and the text in errors.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Self, String> {
        let mut blueprint = Self {
            // With its extension, a file cannot be taken for a cluster that is built in.
            name: Path::new(file).file_name().unwrap_or_default().to_string_lossy().into_owned(),
            common: Machine {
                speed: 1.0,
                flow_bytes_per_s: f64::INFINITY,
                replicas: 1,
                ..Machine::default()
            },
            zones: 1,
            ..Self::default()
        };
        Reader { file: LAN.0, text: LAN.1 }.read(&mut blueprint)?;
        blueprint.base = Base::Here;
        Reader { file, text }.read(&mut blueprint).map(|()| blueprint)
    }

    /// Whether its replicas can differ in their machines, or in their distances from the clients.
    pub(crate) fn has_unequal_places(&self) -> bool {
        !self.machines.is_empty() || self.zones > 1
    }

    /// What it takes from this host machine.
    pub(crate) fn missing(&self) -> Parts {
        let mut with_replicas = self.machines.iter().filter(|machine| machine.replicas > 0);
        Parts {
            processor: self.base == Base::Here && !self.processor.is_complete(),
            disk: self.machines.is_empty() && self.common.disk.needs_host()
                || with_replicas.any(|it| it.disk.needs_host()),
        }
    }

    /// Fills in all that it leaves out. What a calibration could not measure comes from the cluster `reference`.
    pub(crate) fn complete(&mut self, here: &Calibration) {
        let reference = Self::parse(REFERENCE.0, REFERENCE.1).expect("a test reads it");
        if let Some(found) = here.processor.as_ref().filter(|_| self.base == Base::Here) {
            self.processor.fill(&Processor(found.times_ns.clone()));
        }
        self.processor.fill(&reference.processor);
        let disk = here.disk.as_ref().map(StatedDisk::of).unwrap_or_default();
        for machine in self.machines.iter_mut().chain([&mut self.common]) {
            machine.cores.get_or_insert(here.cores);
            machine.disk.complete(&disk);
        }
    }

    /// The file that states all that it has.
    pub(crate) fn text(&self) -> String {
        let mut text = self.common.lines();
        text.extend(
            self.zone_round_trip
                .map(|time| format!("zones = {}\nzone_round_trip = {}\n", self.zones, quoted_time(time))),
        );
        for (key, value) in
            Sites::KEYS.iter().zip(&self.sites).filter_map(|(key, it)| Some((*key, it.clone()?)))
        {
            let value = if key == "distances" { Distances::from_anywhere(&value) } else { value };
            text += &format!("{key} = {}\n", quoted(&value));
        }
        text += "\n[costs]\n";
        for work in Work::iter() {
            let key = work.key();
            text.extend(
                self.processor
                    .0
                    .get(&work)
                    .map(|ns| format!("{key} = {}\n", quoted_time(Duration::from_nanos(*ns)))),
            );
        }
        for equal in self.machines.chunk_by(Machine::eq) {
            let machine @ Machine { replicas, has_clients, round_trips, .. } = &equal[0];
            let replicas = if *replicas == usize::MAX { quoted("all") } else { replicas.to_string() };
            text += &format!(
                "\n[[machine]]\ncount = {}\nreplicas = {replicas}\nclients = {has_clients}\n",
                equal.len()
            );
            text += &machine.lines();
            if !round_trips.is_empty() {
                text += &format!(
                    "round_trips = [{}]\n",
                    Vec::from_iter(round_trips.iter().copied().map(quoted_time)).join(", ")
                );
            }
        }
        text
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

#[cfg(test)]
mod tests {
    use qlab_probes::calibration::{DiskTime, Found};

    use super::*;
    use crate::plan::Draft;

    /// A host machine whose reference work and sync take so long. It has found only one further cost.
    fn calibration(time_ns: u64) -> Calibration {
        use DiskTime::*;
        let disk = [Sync, SyncP99, Allocation, Waking, Turn, Megabyte].map(|time| (time, time_ns));
        Calibration {
            cores: 6,
            processor: Some(Found {
                times_ns: [(Work::ReferenceWork, time_ns), (Work::Look, 300)].into(),
                is_stable: true,
            }),
            disk: Some(Found { times_ns: disk.into(), is_stable: true }),
            is_disturbed: false,
        }
    }

    fn completed(text: &str, here: &Calibration) -> Blueprint {
        let mut blueprint = Blueprint::parse("c.toml", text).unwrap();
        blueprint.complete(here);
        Blueprint { base: Base::Here, last_machine: String::new(), ..blueprint }
    }

    #[test]
    fn a_completed_file_is_the_same_model_on_any_host_machine() {
        let own = "zones = 2\nzone_round_trip = '1.5ms'\nsites = ['tokyo', 'ireland']\ndistances = 'aws'\nspeed = '33%'\n\
                   costs.send = '1234ns'\n[[machine]]\nsync = '2ms'\nbandwidth = '1MiB/s'\n[[machine]]\nsyncs_per_s = 99.5\n\
                   [[machine]]\nclients = true\ncores = 'all'\nround_trips = ['7ms', '1us', 0]";
        for text in BUILT_IN.map(|(_, text)| text).into_iter().chain([own]) {
            let first = completed(text, &calibration(77_700));
            assert_eq!(
                Blueprint::parse("c", &first.text()).unwrap().missing(),
                Parts { processor: false, disk: false }
            );
            assert_eq!(completed(&first.text(), &Calibration { cores: 1, ..calibration(5_000) }), first);
        }
    }

    #[test]
    fn only_what_a_file_lacks_is_calibrated() {
        let missing = |text| {
            Blueprint::parse("c", text).map(|it| it.missing()).map(|it| [it.processor, it.disk]).unwrap()
        };
        assert_eq!(
            BUILT_IN.map(|(_, text)| missing(text)),
            [[false, true], [false; 2], [true; 2], [false; 2]]
        );
        assert_eq!(
            ["", "sync = '1ms'", "sync = '1ms'\ndisk_bandwidth = '1 GB/s'"].map(missing),
            [[true; 2], [true; 2], [true, false]]
        );
    }

    #[test]
    fn costs_that_are_taken_from_another_processor_are_converted() {
        let reference = Blueprint::read("reference").unwrap().processor;
        assert!(reference.is_complete() && reference.0.values().all(|ns| *ns > 0));
        let [work_ns, send_ns] = [Work::ReferenceWork, Work::Send].map(|work| reference.time_ns(work));
        let costs = |text: &str| {
            let processor = completed(text, &calibration(10 * work_ns)).processor;
            assert_eq!(processor.time_ns(Work::NapDelay), reference.time_ns(Work::NapDelay));
            [Work::Look, Work::Send].map(|work| processor.time_ns(work))
        };
        assert_eq!(costs(""), [300, 10 * send_ns]);
        assert_eq!(costs(&format!("costs.reference_work = '{work_ns}ns'")), [30, send_ns]);
        assert_eq!(costs("processor = 'reference'\ncosts.look = '7ns'"), [7, send_ns]);
    }

    fn placed(text: &str) -> Result<(Vec<Machine>, Vec<usize>), String> {
        Blueprint::parse("c.toml", text)?.place(&Draft::one_cell().finish().unwrap().points[0])
    }

    #[test]
    fn a_machine_has_the_common_keys_unless_it_states_its_own() {
        let text = "bandwidth = '1 Gbps'\nsync = '2 ms'\n[[machine]]\nreplicas = 2\nspeed = '50%'\n[[machine]]\ncount = 4\nbandwidth = '1MiB/s'";
        let (machines, homes) = placed(text).unwrap();
        let figures =
            |it: &Machine| (it.speed, it.bytes_per_s, it.disk.modelled().sync.quantile_ns(0.5), it.mtu);
        assert_eq!(
            [&machines[0], &machines[4]].map(figures),
            [(0.5, 125e6, 2_000_000, 1500), (1.0, 1_048_576.0, 2_000_000, 1500)]
        );
        assert_eq!(homes, [0, 0, 1]);
        assert_eq!(placed("[[machine]]\nclients = true\n[[machine]]\ncount = 3").unwrap().1, [1, 2, 3]);
        assert_eq!(
            BUILT_IN.map(|(_, text)| placed(text).unwrap().1),
            [[0, 1, 2], [0, 1, 2], [0, 0, 0], [0, 1, 2]]
        );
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
            ("\nprocessor = 'xeon'", "choose reference or here"),
            ("\ncosts = 3", "a table [costs]"),
            ("[costs]\nsned = '1us'", "there are reference_work, warming, send"),
            ("[costs]\nreference_work = 0", "is not from 1µs"),
            ("[costs]\nsend = 5", "needs a unit"),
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

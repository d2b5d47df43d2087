//! What a cell may ask of a system from outside.

use std::time::Duration;

use qlab_loadgen::sizes::{VALUE_BYTES_MIN, ValueSizes};
use qlab_products::{Outsider, Setup};
use qlab_report::Durability;
use qlab_system::Counter;

use super::{Capabilities, Kind, Point, Preset, System};

/// Default number of keys of a routed system. All are written before the load, and a program may answer only hundreds a second.
const ROUTED_KEYS: u32 = 100;

/// What the router counts of a program.
pub const BETWEEN_NODES: Counter = Counter {
    name: "messages_between_nodes",
    meaning: "messages that nodes sent to nodes, and that they exchanged with services",
};

/// Reads the options of a system from outside.
pub(super) fn setup(outsider: &Outsider, options: &toml::Table) -> Result<Setup, String> {
    (outsider.setup)(options).map_err(|reason| format!("options of {}: {reason}", outsider.about.name))
}

impl Point {
    /// What follows from the options, if it is a system from outside and they are valid.
    pub fn setup(&self) -> Option<Setup> {
        setup(self.system.outsider()?, &self.own_switches()).ok()
    }

    /// Duration of the load before the measurement in a plan with this usual duration.
    pub fn warmup(&self, usual: Duration) -> Duration {
        self.warmup_length.unwrap_or(usual)
            + self.setup().filter(|_| self.running.is_none()).map_or(Duration::ZERO, |setup| setup.warmup)
    }

    /// Number of the replicas that the laboratory starts.
    pub fn started_replicas(&self) -> u32 {
        if self.running.is_some() { 0 } else { self.processes() }
    }

    /// The words of the command that starts a replica of the user's program.
    pub fn command(&self) -> Option<Vec<String>> {
        shlex::split(self.program.as_ref()?).filter(|words| !words.is_empty())
    }

    /// Sets the defaults of a system from outside, before those of the workload.
    pub(super) fn choose_outside_defaults(&mut self, is_unset: impl Fn(&str) -> bool) {
        if let Some(durability) =
            self.own_durability().filter(|_| is_unset("durability") || !self.has("durability"))
        {
            self.durability = durability;
        }
        if self.system.is_routed() && is_unset("keys") {
            self.keys = ROUTED_KEYS;
        }
        if self.system.is_routed() && is_unset("workload") && is_unset("read_fraction") {
            self.preset = Some(Preset::lin_kv());
        }
    }

    fn own_durability(&self) -> Option<Durability> {
        self.setup().map(|setup| if setup.is_synced { Durability::Fdatasync } else { Durability::Memory })
    }

    /// Completes the point, and checks that the system can do what it asks.
    pub(super) fn complete_outside(&mut self) -> Result<(), String> {
        let system = self.system;
        if system.is_routed() {
            self.values = ValueSizes::fixed(VALUE_BYTES_MIN).map_err(|error| error.to_string())?;
        }
        self.program.take_if(|_| system != System::PROGRAM);
        if system == System::PROGRAM && self.command().is_none() {
            return Err(format!(
                "{system} needs the command that starts a node, with its quotes closed: --program ./node.py"
            ));
        }
        if let Some(own) = self.own_durability().filter(|own| *own != self.durability) {
            let (own, given) = (own.name(), self.durability.name());
            return Err(format!(
                "the settings of {system} determine what a write survives: set its durability to {own}, not {given}"
            ));
        }
        if self.placement.is_some() && !self.sites.are_real() && !system.capabilities().links {
            return Err(format!(
                "sites: the laboratory cannot delay the messages of {system}: choose one of its own systems"
            ));
        }
        Ok(())
    }

    /// Why the system cannot take a fault, if it is from outside and cannot.
    pub(super) fn outside_refusal_of(&self, kind: Kind) -> Option<String> {
        let system = self.system;
        if system == System::PROGRAM_FLOOR {
            return Some(format!("they have no meaning for {system}, which has no other replica"));
        }
        let Capabilities { links, instructions, .. } = system.capabilities();
        let takes = |kind: Kind| {
            matches!(
                kind,
                Kind::Kill(_) | Kind::KillMajority | Kind::KillAll | Kind::Pause(_) | Kind::Overload(_)
            ) || links && kind.needs_links()
        };
        if instructions || takes(kind) {
            return None;
        }
        let parts = if links { "disks and elections" } else { "links, disks and elections" };
        let names: Vec<&str> =
            Kind::NAMES.iter().filter(|(_, kind)| takes(*kind)).map(|(name, _)| *name).collect();
        Some(format!(
            "the laboratory cannot disturb the {parts} of {system}: choose one of {}",
            names.join(", ")
        ))
    }
}

//! What is measured of a system: how it serves clients, and what its adapter adds or puts in place of that.

use qlab_host::control::Order;
use qlab_report::Durability;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::{ClockSetup, GossipSetup, Point, System, gossip, outside};

/// The systems whose cells have options for the laboratory beside those for the protocol.
const ADAPTERS: [Adapter; 2] = [GOSSIP, CLOCKS];

const GOSSIP: Adapter = Adapter {
    system: System::GOSSIP,
    schema: GossipSetup::json_schema,
    read: |options| options.try_into().map(Subject::Gossip),
    choose_defaults: gossip::choose_defaults,
};

const CLOCKS: Adapter = Adapter {
    system: System::CLOCKS,
    schema: ClockSetup::json_schema,
    read: |options| options.try_into().map(Subject::Clocks),
    choose_defaults: |point, is_unset, _| {
        // Clocks have nothing to keep.
        if is_unset("durability") {
            point.durability = Durability::Memory;
        }
    },
};

/// Says whether a cell leaves a key unset.
type IsUnset<'a> = &'a dyn Fn(&str) -> bool;

type Describe = fn(&mut SchemaGenerator) -> Schema;

/// What plans know of such a system.
struct Adapter {
    system: System,
    /// Describes its options.
    schema: Describe,
    /// Reads its options.
    read: fn(toml::Table) -> Result<Subject, toml::de::Error>,
    /// Sets its defaults for the keys of a cell that are unset. The flag says whether all systems of the cell have adapters.
    choose_defaults: fn(&mut Point, IsUnset<'_>, bool),
}

/// What describes the options that a plan can set for a system.
pub(super) fn schema(system: System) -> Option<Describe> {
    match (adapter(system.name()), system.outsider()) {
        (Some(adapter), _) => Some(adapter.schema),
        (None, Some(outsider)) => outsider.schema,
        (None, None) => system.entry().and_then(|entry| entry.schema),
    }
}

fn adapter(system: &str) -> Option<Adapter> {
    ADAPTERS.into_iter().find(|adapter| adapter.system.name() == system)
}

/// What is measured of a system.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Subject {
    /// How it serves clients, under a load.
    #[default]
    Service,
    /// The same for gossip, and how updates spread among its nodes.
    Gossip(GossipSetup),
    /// How accurate synchronised clocks are.
    Clocks(ClockSetup),
}

impl Subject {
    /// Whether it is simulated, so that the figures do not depend on the host machine.
    pub fn is_simulated(&self) -> bool {
        matches!(self, Self::Gossip(setup) if setup.simulated_nodes > 0)
    }

    /// What is measured of a system with these switches, which are checked one by one.
    pub(super) fn of(system: &str, switches: toml::Table) -> Result<Self, String> {
        if let Some(adapter) = adapter(system) {
            return (adapter.read)(switches)
                .map_err(|error| format!("options of {system}: {}", error.message()));
        }
        let system: System = system.parse()?;
        system
            .entry()
            .map(|entry| (entry.check_types)(&switches))
            .transpose()
            .map_err(|error| error.to_string())?;
        system.outsider().map(|outsider| outside::setup(outsider, &switches)).transpose()?;
        Ok(Self::Service)
    }
}

impl Point {
    /// Whether it is a study of how single updates spread by gossip.
    pub const fn is_study(&self) -> bool {
        matches!(&self.subject, Subject::Gossip(setup) if setup.is_study)
    }

    /// The order that gives the links their condition outside faults; `None` if they are undisturbed then.
    pub fn usual_links(&self) -> Option<Order> {
        match &self.subject {
            Subject::Service => None,
            Subject::Gossip(setup) => setup.usual_links(),
            Subject::Clocks(setup) => setup.usual_links(),
        }
    }

    /// Whether it can be measured on several host machines.
    pub fn can_use_hosts(&self) -> bool {
        self.system.capabilities().other_hosts && !self.subject.is_simulated()
    }

    /// Place of a replica's host machine among `hosts`. Replicas that serve clients have one each. Those of a study take turns. All
    /// reference clocks are on the first one, where they show the same time, and the clocks that follow them take turns on the others.
    pub fn host_place(&self, node: usize, hosts: usize) -> usize {
        match &self.subject {
            _ if self.is_service() => self.placement.as_ref().map_or(node, |it| it.host_place(node)),
            Subject::Clocks(setup) if hosts > 1 => {
                let follower = node.checked_sub(setup.references as usize);
                follower.map_or(0, |follower| 1 + follower % (hosts - 1))
            }
            _ => node % hosts,
        }
    }

    /// The options of the protocol. Those of the plan replace those that suit the distances between sites.
    pub fn options(&self) -> toml::Table {
        match &self.subject {
            Subject::Service => {
                let mut options = self.own_switches();
                for (name, value) in self.options_of_sites() {
                    match (options.get_mut(&name), value) {
                        (Some(toml::Value::Table(given)), toml::Value::Table(rest)) => given.extend(rest),
                        (_, value) => drop(options.insert(name, value)),
                    }
                }
                options
            }
            Subject::Gossip(setup) => setup.options().into_iter().chain(self.options_of_sites()).collect(),
            Subject::Clocks(setup) => setup.options(),
        }
    }

    /// The options that suit the distances between sites, without those that the plan sets.
    pub(super) fn options_of_sites(&self) -> toml::Table {
        let Some(placement) = &self.placement else { return toml::Table::new() };
        let (mut options, given) = (placement.options(self.system), self.own_switches());
        options.retain(|name, value| match (given.get(name), value) {
            (Some(toml::Value::Table(given)), toml::Value::Table(table)) => {
                table.retain(|inner, _| !given.contains_key(inner));
                true
            }
            (given, _) => given.is_none(),
        });
        options
    }

    /// `systems` are all that its cell measures.
    pub(super) fn choose_defaults_of_subject(&mut self, is_unset: IsUnset<'_>, systems: &[String]) {
        if let Some(own) = adapter(self.system.name()) {
            (own.choose_defaults)(self, is_unset, systems.iter().all(|system| adapter(system).is_some()));
        }
    }

    pub(super) fn read_subject(&mut self) -> Result<(), String> {
        let is_study = self.is_study();
        self.subject = Subject::of(self.system.name(), self.own_switches())?;
        if let Subject::Gossip(setup) = &mut self.subject {
            setup.is_study = is_study || setup.simulated_nodes > 0;
        }
        Ok(())
    }

    /// Checks the options against the rest of the point. `has_study_load` says whether its defaults were those of a study.
    pub(super) fn complete_subject(&mut self, has_study_load: bool) -> Result<(), String> {
        match &self.subject {
            Subject::Service => {}
            Subject::Gossip(setup) => setup.check(self)?,
            Subject::Clocks(setup) => setup.check(self)?,
        }
        if let (true, Subject::Gossip(setup)) = (has_study_load, &self.subject) {
            // One client for each node that survives, so that the updates begin at all of them in turn.
            self.connections = setup.victims(self).start.into();
        }
        Ok(())
    }
}

//! Reads the text of a cluster file into a blueprint. Each error names its line.

use std::time::Duration;

use qlab_input::text::line_at;
use qlab_input::{count, duration, list, switch};
use qlab_loadgen::clock::nanoseconds;
use qlab_probes::calibration::Work;
use strum::{IntoEnumIterator, VariantNames};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Base, Blueprint};
use crate::common::files::toml_fault;
use crate::model::machine::{TIME_MAX, time, whole_or_all, within};
use crate::plan::{ClientSite, Distances, Sites};

/// The keys of the top alone, and of a machine alone.
const TOP_KEYS: &str = "processor, zones, zone_round_trip, sites, client_site, distances, a table [costs] and tables [[machine]]";
const MACHINE_KEYS: &str = "count, replicas, clients and round_trips";

pub(super) struct Reader<'a> {
    pub(super) file: &'a str,
    pub(super) text: &'a str,
}

impl Reader<'_> {
    pub(super) fn read(&self, blueprint: &mut Blueprint) -> Result<(), String> {
        let parsed = DeTable::parse(self.text).map_err(|error| toml_fault(self.file, self.text, &error));
        let mut top = parsed.map_err(|(place, reason)| format!("{place}: {reason}"))?.into_inner();
        let machines = top.remove("machine");
        top.remove("costs").map_or(Ok(()), |costs| self.read_costs(&costs, blueprint))?;
        self.each(&top, |key, text| {
            match (key, Sites::KEYS.iter().position(|known| *known == key)) {
                ("distances", Some(place)) => {
                    blueprint.sites[place] = Some(Distances::locate(&Sites::normal(key, text), self.file))
                }
                (_, Some(place)) => blueprint.sites[place] = Some(Sites::normal(key, text)),
                ("processor", _) => {
                    let known = qlab_input::name(text, Base::ALL, |(_, name)| *name);
                    blueprint.base =
                        known.ok_or_else(|| format!("{text:?} is not known: choose reference or here"))?.0
                }
                ("zone_round_trip", _) if top.contains_key("zones") => {
                    blueprint.zone_round_trip = Some(time(text)?)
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

    fn read_costs(&self, costs: &Spanned<DeValue<'_>>, blueprint: &mut Blueprint) -> Result<(), String> {
        let table = costs.get_ref().as_table();
        self.each(
            table.ok_or_else(|| format!("{}: write the costs as a table [costs]", self.place(costs)))?,
            |key, text| {
                let Some(work) = Work::iter().find(|work| work.key() == key) else {
                    return Err(format!("this cost is not known; there are {}", Work::VARIANTS.join(", ")));
                };
                // Threads that poll would take no time at all.
                let least =
                    if work == Work::ReferenceWork { Duration::from_micros(1) } else { Duration::ZERO };
                blueprint.processor.0.insert(work, nanoseconds(within(duration(text)?, least..=TIME_MAX)?));
                Ok(())
            },
        )
    }

    fn read_machine(&self, table: &DeTable<'_>, blueprint: &mut Blueprint) -> Result<(), String> {
        let (mut machine, mut copies) = (blueprint.common.clone(), 1);
        self.each(table, |key, text| {
            match key {
                "count" => copies = within(count(text)?, 1..=1024)? as usize,
                "replicas" => machine.replicas = whole_or_all(text, 0..=64)?.unwrap_or(usize::MAX),
                "clients" => machine.has_clients = switch(text)?,
                "round_trips" => {
                    machine.round_trips = list(text)?.into_iter().map(time).collect::<Result<_, _>>()?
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

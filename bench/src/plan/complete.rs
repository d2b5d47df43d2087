//! What follows from all keys of a cell together, and which of them exclude each other.

use std::time::Duration;

use qlab_loadgen::arrivals::Load as Offered;
use qlab_transport::Congestion;

use super::point::REPLICAS_UNSET;
use super::{Load, Point, Schedule, Sites, Slo};

impl Point {
    /// Completes the point once all its parameters are set, and checks that they are compatible. Random faults depend on the
    /// plan's `seed`, and on the length of its window if it sets one.
    pub(super) fn complete(&mut self, seed: u64, measure: Option<Duration>) -> Result<(), String> {
        if self.system == self.system.floor() || self.replicas == REPLICAS_UNSET {
            self.replicas = self.system.about().replicas;
        }
        let is_study = self.is_study();
        self.read_subject()?;
        if let Some(random) = self.random.filter(|_| self.has("faults")) {
            self.faults = random.draw(self, seed, self.measure_length.or(measure))?;
        }
        self.check_object()?;
        self.check_groups()?;
        self.place()?;
        self.complete_subject(is_study)?;
        self.complete_outside()?;
        self.complete_disk()?;
        self.check_workload()?;
        self.complete_swaps()?;
        self.complete_deletions()?;
        if !self.has("faults") {
            self.faults = Schedule::default();
        }
        self.objective = match self.load {
            Load::Capacity(objective) if self.is_service() => Some(objective),
            _ => None,
        };
        if self.objective.is_some() && !self.faults.is_empty() {
            return Err(format!("faults have no meaning with load {}: choose one rate", self.load));
        }
        self.slo.check_load(self.objective.is_some())?;
        if !self.has("slo") {
            self.slo = Slo::default();
        }
        if matches!(self.load, Load::Relative { .. }) != self.percent_of.is_some() {
            return Err(
                "a load such as open:10% and the key percent_of, which names a cell, need each other".into(),
            );
        }
        if !self.has("datagram_bytes") {
            self.datagram_bytes = None;
        }
        if !self.has("congestion") {
            self.congestion = Congestion::default();
        }
        if self.objective.is_none() && self.load.is_closed() || !self.has("gather_us") {
            self.gather_us = 0;
        }
        self.check_generators()?;
        self.check_faults()?;
        self.check_profile()?;
        self.machine.check(self)?;
        self.check_size()?;
        self.configured().map(drop).map_err(|error| error.to_string())
    }

    /// Checks that the load can be divided among several generators.
    fn check_generators(&mut self) -> Result<(), String> {
        if !self.has("generators") {
            self.generators = 1;
        }
        let sites = self.client_sites() as u32;
        if sites > 1 && !self.can_have_several_client_sites() {
            return Err(format!(
                "{} can have its clients at one site only: list the sites with commas, for a row each",
                self.system
            ));
        }
        if self.generators == 1 {
            self.generators = sites;
        }
        self.check_division(sites)
    }

    pub(super) fn can_have_several_client_sites(&self) -> bool {
        !self.system.is_routed() && !self.system.has_contexts() && self.has("generators")
    }

    /// The same for generators at so many sites.
    pub(super) fn check_division(&self, sites: u32) -> Result<(), String> {
        let (generators, reached) = (self.generators, self.replicas.min(self.connections));
        let reason = match self.load {
            _ if generators == 1 => return Ok(()),
            _ if !generators.is_multiple_of(sites) => {
                format!("each site needs equally many: choose a multiple of {sites}")
            }
            _ if self.connections < generators => {
                format!("each needs a connection, and there are {}", self.connections)
            }
            Load::Offered(Offered::Closed { outstanding }) if outstanding < generators => {
                format!("the load {} is less than one operation for each", self.load)
            }
            _ if self.system.has_contexts() && self.keys < generators => {
                format!("in {} they divide the keys, and there are {}", self.system, self.keys)
            }
            // Clients with a site all use the nearest replica.
            _ if self.system.has_contexts()
                && self.placement.is_none()
                && self.connections < generators * reached =>
            {
                format!(
                    "in {} they divide the keys, so each needs connections to {reached} replicas: set connections to {} or more",
                    self.system,
                    generators * self.replicas
                )
            }
            _ => return Ok(()),
        };
        let purpose = if sites > 1 { format!(" for clients at {sites} sites") } else { String::new() };
        Err(format!("generators is {generators}{purpose}, but {reason}"))
    }

    /// Determines where replicas and clients are.
    fn place(&mut self) -> Result<(), String> {
        if !self.has(Sites::KEYS[0]) {
            self.sites = Sites::default();
        }
        self.placement = self.sites.place(self.processes())?;
        let Some(placement) = &mut self.placement else { return Ok(()) };
        self.sites.place_leader(placement, self.replicas as usize)?;
        self.sites.check_pairs(placement)
    }
}

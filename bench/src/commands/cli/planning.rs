//! From the flags of a run to its plan.

use super::{MeasurementArgs, OUT, RunArgs};
use crate::plan::{Draft, MAIN_JOB, Plan, PlanError, Scalar, System, invalid};

/// The default rounds of flags that name several systems: with one round, a ratio has no range.
const COMPARED_ROUNDS: i64 = 3;

impl RunArgs {
    /// The run without any flag.
    pub fn quick() -> Self {
        let measurement = MeasurementArgs { out: OUT.into(), ..MeasurementArgs::default() };
        Self { measurement, ..Self::default() }
    }

    /// The run of the program without arguments.
    pub fn main_job() -> Self {
        Self { plan: Some(MAIN_JOB.to_owned()), ..Self::quick() }
    }

    /// The plan that these flags describe.
    pub fn plan(&self) -> Result<Plan, PlanError> {
        let (lists, singles) = (self.list_flags(), self.cell_flags());
        let describes_cell = self.plan.is_none() && self.has_cell_flags();
        let mut draft = match &self.plan {
            Some(plan) => Plan::draft(plan)?,
            None if describes_cell => one_cell(self.faults.is_some(), self.cell.program.is_some()),
            None => Plan::draft("quick")?,
        };
        if !self.cells.is_empty() {
            draft.keep_cells(&self.cells)?;
        }
        lists.into_iter().try_for_each(|(key, lists)| draft.set_lists(key, lists))?;
        for (key, text) in singles.into_iter().chain(self.plan_flags()) {
            draft.set(key, vec![Scalar::Text(text.clone())]);
        }
        if !self.system.is_empty() {
            draft.drop_foreign_switches()?;
        }
        if describes_cell && draft.compares_systems() && self.measurement.repeats.is_none() {
            draft.assume("rounds", vec![Scalar::Integer(COMPARED_ROUNDS)]);
        }
        self.cell.option.iter().try_for_each(|option| draft.set_option(option))?;
        if let Some(faults) = &self.faults
            && self.plan.as_deref().is_some_and(Plan::is_built_in)
        {
            if self.system.is_empty() {
                draft.keep_systems_that_take(faults);
            }
            if self.measurement.measure.is_none() {
                draft.grow_window_for(faults);
            }
        }
        if draft.lacks_sites()
            && let Some(hosts) = self
                .measurement
                .hosts()
                .map_err(|error| invalid("--hosts".to_owned(), &format!("{error:#}")))?
            && let Some(sites) = hosts.sites()
        {
            draft.take_sites(&sites)?;
        }
        let mut plan = draft.finish()?;
        if self.measurement.hosts.is_none() && plan.points.iter().any(|point| point.sites.are_real()) {
            let reason = "the sites of this plan are those of hosts: pass the hosts file that names them";
            return Err(invalid("--hosts".to_owned(), reason));
        }
        self.running.apply(&mut plan).map_err(|reason| invalid("--endpoints".to_owned(), &reason))?;
        let limited = self.measurement.max_rate.map_or(Ok(()), |max_per_s| plan.limit_rates(max_per_s));
        limited.map_err(|reason| invalid("--max-rate".to_owned(), &reason))?;
        Ok(plan)
    }

    /// Whether any flag describes a cell.
    pub(crate) fn has_cell_flags(&self) -> bool {
        !(self.list_flags().is_empty() && self.cell_flags().is_empty() && self.cell.option.is_empty())
    }

    /// The given flags that describe a cell with a list, by the plan's keys.
    fn list_flags(&self) -> Vec<(&'static str, &Vec<String>)> {
        let cell = &self.cell;
        let flags = [
            ("system", &self.system),
            ("replicas", &cell.replicas),
            ("tolerate", &cell.tolerate),
            ("groups", &cell.groups),
            ("disk", &cell.disk),
            ("key_distribution", &cell.key_distribution),
            ("read_fraction", &cell.read_fraction),
            ("delete_fraction", &cell.delete_fraction),
            ("cas_fraction", &cell.cas_fraction),
            ("acquire", &cell.acquire),
            ("slo", &self.slo),
            ("value_bytes", &cell.value_bytes),
            ("workload", &cell.workload),
            ("load", &self.load),
            ("connections", &cell.connections),
            ("client_timeout_ms", &cell.client_timeout_ms),
            ("datagram_bytes", &cell.datagram_bytes),
            ("congestion", &cell.congestion),
            ("client_site", &cell.client_site),
            ("leader_site", &cell.leader_site),
        ];
        flags.into_iter().filter(|(_, lists)| !lists.is_empty()).collect()
    }

    /// The given flags that describe a cell with one value.
    fn cell_flags(&self) -> Vec<(&'static str, &String)> {
        let cell = &self.cell;
        given([
            ("program", &cell.program),
            ("machine", &cell.machine),
            ("durability", &cell.durability),
            ("keys", &cell.keys),
            ("pack", &cell.pack),
            ("gather_us", &cell.gather_us),
            ("spin_us", &cell.spin_us),
            ("generators", &cell.generators),
            ("sites", &cell.sites),
            ("distances", &cell.distances),
            ("faults", &self.faults),
            ("profile", &cell.profile),
        ])
    }

    /// The given flags that describe the whole plan.
    fn plan_flags(&self) -> Vec<(&'static str, &String)> {
        let MeasurementArgs { warmup, measure, repeats, seed, turns, precision, max_time, .. } =
            &self.measurement;
        given([
            ("warmup", warmup),
            ("measure", measure),
            ("rounds", repeats),
            ("seed", seed),
            ("turns", turns),
            ("precision", precision),
            ("max_time", max_time),
        ])
    }
}

fn given<'a>(
    flags: impl IntoIterator<Item = (&'static str, &'a Option<String>)>,
) -> Vec<(&'static str, &'a String)> {
    flags.into_iter().filter_map(|(key, text)| Some((key, text.as_ref()?))).collect()
}

/// A plan made of flags measures Raft or the user's program, and without faults also its floor, unless the flags name systems.
fn one_cell(has_faults: bool, has_program: bool) -> Draft {
    let mut draft = Draft::one_cell();
    let system = if has_program { System::PROGRAM } else { System::DEFAULT };
    let systems: &[System] = if has_faults { &[system] } else { &[system.floor(), system] };
    draft.assume("system", systems.iter().map(|system| Scalar::Text(system.name().to_owned())).collect());
    draft
}

//! The profile of the replicas on this host machine.

use qlab_probes::sampler::Sampler;

use super::Processes;
use crate::agent::{Profiling, Report};

impl Processes {
    pub(super) fn profile(&mut self, step: Profiling) -> anyhow::Result<()> {
        match step {
            Profiling::Attach(window) => {
                let ids = Vec::from_iter(self.running.values().map(|process| process.id));
                let sampler = (!ids.is_empty()).then(|| Sampler::of_processes(&ids, window)).transpose();
                let attached = sampler.map(|sampler| self.sampler = sampler);
                self.report(Report::Attached(attached.map_err(|error| format!("{error:#}"))));
            }
            Profiling::Begin => self.sampler.iter_mut().for_each(Sampler::begin),
            Profiling::End => self.sampler.iter_mut().for_each(Sampler::end),
            Profiling::Report => {
                let mut stacks = self.sampler.take().map(Sampler::stacks).transpose()?.unwrap_or_default();
                let own = self.running.iter().filter_map(|(name, it)| Some((*name, stacks.remove(&it.id)?)));
                self.report(Report::Stacks(own.collect()));
            }
        }
        Ok(())
    }
}

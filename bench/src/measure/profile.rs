//! Where the CPU time of a measurement went, by the samples of `perf`.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use anyhow::Context;
use qlab_probes::sampler::{Sampler, Stack};
use qlab_report::Cell;
use qlab_report::format::profile::{Component, OfRole, Role};

use crate::agent::{Order, ProcessName, Profiling, Report};
use crate::cluster::Cluster;
use crate::cluster::used::Used;
use crate::hosts::Agent;
use crate::plan::Plan;
use crate::trial::Trial;

/// The stacks of each role.
#[derive(Default)]
pub(crate) struct Profile(BTreeMap<Role, Vec<Stack>>);

/// Why the profiled cells of a plan cannot be measured on these host machines, or without any on this one.
pub(crate) fn obstacle(plan: &Plan, hosts: &[Arc<Agent>]) -> anyhow::Result<Option<String>> {
    let profiled = Vec::from_iter(plan.points.iter().filter(|point| point.is_profiled));
    if profiled.iter().any(|point| hosts.is_empty() || point.generator_places.is_empty())
        && let Err(error) = Sampler::check()
    {
        return Ok(Some(format!("--profile: {error:#}")));
    }
    for host in hosts.iter().filter(|_| !profiled.is_empty()) {
        if let Report::Attached(Err(reason)) = host.ask(&Order::TryPerf)? {
            return Ok(Some(format!("--profile: on host {}, {reason}", host.name)));
        }
    }
    Ok(None)
}

/// Takes a step in the profile of the replicas, if the cell has one.
pub(super) fn step(
    trial: &Trial<'_>,
    cluster: &mut dyn Cluster,
    step: Profiling,
) -> anyhow::Result<Vec<(ProcessName, Vec<Stack>)>> {
    if !trial.point.is_profiled {
        return Ok(Vec::new());
    }
    cluster.stations().context("the processes of this cluster cannot be profiled")?.profile(step)
}

impl Profile {
    /// `used` has each replica by its number.
    pub(super) fn of(
        of_load: Vec<Stack>,
        of_replicas: Vec<(ProcessName, Vec<Stack>)>,
        used: &[Used],
    ) -> Self {
        let leader = used.iter().position(|used| used.leads == Some(true));
        let mut roles = BTreeMap::from([(Role::Generators, of_load)]);
        for (name, stacks) in of_replicas {
            let role = match leader {
                Some(leader) if leader == usize::from(name.node) => Role::Leader,
                Some(_) => Role::Followers,
                None => Role::Replicas,
            };
            roles.entry(role).or_default().extend(stacks);
        }
        roles.retain(|_, stacks| !stacks.is_empty());
        Self(roles)
    }

    /// For a window with so many operations.
    pub(super) fn figures(&self, operations: u64) -> Vec<OfRole> {
        let of_role = |(role, stacks): (&Role, &Vec<Stack>)| {
            let mut times_ns = BTreeMap::<Component, u64>::new();
            for stack in stacks {
                *times_ns.entry(stack.component).or_default() += stack.time_ns;
            }
            // Rounded, so that JSON keeps it exactly.
            let per_op = |(component, ns)| (component, (10.0 * ns as f64 / operations as f64).round() / 1e4);
            OfRole { role: *role, us_per_op: times_ns.into_iter().map(per_op).collect() }
        };
        self.0.iter().filter(|_| operations > 0).map(of_role).collect()
    }

    /// A line for each stack, below the system, the cell and the role, with its microseconds.
    pub(crate) fn folded(&self, cell: &Cell) -> String {
        let (mut text, root) = (String::new(), format!("{};{}", cell.system, cell.cell.replace(';', "_")));
        for (role, stacks) in &self.0 {
            let mut times_ns = BTreeMap::<&str, u64>::new();
            for stack in stacks {
                *times_ns.entry(&stack.folded).or_default() += stack.time_ns;
            }
            for (frames, time_ns) in times_ns {
                writeln!(text, "{root};{role};{frames} {}", time_ns / 1_000)
                    .expect("a string takes any text");
            }
        }
        text
    }
}

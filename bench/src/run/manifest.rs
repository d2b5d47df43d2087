//! The manifest with which a run begins.

use std::path::Path;
use std::sync::Arc;

use qlab_report::format::conditions::Conditions;
use qlab_report::format::manifest::{FORMAT, Host};
use qlab_report::format::utc;
use qlab_report::{Design, EchoCosts, Health, Manifest, Status};

use crate::common::clock::milliseconds;
use crate::common::{code, conditions, echo, machine};
use crate::hosts::Agent;
use crate::plan::{CONTROLLER, Plan, Point};

pub(super) fn manifest(plan: &Plan, hosts: &[Arc<Agent>], work: &Path, health_before: Health) -> Manifest {
    Manifest {
        format: FORMAT,
        plan: plan.name.clone(),
        command: command(),
        status: Status::Interrupted,
        started: utc::now(),
        finished: utc::now(),
        code: code::code(),
        health_before,
        health_after: health_before,
        echo: echo_costs(plan),
        design: Design {
            rounds: plan.rounds,
            warmup_ms: milliseconds(plan.warmup),
            measure_ms: milliseconds(plan.measure),
            seed: plan.seed,
            shuffled: plan.shuffle,
            order: Vec::new(),
        },
        varied: plan.varied(),
        counters: plan.counters(),
        round_trips_ms: plan.round_trips_ms(),
        disks: plan.disks.clone(),
        ..machines(plan, hosts, work)
    }
}

/// A manifest that has only the host machines of a plan. Journals on this one are under `work`.
pub(crate) fn machines(plan: &Plan, hosts: &[Arc<Agent>], work: &Path) -> Manifest {
    let machine = machine::machine(work);
    let others =
        hosts.iter().map(|agent| Host { name: agent.name.clone(), machine: agent.ready.machine.clone() });
    let here = Host { name: CONTROLLER.into(), machine: machine.clone() };
    let is_used_here = !hosts.is_empty() && plan.loads_from_here();
    Manifest { machine, hosts: others.chain(is_used_here.then_some(here)).collect(), ..Manifest::default() }
}

/// What probes find on the host machines of a plan. Journals on this one are under `work`.
pub(super) fn conditions(plan: &Plan, hosts: &[Arc<Agent>], work: &Path) -> Conditions {
    let others = hosts.iter().map(|agent| (agent.name.clone(), agent.ready.probed.clone()));
    let is_used_here = hosts.is_empty() || plan.loads_from_here();
    let here = is_used_here.then(|| (CONTROLLER.to_owned(), conditions::probe(work)));
    Conditions { hosts: others.chain(here).collect(), ..Conditions::default() }
}

/// The arguments of this program, as a command with which a shell repeats the run.
fn command() -> String {
    let arguments = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned()));
    shlex::try_join(["qlab"].into_iter().chain(arguments.iter().map(String::as_str)))
        .expect("the kernel passes no argument with a zero byte")
}

/// The cost of the transport, for runs whose tables can compare it with that of a system. It is left out if it cannot be measured.
fn echo_costs(plan: &Plan) -> Option<EchoCosts> {
    let serves_clients = plan.points.iter().any(Point::is_service);
    (plan.rounds > 1 && serves_clients).then(echo::costs)?.ok()
}

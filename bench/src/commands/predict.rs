//! `qlab predict`: a run in virtual time, on a cluster that a file describes.
//!
//! A prediction is stored under a plan name of its own, so a search for measured runs does not find it.

mod accuracy;
mod cases;
pub(crate) mod validation;

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::time::Duration;

use clap::Args;
use qlab_report::format::prediction::Doubled;
use strum::IntoEnumIterator;

use crate::agent::processes::{ALL_BYTES, allocator_settings};
use crate::cli::RunArgs;
use crate::common::child;
use crate::common::huge_pages::TUNABLES;
use crate::model::Blueprint;
use crate::plan::{Plan, Point, without};

/// The longest round trip that the default timeouts of protocols suit.
const NEAR_MAX: Duration = Duration::from_millis(40);

const SHORT: &str = "\
Examples:
  qlab predict --system raft,pbft --tolerate 1,2 --load closed:1024
  qlab predict --system raft --cluster cloud --load capacity:p99=10ms
  qlab predict --system raft --cluster cloud --load closed:256 --what-if";

const EXAMPLES: &str = "\
The replicas, QUIC, the journal and the load generator run in virtual time. Each
thread is charged the time that its work takes, converted to a named CPU.
Plans, loads and faults are those of qlab run: see its help. Without a plan, the
defaults are one round and 300ms of warm-up (2s with sites), and without faults
a window of 1s.

Clusters:
  reference  a machine for each replica, 10 Gbit/s, 100µs; all costs are fixed
  lan        the same with the disk of this machine
  cloud      three zones and network disks, from the published numbers of AWS
  here       this machine as it is, with everything shared
  FILE       see docs/how-to/predict.md; each prediction keeps its cluster.toml,
             and qlab doctor --hosts writes one

Examples:
  qlab predict --system raft,pbft --tolerate 1,2 --load closed:1024
  qlab predict --system raft --cluster cloud --load capacity:p99=10ms
  qlab predict --system raft --cluster cloud --load closed:256 --what-if
  qlab predict headline-faults --cluster reference
  qlab predict --validate --system raft --hosts a,b,c,d";

/// Flags of `predict`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT, after_long_help = EXAMPLES)]
pub struct PredictArgs {
    /// The machines: reference, lan, cloud, here, or the path of a .toml file [default: lan; with --validate, the machines as they are found].
    #[arg(long, value_name = "NAME|FILE")]
    pub(crate) cluster: Option<String>,
    /// Measure and predict a list of cases in alternation, here or on --hosts, and print the error of each. Flags that describe cells replace
    /// the list, but --system alone only chooses its systems.
    #[arg(long, conflicts_with_all = ["faults", "slo", "live", "open", "resume"])]
    pub(crate) validate: bool,
    /// Also predict each row with one resource doubled at a time, and print the gains: the speed of cores, their number, the bandwidth of
    /// links, the nearness of machines, the speed of syncs, and the bandwidth of disks. This takes about seven times as long.
    #[arg(long, conflicts_with = "validate")]
    what_if: bool,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

impl PredictArgs {
    /// The plan and its cluster, or why they cannot be predicted.
    pub(crate) fn plan(&self) -> Result<(Plan, Blueprint), String> {
        if self.run.measurement.hosts.is_some() {
            return Err("--hosts: a prediction uses no other machine; add --validate, or let qlab doctor --hosts write a file for --cluster".into());
        }
        let (blueprint, mut run) =
            (Blueprint::read(self.cluster.as_deref().unwrap_or("lan"))?, self.run.clone());
        let has_turns = run.plan().is_ok_and(|plan| plan.turns.is_some());
        if has_turns {
            run.measurement.turns = Some("off".to_owned());
        }
        // Connections between regions need many round trips to reach their rates.
        let has_sites = run.cell.sites.is_some() || blueprint.sites[0].is_some();
        shorten(&mut run, ["1", if has_sites { "2s" } else { "300ms" }, "1s"]);
        let has_own_sites = run.cell.sites.is_some()
            || run.plan().is_ok_and(|plan| plan.points.iter().any(|point| point.placement.is_some()));
        if !has_own_sites {
            if !run.has_cell_flags() {
                run.plan.get_or_insert_with(|| "quick".to_owned());
            }
            let [sites, client_site, distances] = blueprint.sites.clone();
            (run.cell.sites, run.cell.distances) = (sites, run.cell.distances.or(distances));
            if run.cell.client_site.is_empty() {
                run.cell.client_site.extend(client_site);
            }
        }
        let mut plan = run.plan().map_err(|error| error.to_string())?;
        plan.notes.extend(has_turns.then(|| {
            "a prediction takes no turns, because each cluster has a virtual time of its own".to_owned()
        }));
        if blueprint.longest_round_trip() > NEAR_MAX {
            plan.notes.push("timeouts do not follow the round trips of a cluster file: set them with --option, or use sites".to_owned());
        }
        check_systems(&plan)?;
        plan.points
            .iter()
            .try_for_each(|point| check(point).and_then(|()| blueprint.place(point).map(drop)))?;
        if self.what_if {
            let served = Vec::from_iter(plan.points.iter().filter(|point| point.is_service()));
            if served.is_empty() {
                return Err(
                    "--what-if compares throughputs and latencies, but no row serves clients: leave it out"
                        .into(),
                );
            }
            let doubled =
                Vec::from_iter(served.iter().flat_map(|point| Doubled::iter().map(|it| point.doubling(it))));
            plan.points.extend(doubled);
        }
        Ok((plan, blueprint))
    }
}

/// Sets defaults that are shorter than those of a run, because virtual time takes long to compute.
fn shorten(run: &mut RunArgs, [rounds, warmup, measure]: [&str; 3]) {
    if run.plan.is_none() {
        run.measurement.repeats.get_or_insert_with(|| rounds.to_owned());
        run.measurement.warmup.get_or_insert_with(|| warmup.to_owned());
        if run.faults.is_none() {
            run.measurement.measure.get_or_insert_with(|| measure.to_owned());
        }
    }
}

/// Refuses products and programs, and says how to leave them out.
fn check_systems(plan: &Plan) -> Result<(), String> {
    let systems = |is_own: bool| {
        let points = plan.points.iter().filter(|point| point.system.entry().is_some() == is_own);
        Vec::from_iter(BTreeSet::from_iter(points.map(|point| point.system.to_string())))
    };
    let (fit, unfit) = (systems(true), systems(false));
    let Some(system) = unfit.first() else { return Ok(()) };
    let advice = if fit.is_empty() { String::new() } else { format!("\n{}", without(&unfit, &fit)) };
    Err(format!(
        "{system} cannot be predicted, because it is a program of its own: measure it with qlab run{advice}"
    ))
}

fn check(Point { subject, cell, is_profiled, .. }: &Point) -> Result<(), String> {
    if *is_profiled {
        return Err("a prediction cannot be profiled, because its kernel is a model: use qlab run".to_owned());
    }
    if subject.is_simulated() {
        return Err(format!("cell {cell:?} is a simulation that uses no cluster: start it with qlab run"));
    }
    Ok(())
}

/// Starts this program again with the allocator settings of a replica, unless it has settings already. A process reads them only at its start.
pub(crate) fn tune_allocator() {
    if std::env::var_os(TUNABLES).is_none() {
        let mut arguments = std::env::args_os();
        let mut command = child::command(std::env::current_exe().unwrap_or_default());
        let error = command
            .arg0(arguments.next().unwrap_or_default())
            .args(arguments)
            .env(TUNABLES, allocator_settings(ALL_BYTES))
            .exec();
        crate::common::console::note(format!(
            "the allocator keeps its default settings, which makes predictions slower: {error}"
        ));
    }
}

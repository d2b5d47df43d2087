//! Whole measurements with counted steps. They are exact on any machine, and the model's census shows what
//! really happened.

mod congestion;
mod costs;
#[cfg(feature = "mutants")]
mod mutants;
mod outages;
mod recovery;
mod service;
mod siblings;

use std::collections::BTreeMap;
use std::path::Path;

use qlab_os::model::census::{self, Sample};
use qlab_report::{Cell, Verdict};

use super::live::Live;
use super::{Measurement, carry_out, load, row};
use crate::common::interrupt::Interrupt;
use crate::model::{Blueprint, Model};
use crate::plan::{Draft, Slot};
use crate::trial::Trial;

/// What all clusters have in common.
const MACHINE: &str = "processor = 'reference'\ncores = 2\nmtu = 9000\ndisk_bandwidth = '2 GB/s'";
/// The rest of a cluster that limits no test.
const FAST: &str = "bandwidth = '10 Gbit/s'\nsync = '2ms'\nsync_p99 = '4ms'";

struct Simulated {
    row: Cell,
    measured: Measurement,
    /// The census, every 10 ms.
    samples: Vec<Sample>,
    /// The number of messages of each kind.
    messages: BTreeMap<String, u64>,
}

/// `cluster` has lines of a cluster file, and `cell` those of a plan's cell.
fn simulate(cluster: &str, seed: u64, measure: &str, cell: &str) -> Simulated {
    simulate_after("500ms", cluster, seed, measure, cell)
}

fn simulate_after(warmup: &str, cluster: &str, seed: u64, measure: &str, cell: &str) -> Simulated {
    let simulated = simulate_with_any_verdict(warmup, cluster, seed, measure, cell);
    let is_eventual = simulated.row.freshness.promise.is_some();
    assert_eq!(
        simulated.row.verdict,
        if is_eventual { Verdict::Converged } else { Verdict::Linearizable },
        "{cell}"
    );
    simulated
}

fn simulate_with_any_verdict(warmup: &str, cluster: &str, seed: u64, measure: &str, cell: &str) -> Simulated {
    let text =
        format!("name = 'test'\nwarmup = '{warmup}'\nmeasure = '{measure}'\n[[cell]]\nname = 'it'\n{cell}");
    let mut plan = Draft::parse("the test's plan", &text).unwrap().finish().unwrap();
    plan.seed = seed;
    let model = Model::counted(Blueprint::parse("simulated", &format!("{MACHINE}\n{cluster}")).unwrap());
    let (dir, interrupt) = (tempfile::tempdir().unwrap(), Interrupt::default());
    let trial = Trial {
        plan: &plan,
        slot: Slot { round: 1, point: 0 },
        repeats: 0,
        point: &plan.points[0],
        program: Path::new(""),
        dir: dir.path().join("replicas"),
        hosts: &[],
        model: Some(&model),
        handicap: None,
        interrupt: &interrupt,
    };
    let mut spec = load::spec(&trial);
    spec.entropy = seed;
    let (measured, periods) = qlab_os::model::run(model.hardware(trial.point).unwrap(), trial.seed(), || {
        let hidden = indicatif::ProgressBar::hidden();
        let live = Live::new(&hidden, "", false, trial.point.generators);
        (carry_out(&trial, &spec, None, None, live).unwrap().0, census::periods())
    });
    let row = row::cell(&trial, &measured);
    let mut messages = BTreeMap::new();
    for (kind, traffic) in periods.iter().flat_map(|period| &period.traffic) {
        *messages.entry(kind.clone()).or_default() += traffic.messages;
    }
    Simulated {
        row,
        measured,
        messages,
        samples: periods.into_iter().flat_map(|period| period.samples).collect(),
    }
}

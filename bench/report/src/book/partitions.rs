//! The run of the plan `partitions`, beside the results of "Omni-Paxos: Breaking the Barriers of Partial Connectivity" (Ng, Haridi and
//! Carbone, EuroSys 2023). These are taken from the data in the authors' artifact, for election timeouts of 500 ms.

use std::collections::BTreeMap;

use crate::format::numbers::{ABSENT, nanoseconds};
use crate::spread::Spread;
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Cell, FaultEffect};

/// The names of the cells begin with these.
const PARTITIONS: [&str; 3] = ["quorum-loss", "constrained", "chained"];

/// A system of the paper and its counterpart here.
struct Contender {
    name: &'static str,
    system: &'static str,
    /// Whether its cells set an option of the system.
    has_option: bool,
    /// For each partition.
    published: [&'static str; 3],
}

const CONTENDERS: [Contender; 5] = [
    Contender {
        name: "Raft",
        system: "raft",
        has_option: false,
        published: ["3.1–3.9 T", "stuck", "95–108 %"],
    },
    Contender {
        name: "Raft without pre-vote",
        system: "raft",
        has_option: true,
        published: ["3.6–5.0 T", "stuck", "84–103 %"],
    },
    Contender {
        name: "Multi-Paxos",
        system: "multi-paxos",
        has_option: false,
        published: ["stuck", "2.5–3.4 T", "72–82 %"],
    },
    Contender {
        name: "Omni-Paxos's election",
        system: "multi-paxos",
        has_option: true,
        published: ["4.0–4.1 T", "2.9–3.8 T", "100 %"],
    },
    Contender { name: "PBFT", system: "pbft", has_option: false, published: [ABSENT; 3] },
];

/// The shortest election timeout of the measured systems.
const TIMEOUT_NS: f64 = 150e6;
/// A system that answers less than this share of its load during a partition is stuck.
const STUCK_SHARE: f64 = 0.02;

pub(super) fn layout(cells: &[Cell]) -> Result<Layout, String> {
    let mut rounds: BTreeMap<(usize, usize), Vec<&Cell>> = BTreeMap::new();
    for cell in cells {
        let partition = PARTITIONS.iter().position(|name| cell.cell.starts_with(name));
        let contender = CONTENDERS
            .iter()
            .position(|it| it.system == cell.system && it.has_option != cell.plain_switches().is_empty());
        let place = partition
            .zip(contender)
            .ok_or_else(|| format!("{} is no part of the plan partitions", cell.key()))?;
        rounds.entry(place).or_default().push(cell);
    }
    let headings =
        ["partition", "system", "published", "measured", "unavailable", "answered"].map(String::from).into();
    let caption = "T: the shortest election timeout, here 150 ms; published percentages: decided requests relative to Omni-Paxos; unavailable: \
                   longest time without an answer; answered: share of the load, while the partition lasted; medians";
    let rows = rounds
        .iter()
        .map(|((partition, contender), rounds)| row(*partition, &CONTENDERS[*contender], rounds));
    Ok(Layout {
        headings,
        rows: rows.collect::<Option<_>>().ok_or("a partition was missed")?,
        caption: caption.to_owned(),
    })
}

fn row(partition: usize, contender: &Contender, rounds: &[&Cell]) -> Option<Vec<Entry>> {
    // The last cut completes the partition.
    let median = |of: fn(&Cell, &FaultEffect) -> Option<f64>| {
        let figures: Option<Vec<f64>> = rounds.iter().map(|cell| of(cell, cell.faults.last()?)).collect();
        Some(Spread::of(figures?.into_iter())?.median)
    };
    let gap_ns = median(|_, cut| Some(cut.unavailable_ns? as f64))?;
    let answered = median(|cell, cut| Some(cut.answered_per_s(cell.measure_ms)? / cell.offered_per_s?))?;
    let measured = match answered {
        ..STUCK_SHARE => "stuck".to_owned(),
        _ if PARTITIONS[partition] == "chained" => "continues".to_owned(),
        _ => format!("{:.1} T", gap_ns / TIMEOUT_NS),
    };
    let names = [PARTITIONS[partition], contender.name, contender.published[partition], &measured].map(word);
    Some(
        names
            .into_iter()
            .chain([nanoseconds(gap_ns), format!("{:.0} %", 100.0 * answered)].map(number))
            .collect(),
    )
}

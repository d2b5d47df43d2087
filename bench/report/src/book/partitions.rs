//! The run of the plan `partitions`, beside the results of "Omni-Paxos: Breaking the Barriers of Partial Connectivity" (Ng, Haridi and
//! Carbone, EuroSys 2023). These are taken from the data in the authors' artifact, for election timeouts of 500 ms.

use crate::View;
use crate::analysis::quantity::{Part, Quantity};
use crate::analysis::rows::Row;
use crate::format::metrics::{SYSTEM, UNAVAILABLE};
use crate::format::numbers::{ABSENT, nanoseconds};
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, number, word};

/// The names of the cells begin with these.
const PARTITIONS: [&str; 3] = ["quorum-loss", "constrained", "chained"];

/// A system of the paper, its counterpart here, whether the cells of that set an option, and the published result for each partition.
const CONTENDERS: [(&str, &str, bool, [&str; 3]); 5] = [
    ("Raft", "raft", false, ["3.1–3.9 T", "stuck", "95–108 %"]),
    ("Raft without pre-vote", "raft", true, ["3.6–5.0 T", "stuck", "84–103 %"]),
    ("Multi-Paxos", "multi-paxos", false, ["stuck", "2.5–3.4 T", "72–82 %"]),
    ("Omni-Paxos's election", "multi-paxos", true, ["4.0–4.1 T", "2.9–3.8 T", "100 %"]),
    ("PBFT", "pbft", false, [ABSENT; 3]),
];

/// The shortest election timeout of the measured systems.
const TIMEOUT_NS: f64 = 150e6;
/// A system that answers less than this share of its load during a partition is stuck.
const STUCK_SHARE: f64 = 0.02;

struct Partition {
    /// The places in `PARTITIONS` and in `CONTENDERS`.
    partition: usize,
    contender: usize,
    unavailable_ns: f64,
    answered: f64,
}

pub(super) fn layout(view: &View<'_>) -> Result<Layout, String> {
    let mut rows = view.rows().iter().map(row).collect::<Result<Vec<_>, _>>()?;
    rows.sort_by_key(|it| (it.partition, it.contender));
    Ok(Table::of(&rows)
        .titled("partition", |it| word(PARTITIONS[it.partition]))
        .column(SYSTEM, |it| word(CONTENDERS[it.contender].0))
        .titled("published", |it| word(CONTENDERS[it.contender].3[it.partition]))
        .titled("measured", |it| match it.answered {
            ..STUCK_SHARE => word("stuck"),
            _ if PARTITIONS[it.partition] == "chained" => word("continues"),
            _ => word(format!("{:.1} T", it.unavailable_ns / TIMEOUT_NS)),
        })
        .column(UNAVAILABLE, |it| number(nanoseconds(it.unavailable_ns)))
        .titled("answered", |it| number(format!("{:.0} %", 100.0 * it.answered)))
        .layout(String::new()))
}

fn row(line: &Row<'_>) -> Result<Partition, String> {
    let (cell, has_option) = (line.first, !line.first.switches.is_empty());
    let foreign = || format!("{} is no part of the plan partitions", cell.key());
    let partition = PARTITIONS.iter().position(|name| cell.cell.starts_with(name)).ok_or_else(foreign)?;
    let contender =
        CONTENDERS.iter().position(|it| it.1 == cell.system && it.2 == has_option).ok_or_else(foreign)?;
    let median = |name| {
        // The last cut completes the partition.
        let figure = Quantity::named(name)?.at(Part::Fault(cell.faults.len().checked_sub(1)?));
        figure.joined(&line.cells).filter(|_| line.cells.iter().all(|it| figure.of(it).is_some()))
    };
    let (unavailable_ns, answered) =
        median("unavailable").zip(median("meanwhile share")).ok_or("a partition was missed")?;
    Ok(Partition { partition, contender, unavailable_ns, answered })
}

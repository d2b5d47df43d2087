//! The ladder of costs: what each layer adds to the processor time of an operation.

use crate::analysis::{ratios::FLOOR, rows::rows};
use crate::format::numbers::count;
use crate::tables::layout::{Layout, number, word};
use crate::{Cell, Manifest};

/// The layers above the transport: a name, the system with which the layer begins, and what its cell's name ends with.
const LAYERS: [(&str, &str, &str); 4] = [
    ("a state machine and sessions, in memory", FLOOR, "-memory"),
    ("a journal on disk", FLOOR, ""),
    ("replication that tolerates a crash", "raft", ""),
    ("replication that tolerates a Byzantine replica", "pbft", ""),
];

/// The table of a run whose cell `cell` was also measured without disks, in `cell`-memory.
pub(crate) fn layout(manifest: &Manifest, cells: &[Cell], cell: &str) -> Result<Layout, String> {
    let echo = manifest.echo.ok_or("the run did not measure the transport")?;
    let failed_in = |(_, system, ending): (&str, &str, &str)| {
        let rows = cells.iter().filter(|row| row.system == system && row.cell == format!("{cell}{ending}"));
        rows.map(Cell::failed).sum::<u64>()
    };
    let failed = [0, 0].into_iter().chain(LAYERS.map(failed_in));
    let usable = Vec::from_iter(cells.iter().filter(|cell| cell.is_usable()).cloned());
    let all = rows(&usable);
    let cost = |system: &str, name: &str| {
        let row = all.iter().find(|row| row.first.system == system && row.first.cell == name);
        let cost = row.and_then(|row| row.cpu_us_per_op).map(|spread| spread.median);
        cost.ok_or_else(|| format!("the run has no costs of {system} in the cell {name:?}"))
    };
    let mut rungs = vec![
        ("UDP, with a system call for each message", "", echo.udp_us_per_op),
        ("QUIC, with several messages in a system call", "", echo.quic_us_per_op),
    ];
    for (layer, system, ending) in LAYERS {
        rungs.push((layer, system, cost(system, &format!("{cell}{ending}"))?));
    }
    let below = std::iter::once(0.0).chain(rungs.iter().map(|(.., cost)| *cost));
    let entries = |((layer, system, cost), below): (&(&str, &str, f64), f64)| {
        let system = if system.is_empty() { String::new() } else { format!("`{system}`") };
        vec![word(*layer), word(system), number(count(*cost)), number(count(cost - below))]
    };
    Ok(Layout {
        headings: ["layer", "system", "CPU µs/op", "more than above"].map(String::from).into(),
        rows: rungs.iter().zip(below).map(entries).collect(),
        caption: "Processor time of all processes for one put, clients included; median of the valid rounds."
            .to_owned(),
    }
    .with_failures(failed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EchoCosts;
    use crate::testing::{cell_of, manifest};

    fn measured(system: &str, cell: &str, cpu_us: f64) -> Cell {
        Cell { cell: cell.to_owned(), cpu_us_per_op: Some(cpu_us), ..cell_of(system, 1, 1_000.0) }
    }

    #[test]
    fn each_layer_shows_what_it_adds() {
        let echo = Some(EchoCosts { udp_us_per_op: 8.0, quic_us_per_op: 12.0 });
        let manifest = crate::Manifest { echo, ..manifest("single") };
        let mut cells = vec![
            measured(FLOOR, "one-memory", 15.0),
            measured(FLOOR, "one", 20.0),
            measured("raft", "one", 50.0),
        ];
        assert!(layout(&manifest, &cells, "one").unwrap_err().contains("pbft"));
        cells.push(measured("pbft", "one", 150.0));
        let table = layout(&manifest, &cells, "one").unwrap();
        let added: Vec<&str> = table.rows.iter().map(|row| &row[3].value[..]).collect();
        assert_eq!(added, ["8", "4", "3", "5", "30", "100"]);
        cells[2].unknown = 3;
        let table = layout(&manifest, &cells, "one").unwrap();
        let failed: Vec<&str> = table.rows.iter().map(|row| &row[4].value[..]).collect();
        assert_eq!(failed, ["0", "0", "0", "0", "3", "0"]);
    }
}

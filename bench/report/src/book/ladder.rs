//! The ladder of costs: what each layer adds to the processor time of an operation.

use crate::analysis::{ratios::FLOOR, view::View};
use crate::format::{metrics::CPU, numbers::count};
use crate::tables::builder::legend;
use crate::tables::layout::{Layout, number, word};
use crate::{Cell, Manifest, Validity};

/// The layers above the transport: a name, the system with which the layer begins, and what its cell's name ends with.
const LAYERS: [(&str, &str, &str); 4] = [
    ("a state machine and sessions, in memory", FLOOR, "-memory"),
    ("a journal on disk", FLOOR, ""),
    ("replication that tolerates a crash", "raft", ""),
    ("replication that tolerates a Byzantine replica", "pbft", ""),
];

/// The table of a run whose cell `cell` was also measured without disks, in `cell`-memory.
pub(super) fn layout(manifest: &Manifest, cells: &[Cell], cell: &str) -> Result<Layout, String> {
    let echo = manifest.echo.ok_or("the run did not measure the transport")?;
    let transport = |layer, cost| ([word(layer), word(""), number(count(cost))], cost, 0);
    let mut rungs = vec![
        transport("UDP, with a system call for each message", echo.udp_us_per_op),
        transport("QUIC, with several messages in a system call", echo.quic_us_per_op),
    ];
    let is_result = |cell: &&Cell| cell.validity != Validity::Invalid && cell.verdict.holds();
    let results = Vec::from_iter(cells.iter().filter(is_result).cloned());
    let all = View::of(&results, &[]).lines;
    for (layer, system, ending) in LAYERS {
        let name = format!("{cell}{ending}");
        let is_own = |cell: &&Cell| cell.system == system && cell.cell == name;
        let failed = cells.iter().filter(is_own).map(Cell::failed).sum();
        let row = all.iter().find(|row| is_own(&row.first));
        let (row, cost) = (row.and_then(|row| Some((row, row.value(CPU)?))))
            .ok_or_else(|| format!("the run has no costs of {system} in the cell {name:?}"))?;
        rungs.push(([word(layer), word(format!("`{system}`")), row.marked(row.ranged(CPU))], cost, failed));
    }
    let failed = Vec::from_iter(rungs.iter().map(|(.., failed)| *failed));
    let mut below = 0.0;
    let lines = rungs.into_iter().map(|(entries, cost, _)| {
        let added = cost - std::mem::replace(&mut below, cost);
        entries.into_iter().chain([number(count(added))]).collect()
    });
    Ok(Layout {
        headings: ["layer", "system", "CPU µs/op", "more than above"].map(String::from).into(),
        rows: lines.collect(),
        caption: format!(
            "Processor time of all processes for one put, clients included: the median of the rounds, and their range. \
             UDP and QUIC are echoes, measured before the first round.{}",
            legend(cells)
        ),
    }
    .with_failures(failed.into_iter()))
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
        let suspect = |cpu_us| Cell { validity: Validity::Suspect, ..measured("pbft", "one", cpu_us) };
        cells.extend([
            suspect(170.0),
            suspect(190.0),
            Cell { validity: Validity::Invalid, ..suspect(900.0) },
        ]);
        let cost = &layout(&manifest, &cells, "one").unwrap().rows[5][2];
        assert_eq!(
            [&cost.value, &cost.detail],
            ["170?", "150–190"],
            "suspect rounds count, and invalid ones do not"
        );
    }
}

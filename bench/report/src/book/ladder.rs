//! The ladder of costs: what each layer adds to the processor time of an operation.

use crate::View;
use crate::analysis::rows::rows;
use crate::analysis::{doubt::Doubt, ratios::FLOOR, rows::Row};
use crate::format::metrics::{CPU, SYSTEM};
use crate::format::numbers::count;
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, number, word};
use crate::{Cell, Manifest};

/// The layers above the transport: a name, the system with which the layer begins, and what its cell's name ends with.
const LAYERS: [(&str, &str, &str); 4] = [
    ("a state machine and sessions, in memory", FLOOR, "-memory"),
    ("a journal on disk", FLOOR, ""),
    ("replication that tolerates a crash", "raft", ""),
    ("replication that tolerates a Byzantine replica", "pbft", ""),
];

struct Rung<'a> {
    layer: &'a str,
    cpu_us: f64,
    /// `None` for an echo.
    line: Option<&'a Row<'a>>,
    failed: u64,
}

/// The table of a run whose cell `cell` was also measured without disks, in `cell`-memory.
pub(super) fn layout(manifest: &Manifest, view: &View<'_>, cell: &str) -> Result<Layout, String> {
    let echo = manifest.echo.ok_or("the run did not measure the transport")?;
    let transport = |layer, cpu_us| Rung { layer, cpu_us, line: None, failed: 0 };
    let mut rungs = vec![
        transport("UDP, with a system call for each message", echo.udp_us_per_op),
        transport("QUIC, with several messages in a system call", echo.quic_us_per_op),
    ];
    let all = rows(view.cells().filter(|cell| Doubt::of(&[cell]).is_result()));
    for (layer, system, ending) in LAYERS {
        let name = format!("{cell}{ending}");
        let is_own = |cell: &&Cell| cell.system == system && cell.cell == name;
        let failed = view.cells().filter(is_own).map(Cell::failed).sum();
        let line = all.iter().find(|line| is_own(&line.first));
        let cpu_us = line
            .and_then(|line| line.value(CPU))
            .ok_or_else(|| format!("the run has no costs of {system} in the cell {name:?}"))?;
        rungs.push(Rung { layer, cpu_us, line, failed });
    }
    let rows = Vec::from_iter(rungs.iter().zip([0.0].into_iter().chain(rungs.iter().map(|it| it.cpu_us))));
    Ok(Table::of(&rows)
        .titled("layer", |(it, _)| word(it.layer))
        .column(SYSTEM, |(it, _)| it.line.map_or(word(""), |it| word(format!("`{}`", it.first.system))))
        .column(CPU, |(it, _)| it.line.map_or(number(count(it.cpu_us)), |it| it.marked(it.ranged(CPU))))
        .titled("more than above", |(it, above_us)| number(count(it.cpu_us - above_us)))
        .failures(|(it, _)| it.failed)
        .layout(String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, manifest};
    use crate::{EchoCosts, Validity};

    fn measured(system: &str, cell: &str, cpu_us: f64) -> Cell {
        Cell { cpu_us_per_op: Some(cpu_us), ..cell_of(system, 1, 1_000.0) }.named(cell)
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
        assert!(layout(&manifest, &View::of(&cells), "one").unwrap_err().contains("pbft"));
        cells.push(measured("pbft", "one", 150.0));
        let table = layout(&manifest, &View::of(&cells), "one").unwrap();
        assert_eq!(table.column(3), ["8", "4", "3", "5", "30", "100"]);
        cells[2].unknown = 3;
        let table = layout(&manifest, &View::of(&cells), "one").unwrap();
        assert_eq!(table.column(4), ["0", "0", "0", "0", "3", "0"]);
        let suspect = |cpu_us| Cell { validity: Validity::Suspect, ..measured("pbft", "one", cpu_us) };
        cells.extend([
            suspect(170.0),
            suspect(190.0),
            Cell { validity: Validity::Invalid, ..suspect(900.0) },
        ]);
        let cost = &layout(&manifest, &View::of(&cells), "one").unwrap().rows[5][2];
        assert_eq!(
            [&cost.value, &cost.detail],
            ["170?", "150–190"],
            "suspect rounds count, and invalid ones do not"
        );
    }
}

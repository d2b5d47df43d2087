//! The beginning of the window beside its end: whether the warm-up was long enough, and whether a long run holds.

use super::caption;
use crate::View;
use crate::analysis::rows::Row;
use crate::format::{
    memory::MemoryReading,
    metrics::{CELL, SYSTEM},
    numbers::{bytes, count, nanoseconds, or_absent},
};
use crate::tables::builder::Table;
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Cell, Slice, spread::Spread};

/// The window is divided into so many parts, of which the first and the last are compared.
const PARTS: u64 = 10;

pub(super) fn layout(view: &View<'_>, slices: &[Slice], memory: &[MemoryReading]) -> Layout {
    let all = view.rows();
    let of_slices = |row: &Row<'_>, of: fn(&Slice) -> Option<f64>, form: fn(f64) -> String| {
        entry(ends(row.first, slices).map(|part| Spread::of(part.into_iter().filter_map(of))), form)
    };
    let table = Table::of(all)
        .column(CELL, |it| word(&it.first.cell))
        .column(SYSTEM, |it| it.marked(word(format!("`{}`", it.first.system))))
        .titled("slice's throughput/s", |it| of_slices(it, |it| Some(it.throughput_per_s()), count))
        .titled("slice's p50", |it| of_slices(it, |it| Some(it.response_p50_ns? as f64), nanoseconds))
        .titled("slice's p99", |it| of_slices(it, |it| Some(it.response_p99_ns? as f64), nanoseconds))
        .titled("peak memory", |it| entry(peaks(it, memory), bytes))
        .only_if(!memory.is_empty());
    let table = table.failures(Row::failed).layout(String::new());
    let caption = format!(
        "Each arrow leads from the first tenth of the window to the last, by the medians of {}{}",
        caption::rounds(view),
        caption::end(&table, view)
    );
    Layout { caption, ..table }
}

/// The slices of all rounds that overlap the first part, and those that overlap the last.
fn ends<'a>(row: &Cell, slices: &'a [Slice]) -> [Vec<&'a Slice>; 2] {
    let own = || slices.iter().filter(|it| it.cell == row.cell && it.system == row.system);
    let (part_ms, start_ms) = (row.measure_ms / PARTS, |it: &Slice| it.at_ms.unsigned_abs());
    [
        own().filter(|it| start_ms(it) < part_ms).collect(),
        own().filter(|it| start_ms(it) + it.length_ms > row.measure_ms - part_ms).collect(),
    ]
}

/// The first reading after the first part, and the last reading.
fn peaks(row: &Row<'_>, memory: &[MemoryReading]) -> [Option<Spread>; 2] {
    let own = |cell: &Cell| {
        let own = memory.iter().filter(|it| it.at_ms >= cell.measure_ms / PARTS && it.key() == cell.key());
        Vec::from_iter(own.map(|it| it.memory_peak_bytes as f64))
    };
    [row.spread(|cell| own(cell).first().copied()), row.spread(|cell| own(cell).pop())]
}

fn entry(ends: [Option<Spread>; 2], form: fn(f64) -> String) -> Entry {
    number(ends.map(|end| or_absent(end.map(|it| it.median), form)).join(" → "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell, fault_run};

    #[test]
    fn a_falling_throughput_and_a_growing_memory_show() {
        let (row, any) = (Cell { measure_ms: 10_000, ..cell() }, fault_run().1.remove(0));
        let slices = Vec::from_iter((0..10_u64).map(|second| Slice {
            system: row.system.clone(),
            cell: row.cell.clone(),
            at_ms: 1_000 * second.cast_signed(),
            length_ms: 1_000,
            operations: 900 - second,
            ..any.clone()
        }));
        let memory =
            [(500, 100), (1_000, 200), (10_000, 700)].map(|(at_ms, memory_peak_bytes)| MemoryReading {
                system: row.system.clone(),
                cell: row.cell.clone(),
                round: 1,
                at_ms,
                memory_peak_bytes,
            });
        let cells = [row];
        let line = layout(&View::of(&cells), &slices, &memory).rows.remove(0);
        assert_eq!([&line[2].value, &line[5].value], ["900 → 891", "200 B → 700 B"]);
        assert_eq!(crate::charts::memory::chart(&View::of(&cells), &memory).figures.len(), 1);
    }
}

//! The effects of faults on a row: `faults.csv`, one line for each fault.

use std::io;

use serde::{Deserialize, Serialize};

use super::fault_effect::Outage;
pub use super::fault_effect::{FaultEffect, OUTAGE, OVERLOAD_KIND, TRANSFER_LEADER};
use crate::{Cell, CellKey, Slice};

/// One line of `faults.csv`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRow {
    /// [`Cell::system`].
    pub system: String,
    /// [`Cell::cell`].
    pub cell: String,
    /// [`Cell::round`].
    pub round: u32,
    /// Position among the faults of the cell, from 1.
    pub fault: u32,
    /// [`FaultEffect::kind`].
    pub kind: String,
    /// [`FaultEffect::due_ns`].
    pub due_ns: u64,
    /// [`FaultEffect::node`].
    pub node: Option<u32>,
    /// [`FaultEffect::at_ns`].
    pub at_ns: Option<u64>,
    /// [`FaultEffect::until_ns`].
    pub until_ns: Option<u64>,
    /// [`FaultEffect::unavailable_ns`].
    pub unavailable_ns: Option<u64>,
    /// [`FaultEffect::degraded_ns`].
    pub degraded_ns: Option<u64>,
    /// [`FaultEffect::recovered_ns`].
    pub recovered_ns: Option<u64>,
    /// [`FaultEffect::answered`].
    #[serde(default)]
    pub answered: Option<u64>,
    /// [`FaultEffect::successor`].
    #[serde(default)]
    pub successor: Option<u32>,
    /// [`FaultEffect::caught_up_ns`].
    #[serde(default)]
    pub caught_up_ns: Option<u64>,
    /// [`FaultEffect::p99_before_ns`].
    #[serde(default)]
    pub p99_before_ns: Option<u64>,
    /// [`FaultEffect::p99_meanwhile_ns`].
    #[serde(default)]
    pub p99_meanwhile_ns: Option<u64>,
}

/// The columns after those of an [`Outage`].
#[derive(Serialize, Deserialize)]
pub(super) struct LastColumns {
    /// [`FaultEffect::p99_after_ns`].
    #[serde(default)]
    pub(super) p99_after_ns: Option<u64>,
}

impl FaultRow {
    /// The lines of a cell.
    pub fn of(cell: &Cell) -> Vec<Self> {
        let row = |(fault, effect): (u32, &FaultEffect)| Self {
            system: cell.system.clone(),
            cell: cell.cell.clone(),
            round: cell.round,
            fault,
            kind: effect.kind.clone(),
            due_ns: effect.due_ns,
            node: effect.node,
            at_ns: effect.at_ns,
            until_ns: effect.until_ns,
            unavailable_ns: effect.unavailable_ns,
            degraded_ns: effect.degraded_ns,
            recovered_ns: effect.recovered_ns,
            answered: effect.answered,
            successor: effect.successor,
            caught_up_ns: effect.caught_up_ns,
            p99_before_ns: effect.p99_before_ns,
            p99_meanwhile_ns: effect.p99_meanwhile_ns,
        };
        (1..).zip(&cell.faults).map(row).collect()
    }

    /// The row of `cells.csv` that this line belongs to.
    pub fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }

    /// The effect that this line describes.
    pub(crate) fn into_effect(self) -> FaultEffect {
        FaultEffect {
            kind: self.kind,
            due_ns: self.due_ns,
            node: self.node,
            successor: self.successor,
            at_ns: self.at_ns,
            until_ns: self.until_ns,
            answered: self.answered,
            unavailable_ns: self.unavailable_ns,
            degraded_ns: self.degraded_ns,
            recovered_ns: self.recovered_ns,
            caught_up_ns: self.caught_up_ns,
            p99_before_ns: self.p99_before_ns,
            p99_meanwhile_ns: self.p99_meanwhile_ns,
            ..FaultEffect::default()
        }
    }
}

/// Reads `faults.csv`, in the order in which it was written.
pub(crate) fn read_faults(input: impl io::Read) -> Result<Vec<FaultRow>, csv::Error> {
    csv::Reader::from_reader(input).deserialize().collect()
}

/// Adds the faults in the contents of `faults.csv` to their cells.
pub(crate) fn attach(cells: &mut [Cell], contents: &[u8]) -> Result<(), csv::Error> {
    let outages = csv::Reader::from_reader(contents).into_deserialize::<Outage>();
    let last = csv::Reader::from_reader(contents).into_deserialize::<LastColumns>();
    for ((row, outage), last) in read_faults(contents)?.into_iter().zip(outages).zip(last) {
        let key = row.key();
        if let Some(cell) = cells.iter_mut().find(|cell| cell.key() == key) {
            let LastColumns { p99_after_ns } = last?;
            cell.faults.push(FaultEffect { p99_after_ns, ..outage?.add_to(row.into_effect()) });
        }
    }
    Ok(())
}

/// Whether a fault has struck within the window of its row. Otherwise the row says nothing about it.
pub fn has_struck(fault: &FaultEffect, row: &Cell) -> bool {
    fault.at_ns.is_some_and(|at_ns| at_ns / 1_000_000 < row.measure_ms)
}

/// Attributes the failed operations of a cell to its faults. `slices` are those of the cell.
///
/// An operation counts for the last fault that struck by the end of the slice after the one in which it was first sent: it may still
/// have waited then. Operations that were never sent waited until the end, and count for the last fault. The faults that
/// still lasted when that one struck share its failures.
pub fn count_failures(cell: &mut Cell, slices: &[Slice]) {
    let failed = |slice: &Slice| slice.errors.unwrap_or(0) + slice.unknown.unwrap_or(0);
    let unsent = cell.failed().saturating_sub(slices.iter().map(failed).sum());
    let counts = slices.iter().map(|slice| (slice.at_ms + 2 * slice.length_ms.cast_signed(), failed(slice)));
    for (until_ms, count) in counts.chain([(i64::MAX, unsent)]) {
        let struck_ns = |fault: &FaultEffect| fault.at_ns.filter(|ns| milliseconds(*ns) < until_ms);
        let last_ns = cell.faults.iter().filter_map(struck_ns).max();
        for fault in cell.faults.iter_mut().filter(|fault| struck_ns(fault).is_some()) {
            if fault.at_ns == last_ns || fault.until_ns.is_none() || fault.until_ns > last_ns {
                fault.failed += count;
            }
        }
    }
}

pub(super) const fn milliseconds(ns: u64) -> i64 {
    (ns / 1_000_000).cast_signed()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::testing::{cell, fault};

    #[test]
    fn faults_are_read_back_from_csv_and_added_to_their_cells() {
        let missed = FaultEffect { node: None, at_ns: None, until_ns: None, recovered_ns: None, ..fault() };
        let mut first = cell();
        first.faults = vec![FaultEffect { answered: Some(7), successor: Some(2), ..fault() }, missed];
        let (recovered_min_ns, retries) = (Some(6), Some(0));
        first.faults[0] = FaultEffect {
            client_ns: Some(5),
            is_cut_off: true,
            recovered_min_ns,
            retries,
            ..first.faults[0].clone()
        };
        let mut csv = csv::Writer::from_writer(Vec::new());
        FaultRow::of(&first)
            .iter()
            .zip(first.faults.iter().map(Outage::of))
            .for_each(|row| csv.serialize(row).unwrap());
        let mut cells = [crate::testing::cell_of("paxos", 1, 1.0), cell()];
        attach(&mut cells, &csv.into_inner().unwrap()).unwrap();
        assert!(cells[0].faults.is_empty());
        assert_eq!(cells[1], first);
    }

    /// Slices of 100 ms with these medians in milliseconds, and numbers of operations that were given up.
    pub(in crate::format) fn slices(figures: &[(u64, u64)]) -> Vec<Slice> {
        let slice = |(number, (p50_ms, unknown)): (i64, &(u64, u64))| Slice {
            at_ms: 100 * number,
            length_ms: 100,
            response_p50_ns: Some(p50_ms * 1_000_000),
            errors: Some(0),
            unknown: Some(*unknown),
            ..crate::testing::fault_run().1.remove(0)
        };
        (0..).zip(figures).map(slice).collect()
    }

    #[test]
    fn failed_operations_count_for_the_fault_that_they_waited_for() {
        let failed = |times_ms: [(u64, u64); 2]| {
            let lasting = |(at_ms, until_ms): (u64, u64)| FaultEffect {
                at_ns: Some(at_ms * 1_000_000),
                until_ns: Some(until_ms * 1_000_000),
                ..fault()
            };
            let mut cell =
                Cell { errors: 5_000, unknown: 321, faults: times_ms.map(lasting).into(), ..cell() };
            count_failures(&mut cell, &slices(&[(1, 1), (1, 10), (1, 10), (1, 0), (1, 100), (1, 200)]));
            [cell.faults[0].failed, cell.faults[1].failed]
        };
        assert_eq!(failed([(202, 400), (502, 600)]), [20, 5_300]);
        assert_eq!(failed([(202, 550), (502, 600)]), [5_320, 5_300], "they overlap");
        assert_eq!(failed([(202, 400), (203, 400)]), [5_320, 5_320]);
    }

    #[test]
    fn a_file_of_an_earlier_version_is_read() {
        let older = "system,cell,round,repeat,fault,kind,due_ns,node,at_ns,until_ns,unavailable_ns,degraded_ns,recovered_ns\n\
                     raft,cell,1,1,1,kill-leader,400000000,1,402000000,750000000,231000000,200000000,298000000\n";
        let rows = read_faults(older.as_bytes()).unwrap();
        assert_eq!(rows.into_iter().map(FaultRow::into_effect).collect::<Vec<_>>(), [fault()]);
    }
}

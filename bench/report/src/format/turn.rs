//! The turns of a row that was measured in turns.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Cell, CellKey};

/// A short time in which one cluster had the load, and the others of its cycle had none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Number of its cycle in the run, from 1. Turns with the same number are compared.
    pub cycle: u32,
    /// Operations that were answered.
    pub operations: u64,
    /// The time that these are divided by.
    pub length_ns: u64,
    /// The part of the length that is charged for work after the last answer.
    pub deferred_ns: u64,
    /// Processor time of replicas and load generators.
    pub cpu_ns: u64,
    /// Median response time; `None` without operations.
    pub p50_ns: Option<u64>,
    /// Longest response time; `None` without operations.
    pub max_ns: Option<u64>,
    /// What the witness saw during its cycle, if anything.
    pub noise: Option<Noise>,
    /// Whether its cycle was measured again. Then it is in no figure of its row.
    pub is_replaced: bool,
}

/// What disturbed a host machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Noise {
    /// Other programs used the processors.
    Programs,
    /// A hypervisor withheld them.
    Hypervisor,
    /// The disk was slow while no cluster used it.
    Disk,
    /// The laboratory stood still.
    Suspension,
    /// A quota of processor time stopped the processes.
    Quota,
}

impl Noise {
    /// In the order of their declaration, each with its words in a sentence.
    pub(crate) const ALL: [(Self, &str); 5] = [
        (Self::Programs, "other programs"),
        (Self::Hypervisor, "CPU steal"),
        (Self::Disk, "a slow disk"),
        (Self::Suspension, "a suspension of qlab"),
        (Self::Quota, "a quota of CPU time"),
    ];
}

/// What `cells.csv` says of the turns of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub(crate) kept: u64,
    pub(crate) replaced: u64,
    /// Of those that were kept.
    pub(crate) length_ns: u64,
}

impl Totals {
    pub(super) fn of(turns: &[Turn]) -> Option<Self> {
        let lengths = turns.iter().filter(|it| !it.is_replaced).map(|it| it.length_ns);
        let (kept, length_ns) = (lengths.clone().count() as u64, lengths.fold(0, u64::saturating_add));
        (!turns.is_empty()).then_some(Self { kept, replaced: turns.len() as u64 - kept, length_ns })
    }
}

impl Turn {
    /// A line of numbers, as a cell keeps it in memory. JSON is slow to read without optimisation.
    pub(super) fn packed(&self) -> String {
        let Self { cycle, operations, length_ns, deferred_ns, cpu_ns, p50_ns, max_ns, noise, is_replaced } =
            *self;
        let [p50_ns, max_ns, noise] = [p50_ns, max_ns, noise.map(|it| it as u64)]
            .map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        format!(
            "{cycle},{operations},{length_ns},{deferred_ns},{cpu_ns},{p50_ns},{max_ns},{noise},{}\n",
            u8::from(is_replaced)
        )
    }

    pub(super) fn unpacked(line: &str) -> Option<Self> {
        let mut rest = line.as_bytes();
        let mut next = || {
            let mut number: Option<u64> = None;
            while let [digit @ b'0'..=b'9', others @ ..] = rest {
                (number, rest) = (
                    Some(number.unwrap_or(0).wrapping_mul(10).wrapping_add(u64::from(*digit - b'0'))),
                    others,
                );
            }
            rest = rest.get(1..).unwrap_or_default();
            number
        };
        Some(Self {
            cycle: next()?.try_into().ok()?,
            operations: next()?,
            length_ns: next()?,
            deferred_ns: next()?,
            cpu_ns: next()?,
            p50_ns: next(),
            max_ns: next(),
            noise: next().and_then(|at| Some(Noise::ALL.get(at as usize)?.0)),
            is_replaced: next()? == 1,
        })
    }
}

/// The first columns of `turns.csv`.
#[derive(Serialize, Deserialize)]
struct Owner<'a> {
    system: &'a str,
    cell: &'a str,
    round: u32,
}

/// The lines of a row in `turns.csv`.
pub(super) fn lines(row: &Cell) -> impl ExactSizeIterator<Item: Serialize> {
    row.turns()
        .into_iter()
        .map(|turn| (Owner { system: &row.system, cell: &row.cell, round: row.round }, turn))
}

/// Reads `turns.csv`.
pub(super) fn read(bytes: &[u8]) -> Result<BTreeMap<CellKey, Vec<Turn>>, csv::Error> {
    let (mut csv, mut all) = (csv::Reader::from_reader(bytes), BTreeMap::<_, Vec<_>>::new());
    let heading = csv.headers()?.clone();
    for record in csv.records() {
        let record = record?;
        let Owner { system, cell, round } = record.deserialize(Some(&heading))?;
        all.entry(CellKey { cell: cell.into(), system: system.into(), round })
            .or_default()
            .push(record.deserialize(Some(&heading))?);
    }
    Ok(all)
}

/// Gives each row its turns.
pub(super) fn attach(cells: &mut [Cell], turns: &BTreeMap<CellKey, Vec<Turn>>) {
    for cell in cells {
        cell.set_turns(turns.get(&cell.key()).map_or(&[], Vec::as_slice));
    }
}

//! A run as a comparison sees it: the figures of each round of each row.

use std::collections::{BTreeMap, BTreeSet};

use super::omission::{listed, name};
use super::parameters::changed_parameter;
use crate::analysis::{
    capacity::{Search, capacities},
    doubt::Doubt,
    interval::RoundRatio,
    objective::Objective,
    quantity::{Nature, Quantity},
    ratios::{Side, floor_of, within_cycles},
};
use crate::format::faults::has_struck;
use crate::format::network::{Hardware, Network};
use crate::{Cell, Manifest, Run};

/// Fewest rounds of each run that give a change an interval, and the same in turns.
pub const ROUNDS_MIN: usize = 4;
const TURN_ROUNDS_MIN: usize = 3;

/// A run with one row for each search.
pub(crate) struct Measured<'a> {
    pub(super) manifest: &'a Manifest,
    network: Option<&'a Network>,
    pub(super) cells: Vec<Cell>,
    /// The figures of each of these; none for a round that is no result.
    pub(super) figures: Vec<BTreeMap<Quantity, f64>>,
    /// For each round of a search, the `lowering` of its capacity. Searches come first.
    lowerings: Vec<f64>,
    /// The places in `cells` of the rounds of each cell and system.
    rows: BTreeMap<(String, String), Vec<usize>>,
}

impl<'a> Measured<'a> {
    pub(crate) fn of(run: &'a Run) -> Self {
        let (mut cells, mut figures, mut lowerings) = (Vec::new(), Vec::new(), Vec::new());
        for capacity in &capacities(&run.cells) {
            for search in &capacity.searches {
                let Some(summary) = capacity.summary(search) else { continue };
                figures.push(figures_of(&summary, Some(search)));
                cells.push(summary);
                lowerings.push(capacity.lowering());
            }
        }
        for cell in run.cells.iter().filter(|it| Objective::of(it).is_none()) {
            figures.push(figures_of(cell, None));
            cells.push(cell.clone());
        }
        Self { lowerings, ..Self::with(&run.manifest, cells, figures) }
    }

    /// The same on a cluster with this network.
    pub(crate) fn on(self, network: Option<&'a Network>) -> Self {
        Self { network, ..self }
    }

    pub(crate) const fn hardware(&self) -> Hardware<'a> {
        Hardware { manifest: self.manifest, network: self.network }
    }

    fn with(manifest: &'a Manifest, cells: Vec<Cell>, figures: Vec<BTreeMap<Quantity, f64>>) -> Self {
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        for (place, cell) in cells.iter().enumerate() {
            rows.entry((cell.cell.clone(), cell.system.clone())).or_default().push(place);
        }
        Self { manifest, network: None, cells, figures, lowerings: Vec::new(), rows }
    }

    /// This run with the names that `other` has for the same rows; `None` if no name differs. The name of a cell changes when its plan gains
    /// a list, or is written as flags.
    pub(super) fn named_as(&self, other: &Self) -> Option<Self> {
        let lacking = |run: &Self, cell: &Cell| run.rounds_of(side(cell)).next().is_none();
        let (mut own, mut others) = (self.firsts(), other.firsts());
        own.retain(|cell| lacking(other, cell));
        others.retain(|cell| lacking(self, cell));
        let mut cells = None;
        for own in own {
            let is_same =
                |other: &&Cell| other.system == own.system && changed_parameter(own, other).is_none();
            let Some(other) = others.iter().position(is_same).map(|place| others.remove(place)) else {
                continue;
            };
            let cells = cells.get_or_insert_with(|| self.cells.clone());
            for place in &self.rows[&(own.cell.clone(), own.system.clone())] {
                (cells[*place].cell, cells[*place].place) = (other.cell.clone(), other.place.clone());
            }
        }
        let renamed = Self::with(self.manifest, cells?, self.figures.clone()).on(self.network);
        Some(Self { lowerings: self.lowerings.clone(), ..renamed })
    }

    /// The first round of each cell and system, in the order of tables.
    pub(crate) fn firsts(&self) -> Vec<&Cell> {
        let mut firsts = Vec::from_iter(self.rows.values().map(|places| &self.cells[places[0]]));
        firsts.sort_by_cached_key(|cell| (cell.order(), cell.system != floor_of(&cell.system)));
        firsts
    }

    fn places(&self, side: Side<'_>) -> &[usize] {
        self.rows.get(&(side.cell.to_owned(), side.system.to_owned())).map_or(&[], |places| places)
    }

    pub(super) fn lowering(&self, side: Side<'_>) -> f64 {
        self.places(side).iter().find_map(|place| self.lowerings.get(*place)).copied().unwrap_or(0.0)
    }

    pub(super) fn rounds_of(&self, side: Side<'_>) -> impl Iterator<Item = &Cell> + Clone {
        self.places(side).iter().map(|place| &self.cells[*place])
    }

    /// Fewest rounds with which a change of this row has an interval.
    pub(crate) fn rounds_min(&self, side: Side<'_>) -> usize {
        let is_in_turns = self.rounds_of(side).all(|it| it.is_in_turns() && Objective::of(it).is_none());
        if is_in_turns { TURN_ROUNDS_MIN } else { ROUNDS_MIN }
    }

    /// The figures that any round of a row has.
    pub(crate) fn quantities(&self, side: Side<'_>) -> BTreeSet<Quantity> {
        self.places(side).iter().flat_map(|place| self.figures[*place].keys().cloned()).collect()
    }

    /// The figure in each round that has it.
    pub(crate) fn values(&self, side: Side<'_>, quantity: &Quantity) -> Vec<f64> {
        self.places(side).iter().filter_map(|place| self.figures[*place].get(quantity).copied()).collect()
    }

    /// Its ratio to a base in each round in which both have it. Tables form their ratios in the same way.
    pub(crate) fn ratios(&self, side: Side<'_>, base: Side<'_>, quantity: &Quantity) -> Vec<RoundRatio> {
        let ratio = |&own: &usize| {
            let other =
                *self.places(base).iter().find(|it| self.cells[**it].round == self.cells[own].round)?;
            let of_rows = self.figures[own].get(quantity)? / self.figures[other].get(quantity)?;
            let within = within_cycles(self.cells.iter(), [&self.cells[own], &self.cells[other]], quantity);
            Some(within.unwrap_or(RoundRatio::of_rows(of_rows)))
        };
        self.places(side).iter().filter_map(ratio).collect()
    }

    /// Whether a floor is what is measured, and not the base of another system.
    pub(crate) fn has_only_floors(&self) -> bool {
        self.rows.keys().all(|(_, system)| system == floor_of(system))
    }

    /// Its rows in words.
    pub(super) fn contents(&self) -> String {
        listed(&Vec::from_iter(self.firsts().into_iter().map(|cell| name(side(cell)))))
    }
}

fn figures_of(cell: &Cell, search: Option<&Search<'_>>) -> BTreeMap<Quantity, f64> {
    if flaw(cell).is_some() {
        return BTreeMap::new();
    }
    let value = |it: &Quantity| match search {
        // A capacity with only one known end may be any higher rate.
        Some(_) if it.is_capacity() => it.independent(cell),
        Some(search) => it.of_search(search),
        None => it.of(cell),
    };
    let known = Quantity::compared(search.and_then(Search::end).unwrap_or(cell), search.is_some());
    let all = known.filter(|it| !it.is_paused(cell)).filter_map(|it| value(&it).map(|value| (it, value)));
    all.filter(|(quantity, value)| *value > 0.0 || quantity.nature() != Nature::Speed).collect()
}

pub(super) fn side(cell: &Cell) -> Side<'_> {
    Side { cell: &cell.cell, system: &cell.system }
}

/// Why a round is no result; `None` if it is one.
pub(super) fn flaw(cell: &Cell) -> Option<&'static str> {
    let (doubt, is_missed) = (Doubt::of(&[cell]), cell.faults.iter().any(|fault| !has_struck(fault, cell)));
    if doubt.is_result() { is_missed.then_some("without a fault that was planned") } else { doubt.name() }
}

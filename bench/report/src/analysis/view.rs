//! A run as tables, charts and sentences see it: its rows, its capacities and its ratios. It is built once, and passed on.

pub(crate) mod pairs;
mod steps;

use std::borrow::Cow;
use std::cell::OnceCell;

use self::pairs::RatioTable;
pub(crate) use self::steps::verdicts_in_words;
use crate::Cell;
use crate::analysis::{
    capacity::{Capacity, capacities},
    objective::Objective,
    quantity::{Quantity, Section},
    ratios::Compared,
    rows::{Row, rows},
};
use crate::format::origin::Origin;

/// The measurements of a run, or of a part of it, with what is derived from them.
#[derive(Clone, Debug)]
pub struct View<'a> {
    /// In the order of the file.
    pub(crate) cells: Vec<&'a Cell>,
    pub(crate) origin: Origin,
    rows: Vec<Row<'a>>,
    fixed: Vec<Row<'a>>,
    capacities: Vec<Capacity<'a>>,
    /// Their exact tests take long, and many views need none.
    ratios: OnceCell<Vec<RatioTable>>,
}

impl<'a> View<'a> {
    /// The view of these measurements.
    pub fn of(cells: &'a [Cell]) -> Self {
        Self::with(cells.iter().collect())
    }

    pub(crate) fn with(cells: Vec<&'a Cell>) -> Self {
        let all = || cells.iter().copied();
        Self {
            origin: Origin::of(all()),
            rows: rows(all()),
            fixed: rows(all().filter(|cell| Objective::of(cell).is_none())),
            capacities: capacities(all()),
            ratios: OnceCell::new(),
            cells,
        }
    }

    /// The view of some of its measurements. It is built only if one is left out.
    pub(crate) fn only(&self, is_kept: impl Fn(&Cell) -> bool) -> Cow<'_, Self> {
        let kept = Vec::from_iter(self.cells().filter(|cell| is_kept(cell)));
        if kept.len() == self.cells.len() {
            return Cow::Borrowed(self);
        }
        let mut part = Self::with(kept);
        // A capacity depends on rows outside of its searches, and must be the same without them.
        for own in &mut part.capacities {
            let whole = self.capacities.iter().find(|it| (it.system, &it.cell) == (own.system, &own.cell));
            own.late_per_s = whole.and_then(|it| it.late_per_s);
        }
        Cow::Owned(part)
    }

    pub(crate) fn cells(&self) -> impl DoubleEndedIterator<Item = &'a Cell> + Clone {
        self.cells.iter().copied()
    }

    /// A row for each cell and system, in the order of tables.
    pub(crate) fn rows(&self) -> &[Row<'a>] {
        &self.rows
    }

    /// The rows of fixed loads, without the steps of searches.
    pub(crate) fn fixed(&self) -> &[Row<'a>] {
        &self.fixed
    }

    /// In the order of cells, the highest first.
    pub(crate) fn capacities(&self) -> &[Capacity<'a>] {
        &self.capacities
    }

    /// The tables of ratios that say something: they have several rounds, or intervals.
    pub(crate) fn ratios(&self) -> &[RatioTable] {
        self.ratios.get_or_init(|| pairs::of_run(self))
    }

    /// `side` ÷ `base`, paired by round.
    pub(crate) fn compared(
        &self,
        side: &Row<'_>,
        base: &Row<'_>,
        metric: &'static Quantity,
    ) -> Option<Compared> {
        Compared::of(&self.cells, &side.cells, &base.cells, metric)
    }

    /// The figures for which a table has columns.
    pub(crate) fn columns(&self, section: Section) -> impl Iterator<Item = Quantity> {
        Quantity::columns(section, &self.cells)
    }

    /// Its measurements, with one for each search instead of those of its rates. Its offered rate is the capacity in that round. It is
    /// `None` where the capacity has no estimate, because it may then be any higher or lower rate.
    pub(crate) fn summarised(&self) -> Vec<Cell> {
        let mut all = Vec::new();
        for capacity in &self.capacities {
            all.extend(capacity.searches.iter().filter_map(|search| capacity.summary(search)));
        }
        all.extend(self.cells().filter(|cell| Objective::of(cell).is_none()).cloned());
        all
    }
}

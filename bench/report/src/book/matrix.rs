//! Tables with a row for each cell and a column for each system, and the heat map of their throughputs.

use super::caption::{self, Figures};
use super::grid;
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{doubt::Doubt, ratios::Compared, rows::Row};
use crate::charts::heat_map::{HeatMap, Tile};
use crate::format::{
    metrics::{CELL, THROUGHPUT},
    numbers::{ABSENT, ratio},
};
use crate::tables::{
    builder::{Table, bare},
    layout::{Entry, Layout, number, word},
    ratio_table::ends,
};

pub(super) struct Matrix<'a> {
    view: &'a View<'a>,
    lines: &'a [Row<'a>],
    /// The names of the cells, in the order of their first rows.
    names: Vec<&'a str>,
    /// Linearizable ones first, and the fastest in the first cell before the others.
    systems: Vec<&'a str>,
}

impl<'a> Matrix<'a> {
    pub(super) fn of(view: &'a View<'a>) -> Self {
        let lines = view.fixed();
        let mut names = Vec::new();
        for cell in view.cells() {
            if !names.contains(&&cell.cell[..]) {
                names.push(&cell.cell[..]);
            }
        }
        let mut ranked = Vec::from_iter(lines);
        let per_s = |line: &Row<'_>| line.value(THROUGHPUT).unwrap_or(0.0);
        ranked.sort_by(|a, b| per_s(b).total_cmp(&per_s(a)));
        ranked.sort_by_key(|it| (names.iter().position(|name| *name == it.first.cell), it.is_eventual()));
        let mut systems = Vec::new();
        for line in ranked {
            if !systems.contains(&&line.first.system[..]) {
                systems.push(&line.first.system[..]);
            }
        }
        Self { view, lines, names, systems }
    }

    /// Leaves out a column. Its rows stay, because other systems may be compared through them.
    pub(super) fn without(mut self, system: &str) -> Result<Self, String> {
        let column = self.systems.iter().position(|it| *it == system);
        self.systems.remove(column.ok_or_else(|| format!("the chosen cells have no system {system:?}"))?);
        Ok(self)
    }

    /// The value of a metric.
    pub(super) fn values(&self, metric: &str) -> Result<(Layout, Figures), String> {
        let quantity = grid::quantity(metric)?;
        let layout = self.layout(|line| line.marked(bare(&quantity, &line.cells)));
        Ok((layout, grid::figures(&quantity, self.view)))
    }

    /// The throughputs relative to `base`, whose own column has its throughput.
    pub(super) fn ratios(&self, base: &str) -> Result<Layout, String> {
        self.check(base)?;
        let layout = self.layout(|line| {
            let (entry, compared) = self.relative(line, base);
            entry.above(compared.and_then(|it| it.interval()).map(ends).unwrap_or_default())
        });
        let caption = format!(
            "Each number is the throughput relative to `{base}` in {}, above its 95% CI; the column of `{base}` has operations per second{}",
            caption::rounds(self.view),
            caption::end(&layout, self.view)
        );
        Ok(Layout { caption, ..layout })
    }

    pub(super) fn heat_map(&self, base: &str) -> Result<HeatMap, String> {
        self.check(base)?;
        let tile = |name: &str, system: &str| {
            let Some(line) = self.line(name, system) else {
                return Tile { text: ABSENT.to_owned(), ratio: None };
            };
            let (entry, compared) = self.relative(line, base);
            let differs = |it: &Compared| it.separates() && it.doubt.is_result();
            Tile { text: entry.value, ratio: compared.filter(differs).and_then(|it| it.value()) }
        };
        let row = |name: &&str| (label(name), self.systems.iter().map(|it| tile(name, it)).collect());
        let has_doubts = self.lines.iter().any(|line| line.doubt() == Doubt::Suspect);
        Ok(HeatMap {
            title: format!("Throughput relative to {base}, whose column has operations per second"),
            columns: self.systems.iter().map(|it| (*it).to_owned()).collect(),
            rows: self.names.iter().map(row).collect(),
            key: format!(
                "blue: faster; orange: slower; grey: the 95% CI includes 1{}",
                if has_doubts { "; ?: a round is suspect" } else { "" }
            ),
        })
    }

    fn check(&self, base: &str) -> Result<(), String> {
        match self.names.iter().find(|name| self.line(name, base).is_none_or(|it| !it.first.is_closed_loop()))
        {
            Some(name) => Err(format!("the cell {name:?} has no closed loop of {base:?} to compare with")),
            None => Ok(()),
        }
    }

    fn line(&self, name: &str, system: &str) -> Option<&Row<'a>> {
        self.lines.iter().find(|it| it.first.cell == name && it.first.system == system)
    }

    /// The ratio of a line's throughput with the doubt about it, or the throughput of the base itself.
    fn relative(&self, line: &Row<'_>, base: &str) -> (Entry, Option<Compared>) {
        if line.first.system == base {
            return (line.marked(line.bare(THROUGHPUT)), None);
        }
        let compared = self
            .line(&line.first.cell, base)
            .and_then(|base| self.view.compared(line, base, Quantity::THROUGHPUT));
        let text = compared.as_ref().and_then(Compared::value).map_or(ABSENT.to_owned(), ratio);
        (line.marked(number(text)), compared)
    }

    fn layout(&self, entry: impl Fn(&Row<'_>) -> Entry) -> Layout {
        let mut table = Table::of(&self.names).column(CELL, |name| word(label(name)));
        for system in &self.systems {
            table = table.titled(system, |name| self.line(name, system).map_or(number(ABSENT), &entry));
        }
        table.layout(String::new())
    }
}

/// The name of a cell has only lower-case letters, digits and dashes.
fn label(name: &str) -> String {
    name.replace('-', " ").replace(" kib", " KiB").replace(" percent", " %")
}

#[cfg(test)]
mod tests {
    use crate::book::Mode;
    use crate::testing::{Book, assert_has, cell_of};

    /// `abd` is half as fast as `raft` in the cell `usual`, and in `one-key` faster or slower by chance.
    fn book(blocks: &[&str]) -> Book {
        let mut cells = Vec::new();
        for (round, luck) in (1..).zip([1.2, 0.8, 1.1, 0.9]) {
            cells.push(cell_of("abd", round, 100.0 * luck).named("one-key"));
            cells.push(cell_of("raft", round, 100.0).named("one-key"));
            cells.push(cell_of("abd", round, 500.0 + luck).named("usual"));
            cells.push(cell_of("raft", round, 1000.0).named("usual"));
        }
        Book::of(blocks).with("mixes", &cells, &[])
    }

    #[test]
    fn rows_have_the_order_of_the_block_and_columns_that_of_the_first_row() {
        let text = book(&["ratio-matrix mixes raft in usual,one-key"]).text();
        assert_has(&text, &["| cell | raft | abd |", "| usual | 1k | 0.50×", "|\n| one key | 100 | 0.99×"]);
        assert_has(&book(&["matrix mixes throughput in one-key"]).text(), &["| one key | 100 | 100 |"]);
    }

    #[test]
    fn only_a_ratio_whose_interval_excludes_1_has_a_colour() {
        let root = book(&["heat-map mixes raft"]);
        assert_has(&root.text(), &["(results/book/charts/mixes-heat-map.svg)"]);
        let svg = std::fs::read_to_string(root.path("results/book/charts/mixes-heat-map.svg")).unwrap();
        assert_eq!([svg.matches("#D65F0E").count(), svg.matches("#EEEEEE").count()], [1, 3], "{svg}");
    }

    #[test]
    fn a_block_can_leave_out_a_system() {
        assert_has(&book(&["matrix mixes throughput without abd in usual"]).text(), &["| cell | raft |\n"]);
        let error = book(&["matrix mixes throughput without pbft"]).refresh(Mode::Check).unwrap_err();
        assert!(error.contains("no system \"pbft\""), "{error}");
    }

    #[test]
    fn a_missing_base_is_refused() {
        let error = book(&["heat-map mixes pbft"]).refresh(Mode::Check).unwrap_err();
        assert!(error.contains("no closed loop of \"pbft\""), "{error}");
    }
}

//! The CPU time of profiled rows: a line for each component, and a column for each row.

use strum::VariantArray;

use super::names;
use crate::analysis::rows::Row;
use crate::format::numbers::or_absent;
use crate::format::profile::Component;
use crate::tables::layout::{Layout, number, word};
use crate::{Cell, View};

/// The widths of the column of components, and of each further one.
const FIRST_WIDTH: u16 = 16;
const COLUMN_WIDTH: u16 = 12;

/// As many tables as the width needs; none without a profiled row.
pub(super) fn layouts(view: &View<'_>, width: u16) -> Vec<Layout> {
    let rows = names::of_rows(view.rows().iter().filter(|row| !row.first.profile.is_empty()));
    let columns = (width.saturating_sub(FIRST_WIDTH) / COLUMN_WIDTH).max(1);
    let layout = |rows: &[(names::Name, &Row<'_>)]| {
        let line = |name: &str, read: &dyn Fn(&Cell) -> Option<f64>| {
            let entry = |row: &Row<'_>| number(or_absent(row.mean(read), |us| format!("{us:.2}")));
            Vec::from_iter([word(name)].into_iter().chain(rows.iter().map(|(_, row)| entry(row))))
        };
        let mut lines = Vec::new();
        for (component, name) in Component::VARIANTS.iter().zip(Component::NAMES) {
            lines.push(line(name, &|cell| cell.sampled_us(None, *component)));
        }
        let all = Component::VARIANTS;
        lines.push(line("all samples", &|cell| all.iter().map(|it| cell.sampled_us(None, *it)).sum()));
        lines.push(line("counted", &|cell| cell.cpu_us_per_op));
        let headings = rows.iter().map(|(name, _)| name.text().replace(' ', "\n"));
        Layout {
            headings: ["CPU µs/op".to_owned()].into_iter().chain(headings).collect(),
            rows: lines,
            caption: "Of all replicas and load generators, mean of the rounds; counted: by the kernel, without sampling.".to_owned(),
        }
    };
    rows.chunks(columns.into()).map(layout).collect()
}

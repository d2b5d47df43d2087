//! The latency of each size in a mix of values.

use super::names::{self, Names};
use crate::View;
use crate::analysis::quantity::{Part, Quantity};
use crate::format::by_size::AtSize;
use crate::format::metrics::{SIZE_P50, SIZE_P99};
use crate::tables::{builder::bare, layout::Layout, table::fits};

/// `None` if no row has a mix. A search for a capacity has many loads, and no row here.
pub(super) fn layout(view: &View<'_>, width: u16) -> Option<Layout> {
    let rows = names::of_rows(view.fixed().iter().filter(|row| !row.first.by_size.is_empty()));
    let mut sizes: Vec<&AtSize> = rows.iter().flat_map(|(_, row)| &row.first.by_size).collect();
    sizes.sort_by_key(|size| size.largest_bytes);
    sizes.dedup_by_key(|size| size.largest_bytes);
    let with = |names| {
        let mut table = names::table(&rows, names);
        for size in &sizes {
            for (name, metric) in [("p50", SIZE_P50), ("p99", SIZE_P99)] {
                let figure = Quantity::of_metric(metric).at(Part::Size(size.largest_bytes.into()));
                let heading = format!("{name} of\n{}", size.in_words());
                table = table.titled(&heading, |(_, row)| bare(&figure, &row.cells));
            }
        }
        table.layout("By the size of the value that was written or read, in the whole window. A p99 needs 1,000 operations.".to_owned())
    };
    let apart = Some(with(Names::Apart)).filter(|layout| fits(layout, width));
    (!rows.is_empty()).then(|| apart.unwrap_or_else(|| with(Names::Joined)))
}

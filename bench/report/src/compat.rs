//! Items of earlier releases, by the module that exports them.

use std::collections::BTreeMap;

use crate::format::metrics;
use crate::tables::{figures, layout::Layout, metric_table::MetricTable};
use crate::{Cell, Manifest};

pub(crate) mod capacity {
    pub use crate::analysis::objective::Objective;
    pub use crate::format::cell::OBJECTIVE;
    pub use crate::format::place::SEARCH_PREFIX;
    use crate::format::place::{Place, Step};

    /// The name of the row that measures a rate of `cell`; `again` for the second measurement of a rate that has failed once.
    pub fn name_at(cell: &str, load: &str, again: bool) -> String {
        let steps = [Step::Rate].into_iter().chain(again.then_some(Step::Again)).collect();
        Place { cell: cell.to_owned(), steps, ..Place::default() }.name(load)
    }
}

pub(crate) mod rows {
    pub use crate::spread::Spread;
}

impl Layout {
    /// The freshness of reads in a run's cells, for systems whose reads may be stale.
    pub fn freshness(cells: &[Cell]) -> Self {
        figures::freshness(cells).layout
    }

    /// The most important columns, without ranges and details. A column in which all rows are equal is left out.
    #[must_use]
    pub fn brief(&self) -> Self {
        // A layout has only its headings. A column with an unknown one is not important.
        let metric =
            |heading: &String| *metrics::all().find(|it| it.heading == heading).unwrap_or(&metrics::SEED);
        MetricTable { metrics: self.headings.iter().map(metric).collect(), layout: self.clone() }.brief(None)
    }
}

/// The only product of formats 1 to 3. Its version has a field of its own.
const ETCD: &str = "etcd";

impl Manifest {
    pub(crate) fn set_version(&mut self, product: &str, version: &str) {
        self.versions.insert(product.to_owned(), version.to_owned());
        self.etcd_version = self.versions.get(ETCD).cloned();
    }

    /// The versions of the products, in any format.
    pub(crate) fn all_versions(&self) -> BTreeMap<&str, &str> {
        let versions = self.versions.iter().map(|(product, version)| (&product[..], &version[..]));
        versions.chain(self.etcd_version.as_deref().map(|version| (ETCD, version))).collect()
    }

    /// Whether a system is a product, even if its version is unknown.
    pub(crate) fn is_product(&self, system: &str) -> bool {
        system == ETCD || self.versions.contains_key(system)
    }
}

//! Rows whose clients have sites: their means, their worst sites, and the best site for a leader.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::rows::Row;
use crate::format::{
    by_site::AtSite,
    metrics::{LEADER_SITE, SITES_MEAN, WORST_MEAN},
    place::short_name,
};
use crate::{Cell, spread::Spread};

/// The parameter that has the faults.
const FAULTS: &str = "faults";

/// A row with figures by site. Each figure is the median of the rounds.
pub(crate) struct Sited<'a> {
    pub(crate) row: Row<'a>,
    /// The system, and what distinguishes the row from others, except for the leader's site.
    pub(crate) name: String,
    /// The same for a table that names the lost site: without its faults, unless only these tell two rows apart.
    pub(crate) name_without_faults: String,
}

impl<'a> Sited<'a> {
    /// Those of a run by name, without the steps of searches.
    pub(crate) fn all(view: &View<'a>) -> Vec<Self> {
        let has_one_cell = view.cells().all(|cell| cell.place.cell == view.cells[0].place.cell);
        let sited = |row: Row<'a>| {
            let Cell { system, place, .. } = row.first;
            let cell = if has_one_cell { String::new() } else { format!(" in {}", place.cell) };
            let name = |hidden: &[&str]| {
                let varied = place.varied.iter().filter(|(key, _)| !hidden.contains(&&key[..]));
                let varied =
                    String::from_iter(varied.map(|(key, value)| format!(" {}={value}", short_name(key))));
                format!("{system}{varied}{cell}")
            };
            Self { name: name(&[LEADER_SITE.id]), name_without_faults: name(&[LEADER_SITE.id, FAULTS]), row }
        };
        let fixed = view.fixed().iter().cloned();
        let mut all = Vec::from_iter(fixed.map(sited).filter(|it| !it.sites().is_empty()));
        let lost = |it: &Self| Vec::from_iter(it.sites()[0].losses.iter().map(|loss| loss.lost_site.clone()));
        let labels =
            BTreeSet::from_iter(all.iter().map(|it| (it.name_without_faults.clone(), it.leader(), lost(it))));
        if labels.len() < all.len() {
            all.iter_mut().for_each(|it| it.name_without_faults.clone_from(&it.name));
        }
        all.sort_by(|a, b| (&a.name_without_faults, &a.name).cmp(&(&b.name_without_faults, &b.name)));
        all
    }

    pub(crate) fn sites(&self) -> &[AtSite] {
        &self.row.cells[0].by_site
    }

    pub(crate) fn at(&self, site: usize, figure: impl Fn(&AtSite) -> Option<u64>) -> Option<f64> {
        let figures = self.row.cells.iter().filter_map(|it| Some(figure(it.by_site.get(site)?)? as f64));
        Some(Spread::of(figures)?.median)
    }

    /// The mean response time of the operations of all sites.
    pub(crate) fn mean_ns(&self) -> Option<f64> {
        self.row.value(SITES_MEAN)
    }

    /// The remaining site with the highest mean response time.
    pub(crate) fn worst_site(&self) -> usize {
        (0..self.sites().len())
            .max_by_key(|site| {
                (self.sites()[*site].remains(), self.at(*site, |it| it.mean_ns).map(|ns| ns as u64))
            })
            .unwrap_or(0)
    }

    pub(crate) fn worst_ns(&self) -> Option<f64> {
        self.row.value(WORST_MEAN)
    }

    /// The sites at which the leader was found, or else the planned one.
    pub(crate) fn leader(&self) -> Option<String> {
        let site = |cell: &&Cell| cell.leader_site.as_ref().or(cell.switches.get(LEADER_SITE.id)).cloned();
        let sites = BTreeSet::from_iter(self.row.cells.iter().filter_map(site));
        sites.into_iter().reduce(|all, site| format!("{all} or {site}"))
    }

    /// Its [setting](Self::setting), where all losses of a system count together.
    pub(crate) fn setting_without_faults(&self) -> (&str, BTreeMap<&String, &String>) {
        let (cell, mut varied) = self.setting();
        varied.retain(|key, _| *key != FAULTS);
        (cell, varied)
    }

    /// What rows must share to be compared: all but the system, its options and the leader's site.
    pub(crate) fn setting(&self) -> (&str, BTreeMap<&String, &String>) {
        let place = &self.row.first.place;
        (
            &place.cell,
            place.varied.iter().filter(|(key, _)| *key != LEADER_SITE.id && !key.contains('.')).collect(),
        )
    }
}

/// The rows that differ only in the site of their leader.
pub(crate) fn by_system<'a, 'b>(all: &'b [Sited<'a>]) -> impl Iterator<Item = &'b [Sited<'a>]> {
    all.chunk_by(|a, b| a.name == b.name)
}

/// The row with the lowest mean, and the row with the lowest mean at its worst site; `None` if no row is a result.
pub(crate) fn best<'a, 'b>(rows: &'b [Sited<'a>]) -> Option<[&'b Sited<'a>; 2]> {
    let lowest = |figure: fn(&Sited<'a>) -> Option<f64>| {
        let results = rows.iter().filter(|it| it.row.doubt().is_result());
        Some(results.filter_map(|it| Some((figure(it)?, it))).min_by(|a, b| a.0.total_cmp(&b.0))?.1)
    };
    Some([lowest(Sited::mean_ns)?, lowest(Sited::worst_ns)?])
}

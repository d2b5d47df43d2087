//! Rows whose clients have sites: their means, their worst sites, and the best site for a leader.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::{
    objective::Objective,
    rows::{Row, rows},
};
use crate::format::{by_site::AtSite, extras::Extras, metrics::LEADER_SITE};
use crate::{Cell, Validity, spread::Spread};

/// A row with figures by site. Each figure is the median of the rounds.
pub(crate) struct Sited<'a> {
    pub(crate) row: Row<'a>,
    /// The system, and what distinguishes the row from others, except for the leader's site.
    pub(crate) name: String,
    /// The sites of each round; the first has at least one.
    pub(crate) rounds: Vec<Vec<AtSite>>,
}

impl<'a> Sited<'a> {
    /// Those of a run by name, without the steps of searches.
    pub(crate) fn all(cells: &'a [Cell]) -> Vec<Self> {
        let has_one_cell = cells.iter().all(|cell| cell.place.cell == cells[0].place.cell);
        let sited = |row: Row<'a>| {
            let Cell { system, place, .. } = row.first;
            let varied = place.varied.iter().filter(|(key, _)| *key != LEADER_SITE.id);
            let varied =
                String::from_iter(varied.map(|(key, value)| {
                    format!(" {}={value}", key.split_once('.').map_or(&key[..], |it| it.1))
                }));
            let cell = if has_one_cell { String::new() } else { format!(" in {}", place.cell) };
            let rounds = row.cells.iter().map(|cell| Extras::of(cell).by_site).collect();
            Self { name: format!("{system}{varied}{cell}"), rounds, row }
        };
        let fixed = rows(cells).into_iter().filter(|row| Objective::of(row.first).is_none());
        let mut all = Vec::from_iter(fixed.map(sited).filter(|it| !it.sites().is_empty()));
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    pub(crate) fn sites(&self) -> &[AtSite] {
        &self.rounds[0]
    }

    pub(crate) fn at(&self, site: usize, figure: impl Fn(&AtSite) -> Option<u64>) -> Option<f64> {
        let figures = self.rounds.iter().filter_map(|sites| Some(figure(sites.get(site)?)? as f64));
        Some(Spread::of(figures)?.median)
    }

    /// The mean response time of the operations of all sites.
    pub(crate) fn mean_ns(&self) -> Option<f64> {
        Some(Spread::of(self.rounds.iter().filter_map(|sites| mean_ns(sites)))?.median)
    }

    /// The site with the highest mean response time.
    pub(crate) fn worst_site(&self) -> usize {
        (0..self.sites().len())
            .max_by_key(|site| self.at(*site, |it| it.mean_ns).map(|ns| ns as u64))
            .unwrap_or(0)
    }

    pub(crate) fn worst_ns(&self) -> Option<f64> {
        self.at(self.worst_site(), |site| site.mean_ns)
    }

    /// The sites at which the leader was found, or else the planned one.
    pub(crate) fn leader(&self) -> Option<String> {
        let site = |cell: &&Cell| cell.leader_site.as_ref().or(cell.switches.get(LEADER_SITE.id)).cloned();
        let sites = BTreeSet::from_iter(self.row.cells.iter().filter_map(site));
        sites.into_iter().reduce(|all, site| format!("{all} or {site}"))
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

/// The mean response time of the operations of all sites in one round.
pub(crate) fn mean_ns(sites: &[AtSite]) -> Option<f64> {
    let count = |site: &AtSite| site.response_ns.count as f64;
    let sum: f64 = sites.iter().map(|site| count(site) * site.mean_ns.unwrap_or(0) as f64).sum();
    Some(sum / sites.iter().map(count).sum::<f64>()).filter(|mean| mean.is_finite())
}

/// The rows that differ only in the site of their leader.
pub(crate) fn by_system<'a, 'b>(all: &'b [Sited<'a>]) -> impl Iterator<Item = &'b [Sited<'a>]> {
    all.chunk_by(|a, b| a.name == b.name)
}

/// The row with the lowest mean, and the row with the lowest mean at its worst site; `None` if no row is a result.
pub(crate) fn best<'a, 'b>(rows: &'b [Sited<'a>]) -> Option<[&'b Sited<'a>; 2]> {
    let lowest = |figure: fn(&Sited<'a>) -> Option<f64>| {
        let results = rows.iter().filter(|it| it.row.verdict.holds() && it.row.validity != Validity::Invalid);
        Some(results.filter_map(|it| Some((figure(it)?, it))).min_by(|a, b| a.0.total_cmp(&b.0))?.1)
    };
    Some([lowest(Sited::mean_ns)?, lowest(Sited::worst_ns)?])
}

//! How a figure is read from a round.

use std::fmt;

use crate::analysis::capacity::Search;
use crate::format::{
    by_site::{AtSite, SiteLoss},
    by_size::AtSize,
    latencies::Times,
    prediction::ReplicaUse,
};
use crate::{Cell, FaultEffect, Gossip, Quantiles, Quartet};

/// From `Fault` on, a source has a value for each [`Part`].
#[derive(Clone, Copy)]
pub(super) enum Source {
    Real(fn(&Cell) -> Option<f64>),
    Whole(fn(&Cell) -> Option<u64>),
    /// Events, and the trials among which they occurred.
    Share(fn(&Cell) -> Option<(u64, u64)>),
    /// In thousandths, so that 1,000 is the maximum.
    Quantile(fn(&Cell) -> Quantiles, u64),
    /// The same of times whose histograms a run stores.
    Latency(Times, u64),
    /// The median among the updates of a study.
    Updates(fn(&Gossip) -> Option<Quartet>),
    Searched(fn(&Search<'_>) -> Option<f64>),
    /// Earlier releases have an overload only in the first round of a search.
    Overload(fn(&Search<'_>, &Cell, &FaultEffect) -> Option<f64>),
    /// The faults that must have the figure, and that of one.
    Fault(fn(&FaultEffect) -> bool, fn(&FaultEffect, &Cell) -> Option<f64>),
    Site(fn(&AtSite) -> Option<u64>),
    Size(fn(&AtSize) -> Option<u64>),
    Loss(fn(&SiteLoss) -> Option<u64>),
    Replica(fn(&ReplicaUse) -> f64),
    /// From the name of a counter and its count.
    Counter(fn(&Cell, &str, f64) -> Option<f64>),
}

/// One of several things in a row that have the same figure. Places count from 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Fault(usize),
    Site(String),
    /// A site of clients, and the place of the loss of another site.
    Loss(String, usize),
    Replica(usize),
    /// A part of a mix of values, by its largest size.
    Size(u64),
    Counter(String),
}

impl Source {
    /// The value of a source without parts.
    pub(super) fn value(self, cell: &Cell) -> Option<f64> {
        match self {
            Self::Real(read) => read(cell),
            Self::Whole(read) => real(read(cell)),
            Self::Share(read) => read(cell).map(|(part, whole)| part as f64 / whole as f64),
            Self::Updates(read) => Some(read(cell.gossip.as_ref()?)?.p50),

            _ => self.among(&self.quantiles(cell)?),
        }
    }

    /// The parts that should have a value, each with its value.
    pub(super) fn parts(self, cell: &Cell) -> Vec<(Part, Option<f64>)> {
        match self {
            Self::Fault(applies, read) => {
                let faults = cell.faults.iter().enumerate().filter(|(_, it)| applies(it));
                faults.map(|(at, it)| (Part::Fault(at), it.at_ns.and(read(it, cell)))).collect()
            }
            Self::Site(read) => {
                cell.by_site.iter().map(|it| (Part::Site(it.site.clone()), real(read(it)))).collect()
            }
            Self::Size(read) => {
                cell.by_size.iter().map(|it| (Part::Size(it.largest_bytes.into()), real(read(it)))).collect()
            }
            Self::Loss(read) => Vec::from_iter(cell.by_site.iter().flat_map(|site| {
                let survived = site.losses.iter().enumerate().filter(|(_, it)| !it.is_lost);
                survived.map(move |(at, it)| (Part::Loss(site.site.clone(), at), real(read(it))))
            })),
            Self::Replica(read) => {
                let replicas = cell.prediction.iter().flat_map(|it| &it.replicas).enumerate();
                replicas.map(|(id, it)| (Part::Replica(id), Some(read(it)))).collect()
            }
            Self::Counter(read) => Vec::from_iter(cell.counters.iter().filter_map(|(name, count)| {
                Some((Part::Counter(name.clone()), Some(read(cell, name, *count as f64)?)))
            })),
            _ => Vec::new(),
        }
    }

    /// The part that is written so. A loss without a number is the first.
    pub(super) fn part(self, text: &str) -> Option<Part> {
        let place = |number: &str| number.parse::<usize>().ok()?.checked_sub(1);
        match self {
            _ if text.is_empty() => None,
            Self::Fault(..) => place(text).map(Part::Fault),
            Self::Site(_) => Some(Part::Site(text.to_owned())),
            Self::Size(_) => qlab_input::size(text).ok().map(Part::Size),
            Self::Loss(_) => {
                let (site, number) = text.rsplit_once('.').unwrap_or((text, "1"));
                Some(Part::Loss(site.to_owned(), place(number)?))
            }
            Self::Replica(_) => text.parse().ok().map(Part::Replica),
            Self::Counter(_) => Some(Part::Counter(text.to_owned())),
            _ => None,
        }
    }

    pub(super) fn quantiles(self, cell: &Cell) -> Option<Quantiles> {
        match self {
            Self::Quantile(read, _) => Some(read(cell)),
            Self::Latency(times, _) => {
                Some([cell.response_ns, cell.read_ns, cell.write_ns, cell.visible_ns][times as usize])
            }
            _ => None,
        }
    }

    pub(super) const fn per_mille(self) -> Option<u64> {
        if let Self::Quantile(_, share) | Self::Latency(_, share) = self { Some(share) } else { None }
    }

    /// Its quantile among these.
    pub(super) fn among(self, quantiles: &Quantiles) -> Option<f64> {
        let mut all = quantiles.with_shares().into_iter().chain([(1_000, quantiles.max)]);
        real(all.find(|(share, _)| Some(*share) == self.per_mille())?.1)
    }
}

/// As it follows a figure's name or id. Faults and losses are numbered from 1.
impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fault(at) => write!(f, ".{}", at + 1),
            Self::Site(name) | Self::Counter(name) | Self::Loss(name, 0) => write!(f, ".{name}"),
            Self::Loss(site, at) => write!(f, ".{site}.{}", at + 1),
            Self::Size(bytes) => write!(f, ".{bytes}"),
            Self::Replica(id) => write!(f, ".{id}"),
        }
    }
}

pub(super) fn real(value: Option<u64>) -> Option<f64> {
    value.map(|value| value as f64)
}

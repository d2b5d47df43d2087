//! Charts of runs, as SVG. The same run yields the same bytes.
//!
//! | module | shows |
//! |---|---|
//! | [`load`] | latency over offered load, with the capacity of each system |
//! | `closed` | latency over throughput, of closed loops |
//! | `sweep` | throughput or latency, and visibility, over another parameter |
//! | `staleness` | stale reads over the time since the key's last write |
//! | [`recovery`] | throughput and latency over time, with faults as shaded spans |
//! | `memory` | the memory of the replicas over time |
//! | `operations` | sampled operations over time, by kind and outcome |
//! | `spectrum` | latency over percentiles |
//! | `stages` | the stages of the median request and of the slowest ones |
//! | [`course`] | the slowest request over time, with syncs, snapshots and elections |
//! | `cost` | processor time per operation, by role |
//! | `effects` | ratios with their intervals |
//! | `spread` | rounds that gossip needs, over the number of nodes |
//! | `regions` | latency by the site of clients |
//! | `overview` | the ratios and latencies of the short table |
//! | `heat_map` | ratios in a grid of colours |
//! | `totals` | one bar for each row of a table |
//!
//! `catalogue` lists the charts of a run. They are made of `lines`, `plot` and `bars`, which lay them out for a `sheet`: a page, or one
//! column of a paper. `names` has the words of their legends.

pub(crate) mod axis;
pub(crate) mod bars;
pub(crate) mod catalogue;
mod closed;
mod components;
pub(crate) mod cost;
pub(crate) mod course;
pub(crate) mod effects;
pub(crate) mod heat_map;
mod lines;
pub(crate) mod load;
pub(crate) mod memory;
mod names;
mod operations;
pub(crate) mod overview;
pub(crate) mod plot;
pub(crate) mod recovery;
pub(crate) mod regions;
pub(crate) mod sheet;
pub(crate) mod spectrum;
pub(crate) mod spread;
pub(crate) mod stages;
pub(crate) mod staleness;
pub(crate) mod sweep;
pub(crate) mod totals;

use std::collections::BTreeSet;

pub(crate) use self::sheet::{Colour, is_chart};

/// The colours of all charts.
pub(crate) const COLOURS: [Colour; 13] = [
    Colour(31, 119, 180),
    Colour(214, 95, 14),
    Colour(44, 140, 60),
    Colour(140, 80, 180),
    Colour(120, 100, 80),
    Colour(200, 30, 90),
    Colour(20, 150, 160),
    Colour(150, 140, 20),
    Colour(90, 90, 100),
    Colour(230, 120, 200),
    Colour(20, 40, 140),
    Colour(240, 175, 0),
    Colour(120, 20, 20),
];

/// The systems that have a colour of their own, in the order of [`COLOURS`].
const COLOURED: [&str; 12] = [
    "raft",
    "multi-paxos",
    "gossip",
    "abd",
    "paxos",
    "pbft",
    "dynamo",
    "caspaxos",
    "unreplicated",
    "etcd",
    "epaxos",
    "jolteon",
];

/// The colours of lines that show these systems. A system's first line has the same colour in every chart. Further lines, and those
/// of other systems, get the colours that are left.
pub(crate) fn colours<'a>(systems: impl Iterator<Item = &'a str>) -> Vec<Colour> {
    let mut taken = BTreeSet::new();
    let own = |system| COLOURED.iter().position(|name| *name == system).filter(|place| taken.insert(*place));
    let own: Vec<Option<usize>> = systems.map(own).collect();
    let mut left = (0..COLOURS.len()).filter(|place| !taken.contains(place)).cycle();
    own.into_iter()
        .map(|place| COLOURS[place.or_else(|| left.next()).expect("some colours belong to no system")])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_system_has_one_colour_whatever_else_a_chart_shows() {
        let (few, many) =
            (colours(["pbft"].into_iter()), colours(["mine", "abd", "pbft", "pbft", "raft"].into_iter()));
        assert_eq!(few[0], many[2]);
        let distinct: BTreeSet<_> = many.iter().map(|it| (it.0, it.1, it.2)).collect();
        assert_eq!(distinct.len(), many.len());
    }
}

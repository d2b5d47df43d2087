//! The tables and sentences of rows whose clients have sites.

use std::collections::BTreeSet;

use crate::Cell;
use crate::analysis::{
    quantity::{Part, Quantity, Section},
    sites::{Sited, best, by_system},
};
use crate::format::{by_site::SiteLoss, metrics::*, numbers::ABSENT};
use crate::tables::{
    builder::{Table, bare},
    layout::{Entry, Layout, number, word},
};

/// The latencies at each site, the effects of lost sites, and the means. With `is_brief`, the first has only the best sites of each leader.
pub(crate) fn layouts(cells: &[Cell], is_brief: bool) -> [Option<Layout>; 3] {
    let all = Sited::all(cells);
    [latencies(&all, cells, is_brief), losses(&all, cells), means(&all)]
        .map(|it| (!it.rows.is_empty()).then_some(it))
}

fn latencies(all: &[Sited<'_>], cells: &[Cell], is_brief: bool) -> Layout {
    let shown = Vec::from_iter(by_system(all).flat_map(|rows| {
        let best = best(rows).filter(|_| is_brief);
        rows.iter().filter(move |row| best.is_none_or(|best| best.iter().any(|it| std::ptr::eq(*it, *row))))
    }));
    let lines = Vec::from_iter(shown.iter().flat_map(|row| row.sites().iter().map(|at| (*row, &at.site))));
    let mut caption =
        "Latency by site. expected: from the distances alone, without queues and conflicts".to_owned();
    if shown.len() < all.len() {
        caption += ". Only the best sites of each leader; the page has all";
    }
    if all.iter().any(|it| it.row.first.is_closed_loop()) {
        caption += ". A closed loop hides stalls, and its near clients send more";
    }
    names(&lines)
        .column(CLIENT_SITE, |(_, site)| word(*site))
        .figures(Quantity::columns(Section::Sites, cells), |(it, site), figure| {
            bare(&figure.at(Part::Site((*site).clone())), &it.row.rounds)
        })
        .layout(caption)
}

/// What the clients at a site saw of the loss at one place, in each round.
struct Loss<'a> {
    site: &'a str,
    place: usize,
    rounds: Vec<&'a SiteLoss>,
}

fn losses(all: &[Sited<'_>], cells: &[Cell]) -> Layout {
    let mut lines = Vec::new();
    for row in all {
        for place in 0..row.sites()[0].losses.len() {
            lines.extend(row.sites().iter().enumerate().map(|(at, own)| {
                let rounds =
                    row.row.rounds.iter().filter_map(|it| it.extras.by_site.get(at)?.losses.get(place));
                (row, Loss { site: &own.site, place, rounds: rounds.collect() })
            }));
        }
    }
    lines.retain(|(_, loss)| loss.rounds.first().is_some_and(|it| !it.is_lost));
    names(&lines)
        .column(LOST_SITE, |(_, loss)| word(&loss.rounds[0].lost_site))
        .column(LEADER_AFTER, |(row, loss)| loss.leaders(row.leader().map_or(ABSENT, |_| "none")))
        .if_known()
        .column(CLIENT_SITE, |(_, loss)| word(loss.site))
        .figures(Quantity::columns(Section::Losses, cells), |(row, loss), figure| loss.entry(row, figure))
        .layout(
            "While a site is lost. after: in the last third of that time; outage: nothing was answered then"
                .to_owned(),
        )
}

impl Loss<'_> {
    fn leaders(&self, none: &str) -> Entry {
        let sites =
            BTreeSet::from_iter(self.rounds.iter().map(|it| it.leader_site.as_deref().unwrap_or(none)));
        word(Vec::from_iter(sites).join(" or "))
    }

    fn entry(&self, Sited { row, .. }: &Sited<'_>, figure: &Quantity) -> Entry {
        match self
            .rounds
            .iter()
            .filter(|it| figure.metric() == P50_AFTER && it.after_ns.max.is_none())
            .count()
        {
            0 => bare(&figure.at(Part::Loss(self.site.to_owned(), self.place)), &row.rounds),
            outages if outages == row.repeats => number("outage"),
            outages => number(format!("outage in {outages} of {}", row.repeats)),
        }
    }
}

fn means(all: &[Sited<'_>]) -> Layout {
    let compared = by_system(all).filter(|rows| rows.len() > 1 || rows[0].sites().len() > 1);
    names(&Vec::from_iter(compared.flatten().map(|row| (row, &row.sites()[row.worst_site()].site))))
        .column(SITES_MEAN, |(it, _)| it.row.bare(SITES_MEAN))
        .column(WORST_SITE, |(_, site)| word(*site))
        .figures([WORST_MEAN, WORST_P99].map(Quantity::of_metric), |(it, _), figure| {
            bare(figure, &it.row.rounds)
        })
        .layout("Reads and writes together. The worst site has the highest mean".to_owned())
}

fn names<'a, T>(lines: &'a [(&'a Sited<'a>, T)]) -> Table<'a, (&'a Sited<'a>, T)> {
    let table = Table::of(lines).column(SYSTEM, |(row, _)| word(&row.name));
    table.column(LEADER_SITE, |(row, _)| word(row.leader().as_deref().unwrap_or(ABSENT))).if_known()
}

/// The best of these rows for the mean and for the worst site.
pub(super) fn best_rows(rows: &[Sited<'_>]) -> Option<String> {
    let [for_mean, for_worst] = best(rows)?;
    let name = |row: &Sited<'_>| {
        row.leader().map_or(row.name.clone(), |site| format!("{} led from {site}", row.name))
    };
    let (load, (mean, worst)) = (&for_mean.row.first.load, figures(for_mean, for_worst));
    let doubt = if for_mean.row.repeats == 1 { ", in a single round" } else { "" };
    Some(match rows {
        [row] => format!("With {load}, {} has a mean latency of {mean}, and at worst of {worst}", name(row)),
        _ => format!(
            "With {load}, the mean latency is lowest for {} ({mean}), and that of the worst site for {} ({worst}){doubt}",
            name(for_mean),
            name(for_worst)
        ),
    })
}

/// A sentence for each system that was measured with its leader at several sites. Each begins with a space.
pub(super) fn best_leaders(cells: &[Cell]) -> String {
    let sentence = |rows: &[Sited<'_>]| {
        let [for_mean, for_worst] = best(rows).filter(|_| rows.len() > 1)?;
        let (mean, worst) = figures(for_mean, for_worst);
        Some(format!(
            " The leader of {} is best at {} for the mean ({mean}), and at {} for the worst site ({worst}).",
            for_mean.name,
            for_mean.leader()?,
            for_worst.leader()?
        ))
    };
    by_system(&Sited::all(cells)).filter_map(sentence).collect()
}

fn figures(for_mean: &Sited<'_>, for_worst: &Sited<'_>) -> (String, String) {
    let doubt = |it: &Sited<'_>| it.row.doubt().name().map(|it| format!(", {it}")).unwrap_or_default();
    let site = &for_worst.sites()[for_worst.worst_site()].site;
    (
        for_mean.row.bare(SITES_MEAN).value + &doubt(for_mean),
        format!("{} in {site}{}", for_worst.row.bare(WORST_MEAN).value, doubt(for_worst)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::internal::AtSite;
    use crate::testing::{assert_has, cell_of};
    use crate::{Quantiles, Validity, format::extras::Extras};

    /// Nine of ten operations come from the first site.
    fn led_from(leader: &str, [first_ms, second_ms]: [u64; 2]) -> Cell {
        let site = |(site, count, ms): (&str, u64, u64)| AtSite {
            site: site.into(),
            mean_ns: Some(ms * 1_000_000),
            response_ns: Quantiles { count, ..Quantiles::default() },
            ..AtSite::default()
        };
        let mut cell =
            Cell { cell: leader.into(), leader_site: Some(leader.into()), ..cell_of("raft", 1, 250.0) };
        let by_site = [("a", 900, first_ms), ("b", 100, second_ms)].map(site).into();
        Extras { by_site, ..Extras::default() }.store(&mut cell);
        cell
    }

    #[test]
    fn the_best_leader_is_named_for_the_mean_and_for_the_worst_site() {
        let invalid = Cell { validity: Validity::Invalid, ..led_from("d", [1, 1]) };
        let cells =
            [led_from("a", [100, 300]), led_from("b", [300, 100]), led_from("c", [180, 190]), invalid];
        let said = best_leaders(&cells);
        assert_has(&said, &["at a for the mean (120 ms", "at c for the worst site (190 ms in b"]);
        let lines = |is_brief| layouts(&cells, is_brief).map(|it| it.map_or(0, |it| it.rows.len()));
        assert_eq!([lines(true), lines(false)], [[4, 0, 4], [8, 0, 4]]);
    }
}

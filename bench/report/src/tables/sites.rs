//! The tables and sentences of rows whose clients have sites.

use crate::View;
use crate::analysis::doubt::Doubt;
use crate::analysis::{
    quantity::{Part, Quantity, Section},
    sites::{Sited, best, by_system},
};
use crate::format::{
    metrics::*,
    numbers::{ABSENT, or_absent},
};
use crate::tables::{
    builder::{Table, bare},
    layout::{Layout, number, word},
    lost_sites,
};

/// The latencies at each site, the effects of lost sites, and the means. With `is_brief`, the first has only the best sites of each leader.
pub(crate) fn layouts(view: &View<'_>, is_brief: bool) -> [Option<Layout>; 3] {
    let all = Sited::all(view);
    [latencies(&all, view, is_brief), lost_sites::by_site(&all, view), means(&all)]
        .map(|it| (!it.rows.is_empty()).then_some(it))
}

/// The rows of each system that are best for the mean or for the worst site; all if none is a result.
fn with_best_leaders<'a, 'b>(all: &'b [Sited<'a>]) -> Vec<&'b Sited<'a>> {
    let of_system = |rows: &'b [Sited<'a>]| {
        let best = best(rows);
        rows.iter().filter(move |row| best.is_none_or(|best| best.iter().any(|it| std::ptr::eq(*it, *row))))
    };
    by_system(all).flat_map(of_system).collect()
}

/// The medians with a column for each site; `None` unless all rows have the same sites.
pub(crate) fn side_by_side(all: &[Sited<'_>]) -> Option<Layout> {
    let sites = |row: &Sited<'_>| Vec::from_iter(row.sites().iter().map(|it| it.site.clone()));
    let headings = all.first().map(sites).filter(|first| all.iter().all(|row| sites(row) == *first))?;
    let lines = Vec::from_iter(with_best_leaders(all).into_iter().map(|row| (row, ())));
    let table = headings.iter().enumerate().fold(names(&lines), |table, (site, heading)| {
        table.titled(heading, |(row, ())| {
            let [read, write] = [row.at(site, |it| it.read_ns.p50), row.at(site, |it| it.write_ns.p50)];
            number(format!("{} / {}", or_absent(read, milliseconds), or_absent(write, milliseconds)))
                .marked(Doubt::of_figure(Quantity::P50, &row.row.cells))
        })
    });
    Some(table.layout("The p50 of reads / writes at each site, in milliseconds".to_owned()))
}

fn milliseconds(ns: f64) -> String {
    format!("{:.*}", usize::from(ns < 9.95e6), ns / 1e6)
}

fn latencies(all: &[Sited<'_>], view: &View<'_>, is_brief: bool) -> Layout {
    let shown = if is_brief { with_best_leaders(all) } else { all.iter().collect() };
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
        .figures(view.columns(Section::Sites), |(it, site), figure| {
            bare(&figure.at(Part::Site((*site).clone())), &it.row.cells)
        })
        .layout(caption)
}

pub(crate) fn means(all: &[Sited<'_>]) -> Layout {
    let compared = by_system(all).filter(|rows| rows.len() > 1 || rows[0].sites().len() > 1);
    names(&Vec::from_iter(compared.flatten().map(|row| (row, &row.sites()[row.worst_site()].site))))
        .column(SITES_MEAN, |(it, _)| it.row.bare(SITES_MEAN))
        .column(WORST_SITE, |(_, site)| word(*site))
        .figures([WORST_MEAN, WORST_P99].map(Quantity::of_metric), |(it, _), figure| {
            bare(figure, &it.row.cells)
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
pub(super) fn best_leaders(view: &View<'_>) -> String {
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
    by_system(&Sited::all(view)).filter_map(sentence).collect()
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
    use crate::Cell;

    use crate::format::by_site::AtSite;
    use crate::testing::{assert_has, cell_of};
    use crate::{Quantiles, Validity};

    /// Nine of ten operations come from the first site.
    fn led_from(leader: &str, [first_ms, second_ms]: [u64; 2]) -> Cell {
        let site = |(site, count, ms): (&str, u64, u64)| AtSite {
            site: site.into(),
            mean_ns: Some(ms * 1_000_000),
            response_ns: Quantiles { count, ..Quantiles::default() },
            ..AtSite::default()
        };

        let by_site = [("a", 900, first_ms), ("b", 100, second_ms)].map(site).into();
        Cell { leader_site: Some(leader.into()), by_site, ..cell_of("raft", 1, 250.0) }
            .named(format!("a/leader_site={leader}"))
    }

    #[test]
    fn the_best_leader_is_named_for_the_mean_and_for_the_worst_site() {
        let invalid = Cell { validity: Validity::Invalid, ..led_from("d", [1, 1]) };
        let cells =
            [led_from("a", [100, 300]), led_from("b", [300, 100]), led_from("c", [180, 190]), invalid];
        let said = best_leaders(&View::of(&cells));
        assert_has(&said, &["at a for the mean (120 ms", "at c for the worst site (190 ms in b"]);
        let lines =
            |is_brief| layouts(&View::of(&cells), is_brief).map(|it| it.map_or(0, |it| it.rows.len()));
        assert_eq!([lines(true), lines(false)], [[4, 0, 4], [8, 0, 4]]);
        assert_eq!(side_by_side(&Sited::all(&View::of(&cells))).unwrap().rows.len(), 2);
    }
}

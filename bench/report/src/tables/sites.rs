//! The tables and sentences of rows whose clients have sites.

use std::collections::BTreeSet;

use crate::analysis::sites::{Sited, best, by_system};
use crate::format::{
    by_site::{AtSite, SiteLoss},
    metrics::{self, CLIENT_SITE, LEADER_SITE, Metric, SYSTEM, headings},
    numbers::{ABSENT, nanoseconds, or_absent},
    outage::Outage,
};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Cell, Validity};

type Figure<T> = (Metric, fn(&T) -> Option<u64>);

const LATENCIES: [Figure<AtSite>; 6] = [
    (metrics::READ_EXPECTED, |it| it.expected_read_ns.filter(|_| it.read_ns.count > 0)),
    (metrics::READ_P50, |it| it.read_ns.p50),
    (metrics::READ_P99, |it| it.read_ns.p99),
    (metrics::WRITE_EXPECTED, |it| it.expected_write_ns.filter(|_| it.write_ns.count > 0)),
    (metrics::WRITE_P50, |it| it.write_ns.p50),
    (metrics::WRITE_P99, |it| it.write_ns.p99),
];
const EFFECTS: [Figure<SiteLoss>; 5] = [
    (metrics::UNAVAILABLE, |it| it.unavailable_ns),
    (metrics::PROTOCOL_PART, |it| Outage::new(it.unavailable_ns, it.client_ns).protocol_ns),
    (metrics::CLIENT_PART, |it| it.client_ns),
    (metrics::P50_AFTER, |it| it.after_ns.p50),
    (metrics::P99_AFTER, |it| it.after_ns.p99),
];

/// The latencies at each site, the effects of lost sites, and the means. With `is_brief`, the first has only the best sites of each leader.
pub(crate) fn layouts(cells: &[Cell], is_brief: bool) -> [Option<Layout>; 3] {
    let all = Sited::all(cells);
    [latencies(&all, is_brief), losses(&all), means(&all)]
}

fn latencies(all: &[Sited<'_>], is_brief: bool) -> Option<Layout> {
    let shown = Vec::from_iter(by_system(all).flat_map(|rows| {
        let best = best(rows).filter(|_| is_brief);
        rows.iter().filter(move |row| best.is_none_or(|best| best.iter().any(|it| std::ptr::eq(*it, *row))))
    }));
    let mut lines = Vec::new();
    for row in &shown {
        for (site, at) in row.sites().iter().enumerate() {
            let times = LATENCIES.map(|(_, figure)| time(row.at(site, figure)));
            lines.push([&names(row)[..], &[word(&at.site)], &times].concat());
        }
    }
    let mut caption =
        "Latency by site. expected: from the distances alone, without queues and conflicts".to_owned();
    if shown.len() < all.len() {
        caption += ". Only the best sites of each leader; the page has all";
    }
    if all.iter().any(|it| it.row.first.is_closed_loop()) {
        caption += ". A closed loop hides stalls, and its near clients send more";
    }
    table(&[&[CLIENT_SITE][..], &LATENCIES.map(|it| it.0)].concat(), lines, &caption)
}

fn losses(all: &[Sited<'_>]) -> Option<Layout> {
    let mut lines = Vec::new();
    for row in all {
        for (place, loss) in row.sites()[0].losses.iter().enumerate() {
            let rounds = row.rounds.iter().filter_map(|sites| sites.first()?.losses.get(place));
            let none = if row.leader().is_some() { "none" } else { ABSENT };
            let leaders = BTreeSet::from_iter(rounds.map(|it| it.leader_site.as_deref().unwrap_or(none)));
            let leaders = Vec::from_iter(leaders).join(" or ");
            let is_left = |at: &AtSite| at.losses.get(place).is_some_and(|it| !it.is_lost);
            for (site, at) in row.sites().iter().enumerate().filter(|(_, at)| is_left(at)) {
                let mut times =
                    EFFECTS.map(|(_, figure)| time(row.at(site, |it| figure(it.losses.get(place)?))));
                let [.., p50, _] = &mut times;
                let losses = row.rounds.iter().filter_map(|sites| sites.get(site)?.losses.get(place));
                match (losses.filter(|it| it.after_ns.max.is_none()).count(), row.rounds.len()) {
                    (0, _) => {}
                    (outages, rounds) if outages == rounds => *p50 = number("outage"),
                    (outages, rounds) => *p50 = number(format!("outage in {outages} of {rounds}")),
                }
                lines.push(
                    [&names(row)[..], &[&loss.lost_site, &leaders, &at.site].map(word), &times].concat(),
                );
            }
        }
    }
    let columns =
        [&[metrics::LOST_SITE, metrics::LEADER_AFTER, CLIENT_SITE][..], &EFFECTS.map(|it| it.0)].concat();
    table(
        &columns,
        lines,
        "While a site is lost. after: in the last third of that time; outage: nothing was answered then",
    )
}

fn means(all: &[Sited<'_>]) -> Option<Layout> {
    let line = |row: &Sited<'_>| {
        let worst = row.worst_site();
        let p99_ns = row.at(worst, |it| it.response_ns.p99);
        [
            &names(row)[..],
            &[time(row.mean_ns()), word(&row.sites()[worst].site), time(row.worst_ns()), time(p99_ns)],
        ]
        .concat()
    };
    let compared = by_system(all).filter(|rows| rows.len() > 1 || rows[0].sites().len() > 1);
    let columns = [metrics::SITES_MEAN, metrics::WORST_SITE, metrics::WORST_MEAN, metrics::WORST_P99];
    table(
        &columns,
        compared.flatten().map(line).collect(),
        "Reads and writes together. The worst site has the highest mean",
    )
}

/// `columns` follow those of [`names`]. A column without any value is left out.
fn table(columns: &[Metric], lines: Vec<Vec<Entry>>, caption: &str) -> Option<Layout> {
    let columns = [&[SYSTEM, LEADER_SITE], columns].concat();
    let kept =
        Vec::from_iter((0..columns.len()).filter(|at| lines.iter().any(|line| line[*at].value != ABSENT)));
    (!lines.is_empty()).then(|| Layout {
        headings: headings(kept.iter().map(|at| columns[*at])),
        rows: lines.iter().map(|line| kept.iter().map(|at| line[*at].clone()).collect()).collect(),
        caption: caption.to_owned(),
    })
}

fn names(row: &Sited<'_>) -> [Entry; 2] {
    [word(&row.name), word(row.leader().as_deref().unwrap_or(ABSENT))]
}

fn time(ns: Option<f64>) -> Entry {
    number(or_absent(ns, nanoseconds))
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
    let doubt = |it: &Sited<'_>| if it.row.validity == Validity::Valid { "" } else { ", suspect" };
    let site = &for_worst.sites()[for_worst.worst_site()].site;
    (
        time(for_mean.mean_ns()).value + doubt(for_mean),
        format!("{} in {site}{}", time(for_worst.worst_ns()).value, doubt(for_worst)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::columns::{CellsWriter, read_cells};
    use crate::testing::{cell_of, switch_names};
    use crate::{Output, Quantiles, format::extras::Extras};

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
        assert!(
            said.contains("at a for the mean (120 ms")
                && said.contains("at c for the worst site (190 ms in b"),
            "{said}"
        );
        let lines = |is_brief| layouts(&cells, is_brief).map(|it| it.map_or(0, |it| it.rows.len()));
        assert_eq!([lines(true), lines(false)], [[4, 0, 4], [8, 0, 4]]);
    }

    #[test]
    fn figures_by_site_survive_both_formats_and_are_no_switch() {
        let (cell, mut csv) = (led_from("a", [1, 2]), Vec::new());
        CellsWriter::new(&mut csv, &[], &switch_names()).unwrap().write(&cell).unwrap();
        assert_eq!(Extras::of(&read_cells(&csv[..]).unwrap()[0]), Extras::of(&cell));
        let output = Output { run_dir: None, cells: vec![cell] };
        let json = serde_json::to_value(&output).unwrap();
        assert!(
            json["cells"][0]["by_site"][1]["site"] == "b"
                && json["cells"][0]["switches"]["by_site"].is_null()
        );
        assert_eq!(serde_json::from_value::<Output>(json).unwrap(), output);
    }
}

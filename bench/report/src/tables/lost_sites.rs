//! The tables and the sentence of rows in which a site was lost.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::{
    quantity::{Part, Quantity, Section},
    sites::Sited,
};
use crate::format::{
    by_site::SiteLoss,
    metrics::*,
    numbers::{ABSENT, nanoseconds, or_absent, range},
};
use crate::spread::Spread;
use crate::tables::{
    builder::{Table, bare},
    layout::{Entry, Layout, number, word},
    ranking::keep_comparable,
};

/// What the remaining clients at a site saw of one loss, in each round.
struct Loss<'a> {
    row: &'a Sited<'a>,
    site: &'a str,
    /// Among the losses of its row.
    place: usize,
    rounds: Vec<&'a SiteLoss>,
}

/// One loss at all remaining sites; at least one.
struct Everywhere<'a>(Vec<Loss<'a>>);

fn losses<'a>(all: &'a [Sited<'a>]) -> Vec<Everywhere<'a>> {
    let everywhere = |row: &'a Sited<'a>, place| {
        let at_sites = row.sites().iter().enumerate().map(|(at, own)| {
            let rounds = row.row.cells.iter().filter_map(|it| it.by_site.get(at)?.losses.get(place));
            Loss { row, site: &own.site, place, rounds: rounds.collect() }
        });
        Everywhere(at_sites.filter(|loss| loss.rounds.first().is_some_and(|it| !it.is_lost)).collect())
    };
    let all =
        all.iter().flat_map(|row| (0..row.sites()[0].losses.len()).map(move |place| everywhere(row, place)));
    all.filter(|it| !it.0.is_empty()).collect()
}

/// A row for each loss and each remaining site.
pub(super) fn by_site(all: &[Sited<'_>], view: &View<'_>) -> Layout {
    let lines = Vec::from_iter(losses(all).into_iter().flat_map(|it| it.0));
    names(&lines, |loss| loss, true)
        .column(LEADER_AFTER, Loss::leaders)
        .if_known()
        .column(CLIENT_SITE, |loss| word(loss.site))
        .figures(view.columns(Section::Losses), Loss::entry)
        .column(BY_LEADER, |loss| number(chance(std::slice::from_ref(loss)).unwrap_or(ABSENT.to_owned())))
        .if_known()
        .layout(
            "While a site is lost. after: in the last third of that time; outage: nothing was answered then"
                .to_owned(),
        )
}

/// A row for each loss; `None` if there is none.
pub(crate) fn worst(all: &[Sited<'_>]) -> Option<Layout> {
    let lines = losses(all);
    let leaders = BTreeSet::from_iter(all.iter().filter_map(Sited::leader));
    let table = names(&lines, |it| &it.0[0], leaders.len() > 1)
        .titled("longest\nsilence", |it| number(or_absent(it.silence_ns(), nanoseconds)))
        .column(WORST_SITE, |it| word(it.worst().site))
        .column(P50_AFTER, |it| it.worst().entry(&Quantity::of_metric(P50_AFTER)))
        .column(P99_AFTER, |it| it.worst().entry(&Quantity::of_metric(P99_AFTER)))
        .if_known()
        .column(BY_LEADER, |it| number(chance(&it.0).unwrap_or(ABSENT.to_owned())))
        .if_known();
    (!lines.is_empty())
        .then(|| table.layout("The remaining sites. after: in the last third of the loss".to_owned()))
}

/// The system that suffers least from its worst loss, and the widest range that chance has. Each sentence begins with a space.
pub(super) fn sentences(view: &View<'_>) -> String {
    let mut all = Sited::all(view);
    keep_comparable(&mut all, |it| Some(it.row.first));
    let lost = |losses: &[Everywhere<'_>]| {
        BTreeSet::from_iter(losses.iter().map(|it| it.0[0].lost_site().to_owned()))
    };
    let (mut lines, is_one_setting) =
        (losses(&all), all.iter().all(|it| it.setting_without_faults() == all[0].setting_without_faults()));
    let all_lost = lost(&lines);
    lines.retain(|it| it.0[0].row.row.doubt().is_result());
    let systems = lines.chunk_by(|a, b| a.0[0].row.name_without_faults == b.0[0].row.name_without_faults);
    let by_p50 = |a: &&Loss<'_>, b: &&Loss<'_>| a.after_ns().total_cmp(&b.after_ns());
    // A system that was spared a loss, or has no result for it, would win too easily.
    let compared = systems.filter(|losses| is_one_setting && lost(losses) == all_lost);
    let worst =
        Vec::from_iter(compared.filter_map(|losses| losses.iter().map(Everywhere::worst).max_by(by_p50)));
    let best = worst.iter().copied().min_by(by_p50).filter(|it| it.after_ns().is_finite()).map(|it| {
        let (name, time) = (&it.row.name_without_faults, nanoseconds(it.after_ns()));
        let figure = format!("{time} in {} without {}", it.site, it.lost_site());
        match worst.len() {
            1 => format!(" After a loss, the highest p50 of {name} is {figure}."),
            _ => format!(" After a loss, the highest p50 of a site is lowest for {name}: {figure}."),
        }
    });
    let ranges = lines.iter().filter_map(|it| Some((chance_ns(&it.0)?, &it.0[0])));
    let widest = ranges.max_by_key(|(it, _)| (it.max - it.min) as u64).map(|(it, loss)| {
        format!(
            " The next leader is chance: without {}, the distances give the worst site of {} a p50 of {}.",
            loss.lost_site(),
            loss.row.name_without_faults,
            range(it.min, it.max, nanoseconds)
        )
    });
    best.into_iter().chain(widest).collect()
}

fn names<'a, 'b, T>(lines: &'a [T], loss: fn(&T) -> &Loss<'b>, has_leader: bool) -> Table<'a, T> {
    Table::of(lines)
        .column(SYSTEM, |it| word(&loss(it).row.name_without_faults))
        .column(LEADER_SITE, |it| word(loss(it).row.leader().as_deref().unwrap_or(ABSENT)))
        .only_if(has_leader && lines.iter().any(|it| loss(it).row.leader().is_some()))
        .column(LOST_SITE, |it| word(loss(it).lost_site()))
}

/// The expected p50 at the worst of these sites, over all leaders that may follow; `None` if chance changes nothing.
fn chance_ns(at_sites: &[Loss<'_>]) -> Option<Spread> {
    let mut by_leader = BTreeMap::<&str, u64>::new();
    for (leader, ns) in at_sites.iter().flat_map(|it| &it.rounds).flat_map(|it| &it.expected_by_leader_ns) {
        by_leader.entry(leader).and_modify(|worst_ns| *worst_ns = *ns.max(worst_ns)).or_insert(*ns);
    }
    Spread::of(by_leader.into_values().map(|ns| ns as f64)).filter(|it| it.min < it.max)
}

fn chance(at_sites: &[Loss<'_>]) -> Option<String> {
    chance_ns(at_sites).map(|it| range(it.min, it.max, nanoseconds))
}

impl<'a> Everywhere<'a> {
    fn worst(&self) -> &Loss<'a> {
        self.0.iter().max_by(|a, b| a.after_ns().total_cmp(&b.after_ns())).expect("there is a site")
    }

    fn silence_ns(&self) -> Option<f64> {
        let at_site =
            |loss: &Loss<'_>| Spread::of(loss.rounds.iter().filter_map(|it| Some(it.unavailable_ns? as f64)));
        self.0.iter().filter_map(at_site).map(|it| it.median).reduce(f64::max)
    }
}

impl Loss<'_> {
    fn lost_site(&self) -> &str {
        &self.rounds[0].lost_site
    }

    fn outages(&self) -> usize {
        self.rounds.iter().filter(|it| it.after_ns.max.is_none()).count()
    }

    /// The p50 in the last third; endless after an outage.
    fn after_ns(&self) -> f64 {
        let times = self.rounds.iter().filter_map(|it| Some(it.after_ns.p50.or(it.after_ns.max)? as f64));
        Spread::of(times).filter(|_| self.outages() == 0).map_or(f64::INFINITY, |it| it.median)
    }

    fn leaders(&self) -> Entry {
        let none = self.row.leader().map_or(ABSENT, |_| "none");
        let sites =
            BTreeSet::from_iter(self.rounds.iter().map(|it| it.leader_site.as_deref().unwrap_or(none)));
        word(Vec::from_iter(sites).join(" or "))
    }

    fn entry(&self, figure: &Quantity) -> Entry {
        let row = &self.row.row;
        match if figure.metric() == P50_AFTER { self.outages() } else { 0 } {
            0 => bare(&figure.at(Part::Loss(self.site.to_owned(), self.place)), &row.cells),
            outages if outages == row.repeats => number("outage"),
            outages => number(format!("outage in {outages} of {}", row.repeats)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::format::by_site::AtSite;
    use crate::testing::{assert_has, cell_of};
    use crate::{Quantiles, tables::sites};

    /// The site `lost` had the highest mean. The others have these milliseconds afterwards, or none, and twice as many far from the leader.
    fn losing(system: &str, lost: &str, after_ms: [Option<u64>; 3]) -> Cell {
        let at_site = |(site, ms): (&str, Option<u64>)| {
            let ns = ms.map(|ms| ms * 1_000_000);
            let leaders = ["a", "b", "c"].into_iter().filter(|it| *it != lost && system == "raft");
            let loss = SiteLoss {
                lost_site: lost.into(),
                is_lost: site == lost,
                after_ns: Quantiles { p50: ns, max: ns, ..Quantiles::default() },
                expected_by_leader_ns: leaders
                    .filter_map(|it| Some((it.into(), ns? * if it == site { 1 } else { 2 })))
                    .collect(),
                ..SiteLoss::default()
            };
            let mean_ns = if site == lost { Some(u32::MAX.into()) } else { ns };
            AtSite { site: site.into(), mean_ns, losses: vec![loss], ..AtSite::default() }
        };
        let mut cell = cell_of(system, 1, 250.0).named(format!("cell/faults=lose-site:{lost}"));
        let by_site = ["a", "b", "c"].into_iter().zip(after_ms).map(at_site).collect();
        cell.by_site = by_site;
        cell
    }

    #[test]
    fn the_answer_has_the_worst_loss_of_each_system_and_the_range_of_chance() {
        let cells = [
            losing("raft", "a", [None, Some(100), Some(150)]),
            losing("raft", "b", [Some(110), None, Some(120)]),
            losing("abd", "a", [None, Some(10), Some(10)]),
            losing("abd", "b", [Some(10), None, None]),
            losing("epaxos", "a", [None, Some(1), Some(1)]),
        ];
        assert_has(
            &sentences(&View::of(&cells)),
            &[
                "lowest for raft: 150 ms in c without a.",
                "without a, the distances give the worst site of raft a p50 of 200",
            ],
        );
        let mut fatal = cells[..2].to_vec();
        fatal[0].validity = crate::Validity::Invalid;
        assert!(!sentences(&View::of(&fatal)).contains("After a loss"), "{}", sentences(&View::of(&fatal)));
        let all = Sited::all(&View::of(&cells));
        let column =
            |layout: Layout, at: usize| Vec::from_iter(layout.rows.iter().map(|row| row[at].value.clone()));
        assert_eq!(column(worst(&all).unwrap(), 4)[..2], ["10 ms", "outage"]);
        assert_eq!(column(sites::means(&all), 2), ["c", "a", "c", "c", "c"]);
    }
}

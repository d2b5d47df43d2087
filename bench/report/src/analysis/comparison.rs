//! Compares two runs, such as those of two versions, or of two months.
//!
//! A figure of speed is compared twice. Its *absolute* change is what a user sees, but the host may have caused it. Its *relative* change is
//! that of its ratio to a base in the same round, which the host hardly moves. The [rule](super::rule) judges each figure from its own row and
//! from its base alone, so no other system can hide its loss.
//!
//! | module | what it holds |
//! |---|---|
//! | `measured` | the figures of each round of a run |
//! | `base`, `host` | the base of a row; the change of the host, for figures without a base |
//! | `shift`, `figure` | a change with its interval; the part of it that is the system's own, and its outcome |
//! | `tolerances` | which figures decide, with their thresholds and margins |
//! | `parameters`, `omission`, `gaps`, `pauses` | what is not compared or not tested, and why |

pub(crate) mod base;
mod figure;
mod gaps;
mod host;
mod measured;
mod omission;
mod parameters;
mod pauses;
pub(crate) mod shift;
pub(crate) mod tolerances;

pub use self::figure::Figure;
pub(crate) use self::measured::Measured;
pub use self::measured::ROUNDS_MIN;
use self::{
    base::{base, difference},
    figure::{classify, has_other_queue},
    gaps::Lost,
    host::Floors,
    measured::side,
    omission::{Omission, Omissions},
    tolerances::Kind,
};
use crate::analysis::{
    quantity::Quantity,
    ratios::floor_of,
    rule::{Outcome, Widening},
};
use crate::format::network::Network;
use crate::format::{metrics::RECOVERED, origin::Origin, recovery::FORMAT_WITH_BACKLOG};
use crate::{Cell, Run};

/// The differences between two runs.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// Rows and figures that cannot be compared, and why.
    pub left_out: Vec<String>,
    /// All compared figures, in the order of tables.
    pub figures: Vec<Figure>,
    /// What should have been tested and was not, in words.
    pub(crate) gaps: Vec<String>,
    pub(crate) origins: [Origin; 2],
    /// How the methods and the hosts differ, in words.
    pub(crate) conditions: Vec<String>,
    pub(crate) chosen: Widening,
}

impl Comparison {
    /// `Worse` if a figure is, `CannotTell` if a figure or a row is undecided, and otherwise `Passed`.
    pub fn outcome(&self) -> Outcome {
        let gravest = self.figures.iter().filter_map(Figure::outcome).min();
        match gravest {
            Some(Outcome::Worse) => Outcome::Worse,
            Some(Outcome::Better | Outcome::Passed) if self.gaps.is_empty() => Outcome::Passed,
            _ => Outcome::CannotTell,
        }
    }

    /// Number of figures with this outcome.
    pub fn count(&self, outcome: Outcome) -> usize {
        self.figures.iter().filter(|figure| figure.outcome() == Some(outcome)).count()
    }
}

/// Compares the cells that both runs have; the error says why there are none.
pub fn compare(before: &Run, after: &Run) -> Result<Comparison, String> {
    let network = |run: &Run| Network::read(&run.dir).map_err(|error| error.to_string());
    of_stored([(before, network(before)?.as_ref()), (after, network(after)?.as_ref())], Widening::default())
}

/// The same for runs that have no folder, each with its network.
pub fn of_stored(runs: [(&Run, Option<&Network>); 2], chosen: Widening) -> Result<Comparison, String> {
    between(runs.map(|(run, network)| Measured::of(run).on(network)).each_ref(), chosen)
}

pub(crate) fn between(runs: [&Measured<'_>; 2], chosen: Widening) -> Result<Comparison, String> {
    let renamed = runs[0].named_as(runs[1]);
    let runs = [renamed.as_ref().unwrap_or(runs[0]), runs[1]];
    let Collected { mut figures, left_out, lost, among } = Collected::of(runs);
    if figures.is_empty() {
        let is_common = runs[0].cells.iter().any(|cell| runs[1].rounds_of(side(cell)).next().is_some());
        return Err(match is_common {
            true => format!("the runs have no comparable cell: {}", left_out.sentences().join("; ")),
            false => format!(
                "the runs have no common cell: the first has {}, and the second has {}",
                runs[0].contents(),
                runs[1].contents()
            ),
        });
    }
    let (has_only_floors, unchanged) =
        (runs.iter().all(|run| run.has_only_floors()), unchanged_products(runs));
    for figure in &mut figures {
        figure.is_gauge = figure.is_of_floor() && !has_only_floors;
        figure.is_unchanged = unchanged.contains(&&figure.system[..]);
        figure.among = among[usize::from(!figure.is_primary())].max(1);
        figure.chosen = chosen;
    }
    let floors = Floors::of(&figures);
    for figure in figures.iter_mut().filter(|it| !it.is_gauge) {
        figure.host = floors.change(figure);
    }
    Ok(Comparison {
        left_out: left_out.sentences(),
        gaps: gaps::all(runs, &figures, &lost).sentences(),
        figures,
        origins: runs.map(|run| Origin::of(&run.cells)),
        conditions: conditions(runs),
        chosen,
    })
}

/// What two runs have in common, and what they do not.
#[derive(Default)]
struct Collected {
    figures: Vec<Figure>,
    left_out: Omissions,
    lost: Lost,
    /// The numbers of the primary figures and of the secondary ones. They are those of the first run, so that no loss changes them.
    among: [usize; 2],
}

impl Collected {
    fn of(runs: [&Measured<'_>; 2]) -> Self {
        let (mut all, setting) = (Self::default(), base::setting(runs[0]));
        let only_second =
            runs[1].firsts().into_iter().filter(|it| runs[0].rounds_of(side(it)).next().is_none());
        for own in runs[0].firsts().into_iter().chain(only_second) {
            match difference(side(own), runs) {
                Some(reason) => all.left_out.add(reason, side(own)),
                None => all.add(own, setting.as_deref(), runs),
            }
        }
        all
    }

    fn add(&mut self, own: &Cell, setting: Option<&str>, runs: [&Measured<'_>; 2]) {
        let base = base(own, runs[0], setting).filter(|base| difference(*base, runs).is_none());
        let kind = |quantity: &Quantity| classify(own, base, quantity, runs).1;
        let is_primary = |quantity: &Quantity| kind(quantity).is_some_and(|it| it != Kind::Secondary);
        let [mut before, mut after] = runs.map(|run| run.quantities(side(own)));
        for quantities in [&mut before, &mut after] {
            quantities.retain(|it| it.metric() != RECOVERED || !has_other_recovery(runs));
        }
        if before.is_disjoint(&after) {
            return self.left_out.add(gaps::without_figures(side(own), runs), side(own));
        }
        let new = Vec::from_iter(after.difference(&before).filter(|it| kind(it).is_some()).cloned());
        if !new.is_empty() {
            self.left_out.add(Omission::NewFigures(new), side(own));
        }
        let lost =
            Vec::from_iter(before.difference(&after).filter(|it| kind(it) == Some(Kind::Secondary)).cloned());
        if !lost.is_empty() {
            self.left_out.add(Omission::LostFigures(lost), side(own));
        }
        for quantity in before {
            if let Some(kind) = kind(&quantity) {
                self.among[usize::from(kind == Kind::Secondary)] += 1;
            }
            match Figure::of(own, base, quantity.clone(), runs) {
                Some(figure) if quantity.is_tested() || !figure.absolute.is_nothing() => {
                    self.figures.push(figure)
                }
                None if is_primary(&quantity) => {
                    self.lost.entry((own.cell.clone(), own.system.clone())).or_default().push(quantity);
                }
                _ => {}
            }
        }
    }
}

/// The products that have the same version in both runs. Without another system beside them, they are what is measured, and do not count.
fn unchanged_products<'a>(runs: [&'a Measured<'_>; 2]) -> Vec<&'a str> {
    let [before, after] = runs.map(|run| run.manifest);
    let is_under_test =
        |cell: &Cell| cell.system != floor_of(&cell.system) && !before.is_product(&cell.system);
    if !runs[0].cells.iter().any(is_under_test) {
        return Vec::new();
    }
    let same =
        before.versions.iter().filter(|(product, version)| after.versions.get(*product) == Some(version));
    same.map(|(product, _)| &product[..]).collect()
}

/// Whether both runs have faults, and only one has waited for the backlog before it counted a recovery.
fn has_other_recovery(runs: [&Measured<'_>; 2]) -> bool {
    let [before, after] = runs.map(|run| run.manifest.format >= FORMAT_WITH_BACKLOG);
    before != after && runs.iter().all(|run| run.cells.iter().any(|cell| cell.fault_schedule.is_some()))
}

fn conditions(runs: [&Measured<'_>; 2]) -> Vec<String> {
    let mut conditions = Vec::from_iter(changed_method(runs).into_iter().chain(pauses::sentence(runs)));
    if runs[0].firsts().into_iter().any(|own| has_other_queue(own, None, runs)) {
        conditions.push("the queues that saturate has chosen, so its latencies decide nothing".to_owned());
    }
    if has_other_recovery(runs) {
        conditions.push("the meaning of \"recovered\", which is not compared".to_owned());
    }
    let [old, new] = runs.map(Measured::hardware);
    let are_measured = runs.iter().all(|run| Origin::of(&run.cells) == Origin::Measured);
    if are_measured && old.manifest.machine.cores.min(new.manifest.machine.cores) > 0 {
        conditions.extend(new.change(&old));
    }
    conditions
}

/// In words, if only one run has measured a row in turns.
fn changed_method(runs: [&Measured<'_>; 2]) -> Option<String> {
    let differs = |own: &&Cell| {
        runs[0].rounds_of(side(own)).next().is_some_and(|it| it.is_in_turns() != own.is_in_turns())
    };
    let method = match runs[1].firsts().into_iter().find(differs)?.is_in_turns() {
        true => "turns instead of continuous windows",
        false => "continuous windows instead of turns",
    };
    Some(format!("{method}, which alone may change metrics"))
}

#[cfg(test)]
mod tests;

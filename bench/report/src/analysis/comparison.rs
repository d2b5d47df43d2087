//! Compares two runs, such as those of two versions, or of two months.
//!
//! A figure of speed is compared twice. Its *absolute* change is what a user sees, but the host machine may have caused it. Its *relative* change
//! is that of its ratio to a base in the same round, which the host machine hardly moves. The base is the floor. In plans without it, the
//! base is the same system in the cell `default`, or with the first value of an option. Capacities have another base if that of the floor
//! is unknown. A throughput in turns has a second test, against the other systems: see `peers`.
//!
//! A time or a rate has changed if the test for all figures together rejects that the runs are equal, its own interval excludes 0, and the
//! change exceeds the threshold. It has not changed if its interval lies within the threshold. Counts are compared by their values.
//!
//! Under `closed:1` with only reads or only writes and no faults, the counts of a linearizable protocol do not depend on the host machine,
//! so one round decides. Under other loads, operations share messages and syncs, and more so on a slower machine. There a count `differs`
//! if the ranges of four or more rounds do not overlap, which does not decide the exit code.
//!
//! Failures, times that timers make, and figures without a base are held against the change of the run's floors: see `host`. What could
//! not be tested is in `gaps`. A round whose quantile `pauses` have set has no value of it.

mod base;
mod gaps;
mod host;
mod omission;
mod pauses;
mod peers;
pub(crate) mod shift;
mod turns;

use std::collections::{BTreeMap, BTreeSet};

use self::{
    base::{base, changed_parameter, difference, name_of_base, side},
    omission::{Omissions, listed, name},
    shift::Shift,
};
use crate::analysis::{
    bases::base_setting,
    capacity::{Search, capacities},
    objective::Objective,
    quantity::{Nature, Quantity},
    ratios::{FLOOR, Side, floor_of},
    rows::order,
};
use crate::format::network::{Hardware, Network};
use crate::format::{metrics::RECOVERED, origin::Origin, recovery::FORMAT_WITH_BACKLOG};
use crate::{
    Cell, Manifest, Run,
    spread::Spread,
    statistics::{Samples, joint_p, percent},
};

/// Fewest rounds of each run with which a change can be shown.
pub const ROUNDS_MIN: usize = 4;
/// The default threshold. Two runs of the same program have differed by up to this much.
const NOISE: f64 = 0.11;
/// The least threshold for capacities. The rates of a search are about 12 % apart. So the ratio of two capacities can change by one step, which is up
/// to 15.8 % because rates are rounded, although neither system has changed.
const CAPACITY_NOISE: f64 = 0.16;

/// The result for one figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// The figure is worse in the second run.
    Worse,
    /// The figure is better in the second run.
    Better,
    /// No change can be shown.
    None,
}

/// One figure of one system in one cell.
#[derive(Clone, Debug)]
pub struct Figure {
    pub(crate) cell: String,
    pub(crate) system: String,
    pub(crate) quantity: Quantity,
    /// The rule by which it is judged in its row. What is computed follows the nature of its quantity.
    pub(crate) rule: Nature,
    pub(crate) absolute: Shift,
    /// The system or the cell that is its base, and the change of the ratio.
    pub(crate) relative: Option<(String, Shift)>,
    /// Whether it is a count that the host machine does not move.
    pub(crate) is_exact: bool,
    /// The logarithm of the largest absolute change that means nothing.
    pub(crate) threshold: f64,
    /// Whether a floor in any cell of both runs shows how the speed of the host machine changed.
    pub(crate) has_floor: bool,
    /// Whether it is worse by more than any floor, or far worse relative to its base, although that is not shown to be the system's doing.
    pub(crate) is_unexplained: bool,
    /// Whether it changed, whatever the host machine did: relative to its base, by more than the floors, or as a count that is exact or of failures.
    pub change: Change,
}

/// The differences between two runs.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The changes that mean nothing, and why.
    pub noise: Vec<String>,
    /// Cells that cannot be compared, and why.
    pub left_out: Vec<String>,
    /// All compared figures; the changed ones first.
    pub figures: Vec<Figure>,
    pub(crate) scope: Scope,
}

/// What a comparison has found besides its figures.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    pub(crate) origins: [Origin; 2],
    /// How the floor, the products and the hosts differ, in words.
    pub(crate) conditions: Vec<String>,
    /// What should have been tested and was not.
    gaps: Omissions,
}

impl Comparison {
    /// What should have been tested and was not, in words.
    pub(crate) fn gaps(&self) -> Vec<String> {
        self.scope.gaps.sentences()
    }
}

/// A run with one row for each search.
pub(crate) struct Measured<'a> {
    manifest: &'a Manifest,
    network: Option<&'a Network>,
    cells: Vec<Cell>,
    /// The figures of each of these; none for a round that is no result.
    figures: Vec<BTreeMap<Quantity, f64>>,
    /// For each round of a search, the leeway of its capacity. Searches come first.
    leeways: Vec<f64>,
    rounds: BTreeSet<u32>,
    /// The places in `cells` of the rounds of each cell and system.
    rows: BTreeMap<(String, String), Vec<usize>>,
}

impl<'a> Measured<'a> {
    pub(crate) fn of(run: &'a Run) -> Self {
        let capacities = capacities(&run.cells);
        let (mut searches, mut leeways) = (Vec::new(), Vec::new());
        for capacity in &capacities {
            searches
                .extend(capacity.searches.iter().filter_map(|it| Some((capacity.summary(it)?, Some(it)))));
            leeways.resize(searches.len(), capacity.leeway(&run.cells));
        }
        let fixed = run.cells.iter().filter(|it| Objective::of(it).is_none()).map(|it| (it.clone(), None));
        let (figures, cells) =
            searches.into_iter().chain(fixed).map(|(cell, search)| (figures_of(&cell, search), cell)).unzip();
        Self { leeways, ..Self::with(&run.manifest, cells, figures) }
    }

    /// The same on a cluster with this network.
    pub(crate) fn on(self, network: Option<&'a Network>) -> Self {
        Self { network, ..self }
    }

    pub(crate) const fn hardware(&self) -> Hardware<'a> {
        Hardware { manifest: self.manifest, network: self.network }
    }

    fn with(manifest: &'a Manifest, cells: Vec<Cell>, figures: Vec<BTreeMap<Quantity, f64>>) -> Self {
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        for (place, cell) in cells.iter().enumerate() {
            rows.entry((cell.cell.clone(), cell.system.clone())).or_default().push(place);
        }
        Self {
            manifest,
            network: None,
            rounds: cells.iter().map(|cell| cell.round).collect(),
            cells,
            figures,
            leeways: Vec::new(),
            rows,
        }
    }

    /// This run with the names that `other` has for the same rows; `None` if no name differs. The name of a cell changes when its plan gains
    /// a list, or is written as flags.
    fn named_as(&self, other: &Self) -> Option<Self> {
        let lacking = |run: &Self, cell: &Cell| run.rounds_of(side(cell)).next().is_none();
        let (mut own, mut others) = (self.firsts(), other.firsts());
        own.retain(|cell| lacking(other, cell));
        others.retain(|cell| lacking(self, cell));
        let mut cells = None;
        for own in own {
            let is_same =
                |other: &&Cell| other.system == own.system && changed_parameter(own, other).is_none();
            let Some(other) = others.iter().position(is_same).map(|place| others.remove(place)) else {
                continue;
            };
            let cells = cells.get_or_insert_with(|| self.cells.clone());
            for place in &self.rows[&(own.cell.clone(), own.system.clone())] {
                (cells[*place].cell, cells[*place].place) = (other.cell.clone(), other.place.clone());
            }
        }
        let renamed = Self::with(self.manifest, cells?, self.figures.clone()).on(self.network);
        Some(Self { leeways: self.leeways.clone(), ..renamed })
    }

    /// The first round of each cell and system, in the order of tables.
    pub(crate) fn firsts(&self) -> Vec<&Cell> {
        let mut firsts = Vec::from_iter(self.rows.values().map(|places| &self.cells[places[0]]));
        firsts.sort_by_cached_key(|cell| (order(&cell.cell), cell.system != floor_of(&cell.system)));
        firsts
    }

    fn places(&self, side: Side<'_>) -> &[usize] {
        self.rows.get(&(side.cell.to_owned(), side.system.to_owned())).map_or(&[], |places| places)
    }

    fn leeway(&self, side: Side<'_>) -> f64 {
        self.places(side).iter().find_map(|place| self.leeways.get(*place)).copied().unwrap_or(0.0)
    }

    fn rounds_of(&self, side: Side<'_>) -> impl Iterator<Item = &Cell> + Clone {
        self.places(side).iter().map(|place| &self.cells[*place])
    }

    /// The figures that any round of a row has.
    pub(crate) fn quantities(&self, side: Side<'_>) -> BTreeSet<Quantity> {
        self.places(side).iter().flat_map(|place| self.figures[*place].keys().cloned()).collect()
    }

    /// The figure in each round; `None` where the round has no result.
    pub(crate) fn values(&self, side: Side<'_>, quantity: &Quantity) -> Vec<Option<f64>> {
        let places = self.places(side);
        let value = |round: &u32| {
            let mut of_round = places.iter().filter(|place| self.cells[**place].round == *round);
            of_round.find_map(|place| self.figures[*place].get(quantity).copied())
        };
        self.rounds.iter().map(value).collect()
    }

    /// Whether a floor is what is measured, and not the base of another system.
    pub(crate) fn has_only_floors(&self) -> bool {
        self.rows.keys().all(|(_, system)| system == floor_of(system))
    }

    /// Its rows in words.
    fn contents(&self) -> String {
        listed(&Vec::from_iter(self.firsts().into_iter().map(|cell| name(side(cell)))))
    }
}

fn figures_of(cell: &Cell, search: Option<&Search<'_>>) -> BTreeMap<Quantity, f64> {
    if gaps::flaw(cell).is_some() {
        return BTreeMap::new();
    }
    // A capacity with only one known end may be any higher rate.
    let known = Quantity::compared(search.and_then(Search::end).unwrap_or(cell), search.is_some())
        .filter(|it| !it.is_capacity() || cell.offered_per_s.is_some())
        .filter(|it| !it.is_paused(cell));
    let all = known.filter_map(|it| {
        search.map_or_else(|| it.of(cell), |search| it.of_search(search)).map(|value| (it, value))
    });
    all.filter(|(quantity, value)| *value > 0.0 || quantity.nature() != Nature::Speed).collect()
}

/// Compares the cells that both runs have; the error says why there are none.
pub fn compare(before: &Run, after: &Run) -> Result<Comparison, String> {
    within(before, after, None)
}

/// The same with a threshold, as a share.
pub fn within(before: &Run, after: &Run, threshold: Option<f64>) -> Result<Comparison, String> {
    let network = |run: &Run| Network::read(&run.dir).map_err(|error| error.to_string());
    of_stored([(before, network(before)?.as_ref()), (after, network(after)?.as_ref())], threshold)
}

/// The same for runs that have no folder, each with its network.
pub fn of_stored(runs: [(&Run, Option<&Network>); 2], threshold: Option<f64>) -> Result<Comparison, String> {
    between(runs.map(|(run, network)| Measured::of(run).on(network)).each_ref(), threshold)
}

pub(crate) fn between(runs: [&Measured<'_>; 2], threshold: Option<f64>) -> Result<Comparison, String> {
    let renamed = runs[0].named_as(runs[1]);
    let runs = [renamed.as_ref().unwrap_or(runs[0]), runs[1]];
    // The code of a product does not change with this repository. Two versions of it say nothing about the conditions.
    let versions = runs.map(|run| &run.manifest.versions);
    let systems = BTreeSet::from_iter(runs[0].cells.iter().map(|cell| &cell.system[..]));
    let products = systems.into_iter().filter(|system| runs[0].manifest.is_product(system));
    let is_same =
        |product: &&str| versions[0].get(*product).is_some_and(|it| versions[1].get(*product) == Some(it));
    let (mut same, changed): (Vec<&str>, Vec<&str>) = products.partition(is_same);
    // Without another system beside them, products are no controls, but what is measured.
    if runs[0]
        .cells
        .iter()
        .all(|cell| cell.system == floor_of(&cell.system) || runs[0].manifest.is_product(&cell.system))
    {
        same.clear();
    }
    let (mut figures, left_out) = figures(runs, &same, &changed);
    if figures.is_empty() {
        let is_common = runs[0].rows.keys().any(|row| runs[1].rows.contains_key(row));
        return Err(match is_common {
            true => format!("the runs have no comparable cell: {}", left_out.join("; ")),
            false => format!(
                "the runs have no common cell: the first has {}, and the second has {}",
                runs[0].contents(),
                runs[1].contents()
            ),
        });
    }
    let noise = decide(&mut figures, &same, threshold);
    // Where products are controls, their changes set the threshold.
    if same.is_empty() {
        peers::decide(&mut figures, runs);
    }
    host::judge(&mut figures, &same, runs.iter().all(|run| run.has_only_floors()));
    figures.sort_by_key(|figure| figure.change);
    let mut conditions = controls(&figures, &same);
    conditions.extend(changed.iter().map(|product| format!("{product}: its versions differ or are unknown")));
    conditions.extend(turns::changed_method(runs));
    conditions.extend(pauses::sentence(runs));
    conditions.extend(
        has_other_recovery(runs).then(|| "the meaning of \"recovered\", which is not compared".to_owned()),
    );
    let ([old, new], origins) = (runs.map(Measured::hardware), runs.map(|run| Origin::of(&run.cells)));
    let are_measured = origins.iter().all(|origin| *origin == Origin::Measured);
    if are_measured && old.manifest.machine.cores.min(new.manifest.machine.cores) > 0 {
        conditions.extend(new.change(&old));
    }

    let scope = Scope { origins, conditions, gaps: gaps::all(runs, &figures) };
    Ok(Comparison { noise, left_out, figures, scope })
}

/// All figures that can be compared, and the rows that cannot, by reason. A product of another version has no base.
fn figures(runs: [&Measured<'_>; 2], same: &[&str], changed: &[&str]) -> (Vec<Figure>, Vec<String>) {
    let has_floor = runs[0].cells.iter().any(|cell| cell.system == floor_of(&cell.system));
    let setting = if has_floor { None } else { base_setting(runs[0].cells.iter()) };
    let (mut figures, mut left_out) = (Vec::new(), Omissions::default());
    let only_second =
        runs[1].firsts().into_iter().filter(|cell| runs[0].rounds_of(side(cell)).next().is_none());
    for own in runs[0].firsts().into_iter().chain(only_second) {
        let count = figures.len();
        let reason = difference(side(own), runs).or_else(|| {
            let base = base(own, runs, setting.as_deref(), same, changed);
            let mut quantities = runs[0].quantities(side(own));
            quantities.retain(|it| it.metric() != RECOVERED || !has_other_recovery(runs));
            figures.extend(quantities.into_iter().filter_map(|it| Figure::of(own, base, it, runs)));
            (figures.len() == count).then(|| gaps::without_figures(side(own), runs))
        });
        reason.into_iter().for_each(|reason| left_out.add(reason, side(own)));
    }
    (figures, left_out.sentences())
}

/// Whether both runs have faults, and only one has waited for the backlog before it counted a recovery.
fn has_other_recovery(runs: [&Measured<'_>; 2]) -> bool {
    let [before, after] = runs.map(|run| run.manifest.format >= FORMAT_WITH_BACKLOG);
    before != after && runs.iter().all(|run| run.cells.iter().any(|cell| cell.fault_schedule.is_some()))
}

impl Figure {
    fn of(own: &Cell, base: Option<Side<'_>>, quantity: Quantity, runs: [&Measured<'_>; 2]) -> Option<Self> {
        let side = side(own);
        let values: Samples = runs.map(|run| run.values(side, &quantity));
        let mut absolute =
            Shift::of(&values, &quantity).filter(|shift| quantity.is_tested() || !shift.is_nothing())?;
        let mut relative = base.filter(|_| quantity.nature() == Nature::Speed).and_then(|base| {
            let ratio = |(own, base): (&Option<f64>, Option<f64>)| Some((*own)? / base?);
            let ratios = [0, 1]
                .map(|run| values[run].iter().zip(runs[run].values(base, &quantity)).map(ratio).collect());
            let shift =
                turns::shift(runs, [side, base], &quantity).or_else(|| Shift::of(&ratios, &quantity))?;
            Some((name_of_base(side, base).to_owned(), shift))
        });
        if quantity.is_capacity() {
            for shift in relative.iter_mut().map(|(_, shift)| shift).chain([&mut absolute]) {
                let lower = runs[usize::from(shift.value < 0.0)];
                shift.widen(lower.leeway(side));
            }
        }
        // One operation at a time shares nothing, unless a store exchanges its writes in rounds. A mix is drawn by chance, and a program
        // may send messages by a timer.
        let is_unshared = own.load == "closed:1"
            && own.freshness.promise.is_none()
            && own.fault_schedule.is_none()
            && own.read_fraction.fract() == 0.0
            && floor_of(&own.system) == FLOOR;
        Some(Self {
            cell: own.cell.clone(),
            system: own.system.clone(),
            is_exact: quantity.nature() == Nature::Cost && is_unshared,
            rule: quantity.nature_in(own),
            quantity,
            absolute,
            relative,
            threshold: 0.0,
            has_floor: false,
            is_unexplained: false,
            change: Change::None,
        })
    }

    pub(crate) fn is_of_floor(&self) -> bool {
        self.system == floor_of(&self.system)
    }

    /// Whether it is a time or a rate with enough rounds for the test.
    pub(crate) fn is_tested(&self) -> bool {
        self.quantity.is_tested() && self.absolute.p.or(self.deciding().p_of_turns).is_some()
    }

    /// Whether it is one of the times and rates that decide.
    pub(crate) const fn is_primary(&self) -> bool {
        matches!(self.rule, Nature::Speed | Nature::Wait)
    }

    /// The relative change if it has one, otherwise the absolute one.
    pub(crate) fn deciding(&self) -> &Shift {
        self.relative.as_ref().map_or(&self.absolute, |(_, shift)| shift)
    }
}

/// Decides which figures have changed. Returns the thresholds in words.
fn decide(figures: &mut [Figure], products: &[&str], given: Option<f64>) -> Vec<String> {
    let is_product = |figure: &Figure| products.contains(&&figure.system[..]);
    test(figures.iter_mut().filter(|it| it.quantity.is_tested()).map(|it| &mut it.absolute));
    test(figures.iter_mut().filter(|it| !is_product(it)).filter_map(|it| Some(&mut it.relative.as_mut()?.1)));
    // Four rounds are all worse than four others once in 70 figures. Failures have a test of their own, so that they hide no time.
    let failures = figures.iter_mut().filter(|it| it.quantity.nature() == Nature::Failure);
    test(failures.map(|it| &mut it.absolute));
    let range = |threshold: f64| format!("{} to {}", percent(-threshold), percent(threshold));
    let usual = given.unwrap_or(NOISE).ln_1p();
    let reason = if given.is_some() { "" } else { ", by which runs of one program have differed" };
    let mut noise = vec![format!("{}{reason}", range(usual))];
    for figure in figures.iter_mut().filter(|it| !it.quantity.is_tested()) {
        figure.threshold = usual;
        figure.absolute.decide_by_ranges(
            &figure.quantity,
            usual,
            figure.is_exact || figure.quantity.is_single(),
        );
        figure.change = if figure.is_exact { figure.absolute.finding.change() } else { Change::None };
    }
    for quantity in
        BTreeSet::from_iter(figures.iter().map(|it| it.quantity.clone()).filter(Quantity::is_tested))
    {
        let least = if quantity.is_capacity() { usual.max(CAPACITY_NOISE.ln_1p()) } else { usual };
        // A product has not changed, so its largest change is noise of these two runs, or a change of the base.
        let of_products = figures.iter().filter(|it| it.quantity == quantity && is_product(it));
        let of_products = of_products.filter_map(|it| Some((it, it.relative.as_ref()?)));
        let largest = of_products.max_by(|(_, a), (_, b)| a.1.value.abs().total_cmp(&b.1.value.abs()));
        let largest = largest.filter(|(_, (_, shift))| shift.value.abs() > least);
        let relative = largest.map_or(least, |(_, (_, shift))| shift.value.abs());
        let reason = largest.map(|(Figure { system, cell, .. }, (base, shift))| {
            format!(
                "because the same {system} changed by {} relative to {base} in {cell}",
                percent(shift.value)
            )
        });
        let reason = reason.or_else(|| (least > usual).then(|| "because a search has steps".to_owned()));
        noise.extend(reason.map(|reason| format!("for {} {}, {reason}", quantity.name(), range(relative))));
        for figure in figures.iter_mut().filter(|figure| figure.quantity == quantity) {
            figure.threshold = least;
            figure.absolute.decide(&quantity, least);
            let is_primary = figure.is_primary();
            if let Some((_, shift)) = &mut figure.relative {
                shift.decide(&quantity, relative);
                figure.change = if is_primary { shift.finding.change() } else { Change::None };
            }
        }
    }
    noise
}

/// Tests together those of these shifts that have enough rounds. Those of turns get Bonferroni's correction instead.
fn test<'a>(shifts: impl Iterator<Item = &'a mut Shift>) {
    let (of_turns, shifts): (Vec<_>, Vec<_>) =
        shifts.filter(|it| it.estimate.is_some()).partition(|it| it.p_of_turns.is_some());
    let count = (of_turns.len() + shifts.len()) as f64;
    of_turns.into_iter().for_each(|it| it.p = it.p_of_turns.map(|p| (p * count).min(1.0)));
    let p = joint_p(&Vec::from_iter(shifts.iter().map(|shift| shift.samples.clone())));
    shifts.into_iter().zip(p).for_each(|(shift, p)| shift.p = Some(p));
}

/// How much the floors and the products differ between the runs, as the median over their cells.
fn controls(figures: &[Figure], products: &[&str]) -> Vec<String> {
    let mut changes: BTreeMap<(bool, &str), BTreeMap<Quantity, Vec<f64>>> = BTreeMap::new();
    let has_others = figures.iter().any(|figure| figure.system != figures[0].system);
    for Figure { system, quantity, absolute, .. } in
        figures.iter().filter(|it| has_others && it.quantity.nature() == Nature::Speed)
    {
        let is_product = products.contains(&&system[..]);
        if is_product || system == floor_of(system) {
            changes
                .entry((is_product, system))
                .or_default()
                .entry(quantity.clone())
                .or_default()
                .push(absolute.value);
        }
    }
    let of_quantity = |(quantity, values): (Quantity, Vec<f64>)| {
        Some(format!("{} {}", quantity.name(), percent(Spread::of(values.into_iter())?.median)))
    };
    let of_system = |((_, system), changes): ((bool, &str), BTreeMap<_, _>)| {
        format!("{system}: {}", Vec::from_iter(changes.into_iter().filter_map(of_quantity)).join(", "))
    };
    changes.into_iter().map(of_system).collect()
}

#[cfg(test)]
mod tests;

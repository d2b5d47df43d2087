//! The rows of a run's short table: one for each system and setting, with the results of all its loads, and its ratio to a base.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{
    bases::DEFAULT,
    capacity::Capacity,
    doubt::Doubt,
    objective::Objective,
    order::words,
    ratios::{Compared, floor_of},
    rows::Row,
};
use crate::format::place::{LOAD, SEARCH_PREFIX};
use crate::{Cell, Place, Verdict};

/// The system with which several replicated ones are compared. It is less noisy than the unreplicated server.
pub(crate) const USUAL_BASE: &str = "raft";

/// One system with one setting.
pub(crate) struct Configuration<'a> {
    /// One of its rows, for the parameters.
    pub(crate) first: &'a Cell,
    /// Without the load.
    pub(crate) place: Place,
    /// `None` if all configurations have the same loads.
    pub(crate) load: Option<String>,
    pub(crate) closed: Option<Row<'a>>,
    pub(crate) open: Option<Row<'a>>,
    pub(crate) capacity: Option<Capacity<'a>>,
    pub(crate) ratio: Relation,
}

/// What a configuration has in the column of ratios.
pub(crate) enum Relation {
    None,
    /// Others are compared with it.
    Base,
    /// Of the throughput of its closed loop, or else of the p50 of its open one.
    Compared(Box<Compared>),
}

/// With what configurations are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Base<'a> {
    /// This system, with the same setting.
    System(&'a str),
    /// The same system in the cell `default`.
    Default,
    /// The same system with its first setting.
    FirstSetting,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Closed,
    Open,
    Search,
}

/// The configurations of a run without faults, in the order of the table, and their base.
pub(crate) fn configurations<'a>(view: &View<'a>) -> (Vec<Configuration<'a>>, Base<'a>) {
    let mut all = joined(singles(view)).unwrap_or_else(|| singles(view));
    let base = base(view);
    all.sort_by(|a, b| a.standing().cmp(&b.standing()).then(b.merit().total_cmp(&a.merit())));
    // These sorts are stable, so the last one decides first.
    let setting = |it: &Configuration<'_>| (it.place.cell != DEFAULT, it.first.order_at(&it.place));
    let position =
        |load: &str| view.cells().filter(|it| it.load == load).find_map(|it| it.positions.get(LOAD));
    let load = |it: &Configuration<'_>| {
        it.load.as_deref().map(|load| (position(load).or(it.first.positions.get(LOAD)).copied(), words(load)))
    };
    match base {
        Base::System(_) => all.sort_by_cached_key(|it| (setting(it), load(it))),
        _ => all.sort_by_cached_key(|it| (!it.is_floor(), it.first.system.clone(), load(it), setting(it))),
    }
    for own in 0..all.len() {
        let Some(other) = all.iter().position(|it| all[own].has_base(it, base)) else { continue };
        if let Some(compared) = all[own].compared_with(&all[other], view).filter(|_| other != own) {
            all[own].ratio = Relation::Compared(Box::new(compared));
            all[other].ratio = Relation::Base;
        }
    }
    (all, base)
}

/// A configuration for each load.
fn singles<'a>(view: &View<'a>) -> Vec<Configuration<'a>> {
    let single = |first, place: &Place, load: String| Configuration {
        first,
        place: place.without(LOAD),
        load: Some(load),
        closed: None,
        open: None,
        capacity: None,
        ratio: Relation::None,
    };
    let mut all = Vec::new();
    for line in view.fixed().iter().cloned() {
        let mut own = single(line.first, &line.first.place, line.first.load.clone());
        if line.first.is_closed_loop() {
            own.closed = Some(line);
        } else {
            own.open = Some(line);
        }
        all.push(own);
    }
    for capacity in view.capacities().iter().cloned() {
        let is_own = |it: &&Cell| {
            it.system == capacity.system
                && Objective::of(it).is_some()
                && it.series().as_ref() == Some(&capacity.cell)
        };
        if let Some(first) = view.cells().find(is_own) {
            let own = single(first, &capacity.place, format!("{SEARCH_PREFIX}{}", capacity.objective));
            all.push(Configuration { capacity: Some(capacity), ..own });
        }
    }
    all
}

/// One configuration for the loads of each system and setting. `None` if there are several loads of one kind, or one lacks a kind.
/// Beside capacities, only the rate that most systems share counts.
fn joined(mut singles: Vec<Configuration<'_>>) -> Option<Vec<Configuration<'_>>> {
    if singles.iter().any(|it| it.kind() == Kind::Search) {
        let open = || singles.iter().filter(|it| it.kind() == Kind::Open);
        let rarity = |own: &&Configuration<'_>| {
            (open().filter(|it| it.load != own.load).count(), own.first.offered_per_s.map(|it| it as u64))
        };
        let common = open().min_by_key(rarity).and_then(|it| it.load.clone());
        singles.retain(|it| it.kind() != Kind::Open || it.load == common);
    }
    let kinds = BTreeSet::from_iter(singles.iter().map(Configuration::kind)).len();
    if BTreeSet::from_iter(singles.iter().map(|it| &it.load)).len() > kinds {
        return None;
    }
    // A plan may have a cell for each kind of load, which differ in nothing else.
    let has_cell_for_each_kind =
        BTreeSet::from_iter(singles.iter().map(|it| (it.kind(), &it.place.cell))).len() == kinds;
    let agree = |a: &Configuration<'_>, b: &Configuration<'_>| {
        (&a.first.system, &a.place.varied) != (&b.first.system, &b.place.varied)
            || a.first.differs_only_in_load(b.first)
    };
    let has_one_setting =
        has_cell_for_each_kind && singles.iter().all(|a| singles.iter().all(|b| agree(a, b)));
    let mut all = BTreeMap::<_, Configuration<'_>>::new();
    for mut single in singles {
        if has_one_setting {
            single.place.cell.clear();
        }
        let key = (single.place.name(""), &single.first.system);
        let known = all.remove(&key);
        let (closed, open, capacity) = known.map(|it| (it.closed, it.open, it.capacity)).unwrap_or_default();
        let (closed, open, capacity) =
            (closed.or(single.closed), open.or(single.open), capacity.or(single.capacity));
        all.insert(key, Configuration { load: None, closed, open, capacity, ..single });
    }
    let is_complete =
        |it: &Configuration<'_>| it.lines().count() + usize::from(it.capacity.is_some()) == kinds;
    all.values().all(is_complete).then(|| all.into_values().collect())
}

fn base<'a>(view: &View<'a>) -> Base<'a> {
    let systems = BTreeSet::from_iter(view.cells().map(|cell| &cell.system[..]));
    if view.cells().any(|cell| cell.place.cell == DEFAULT) && view.cells().any(|it| it.place.cell != DEFAULT)
    {
        return Base::Default;
    }
    let with_options = view.cells().filter(|it| it.place.systems_with_options().next().is_some());
    let sweeping = BTreeSet::from_iter(with_options.map(|it| it.place.cell.clone()));
    if systems.len() < 2 || view.cells().all(|it| sweeping.contains(&it.place.cell)) {
        return Base::FirstSetting;
    }
    let floor = systems.iter().find(|system| **system == floor_of(system));
    let usual = systems.get(USUAL_BASE);
    let preferred = if systems.len() > 2 { usual.or(floor) } else { floor.or(usual) };
    preferred.or(systems.first()).map_or(Base::FirstSetting, |system| Base::System(system))
}

impl<'a> Configuration<'a> {
    /// The first of its kinds.
    const fn kind(&self) -> Kind {
        match (&self.closed, &self.open) {
            (Some(_), _) => Kind::Closed,
            (_, Some(_)) => Kind::Open,
            _ => Kind::Search,
        }
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = &Row<'a>> {
        self.closed.iter().chain(&self.open)
    }

    /// The line whose latencies mean something. Under `saturate`, they follow the queue that the run has chosen.
    pub(crate) fn timed(&self) -> Option<&Row<'a>> {
        self.open.as_ref().or(self.closed.as_ref().filter(|it| !it.first.is_saturating()))
    }

    pub(crate) fn verdict(&self) -> Verdict {
        let is_violated = self.capacity.as_ref().is_some_and(Capacity::is_violated);
        let of_search = self.capacity.as_ref().map(|it| it.passed().unwrap_or(self.first).verdict);
        let verdicts = self.lines().map(|it| it.verdict).chain(of_search);
        verdicts.chain(is_violated.then_some(Verdict::Violated)).max().unwrap_or(self.first.verdict)
    }

    /// The steps of a search may overload a system on purpose, and raise none.
    pub(crate) fn doubt(&self) -> Doubt {
        Doubt::beside_verdict(self.lines().map(|it| it.validity).max().unwrap_or(crate::Validity::Valid))
    }

    fn is_floor(&self) -> bool {
        self.first.system == floor_of(&self.first.system)
    }

    /// The baseline comes first, and a weaker guarantee last.
    fn standing(&self) -> (bool, bool) {
        (self.first.freshness.promise.is_some(), !self.is_floor())
    }

    /// Higher is better.
    fn merit(&self) -> f64 {
        let throughput =
            self.closed.as_ref().and_then(|it| it.range(Quantity::THROUGHPUT)).map(|it| it.median);
        let capacity = self.capacity.as_ref().and_then(Capacity::per_s);
        let p50 = self.open.as_ref().and_then(Row::ranked_p50).map(|it| -it.median);
        throughput.or(capacity).or(p50).unwrap_or(f64::MIN)
    }

    fn has_base(&self, other: &Self, base: Base<'_>) -> bool {
        let is_own_system = other.first.system == self.first.system;
        let has_same_mix = other.first.read_fraction == self.first.read_fraction;
        // A parameter that only one of the two has, such as an option of its system, tells nothing apart.
        let has_same_values = other
            .place
            .varied
            .iter()
            .all(|(key, value)| self.place.varied.get(key).is_none_or(|it| it == value));
        let is_same_cell = other.place.cell == self.place.cell;
        let suits = match base {
            Base::System(system) => other.first.system == system && is_same_cell && has_same_values,
            Base::Default => is_own_system && other.place.cell == DEFAULT && has_same_mix && has_same_values,
            Base::FirstSetting => is_own_system && (has_same_mix || is_same_cell),
        };
        suits && other.load == self.load && other.kind() == self.kind()
    }

    /// Capacities have intervals of their own instead.
    fn compared_with(&self, base: &Self, view: &View<'_>) -> Option<Compared> {
        let compared = match (&self.closed, &self.open) {
            (Some(own), _) => view.compared(own, base.closed.as_ref()?, Quantity::THROUGHPUT),
            (_, Some(own)) => view.compared(own, base.open.as_ref()?, Quantity::P50),
            _ => None,
        };
        compared.filter(|it| it.value().is_some())
    }
}

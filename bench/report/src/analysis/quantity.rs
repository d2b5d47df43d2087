//! The figures of a row that `--slo` bounds, `compare` and `trend` compare, and `table.csv` exports. Each is one line of the [`list`].

mod definition;
#[rustfmt::skip]
mod list;

pub(crate) use self::definition::Nature;
pub use self::definition::{Better, Round};
use self::definition::{Definition, Source};
use self::list::{COUNTER, LIST};
use crate::analysis::objective::Objective;
use crate::format::{
    metrics::{Unit, VISIBLE, VISIBLE_P99},
    numbers::nanoseconds,
};
use crate::{Cell, Quantiles, spread::Spread};

/// A figure of a row. Figures are ordered as in the list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quantity(Key);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// A place in the list. A figure of faults is that of the worst fault, unless the place of one is given.
    Listed { place: usize, fault: Option<usize> },
    /// A counter that a protocol declares.
    Counter(String),
}

impl Quantity {
    /// All but the counters of protocols.
    pub fn listed() -> impl Iterator<Item = Self> {
        (0..LIST.len()).map(|place| Self(Key::Listed { place, fault: None }))
    }

    /// The figure with this name or this id.
    pub fn named(text: &str) -> Option<Self> {
        let by = |name_of: fn(&Self) -> String| qlab_input::name(text, Self::listed(), name_of);
        let counter = text.strip_prefix(COUNTER.id).filter(|name| !name.is_empty());
        counter
            .map(|name| Self(Key::Counter(name.to_owned())))
            .or_else(|| by(Self::name))
            .or_else(|| by(Self::id))
    }

    pub(crate) fn counters(cell: &Cell) -> impl Iterator<Item = Self> {
        cell.own_counters().map(|(key, _)| Self(Key::Counter(key.clone())))
    }

    /// The figures by which this row is compared with another run. Each of several faults has its own, so that the worst hides no other.
    pub(crate) fn compared(cell: &Cell) -> Vec<Self> {
        if Objective::of(cell).is_some() {
            return Self::listed().filter(Self::is_capacity).collect();
        }
        let mut all = Vec::new();
        for (place, definition) in LIST.iter().enumerate().filter(|(_, it)| (it.is_compared)(cell)) {
            let of = |fault| Self(Key::Listed { place, fault });
            match (definition.source, cell.faults.len()) {
                (Source::Fault(..), _) if cell.fault_schedule.is_none() => {}
                (Source::Fault(..), faults @ 2..) => all.extend((0..faults).map(Some).map(of)),
                _ => all.push(of(None)),
            }
        }
        all.into_iter().chain(Self::counters(cell)).collect()
    }

    /// Its value in one round; `None` if it was not measured.
    pub fn of(&self, round: &Round<'_>) -> Option<f64> {
        let cell = round.cell;
        let chosen = match &self.0 {
            Key::Counter(name) => return cell.counters.get(name).map(|count| *count as f64),
            Key::Listed { fault, .. } => *fault,
        };
        let value = match self.definition().source {
            Source::Capacity => Objective::of(cell).and(cell.offered_per_s),
            Source::Real(read) => read(round),
            Source::Whole(read) | Source::Total(read) => read(round).map(|value| value as f64),
            Source::Share(read) => read(round).map(|(part, whole)| part as f64 / whole as f64),
            Source::Quantile(read, per_mille) => quantile(&read(round), per_mille).map(|ns| ns as f64),
            Source::Fault(applies, read) => {
                let faults = cell
                    .faults
                    .iter()
                    .enumerate()
                    .filter(|(at, it)| chosen.is_none_or(|place| place == *at) && applies(it));
                let values = faults.map(|(at, it)| it.at_ns.and(read(cell, at)));
                let worst = if self.better() == Better::More { f64::min } else { f64::max };
                values.collect::<Option<Vec<u64>>>()?.into_iter().map(|value| value as f64).reduce(worst)
            }
        };
        value.filter(|value| value.is_finite())
    }

    /// Its value in all rounds that have it: the sum of a total, the share of all events, and otherwise the median.
    pub(crate) fn joined(&self, rounds: &[Round<'_>]) -> Option<f64> {
        let values = rounds.iter().filter_map(|round| self.of(round));
        match self.definition().source {
            Source::Total(_) => values.reduce(|sum, value| sum + value),
            Source::Share(read) => {
                let add = |sums: (f64, f64), (part, whole)| (sums.0 + part as f64, sums.1 + whole as f64);
                let (part, whole) = rounds.iter().filter_map(read).fold((0.0, 0.0), add);
                (whole > 0.0).then(|| part / whole)
            }
            _ => Spread::of(values).map(|spread| spread.median),
        }
    }

    /// The largest sample, if it is a quantile.
    pub fn longest(&self, round: &Round<'_>) -> Option<f64> {
        let Source::Quantile(read, _) = self.definition().source else { return None };
        read(round).max.map(|ns| ns as f64)
    }

    /// If it is a latency, the share of a row's operations that may fail without making it endless.
    pub fn failed_share_max(&self) -> Option<f64> {
        match self.definition().source {
            Source::Quantile(_, per_mille) => Some((1_000 - per_mille) as f64 / 1_000.0),
            _ => self.definition().is_latency.then_some(0.0),
        }
    }

    /// Whether it is an effect of faults.
    pub fn is_of_faults(&self) -> bool {
        matches!(self.definition().source, Source::Fault(..))
    }

    /// Why a round has no value, in words.
    pub fn absence(&self, round: &Round<'_>) -> &'static str {
        match self.definition().source {
            Source::Fault(..) if round.cell.faults.is_empty() => {
                "nothing was measured, because the row has no fault"
            }
            Source::Fault(..) if round.unrecovered_faults() > 0 => "the system did not recover from a fault",
            _ => "nothing was measured",
        }
    }

    /// Its name in comparisons and in `--slo`.
    pub fn name(&self) -> String {
        let name = self.definition().name;
        match &self.0 {
            Key::Listed { fault: None, .. } => name.to_owned(),
            Key::Listed { fault: Some(place), .. } => format!("{name} (fault {})", place + 1),
            Key::Counter(counter) => format!("{name}{counter}"),
        }
    }

    /// Its name in JSON and CSV, with its unit.
    pub fn id(&self) -> String {
        let id = self.definition().id;
        match &self.0 {
            Key::Listed { fault: None, .. } => id.to_owned(),
            Key::Listed { fault: Some(place), .. } => format!("{id}.{}", place + 1),
            Key::Counter(counter) => format!("{id}{counter}"),
        }
    }

    /// The unit of its values.
    pub fn unit(&self) -> Unit {
        self.definition().metric.unit
    }

    /// What it is, in words.
    pub fn meaning(&self) -> &'static str {
        self.definition().metric.meaning
    }

    /// Which values are the better ones.
    pub fn better(&self) -> Better {
        self.definition().better
    }

    /// Writes a value in short form.
    pub fn form(&self) -> fn(f64) -> String {
        match self.unit() {
            Unit::Microseconds => |us| nanoseconds(1e3 * us),
            unit => unit.form(),
        }
    }

    /// Whether it is a time until writes are visible.
    pub fn is_visibility(&self) -> bool {
        [VISIBLE, VISIBLE_P99].contains(&self.definition().metric)
    }

    /// Whether it is the result of a search.
    pub fn is_capacity(&self) -> bool {
        matches!(self.definition().source, Source::Capacity)
    }

    /// The name of the rule by which it is compared.
    pub fn rule(&self) -> &'static str {
        self.nature().name()
    }

    pub(crate) fn nature(&self) -> Nature {
        self.definition().nature
    }

    /// A difference up to this one means nothing, whatever its ratio.
    pub(crate) fn slack(&self) -> f64 {
        self.definition().slack
    }

    /// Whether it takes part in the test of all times and rates together.
    pub(crate) fn is_tested(&self) -> bool {
        matches!(self.nature(), Nature::Speed | Nature::Wait)
    }

    /// Whether this figure of a floor shows the speed of the host machine, and not its stalls.
    pub(crate) fn is_typical(&self) -> bool {
        self.nature() == Nature::Speed && !matches!(self.definition().source, Source::Quantile(_, 501..))
    }

    /// A change, with the sign that makes it positive if it is for the worse.
    pub(crate) fn loss(&self, change: f64) -> f64 {
        if self.better() == Better::More { -change } else { change }
    }

    fn definition(&self) -> &'static Definition {
        match self.0 {
            Key::Listed { place, .. } => &LIST[place],
            Key::Counter(_) => &COUNTER,
        }
    }
}

fn quantile(quantiles: &Quantiles, per_mille: u64) -> Option<u64> {
    let mut all = quantiles.with_shares().into_iter().chain([(1_000, quantiles.max)]);
    all.find(|(share, _)| *share == per_mille)?.1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::FaultEffect;
    use crate::format::{columns, metrics};
    use crate::testing::{any_cell, cell, fault};

    #[test]
    fn a_name_and_an_id_belong_to_one_figure() {
        for quantity in Quantity::listed() {
            for name in [quantity.name(), quantity.id()] {
                assert_eq!(Quantity::named(&name).as_ref(), Some(&quantity), "{name}");
            }
        }
    }

    #[test]
    fn every_measured_number_that_a_table_shows_of_a_row_is_listed() {
        let parameters = "replicas value_bytes read_fraction keys connections offered_per_s struck_at";
        let of_several_rows = "rank first_capacity overload drained change noise";
        let of_campaigns = "simulations faults_effective simulated_hours operations_judged broken";
        let others = [parameters, of_several_rows, of_campaigns].join(" ");
        let shown = metrics::all().filter(|it| !it.heading.is_empty() && it.unit != Unit::Text);
        for metric in
            shown.filter(|it| !it.id.contains("expected") && !others.split(' ').any(|id| id == it.id))
        {
            assert!(LIST.iter().any(|it| it.metric.path().eq(metric.path())), "{metric:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn a_figure_with_the_name_of_a_stored_column_has_its_value(cell in any_cell()) {
            let (json, round) = (cell.to_json(), Round::of(&cell));
            for column in columns::fixed() {
                let Some(quantity) = Quantity::listed().find(|it| it.definition().id == column.name) else { continue };
                let stored = column.path.iter().fold(&json, |at, step| &at[step]);
                prop_assert_eq!(quantity.of(&round), stored.as_f64(), "{}", column.name);
            }
        }
    }

    #[test]
    fn a_figure_of_faults_is_that_of_the_worst_and_needs_them_all() {
        let with = |second: FaultEffect| {
            let cell = Cell { faults: vec![fault(), second], ..cell() };
            ["unavailable", "recovered", "unrecovered"].map(|it| Quantity::named(it)?.of(&Round::of(&cell)))
        };
        let longer = FaultEffect { unavailable_ns: Some(900_000_000), ..fault() };
        assert_eq!(with(longer), [Some(900e6), Some(298e6), Some(0.0)]);
        assert_eq!(with(FaultEffect { recovered_ns: None, ..fault() }), [Some(231e6), None, Some(1.0)]);
        assert_eq!(with(FaultEffect::default()), [None; 3]);
    }
}

//! The figures of a row. Each is one line of the `list`, from which tables, exports, `--slo`, `compare` and `trend` take it.

mod bounds;
mod definition;
mod derived;
#[rustfmt::skip]
mod list;

mod source;

pub use self::definition::Better;
pub(crate) use self::definition::{Join, Nature, Section};
pub(crate) use self::list::divided;
pub(crate) use self::source::Part;
use self::{definition::Definition, list::LIST, source::Source};
use crate::analysis::capacity::{Capacity, Search};
use crate::format::{
    latencies::Times,
    metrics::{CPU, Metric, Unit},
    numbers::{Z_95, nanoseconds, wilson},
    pauses::has_set,
};
use crate::{Cell, Quantiles, spread::Spread};

/// A figure of a row. Figures are ordered as in the list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quantity {
    place: usize,
    /// Without one, a figure that has parts is that of the worst.
    part: Option<Part>,
}

#[expect(missing_docs, reason = "the list states the meanings")]
impl Quantity {
    pub const THROUGHPUT: &Self = &Self::with_id("throughput_per_s");
    pub const P50: &Self = &Self::with_id("response_p50_ns");
    pub(crate) const P90: &Self = &Self::with_id("response_p90_ns");
    pub const P99: &Self = &Self::with_id("response_p99_ns");
    pub(crate) const P999: &Self = &Self::with_id("response_p999_ns");
    pub const MAX: &Self = &Self::with_id("response_max_ns");
    pub const CPU: &Self = &Self::with_id("cpu_us_per_op");
    pub const FSYNCS: &Self = &Self::with_id("fsyncs_per_op");
    pub const MESSAGES: &Self = &Self::with_id("messages_per_op");
    pub(crate) const CAPACITY: &Self = &Self::with_id("capacity_per_s");
}

impl Quantity {
    /// An id that is not in the list fails the build.
    const fn with_id(id: &str) -> Self {
        let mut place = 0;
        while !LIST[place].id.eq_ignore_ascii_case(id) {
            place += 1;
        }
        Self { place, part: None }
    }

    /// All, without parts.
    pub fn listed() -> impl Iterator<Item = Self> {
        (0..LIST.len()).map(|place| Self { place, part: None })
    }

    /// The figure with this name or this id, which a dot and a part may follow.
    pub fn named(text: &str) -> Option<Self> {
        let whole = |text| {
            let by = |name_of: fn(&Self) -> String| qlab_input::name(text, Self::listed(), name_of);
            by(Self::name).or_else(|| by(Self::id))
        };
        whole(text).filter(|it| !it.is_of_counters()).or_else(|| {
            let (name, part) = text.split_once('.')?;
            whole(name).and_then(|it| Some(it.at(it.source().part(part)?)))
        })
    }

    /// The first figure of a metric, under any of its headings. Panics if there is none.
    pub(crate) fn of_metric(metric: Metric) -> Self {
        let place =
            LIST.iter().position(|it| it.metric.id == metric.id && it.metric.path().eq(metric.path()));
        Self { place: place.expect("tables show only listed metrics"), part: None }
    }

    /// The figures of a table of these rows.
    pub(crate) fn columns(section: Section, cells: &[&Cell]) -> impl Iterator<Item = Self> {
        let is_wanted = move |it: &Definition| {
            it.tables.contains(&section) && cells.iter().any(|cell| (it.has_column)(cell))
        };
        Self::listed().filter(move |it| is_wanted(it.definition()))
    }

    /// The same figure of one part.
    pub(crate) const fn at(&self, part: Part) -> Self {
        Self { place: self.place, part: Some(part) }
    }

    /// The figure of each part if there are several, so that the worst hides no other. Otherwise the figure itself.
    pub(crate) fn each(&self, round: &Cell) -> Vec<Self> {
        match self.source().parts(round) {
            parts if parts.len() < 2 && !self.is_of_counters() => vec![self.clone()],
            parts => parts.into_iter().map(|(part, _)| self.at(part)).collect(),
        }
    }

    /// The figures by which a row is compared with another run. Searches end at different rates, so they have only their own figures, and what was used at the capacity.
    pub(crate) fn compared(round: &Cell, is_of_search: bool) -> impl Iterator<Item = Self> {
        let applies = move |it: &Self| {
            (it.definition().is_compared)(round)
                && (it.is_of_search() == is_of_search
                    || matches!(it.definition().tables, [Section::Server | Section::Usage]))
                && (round.fault_schedule.is_some() || !it.is_of_faults())
        };
        Self::listed().filter(applies).flat_map(|it| it.each(round))
    }

    /// Its value in one round; `None` if it was not measured.
    pub fn of(&self, round: &Cell) -> Option<f64> {
        let worst = || {
            let parts = self.source().parts(round).into_iter();
            let chosen = parts.filter(|(part, _)| self.part.as_ref().is_none_or(|own| own == part));
            let values = chosen.map(|(_, value)| value).collect::<Option<Vec<f64>>>()?;
            values.into_iter().reduce(if self.better() == Better::More { f64::min } else { f64::max })
        };
        self.source().value(round).or_else(worst).filter(|value| value.is_finite())
    }

    /// Its value in one search: its own, or that of the measurement with which the search ended.
    pub(crate) fn of_search(&self, search: &Search<'_>) -> Option<f64> {
        let end = search.end()?;
        let value = match self.source() {
            Source::Searched(read) => read(search),
            Source::Overload(read) => search.overload.and_then(|(cell, it)| read(search, cell, it)),
            _ => self.of(end),
        };
        value.filter(|value| value.is_finite())
    }

    /// Whether it is a quantile that pauses of a host machine have set in this round. It is then no result of the system, whose own
    /// value is lower.
    pub fn is_paused(&self, round: &Cell) -> bool {
        let added_ns = self.added_by_pauses_ns(round);
        added_ns.is_some() && self.of(round).is_some_and(|ns| has_set(added_ns, ns))
    }

    /// A quantile of some operations gets what pauses add to the same quantile of all.
    pub(crate) fn added_by_pauses_ns(&self, round: &Cell) -> Option<u64> {
        round.pauses.added_ns(self.source().per_mille().or(self.definition().per_mille)?)
    }

    /// Its value in one round, if a ratio of it means something.
    pub fn comparable(&self, round: &Cell) -> Option<f64> {
        self.independent(round).filter(|_| !self.is_paused(round))
    }

    /// Its value in one round, unless that follows from the load. A closed loop has no latency of its own: by Little's law, it follows from
    /// the throughput. The throughput of an open loop is that of the load. A row that summarises a search offers its capacity.
    pub(crate) fn independent(&self, round: &Cell) -> Option<f64> {
        if self == Self::CAPACITY {
            return round.offered_per_s;
        }
        let is_own = self.is_shown(round) && (self != Self::THROUGHPUT || round.is_closed_loop());
        if is_own { self.of(round) } else { None }
    }

    /// Its value in all rounds that have it, as tables show it.
    pub fn joined(&self, rounds: &[&Cell]) -> Option<f64> {
        let values = rounds.iter().filter_map(|round| self.of(round));
        match (self.join(), self.events(rounds)) {
            (_, Some((events, trials))) => Some(events as f64 / trials as f64),
            (Join::Total, _) => values.reduce(|sum, value| sum + value),
            (Join::Middle, _) => self.of(middle_round(rounds)?),
            (Join::Median | Join::Geometric, _) => self.typical(&Vec::from_iter(values)),
        }
    }

    /// The median of the values of its rounds, or the geometric mean of those of a capacity.
    pub(crate) fn typical(&self, values: &[f64]) -> Option<f64> {
        if self.join() == Join::Geometric {
            return Some((values.iter().map(|it| it.ln()).reduce(|a, b| a + b)? / values.len() as f64).exp());
        }
        Some(Spread::of(values.iter().copied())?.median)
    }

    /// Its value for the searches of a capacity, as tables show it. A figure of the overload needs a value in each round that has one.
    pub fn at_capacity(&self, capacity: &Capacity<'_>) -> Option<f64> {
        let searches = Vec::from_iter(capacity.searches.iter().filter(|it| it.end().is_some()));
        let values = searches.iter().filter_map(|search| self.of_search(search));
        let lacks_value = |it: &&Search<'_>| it.overload.is_some() && self.of_search(it).is_none();
        match self.join() {
            _ if !self.is_of_search() => self.joined(&capacity.ends()),
            _ if self.is_of_overload() && searches.iter().any(lacks_value) => None,
            Join::Geometric => capacity.per_s(),
            Join::Total => values.reduce(|sum, value| sum + value),
            Join::Middle => self.of_search(searches.get(searches.len().saturating_sub(1) / 2)?),
            Join::Median => Some(Spread::of(values)?.median),
        }
    }

    /// The interval around that value: the range of the rounds for a median, and Wilson's of 95 % for a share. For the updates of a study, it
    /// reaches from the lowest 5th to the highest 95th percentile.
    pub(crate) fn interval(&self, rounds: &[&Cell]) -> Option<(f64, f64)> {
        let ends = |round: &&Cell| match self.source() {
            Source::Updates(read) => read(round.gossip.as_ref()?).map(|it| (it.p05, it.p95)),
            _ => self.of(round).map(|value| (value, value)),
        };
        match self.join() {
            Join::Median => rounds.iter().filter_map(ends).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))),
            _ => self.events(rounds).map(|(events, trials)| wilson(events, trials, Z_95)),
        }
    }

    /// The events and the trials of a share in all rounds.
    fn events(&self, rounds: &[&Cell]) -> Option<(u64, u64)> {
        let Source::Share(read) = self.source() else { return None };
        let add = |a: (u64, u64), b: (u64, u64)| (a.0.saturating_add(b.0), a.1.saturating_add(b.1));
        rounds.iter().filter_map(|round| read(round)).reduce(add).filter(|(_, trials)| *trials > 0)
    }

    /// The stored histograms of which it is a quantile.
    pub(crate) fn times(&self) -> Option<Times> {
        if let Source::Latency(times, _) = self.source() { Some(times) } else { None }
    }

    /// Its value among the quantiles of such a histogram.
    pub(crate) fn among(&self, quantiles: &Quantiles) -> Option<f64> {
        self.source().among(quantiles)
    }

    /// The largest sample, if it is a quantile.
    pub fn longest(&self, round: &Cell) -> Option<f64> {
        source::real(self.source().quantiles(round)?.max)
    }

    /// If it is a latency, the share of a row's operations that may fail without making it endless.
    pub fn failed_share_max(&self) -> Option<f64> {
        let beyond = self.source().per_mille().map(|per_mille| (1_000 - per_mille) as f64 / 1_000.0);
        beyond.or(self.definition().is_latency.then_some(0.0))
    }

    /// The failed operations that it may concern, and all operations. The effects of faults are those on the sites that remain.
    pub fn failures(&self, round: &Cell) -> Option<(u64, u64)> {
        let is_of_survivors = matches!(self.source(), Source::Fault(..) | Source::Loss(_));
        let lost = round.by_site.iter().filter(|site| is_of_survivors && !site.remains());
        let (failed, all) = round.failures()?;
        let has_survivors = round.by_site.iter().any(|site| site.remains());
        Some((
            failed.saturating_sub(lost.filter(|_| has_survivors).filter_map(|site| site.failed).sum()),
            all,
        ))
    }

    /// Whether it needs the name of a counter as its part.
    pub fn is_of_counters(&self) -> bool {
        matches!(self.source(), Source::Counter(_))
    }

    /// Whether only a search for a capacity has it.
    pub fn is_of_search(&self) -> bool {
        matches!(self.source(), Source::Searched(_) | Source::Overload(_))
    }

    /// Whether it is of the overload after a search.
    pub(crate) fn is_of_overload(&self) -> bool {
        matches!(self.source(), Source::Overload(_))
    }

    /// Whether it is an effect of faults.
    pub fn is_of_faults(&self) -> bool {
        matches!(self.source(), Source::Fault(..))
    }

    /// Why these rounds have no value, in words.
    pub fn absence(&self, rounds: &[&Cell]) -> String {
        let parts = rounds.first().map(|it| self.source().parts(it)).unwrap_or_default();
        if !parts.is_empty() && self.part.as_ref().is_some_and(|own| parts.iter().all(|it| it.0 != *own)) {
            let names = Vec::from_iter(parts.into_iter().map(|(part, _)| self.at(part).typed()));
            return format!("the row has only {}", names.join(", "));
        }
        let any = |is: fn(&Cell) -> bool| rounds.iter().any(|round| is(round));
        String::from(match self.source() {
            Source::Fault(..) if any(|it| it.faults.is_empty()) => {
                "nothing was measured, because the row has no fault"
            }
            Source::Fault(..) if any(|it| it.unrecovered_faults() > 0) => {
                "the system did not recover from a fault"
            }

            _ => "nothing was measured",
        })
    }

    /// Why the searches of a capacity have no value, in words.
    pub fn absence_at(&self, capacity: &Capacity<'_>) -> String {
        let has_overload = capacity.searches.iter().any(|it| it.end().is_some() && it.overload.is_some());
        if self.is_of_overload() && has_overload {
            return "the system did not recover from the overload".to_owned();
        }
        self.absence(&capacity.ends())
    }

    /// Its name without a part.
    pub fn stem(&self) -> &'static str {
        self.definition().name
    }

    /// Its name in sentences.
    pub fn name(&self) -> String {
        match &self.part {
            Some(Part::Fault(at)) => format!("{} (fault {})", self.definition().name, at + 1),
            _ => self.with_part(self.definition().name),
        }
    }

    /// Its name beside the median of its rounds, which says so if the tables of a run show another statistic.
    pub(crate) fn name_of_median(&self) -> String {
        if matches!(self.join(), Join::Median | Join::Geometric) {
            self.name()
        } else {
            format!("median {}", self.name())
        }
    }

    /// Its name as one word, for `--slo`.
    pub fn typed(&self) -> String {
        self.with_part(&self.definition().name.replace(' ', "-"))
    }

    /// Its name in JSON and CSV, with its unit.
    pub fn id(&self) -> String {
        self.with_part(self.definition().id)
    }

    fn with_part(&self, name: &str) -> String {
        self.part.as_ref().map_or(name.to_owned(), |part| format!("{name}{part}"))
    }

    /// Its unit, its meaning and its heading.
    pub fn metric(&self) -> Metric {
        self.definition().metric
    }

    /// How its rounds are joined, in a word.
    pub fn statistic(&self) -> &'static str {
        ["median", "total", "middle", "geometric mean"][self.join() as usize]
    }

    pub(crate) fn join(&self) -> Join {
        self.definition().join
    }

    /// Whether the table of all figures shows it for this row.
    pub(crate) fn is_shown(&self, cell: &Cell) -> bool {
        (self.definition().is_shown)(cell)
    }

    /// The unit of its values.
    pub fn unit(&self) -> Unit {
        self.definition().metric.unit
    }

    /// Which values are the better ones.
    pub fn better(&self) -> Better {
        self.definition().better
    }

    /// Writes a value in short form.
    pub fn form(&self) -> fn(f64) -> String {
        if self.unit() == Unit::Microseconds { |us| nanoseconds(1e3 * us) } else { self.unit().form() }
    }

    /// The same below its heading, which may have the unit.
    pub(crate) fn form_in_column(&self) -> fn(f64) -> String {
        self.definition().form.unwrap_or(self.unit().form())
    }

    /// Whether it is a time until writes are visible.
    pub fn is_visibility(&self) -> bool {
        self.times() == Some(Times::Visibility)
    }

    /// Whether release 0.4.0 lacks it. An export then has its columns after those of that release.
    pub(crate) fn is_added(&self) -> bool {
        const FIRST: &Quantity = &Quantity::with_id("retries_in_fault");
        self.place >= FIRST.place
    }

    pub(crate) fn is_capacity(&self) -> bool {
        self.place == Self::CAPACITY.place
    }

    /// The name of the rule by which it is compared.
    pub fn rule(&self) -> &'static str {
        self.nature().name()
    }

    pub(crate) fn nature(&self) -> Nature {
        self.definition().nature
    }

    /// The nature by which it is judged in this row. Processor time explains the figures that clients see. The median latency of a closed
    /// loop follows from its throughput.
    pub(crate) fn nature_in(&self, cell: &Cell) -> Nature {
        let follows_throughput = self.times().is_some() && cell.is_closed_loop() && self.is_typical();
        if follows_throughput || self.metric() == CPU { Nature::Detail } else { self.nature() }
    }

    /// A difference up to this one means nothing, whatever its ratio.
    pub(crate) fn slack(&self) -> f64 {
        self.definition().slack
    }

    /// Whether it is a time or a rate that can decide a comparison.
    pub(crate) fn is_tested(&self) -> bool {
        matches!(self.nature(), Nature::Speed | Nature::Wait)
    }

    /// Whether this figure of a floor shows the speed of the host machine, and not its stalls.
    pub(crate) fn is_typical(&self) -> bool {
        self.nature() == Nature::Speed && self.source().per_mille() <= Some(500)
    }

    /// A change, with the sign that makes it positive if it is for the worse.
    pub(crate) fn loss(&self, change: f64) -> f64 {
        if self.better() == Better::More { -change } else { change }
    }

    fn source(&self) -> Source {
        self.definition().source
    }

    fn definition(&self) -> &'static Definition {
        &LIST[self.place]
    }
}

/// The round with the median throughput. Of an even number, it is the lower one of the two in the middle.
pub(crate) fn middle_round<'a>(rounds: &[&'a Cell]) -> Option<&'a Cell> {
    let mut rounds = rounds.to_vec();
    rounds.sort_by(|a, b| a.throughput_per_s.unwrap_or(0.0).total_cmp(&b.throughput_per_s.unwrap_or(0.0)));
    rounds.get(rounds.len().saturating_sub(1) / 2).copied()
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
        let with_parts = ["2", "oslo", "oslo.2"]
            .into_iter()
            .flat_map(|part| Quantity::listed().filter_map(move |it| Some(it.at(it.source().part(part)?))));
        for quantity in Quantity::listed().filter(|it| !it.is_of_counters()).chain(with_parts) {
            for name in [quantity.typed(), quantity.id()] {
                assert_eq!(Quantity::named(&name).as_ref(), Some(&quantity), "{name}");
            }
        }
    }

    #[test]
    fn every_measured_number_that_a_table_shows_of_a_row_is_listed() {
        let parameters = "replicas value_bytes read_fraction rmw_fraction keys connections";
        let of_several_rows = "rank ratio change noise";
        let of_campaigns = "simulations faults_effective simulated_hours operations_judged broken";
        let others = [parameters, of_several_rows, of_campaigns].join(" ");
        let shown = metrics::all().filter(|it| !it.heading.is_empty() && it.unit != Unit::Text);
        for metric in shown.filter(|it| !others.split(' ').any(|id| id == it.id)) {
            assert!(LIST.iter().any(|it| it.metric.path().eq(metric.path())), "{metric:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn a_figure_with_the_name_of_a_stored_column_has_its_value(cell in any_cell()) {
            let cell = Cell { tail: Some(crate::testing::tail()), ..cell };
            let json = cell.to_json();
            for column in columns::fixed() {
                let Some(quantity) = Quantity::listed().find(|it| it.definition().id == column.name) else { continue };
                let stored = column.path.iter().fold(&json, |at, step| &at[step]);
                prop_assert_eq!(quantity.of(&cell), stored.as_f64(), "{}", column.name);
            }
        }
    }

    #[test]
    fn a_figure_of_faults_is_that_of_the_worst_and_needs_them_all() {
        let with = |second: FaultEffect| {
            let cell = Cell { faults: vec![fault(), second], ..cell() };
            ["unavailable", "recovered", "unrecovered"].map(|it| Quantity::named(it)?.of(&cell))
        };
        let longer = FaultEffect { unavailable_ns: Some(900_000_000), ..fault() };
        assert_eq!(with(longer), [Some(900e6), Some(298e6), Some(0.0)]);
        assert_eq!(with(FaultEffect { recovered_ns: None, ..fault() }), [Some(231e6), None, Some(1.0)]);
        assert_eq!(with(FaultEffect::default()), [None; 3]);
    }
}

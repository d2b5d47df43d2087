//! What every measurement of a cell must keep: `p99=10ms,failed=0,throughput=20k`.
//!
//! A term bounds any [figure](Quantity) of a row, or any quantile of its response times. A figure that was not measured keeps no bound. An
//! operation that was refused, never sent or given up keeps no bound of latency. The figures of a search for a capacity are bounded once, as its
//! table shows them.

use std::{fmt, str::FromStr, time::Duration};

use hdrhistogram::Histogram;
use qlab_input::{ValueError, count, duration, rate, share, size, written_duration, written_number};
use qlab_loadgen::mix::Class;
use qlab_loadgen::recorder::{ClassRecord, LATENCY_NS_MAX, Recorder};
use qlab_report::Cell;
use qlab_report::analysis::capacity::Capacity;
use qlab_report::analysis::objective::Objective;
use qlab_report::analysis::quantity::{Better, Quantity};
use qlab_report::format::metrics::Unit;
use qlab_report::format::numbers::nanoseconds;
use qlab_report::format::quantiles::samples;
use qlab_report::format::slo::SloTerm;
use strum::VariantArray;

/// Where an operation without an answer sorts among response times: after the longest that can be recorded.
const UNANSWERED_NS: u64 = 2 * LATENCY_NS_MAX;
/// Follows a latency that misses its bound. The bound is not shown to be kept, so it is a miss all the same.
const BY_PAUSES: &str = ", which pauses of the machine have set";
/// The operations whose response times a term can bound, each with the word before its quantile.
const SCOPES: [Scope; 3] =
    [("read", &[Class::Read]), ("write", &[Class::Write, Class::ReadModifyWrite]), ("", Class::VARIANTS)];

type Scope = (&'static str, &'static [Class]);

/// Service-level objectives; none by default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Slo(Vec<Term>);

#[derive(Clone, Debug, PartialEq)]
enum Term {
    /// A quantile of response times.
    Latency(Scope, Objective),
    /// The highest value of a figure, in its unit.
    Most(Quantity, f64),
    /// Its lowest value.
    Least(Quantity, f64),
}

impl Slo {
    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The longest bound on the time until a write is visible.
    pub(crate) fn visible_ns(&self) -> Option<u64> {
        let bound = |term: &Term| match term {
            Term::Most(quantity, ns) if quantity.is_visibility() => Some(*ns as u64),
            _ => None,
        };
        self.0.iter().filter_map(bound).max()
    }

    /// Why a term does not suit a cell, which `is_search` or has a fixed load.
    pub(crate) fn check_load(&self, is_search: bool) -> Result<(), String> {
        match self.0.iter().find(|term| term.of_search().is_some() != is_search) {
            None => Ok(()),
            Some(term) if is_search => {
                let names =
                    Vec::from_iter(Quantity::listed().filter(Quantity::is_of_search).map(|it| it.typed()));
                Err(format!(
                    "slo {term} has no meaning in a search, which has an SLO of its own: choose one rate, or bound {}",
                    names.join(", ")
                ))
            }
            Some(term) => Err(format!(
                "slo {term} needs a search: use qlab capacity, or a load such as capacity:p99=50ms"
            )),
        }
    }

    /// Stores in a row how it has kept each term, and returns each way in which it misses them, in words. `recorder` has its operations.
    pub fn check(&self, cell: &mut Cell, recorder: &Recorder) -> Vec<String> {
        let mut misses = Vec::new();
        for term in &self.0 {
            let (value, miss) = match term {
                _ if !term.is_tested_by(cell) => {
                    cell.slo.push(term.stored());
                    continue;
                }
                Term::Latency((_, classes), objective) => {
                    let record = merged(recorder, classes);
                    let (quantile_ns, longest_ns) =
                        quantile_and_longest_ns(*objective, &record, cell.operations_per_request);
                    let ns =
                        Some(quantile_ns.unwrap_or(longest_ns)).filter(|ns| (1..UNANSWERED_NS).contains(ns));
                    (ns.map(|ns| ns as f64), latency_miss(*objective, &record, cell))
                }
                Term::Most(quantity, _) | Term::Least(quantity, _) => {
                    (quantity.of(cell).or(quantity.longest(cell)), figure_miss(quantity, cell, term))
                }
            };
            // It is rounded, so that JSON keeps it exactly.
            let value = value.map(|it| (1e6 * it).round() / 1e6);
            cell.slo.push(SloTerm { value, is_met: Some(miss.is_none()), ..term.stored() });
            misses.extend(miss.map(|miss| term.missed(&miss)));
        }
        misses
    }

    /// Each way in which a search misses them, with the capacity that it has found.
    pub(crate) fn misses_of_search(&self, capacity: Option<&Capacity<'_>>) -> Vec<String> {
        let miss = |term: &Term| {
            let quantity = term.of_search()?;
            let Some(capacity) = capacity else { return Some(quantity.absence(&[])) };
            let Some(value) = quantity.at_capacity(capacity) else {
                return Some(quantity.absence_at(capacity));
            };
            term.beyond(value).map(|value| format!("it is {value}"))
        };
        self.0.iter().filter_map(|term| Some(term.missed(&miss(term)?))).collect()
    }
}

impl Term {
    fn missed(&self, reason: &str) -> String {
        format!("{self} is missed: {reason}")
    }

    /// Without a result.
    fn stored(&self) -> SloTerm {
        let (figure, bound) = match self {
            Self::Latency(_, objective) => (None, objective.limit_ns() as f64),
            Self::Most(quantity, bound) | Self::Least(quantity, bound) => (Some(quantity.id()), *bound),
        };
        let is_lower_bound = matches!(self, Self::Least(..));
        SloTerm { term: self.to_string(), figure, bound, is_lower_bound, value: None, is_met: None }
    }

    /// A fault that never struck is not the system's miss. The run reports it as not tested.
    fn is_tested_by(&self, cell: &Cell) -> bool {
        let (Self::Most(quantity, _) | Self::Least(quantity, _)) = self else { return true };
        let lacks_fault = quantity.is_of_faults() && cell.missed_faults() > 0 && quantity.of(cell).is_none();
        !quantity.is_of_search() && !lacks_fault
    }

    /// Its figure, if that is one of a search.
    fn of_search(&self) -> Option<&Quantity> {
        let (Self::Most(quantity, _) | Self::Least(quantity, _)) = self else { return None };
        quantity.is_of_search().then_some(quantity)
    }

    /// A value of its figure in words, if it misses the bound.
    fn beyond(&self, value: f64) -> Option<String> {
        let (Self::Most(quantity, _) | Self::Least(quantity, _)) = self else { return None };
        (!self.stored().allows(value)).then(|| quantity.form()(value))
    }
}

fn merged(recorder: &Recorder, classes: &[Class]) -> ClassRecord {
    let mut all = recorder.class(classes[0]).clone();
    classes[1..].iter().for_each(|class| all.merge(recorder.class(*class)));
    all
}

/// The quantile of an objective, with the failed operations as the slowest; `None` if it is one of those, or if the samples are too few.
pub(crate) fn objective_ns(
    objective: Objective,
    record: &ClassRecord,
    per_request: Option<f64>,
) -> Option<u64> {
    quantile_and_longest_ns(objective, record, per_request).0.filter(|ns| *ns < UNANSWERED_NS)
}

/// The response times lack refused operations, and have those that were given up with the time that they waited. The service times lack
/// both. Each gives a quantile with the operations that it lacks as the slowest ones, and the longer quantile counts.
fn quantile_and_longest_ns(
    objective: Objective,
    record: &ClassRecord,
    per_request: Option<f64>,
) -> (Option<u64>, u64) {
    let all = record.offered();
    let completed = |times: &Histogram<u64>| {
        let mut times = times.clone();
        times.auto(true);
        if let lacking @ 1.. = all - times.len() {
            times.record_n(UNANSWERED_NS, lacking).expect("the histogram grows");
        }
        times
    };
    let times = [&record.response, &record.service].map(completed);
    let samples = samples(all, per_request);
    let quantile_ns = times.iter().filter_map(|times| objective.quantile_of(times, samples)).max();
    (quantile_ns, times[0].max().max(times[1].max()))
}

/// What was measured instead; `None` if the operations keep the objective.
fn latency_miss(objective: Objective, record: &ClassRecord, cell: &Cell) -> Option<String> {
    let (all, failed) = (record.offered(), record.offered() - record.answered);
    let (quantile_ns, longest_ns) = quantile_and_longest_ns(objective, record, cell.operations_per_request);
    match quantile_ns.unwrap_or(longest_ns) {
        _ if all == 0 => Some("nothing was measured".to_owned()),
        UNANSWERED_NS.. => Some(unanswered(failed, all)),
        ns if ns <= objective.limit_ns() => None,
        ns if quantile_ns.is_none() => Some(too_few(&nanoseconds(ns as f64))),
        ns if failed == 0 && Quantity::named(&objective.quantile()).is_some_and(|it| it.is_paused(cell)) => {
            Some(format!("it is {}{BY_PAUSES}", nanoseconds(ns as f64)))
        }
        ns if failed == 0 => Some(format!("it is {}", nanoseconds(ns as f64))),
        ns => {
            Some(format!("it is {}, with {failed} failed operations as the slowest", nanoseconds(ns as f64)))
        }
    }
}

/// What was measured instead; `None` if the row keeps the bound. If the samples are too few for a quantile, the longest one must keep it.
fn figure_miss(quantity: &Quantity, cell: &Cell, term: &Term) -> Option<String> {
    if let Some((most, (failed, all))) = quantity.failed_share_max().zip(quantity.failures(cell))
        && failed as f64 / all as f64 > most
    {
        return Some(unanswered(failed, all));
    }

    match (quantity.of(cell), quantity.longest(cell)) {
        (Some(value), _) if quantity.lower_bound(cell).is_some() => {
            Some(format!("it is at least {}: the system did not recover", quantity.form()(value)))
        }
        (Some(value), _) => {
            let cause = if quantity.is_paused(cell) { BY_PAUSES } else { "" };
            term.beyond(value).map(|value| format!("it is {value}{cause}"))
        }
        (None, Some(longest)) => term.beyond(longest).map(|longest| too_few(&longest)),
        (None, None) => Some(quantity.absence(&[cell])),
    }
}

fn unanswered(failed: u64, all: u64) -> String {
    format!("{failed} of {all} operations failed, and those keep no bound of latency")
}

fn too_few(longest: &str) -> String {
    format!("the samples are too few for this quantile, and the longest is {longest}; measure longer")
}

impl FromStr for Slo {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let advice = |reason| format!("{reason}; write SLOs such as p99=10ms,failed=0,throughput=20k");
        // As in the objective of a capacity, a + before a name joins two terms. Before a digit, it is part of a number.
        let joins = |at: usize| text[at + 1..].trim_start().starts_with(char::is_alphabetic);
        let text = String::from_iter(
            text.char_indices().map(|(at, it)| if it == '+' && joins(at) { ',' } else { it }),
        );
        text.split(',').map(|term| term.trim().parse().map_err(advice)).collect::<Result<_, _>>().map(Self)
    }
}

impl FromStr for Term {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const SIGNS: [char; 5] = ['=', '<', '≤', '>', '≥'];
        let (name, rest) = text.split_at(text.find(SIGNS).ok_or_else(|| format!("{text:?} is no SLO"))?);
        let (relation, bound) = rest.split_at(rest.len() - rest.trim_start_matches(SIGNS).len());
        let quantity = Quantity::named(match &name.trim().to_lowercase()[..] {
            "failed" if bound.ends_with('%') => "failed share",
            "visible" => "visible p99",
            // As the short table heads it.
            "p99-during" => "p99 meanwhile",
            _ => name.trim(),
        });
        let name = quantity.as_ref().map_or(name.trim().to_lowercase(), Quantity::typed);
        if let Some((scope, quantile)) = quantile_of_responses(&name) {
            return Ok(Self::Latency(scope, format!("{quantile}{rest}").parse()?));
        }
        let quantity = quantity.ok_or_else(|| unknown(&name))?;
        let bound = value(quantity.unit(), bound.trim())?;
        // Only a count is likely to equal its bound.
        let step = f64::from(quantity.unit() == Unit::Count && ["<", ">"].contains(&relation));
        match (relation.trim_end_matches('='), quantity.better()) {
            ("<", _) if bound < step => Err("no count is below 0".to_owned()),
            ("" | "<" | "≤", Better::Less | Better::Neither) => Ok(Self::Most(quantity, bound - step)),
            ("" | ">" | "≥", Better::More | Better::Neither) => Ok(Self::Least(quantity, bound + step)),
            (_, Better::More) => Err(format!("{text:?} is no SLO: {name} takes a lower bound, with = or >=")),
            _ => Err(format!("{text:?} is no SLO: {name} takes an upper bound, with = or <=")),
        }
    }
}

/// The two parts of a name such as `p95` or `read-p99`.
fn quantile_of_responses(name: &str) -> Option<(Scope, &str)> {
    SCOPES.into_iter().find_map(|scope| {
        let quantile = name.strip_prefix(scope.0)?.trim_start_matches([' ', '-', '_']);
        (!quantile.strip_prefix('p')?.contains(char::is_alphabetic)).then_some((scope, quantile))
    })
}

/// Names the figures that begin alike, or else all.
fn unknown(name: &str) -> String {
    let all = Vec::from_iter(
        Quantity::listed().map(|it| it.typed() + if it.is_of_counters() { ".NAME" } else { "" }),
    );
    let beginning = String::from_iter(name.chars().take(4));
    let alike = Vec::from_iter(all.iter().filter(|it| it.to_lowercase().contains(&beginning)).cloned());
    format!("{name:?} is no metric: choose from {}", if alike.is_empty() { all } else { alike }.join(", "))
}

fn value(unit: Unit, text: &str) -> Result<f64, ValueError> {
    Ok(match unit {
        Unit::Nanoseconds => duration(text)?.as_nanos() as f64,
        Unit::Microseconds => duration(text)?.as_nanos() as f64 / 1e3,
        Unit::Count => count(text)? as f64,
        Unit::Bytes => size(text)? as f64,
        Unit::Share => share(text)?,
        // Earlier releases read `/S` too.
        _ => rate(text.strip_suffix("/S").unwrap_or(text).trim_end_matches('×'))?,
    })
}

fn written(unit: Unit, value: f64) -> String {
    let time = |ns: f64| written_duration(Duration::from_nanos(ns.round() as u64));
    match unit {
        Unit::Nanoseconds => time(value),
        Unit::Microseconds => time(1e3 * value),
        Unit::Share => format!("{}%", written_number((1e12 * value).round() / 1e10)),
        _ => written_number(value),
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (quantity, relation, bound) = match self {
            Self::Latency(("", _), objective) => return objective.fmt(f),
            Self::Latency((scope, _), objective) => return write!(f, "{scope}-{objective}"),
            Self::Least(quantity, bound) if quantity.better() == Better::Neither => (quantity, ">=", bound),
            Self::Most(quantity, bound) | Self::Least(quantity, bound) => (quantity, "=", bound),
        };
        write!(f, "{}{relation}{}", quantity.typed(), written(quantity.unit(), *bound))
    }
}

#[cfg(test)]
mod tests;

//! The short table of a run without faults: throughput, capacity, latency and costs, or the metrics of a study.

use super::{
    Form,
    names::{self, Name},
};
use crate::View;
use crate::analysis::{
    capacity::Capacity,
    configurations::{Base, Configuration, Relation, configurations},
    quantity::{Quantity, Section},
    rows::Row,
};
use crate::format::{
    metrics::*,
    numbers::{ABSENT, count, or_absent, ratio},
};
use crate::tables::{
    builder::{Table, bare},
    capacity::demands,
    layout::{Entry, Layout, number, word},
    ratio_table::ends,
};

/// Longest name of a base that stands in the heading of the ratios.
const BASE_IN_HEADING_MAX: usize = 7;
/// The most important ones first.
const COSTS: [Metric; 4] = [CPU_SHORT, MESSAGES_SHORT, SIGNATURES_SHORT, FSYNCS];
/// The metrics of the studies of gossip and of clocks, the most important ones first.
const OF_STUDIES: [Metric; 8] =
    [ALL_KNOW, ROUNDS_TO_ALL, EXPECTED_ROUNDS, BOUND_P99, ERROR_P99, OUTSIDE_SHARE, MOST_KNOW, BOUND_P50];

type Named<'a> = (Name, &'a Configuration<'a>);

pub(super) fn layout(view: &View<'_>, form: Form) -> Option<Layout> {
    let (all, base) = configurations(view);
    let rows = names::of_configurations(&all);
    let table = names::table(&rows, form.names)
        .column(VERDICT, |(_, it)| word(it.verdict().name()))
        .only_if(super::shows_verdicts(all.iter().map(Configuration::verdict)));
    let layout = if all.iter().any(|it| it.first.is_service()) {
        of_service(table, &all, base, view, form.width)
    } else {
        of_study(table, view, form.width)
    };
    (!all.is_empty()).then_some(layout)
}

fn of_service(
    table: Table<'_, Named<'_>>,
    all: &[Configuration<'_>],
    base: Base<'_>,
    view: &View<'_>,
    width: u16,
) -> Layout {
    let searches = Vec::from_iter(all.iter().filter_map(|it| it.capacity.clone()));
    let heading = match base {
        Base::System(system) if system.len() <= BASE_IN_HEADING_MAX => format!("÷ {system}"),
        _ => RATIO.heading.to_owned(),
    };
    let has_estimates = searches.iter().any(Capacity::has_confidence);
    let capacity = |it: &Configuration<'_>| it.capacity.as_ref().map(Capacity::entry).unwrap_or_default();
    // The range of the rounds must not stand under the heading of confidence intervals.
    let interval = |it: &Configuration<'_>| {
        let is_estimate = it.capacity.as_ref().is_some_and(Capacity::has_confidence);
        number(if is_estimate == has_estimates { capacity(it).detail } else { String::new() })
    };
    let mut table = table
        .column(OPERATIONS, |(_, it)| figure(it.lines().next(), OPERATIONS))
        .if_known()
        .figures(view.columns(Section::Futile), |(_, it), quantity| match (it.lines().next(), &it.capacity) {
            (None, Some(capacity)) => capacity.figure(quantity),
            (line, _) => figure(line, quantity.metric()),
        })
        .titled(&heading, |(_, it)| match &it.ratio {
            Relation::None => number(ABSENT),
            Relation::Base => number(ratio(1.0)),
            Relation::Compared(compared) => number(or_absent(compared.value(), ratio)),
        })
        .if_known()
        .column(INTERVAL, |(_, it)| match &it.ratio {
            Relation::Compared(compared) => number(compared.interval().map(ends).unwrap_or_default()),
            _ => number(""),
        })
        .if_known()
        .column(CAPACITY_RATIO, |(_, it)| number(capacity(it).value))
        .if_known()
        .titled(if has_estimates { INTERVAL.heading } else { "range" }, |(_, it)| interval(it))
        .if_known();
    for metric in [P50, P99] {
        let at_capacity = |it: &Capacity<'_>| it.figure(&Quantity::of_metric(metric));
        table = table
            .column(metric, |(_, it)| match (it.timed(), &it.capacity) {
                (None, Some(capacity)) => at_capacity(capacity),
                (line, _) => figure(line, metric),
            })
            .if_known();
    }
    // A short round has too few writes for a p99 of visibility.
    table = table
        .column(VISIBLE_BRIEF, |(_, it)| figure(it.timed().filter(|it| it.is_eventual()), VISIBLE))
        .if_known()
        .column(HAND_OFF_P50, |(_, it)| figure(it.lines().next(), HAND_OFF_P50))
        .if_known()
        .column(PER_ENTRY, |(_, it)| figure(it.lines().next(), PER_ENTRY))
        .only_if(view.cells().any(crate::Cell::limits_batches));
    for metric in COSTS {
        table = table.column(metric, |(_, it)| figure(it.lines().next(), metric)).if_known();
    }
    let failed = |it: &Configuration<'_>| it.lines().map(|line| line.failed()).sum::<u64>();
    table = table
        .column(NEXT_RATE, |(_, it)| {
            word(it.capacity.as_ref().and_then(Capacity::beyond).unwrap_or_default())
        })
        .if_known()
        .column(FAILED, |(_, it)| number(count(failed(it) as f64)))
        .only_if(all.iter().any(|it| failed(it) > 0));
    // A closed loop sends nothing while it waits, so its p99 hides stalls, and its p50 follows from the throughput.
    let has_only_closed_loops = all.iter().all(|it| it.open.is_none() && it.capacity.is_none());
    let first: &[Metric] = if has_only_closed_loops { &[P99, FSYNCS, P50] } else { &[] };
    let expendable =
        first.iter().chain(COSTS.iter().rev()).chain([&NEXT_RATE, &VISIBLE_BRIEF]).map(|it| it.heading);
    let mut layout = super::narrowed(table.layout(String::new()), &Vec::from_iter(expendable), view, width);
    let has = |heading: &str| layout.headings.iter().any(|it| it == heading);
    let mut parts = loads(all);
    parts.extend(view.columns(Section::Futile).map(|it| format!("{}: {}", it.name(), it.metric().meaning)));
    parts.extend(has(&heading).then(|| format!("{heading}: {}", ratios_in_words(all, base))));
    if !searches.is_empty() {
        let is_bound =
            searches.iter().any(|it| it.estimate().is_none() && it.median().failed_per_s().is_none());
        parts.push(format!("capacity: estimate of the highest ops/s with {}", demands(&searches)));
        parts.extend(is_bound.then(|| "≥: the search found no limit of the system".to_owned()));
    }
    parts.extend(
        has(VISIBLE_BRIEF.heading).then(|| "visible: p50 until all replicas have a write".to_owned()),
    );
    parts.extend(has(SIGNATURES_SHORT.heading).then(|| "sigs: signatures made or verified".to_owned()));
    let parts = if parts.is_empty() { String::new() } else { parts.join("; ") + ". " };
    let is_closed = |it: &Configuration<'_>| it.timed().is_some_and(|line| line.first.is_closed_loop());
    let stalls =
        if has(P99.heading) && all.iter().any(is_closed) { "A closed loop's p99 hides stalls. " } else { "" };
    let rows = all.iter().map(|it| it.lines().count()).sum::<usize>() + searches.len();
    layout.caption = parts
        + stalls
        + &super::omissions(view, rows, all.iter().map(failed).sum())
        + &super::conditions(view);
    layout
}

fn of_study(table: Table<'_, Named<'_>>, view: &View<'_>, width: u16) -> Layout {
    let shown = view.columns(Section::Main).filter(|it| OF_STUDIES.contains(&it.metric()));
    let table = table.figures(shown, |(_, it), quantity| {
        it.lines().next().map_or(number(ABSENT), |line| bare(quantity, &line.cells))
    });
    let expendable = Vec::from_iter(OF_STUDIES.iter().rev().map(|it| it.heading));
    super::narrowed(table.layout(super::conditions(view)), &expendable, view, width)
}

fn figure(line: Option<&Row<'_>>, metric: Metric) -> Entry {
    line.map_or(number(ABSENT), |it| it.bare(metric))
}

/// Under which loads the columns were measured, unless each row names its own.
fn loads(all: &[Configuration<'_>]) -> Vec<String> {
    let joined = || all.iter().filter(|it| it.load.is_none());
    let closed = joined().find_map(|it| it.closed.as_ref()).map(|it| &it.first.load);
    let open = joined().find_map(|it| it.open.as_ref()).map(|it| &it.first.load);
    let mut parts = match (closed, open) {
        (Some(closed), Some(open)) => vec![format!("ops/s under {closed}, latency under {open}")],
        (Some(load), None) | (None, Some(load)) => vec![format!("Load {load}")],
        (None, None) => Vec::new(),
    };
    if all.iter().all(|it| it.timed().is_none() && it.capacity.is_some()) {
        parts.push("p50 and p99 at the highest rate that passed".to_owned());
    } else if all.iter().any(|it| it.timed().is_none() && it.capacity.is_some()) {
        parts.push("p50 and p99 of a search at the highest rate that passed".to_owned());
    }
    parts
}

fn ratios_in_words(all: &[Configuration<'_>], base: Base<'_>) -> String {
    let has = |metric: &Quantity| {
        all.iter().any(|it| matches!(&it.ratio, Relation::Compared(it) if it.metric == metric))
    };
    let of = match (has(Quantity::THROUGHPUT), has(Quantity::P50)) {
        (true, true) => "ops/s of closed loops and p50 of open ones",
        (true, false) => "ops/s",
        (false, _) => "p50",
    };
    format!("{of} relative to {}, geometric mean of the rounds", base.words())
}

impl Base<'_> {
    pub(crate) const fn words(&self) -> &str {
        match self {
            Self::System(system) => system,
            Self::Default => "the cell default",
            Self::FirstSetting => "the system's first setting",
        }
    }
}

//! What one line of the list states.

use super::{bounds::Bound, source::Source};
use crate::{Cell, format::metrics::Metric};

#[derive(Clone, Copy)]
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) id: &'static str,
    /// Has its unit, its meaning and its heading.
    pub(super) metric: Metric,
    pub(super) nature: Nature,
    pub(super) source: Source,
    /// `None` for a figure that cannot be cut off.
    pub(super) bound: Option<Bound>,
    pub(super) better: Better,
    /// In the figure's unit.
    pub(super) slack: f64,
    /// False for a row in which it follows from the load or from another figure.
    pub(super) is_compared: fn(&Cell) -> bool,
    /// Whether it is a latency of some operations, of which the row does not say how many failed.
    pub(super) is_latency: bool,
    /// The thousandths of a quantile whose source does not state them.
    pub(super) per_mille: Option<u64>,
    pub(super) join: Join,
    /// The tables that have a column for it, if a row has a value.
    pub(super) tables: &'static [Section],
    /// One row of a table must also meet this.
    pub(super) has_column: fn(&Cell) -> bool,
    /// False for a row whose entry in the table of all figures stays empty.
    pub(super) is_shown: fn(&Cell) -> bool,
    /// `None` for the usual form of its unit.
    pub(super) form: Option<fn(f64) -> String>,
}

/// Which values of a figure are the better ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Better {
    Less,
    More,
    Neither,
}

/// What moves a figure, which decides how two runs are [compared](crate::analysis::comparison) in it. Answers name them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Nature {
    /// Something that should not happen.
    Failure,
    /// A time that consists of timers and of work in unknown parts, so its ratio to a floor means nothing.
    Wait,
    /// A time or a rate that follows the speed of the host machine.
    Speed,
    /// A count for each operation.
    Cost,
    /// A time that single stalls move, or a part of another figure. Testing all of these would hide the changes of the others.
    Detail,
    /// Describes a row, and does not judge it.
    Context,
}

/// How the rounds of a row give one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Join {
    Median,
    /// The sum of a count, or the share among the trials of all rounds.
    Total,
    /// The value of the round with the median throughput or capacity, so that figures which explain each other are of one measurement.
    Middle,
    /// The estimate of a capacity.
    Geometric,
}

/// A table that takes its columns from the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Main,
    Freshness,
    Faults,
    Capacities,
    Sites,
    Losses,
    Server,
    Usage,
    /// The columns beside a throughput.
    Futile,
}

/// A figure of which less is better, and which is compared in every row that has it.
pub(super) const fn figure(
    name: &'static str,
    id: &'static str,
    metric: Metric,
    nature: Nature,
    source: Source,
) -> Definition {
    Definition {
        name,
        id,
        metric,
        nature,
        source,
        bound: None,
        better: Better::Less,
        slack: 0.0,
        is_compared: |_| true,
        is_latency: false,
        per_mille: None,
        join: if matches!(source, Source::Share(_)) { Join::Total } else { Join::Median },
        tables: &[],
        has_column: |_| true,
        is_shown: |_| true,
        form: None,
    }
}

/// A value that follows from a formula or from the plan, and stands beside a measured one.
pub(super) const fn expected(
    name: &'static str,
    id: &'static str,
    metric: Metric,
    source: Source,
) -> Definition {
    figure(name, id, metric, Nature::Context, source).better(Better::Neither).compared_if(|_| false)
}

impl Definition {
    pub(super) const fn join(self, join: Join) -> Self {
        Self { join, ..self }
    }

    pub(super) const fn on(self, tables: &'static [Section]) -> Self {
        Self { tables, ..self }
    }

    pub(super) const fn if_any(self, has_column: fn(&Cell) -> bool) -> Self {
        Self { has_column, ..self }
    }

    pub(super) const fn shown_if(self, is_shown: fn(&Cell) -> bool) -> Self {
        Self { is_shown, ..self }
    }

    pub(super) const fn only(self, applies: fn(&Cell) -> bool) -> Self {
        self.shown_if(applies).compared_if(applies)
    }

    pub(super) const fn form(self, form: fn(f64) -> String) -> Self {
        Self { form: Some(form), ..self }
    }

    pub(super) const fn cut_off(self, bound: Bound) -> Self {
        Self { bound: Some(bound), ..self }
    }

    pub(super) const fn better(self, better: Better) -> Self {
        Self { better, ..self }
    }

    pub(super) const fn slack(self, slack: f64) -> Self {
        Self { slack, ..self }
    }

    pub(super) const fn compared_if(self, is_compared: fn(&Cell) -> bool) -> Self {
        Self { is_compared, ..self }
    }

    pub(super) const fn latency(self) -> Self {
        Self { is_latency: true, ..self }
    }

    pub(super) const fn quantile(self, per_mille: u64) -> Self {
        Self { per_mille: Some(per_mille), ..self.latency() }
    }
}

impl Nature {
    pub(crate) const fn name(self) -> &'static str {
        ["failure", "wait", "speed", "cost", "detail", "context"][self as usize]
    }
}

//! The figures of a row that are compared.

use crate::Cell;
use crate::analysis::{objective::Objective, ratios::Metric};
use crate::format::{
    metrics,
    numbers::{count, nanoseconds},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Quantity {
    Capacity,
    Throughput,
    P50,
    P99,
    Cpu,
    Messages,
    Bytes,
    Syncs,
}

impl Quantity {
    /// Those that mean something under this load: the result of a search, throughput in a closed loop, the median at an offered rate.
    pub(crate) fn of_load(cell: &Cell) -> &'static [Self] {
        use Quantity::{Bytes, Capacity, Cpu, Messages, P50, P99, Syncs, Throughput};
        if Objective::of(cell).is_some() {
            &[Capacity]
        } else if cell.is_closed_loop() {
            &[Throughput, P99, Cpu, Messages, Bytes, Syncs]
        } else {
            &[P50, P99, Cpu, Messages, Bytes, Syncs]
        }
    }

    pub(crate) fn of(self, cell: &Cell) -> Option<f64> {
        match self {
            Self::Capacity => Metric::Capacity.of(cell),
            Self::Throughput => cell.throughput_per_s,
            Self::P50 => cell.response_ns.p50.map(|ns| ns as f64),
            Self::P99 => cell.response_ns.p99.map(|ns| ns as f64),
            Self::Cpu => cell.cpu_us_per_op,
            Self::Messages => cell.messages_per_op,
            Self::Bytes => cell.bytes_per_op,
            Self::Syncs => cell.fsyncs_per_op,
        }
    }

    /// Its name in tables.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Capacity => Metric::Capacity.name(),
            Self::Throughput => Metric::Throughput.name(),
            Self::P50 => Metric::P50.name(),
            Self::P99 => Metric::P99.name(),
            Self::Cpu => Metric::CpuPerOp.name(),
            Self::Messages => Metric::MessagesPerOp.name(),
            Self::Bytes => "bytes/op",
            Self::Syncs => Metric::SyncsPerOp.name(),
        }
    }

    /// Its name in JSON, with its unit.
    pub(crate) const fn id(self) -> &'static str {
        match self {
            Self::Capacity => "capacity_per_s",
            Self::Throughput => metrics::THROUGHPUT.id,
            Self::P50 => "response_p50_ns",
            Self::P99 => "response_p99_ns",
            Self::Cpu => metrics::CPU.id,
            Self::Messages => metrics::MESSAGES.id,
            Self::Bytes => metrics::MESSAGE_BYTES.id,
            Self::Syncs => metrics::FSYNCS.id,
        }
    }

    pub(crate) fn form(self) -> fn(f64) -> String {
        match self {
            Self::P50 | Self::P99 => nanoseconds,
            Self::Cpu => |us| nanoseconds(1e3 * us),
            _ => count,
        }
    }

    /// Whether it counts events instead of measuring a time or a rate.
    pub(crate) const fn is_count(self) -> bool {
        matches!(self, Self::Messages | Self::Bytes | Self::Syncs)
    }

    pub(super) const fn more_is_better(self) -> bool {
        matches!(self, Self::Capacity | Self::Throughput)
    }
}

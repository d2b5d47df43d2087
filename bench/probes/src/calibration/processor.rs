//! A processor with its kernel, as a list of named times.

use std::collections::BTreeMap;

use qlab_os::model::{Cost, Costs, Reference, Waking};
use serde::{Deserialize, Serialize};
use strum::EnumCount;

use super::passes::three_digits;
use super::{reference, with_tail};

/// What takes time. [`Costs`] has the meanings.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::EnumCount,
    strum::VariantNames,
)]
#[expect(missing_docs, reason = "`Costs` states the meanings")]
#[strum(serialize_all = "snake_case")]
pub enum Work {
    ReferenceWork,
    Warming,
    Send,
    SendPerKb,
    SendRefill,
    Look,
    Receive,
    ReceivePerKb,
    ReceiveRefill,
    Switch,
    NapSignal,
    NapRefill,
    NapDelay,
    NapDelayP99,
    SleepSignal,
    SleepRefill,
    SleepDelay,
    SleepDelayP99,
    RestSignal,
    RestRefill,
    RestDelay,
    RestDelayP99,
    CachedWrite,
    CachedWritePerKb,
    SyncedWrite,
    SyncedWritePerKb,
}

impl Work {
    /// Its key in a cluster file.
    pub fn key(self) -> &'static str {
        self.into()
    }

    /// Whether it is a time of waiting, which a faster core does not shorten.
    pub(super) const fn is_delay(self) -> bool {
        use Work::*;
        matches!(self, NapDelay | NapDelayP99 | SleepDelay | SleepDelayP99 | RestDelay | RestDelayP99)
    }
}

/// Nanoseconds on a core of speed 1. It may lack some.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Processor(pub BTreeMap<Work, u64>);

impl Processor {
    /// Whether it has every time.
    pub fn is_complete(&self) -> bool {
        self.0.len() == Work::COUNT
    }

    /// Takes the times that it lacks from another processor, and converts them to its own speed.
    pub fn fill(&mut self, other: &Self) {
        let [own, others] = [&*self, other].map(|it| it.0.get(&Work::ReferenceWork).map(|ns| *ns as f64));
        let factor = own.zip(others).filter(|(own, others)| own != others).map(|(own, others)| own / others);
        for (&work, &time_ns) in &other.0 {
            let converted = factor.filter(|_| !work.is_delay()).map(|it| three_digits(it * time_ns as f64));
            self.0.entry(work).or_insert(converted.unwrap_or(time_ns));
        }
    }

    /// # Panics
    /// If it lacks this time.
    pub fn time_ns(&self, work: Work) -> u64 {
        self.0[&work]
    }

    /// The work that defines its speed.
    pub fn reference(&self) -> Reference {
        Reference { run_ns: reference::run_ns, time_ns: self.time_ns(Work::ReferenceWork) }
    }

    /// # Panics
    /// Unless it is complete.
    pub fn costs(&self) -> Costs {
        use Work::*;
        let ns = |work| self.time_ns(work);
        let cost = |call, per_kb, refill_ns| Cost {
            call_ns: ns(call) as f64,
            byte_ns: ns(per_kb) as f64 / 1e3,
            refill_ns,
        };
        let waking = |signal, refill, median, p99| Waking {
            signal_ns: ns(signal),
            refill_ns: ns(refill),
            delay: with_tail(ns(median), ns(p99)),
        };
        Costs {
            warming_ns: ns(Warming),
            send: cost(Send, SendPerKb, ns(SendRefill)),
            look_ns: ns(Look),
            receive: cost(Receive, ReceivePerKb, ns(ReceiveRefill)),
            switch_ns: ns(Switch),
            nap: waking(NapSignal, NapRefill, NapDelay, NapDelayP99),
            sleep: waking(SleepSignal, SleepRefill, SleepDelay, SleepDelayP99),
            rest: waking(RestSignal, RestRefill, RestDelay, RestDelayP99),
            cached_write: cost(CachedWrite, CachedWritePerKb, 0),
            synced_write: cost(SyncedWrite, SyncedWritePerKb, ns(SendRefill)),
        }
    }
}

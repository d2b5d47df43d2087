//! The replicated state machine of a cell: a store, or locks.

use std::num::NonZeroU64;
use std::time::Duration;

use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::workload::{Acquisition, LockLoad};
use qlab_machines::MachineKind;
use qlab_machines::lock::OWNERS_MAX;
use qlab_system::Counter;

use super::{Load, Point, Scalar};

/// Range of an owner's lease, in milliseconds.
const LEASE_MS: (i64, i64) = (50, 3_600_000);
/// Default lease, in milliseconds: longer than anything that a run waits for.
const LEASE_MS_DEFAULT: u64 = 10_000;
/// Range of the number of acquisitions from one death to the next.
const DIES_EVERY: (i64, i64) = (1, i64::MAX);

/// What the clients count if they do not queue.
pub(crate) const FAILED_TRIES: Counter = Counter {
    name: qlab_report::format::cell::FAILED_TRIES_COUNTER,
    meaning: "operations that found their lock held, or lost it before the release; the throughput includes them",
};

/// The replicated state machine under a point's load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// The kind of state machine.
    pub kind: MachineKind,
    /// Lease of a lock owner in milliseconds, 50 to 3,600,000; ten seconds if `None`. A living owner renews it after a third of that.
    pub(super) lease_ms: Option<u64>,
    /// Every n-th holder dies when it is granted its lock: it neither releases the lock nor renews its lease. No deaths if `None`.
    pub(super) holder_dies_every: Option<NonZeroU64>,
    /// What an operation does if its lock is held: `queue` waits for it, `try` ends without it.
    pub(crate) acquisition: Acquisition,
}

impl Machine {
    /// The parameters of a cell that describe its state machine.
    pub(super) const KEYS: [&'static str; 4] = ["machine", "lease_ms", "holder_dies_every", "acquire"];

    pub(super) fn set(&mut self, key: &str, value: &Scalar) -> Result<(), String> {
        match key {
            "machine" => self.kind = value.word()?,
            "lease_ms" => self.lease_ms = Some(value.whole(LEASE_MS)?),
            "acquire" => self.acquisition = acquisition(&value.word::<String>()?)?,
            _ => self.holder_dies_every = NonZeroU64::new(value.whole(DIES_EVERY)?),
        }
        Ok(())
    }

    pub(crate) fn tries(self) -> bool {
        self.acquisition == Acquisition::Try
    }

    /// The parameters of its load, if it is the lock service.
    pub(super) fn lock_load(self) -> Option<LockLoad> {
        let lease = Duration::from_millis(self.lease_ms.unwrap_or(LEASE_MS_DEFAULT));
        (self.kind == MachineKind::Locks).then_some(LockLoad { lease, deaths_every: self.holder_dies_every })
    }

    /// The switches that distinguish a row of this state machine, beside those of its system. The store is the default and has
    /// none.
    pub(super) fn switches(self) -> impl Iterator<Item = (String, String)> {
        let locks = (self.kind == MachineKind::Locks).then(|| self.kind.name().to_owned());
        let tries = self.tries().then(|| "try".to_owned());
        let values = [
            locks,
            self.lease_ms.map(|ms| ms.to_string()),
            self.holder_dies_every.map(|n| n.to_string()),
            tries,
        ];
        Self::KEYS.into_iter().zip(values).filter_map(|(key, value)| Some((key.to_owned(), value?)))
    }

    /// Checks that the rest of a point is compatible with the state machine.
    pub(super) fn check(self, point: &Point) -> Result<(), String> {
        if self.kind == MachineKind::Kv {
            let has_lock_parameters = self != Self::default();
            let reason = "lease_ms, holder_dies_every and acquire can be set with machine = \"locks\" only";
            return if has_lock_parameters { Err(reason.to_owned()) } else { Ok(()) };
        }
        match point.load {
            _ if point.mix.read_fraction() > 0.0 => {
                Err("locks are not read: set read_fraction to 0".to_owned())
            }
            Load::Offered(Offered::Closed { outstanding }) if outstanding as usize > OWNERS_MAX => {
                Err(format!(
                    "{outstanding} outstanding requests are too many: each needs a lock owner, and there are at most {OWNERS_MAX}"
                ))
            }
            _ => point.system.about().check_machine(self.kind).map_err(|error| error.to_string()),
        }
    }
}

fn acquisition(name: &str) -> Result<Acquisition, String> {
    let known = qlab_input::name(name, [("queue", Acquisition::Queue), ("try", Acquisition::Try)], |it| it.0);
    known.map(|it| it.1).ok_or_else(|| format!("unknown way to acquire a lock {name:?}; choose queue or try"))
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn parameters_that_locks_do_not_support_are_refused_with_the_reason() {
        for (cell, reason) in [
            ("machine = \"lock\"", "there is no state machine \"lock\"; choose kv or locks"),
            ("lease_ms = 100", "with machine = \"locks\" only"),
            ("acquire = \"try\"", "with machine = \"locks\" only"),
            ("machine = \"locks\"\nacquire = \"spin\"", "choose queue or try"),
            ("machine = \"locks\"\nlease_ms = 1", "lease_ms: 1 is not a whole number from 50 to 3600000"),
            ("machine = \"locks\"\nholder_dies_every = 0", "holder_dies_every: 0 is not a whole number"),
            ("machine = \"locks\"\nread_fraction = 0.5", "locks are not read"),
            ("machine = \"locks\"\nload = \"closed:5000\"", "there are at most 4096"),
            ("machine = \"locks\"\nsystem = \"etcd\"", "it has locks of its own"),
            ("machine = \"locks\"\nsystem = \"paxos\"", "locks need one log"),
            ("machine = \"locks\"\nsystem = \"dynamo\"", "locks need a log"),
            ("machine = \"locks\"\nsystem = \"pbft\"", "leases depend on the leader's clock"),
        ] {
            assert!(error(cell).contains(reason), "{cell}: {}", error(cell));
        }
    }

    #[test]
    fn only_rows_of_locks_have_switches_of_the_state_machine() {
        let locks = plan("machine = [\"kv\", \"locks\"]\nsystem = [\"raft\", \"multi-paxos\"]").unwrap();
        assert_eq!(locks.switch_names(), ["machine"]);
        for point in &locks.points {
            let is_locks = point.cell == "a/machine=locks";
            assert_eq!(point.all_switches().contains_key("machine"), is_locks);
            assert_eq!((point.preloads(), point.verifies()), (!is_locks, !is_locks));
        }
        let with_deaths = plan("machine = \"locks\"\nlease_ms = 500\nholder_dies_every = 9").unwrap();
        let switches: Vec<_> =
            with_deaths.points[0].all_switches().into_iter().map(|(key, value)| key + "=" + &value).collect();
        assert_eq!(switches, ["holder_dies_every=9", "lease_ms=500", "machine=locks"]);
    }
}

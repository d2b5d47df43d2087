//! Loads on a set or counter of the built-in gossip.

use std::time::Duration;

use qlab_gossip::GossipStore;
use qlab_gossip::kv::objects::{ELEMENTS_MAX, ObjectKind};
use qlab_kernel::Protocol;
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::sizes::{VALUE_BYTES_MIN, ValueSizes};

use super::Point;

/// The share of a set's limit that a load may plan for. The rest is for chance.
const PLANNED_SHARE: f64 = 0.9;
/// The load goes on after the window, for less than this.
const AFTER_WINDOW: Duration = Duration::from_secs(1);
/// More elements than the clients judge in a second. That slows a closed loop as its set grows.
const READ_ELEMENTS_PER_S: f64 = 250e6;

impl Point {
    /// The data type that takes its load, if that is not on registers and the system is gossip.
    pub(crate) fn object_kind(&self) -> Option<ObjectKind> {
        self.requests()?.object_kind().filter(|_| self.system.name() == GossipStore::NAME)
    }

    /// An object is one key, to which numbers are added.
    pub(super) fn choose_defaults_of_object(&mut self, is_unset: impl Fn(&str) -> bool) {
        if self.object_kind().is_some() {
            self.keys = 1;
            if is_unset("value_bytes") {
                self.values = ValueSizes::fixed(VALUE_BYTES_MIN).expect("the least size is valid");
            }
        }
    }

    pub(super) fn check_object(&self) -> Result<(), String> {
        if self.object_kind().is_none() {
            return Ok(());
        }
        let reason = if self.groups > 1 {
            "cannot be divided: measure it with one group"
        } else if self.key_distribution != KeyDistribution::Uniform {
            "has no keys: leave key_distribution out"
        } else if self.values.largest() != VALUE_BYTES_MIN {
            "takes numbers of 8 bytes: leave value_bytes out"
        } else {
            return Ok(());
        };
        Err(format!("a set or counter {reason}"))
    }

    /// Checks that a read can return the set after a load of this length.
    pub(super) fn check_set_size(&self, length: Duration) -> Result<(), String> {
        if self.object_kind() != Some(ObjectKind::GrowSet) {
            return Ok(());
        }
        let (reads, seconds) =
            (self.mix.read_fraction(), (length + self.faults.added_load() + AFTER_WINDOW).as_secs_f64());
        let adds_for_each_per_s = (1.0 - reads) * seconds;
        let elements = match self.load.rate_per_s() {
            Some(per_s) => per_s * adds_for_each_per_s,
            // The reads beside n adds return n / 2 elements on average.
            None => (2.0 * READ_ELEMENTS_PER_S * adds_for_each_per_s / reads).sqrt(),
        };
        let elements_max = PLANNED_SHARE * ELEMENTS_MAX as f64;
        if elements <= elements_max {
            return Ok(());
        }
        Err(format!(
            "the set could outgrow the {ELEMENTS_MAX} elements that a read can return: use the load open:{} or less, or a shorter run",
            (elements_max / adds_for_each_per_s).floor()
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn parameters_that_an_object_cannot_have_are_refused() {
        for (more, advice) in [
            ("groups = 2", "one group"),
            ("key_distribution = 'fresh'", "no keys"),
            ("value_bytes = 16", "8 bytes"),
        ] {
            let error = error(&format!("system = 'gossip'\nworkload = 'g-counter'\n{more}"));
            assert!(error.contains(advice), "{error}");
        }
    }

    #[test]
    fn a_set_that_would_outgrow_a_frame_is_refused_with_the_load_that_fits() {
        let cell = |more: &str| format!("system = 'gossip'\nworkload = 'g-set'\n{more}");
        assert!(plan(&cell("")).is_ok());
        for (mix, load) in [("", "open:100000"), ("read_fraction = 0\n", "closed:1")] {
            let error = error(&cell(&format!("{mix}load = '{load}'")));
            let fitting: u64 =
                error.split("open:").last().unwrap().split(' ').next().unwrap().parse().unwrap();
            let fits = |per_s| plan(&cell(&format!("{mix}load = 'open:{per_s}'"))).is_ok();
            assert_eq!([fitting, fitting + 1].map(fits), [true, false], "{error}");
        }
    }
}

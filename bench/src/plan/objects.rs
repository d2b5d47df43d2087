//! Loads on a set or counter of the built-in gossip.

use std::time::Duration;

use qlab_gossip::GossipStore;
use qlab_gossip::kv::objects::{ELEMENTS_MAX, ObjectKind};
use qlab_kernel::Protocol;
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::values::{VALUE_BYTES_MIN, ValueSizes};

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
    pub(super) fn complete_object(&mut self) -> Result<(), String> {
        if self.object_kind().is_none() {
            return Ok(());
        }
        if self.groups > 1 {
            return Err("a set or counter cannot be divided: measure it with one group".to_owned());
        }
        (self.keys, self.key_distribution) = (1, KeyDistribution::Uniform);
        self.values = ValueSizes::fixed(VALUE_BYTES_MIN).map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Checks that a read can return the set after a load of this length.
    pub(super) fn check_set_size(&self, length: Duration) -> Result<(), String> {
        if self.object_kind() != Some(ObjectKind::GrowSet) {
            return Ok(());
        }
        let (reads, seconds) = (self.mix.read_fraction(), (length + AFTER_WINDOW).as_secs_f64());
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

//! The operations that a load carries so that its verdict can fail.

use std::time::Duration;

use qlab_loadgen::audit::Audit;
use qlab_loadgen::clock::nanoseconds;

use super::Point;

/// One write in so many goes to an audit key. A new key may cost more than a known one, so their share stays well below the slowest 1 %.
const WRITES_ONE_IN: u32 = 256;
/// The same where faults may lose a few writes, or where these keys measure visibility.
const WATCHED_WRITES_ONE_IN: u32 = 32;
/// Time before and after the planned start of a kill in which the audit is dense. A fault may strike this late.
const AROUND_KILL: Duration = Duration::from_millis(100);

impl Point {
    /// The audit of a load whose window begins after `warmup`.
    pub fn audit(&self, warmup: Duration) -> Audit {
        let kills = self.faults.faults().iter().filter(|fault| fault.kind.kills());
        let around =
            |at: Duration| nanoseconds(at.saturating_sub(AROUND_KILL))..nanoseconds(at + AROUND_KILL);
        Audit {
            writes_one_in: self.audited_one_in(),
            dense_ns: kills.map(|fault| around(warmup + fault.start)).collect(),
            has_wrong_swaps: true,
            has_contest: self.workload().operations().are_contested,
        }
    }

    fn audited_one_in(&self) -> u32 {
        // Loads without a preload write no key twice, or have no keys, like objects. Inserts are not written again either.
        let updates =
            1.0 - self.mix.read_fraction() - self.mix.modify_fraction() - self.mix.insert_fraction();
        if !self.preloads() || self.object_kind().is_some() || updates < 1e-9 {
            0
        } else if self.faults.is_overload_only() && self.eventual().is_none() {
            WRITES_ONE_IN
        } else {
            WATCHED_WRITES_ONE_IN
        }
    }
}

//! Shares and times as the laws print them.

use std::time::Duration;

/// With a decimal below 10 %.
pub(super) fn percent(share: f64) -> String {
    let tenths = (1000.0 * share).round();
    format!("{} %", if tenths < 100.0 { tenths / 10.0 } else { (tenths / 10.0).round() })
}

pub(super) fn seconds(time: Duration) -> String {
    qlab_report::format::numbers::nanoseconds(time.as_nanos() as f64)
}

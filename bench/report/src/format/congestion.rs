//! What a row says about QUIC's congestion control.

use super::prediction::Resource;
use crate::Cell;

/// The switch that names the controller. A row without it, as every row before format 12, has NewReno.
pub const CONGESTION: &str = "congestion";

/// The share of the time from which a full congestion window counts as a limit of the row.
const LIMITING_SHARE: f64 = 0.25;

/// The share of the time in which a congestion window was full, if that limits the row. A link that is known
/// to be full is the limit itself: the window only follows it.
pub fn limiting_share(cell: &Cell) -> Option<f64> {
    let bottleneck = cell.prediction.as_ref().and_then(|it| it.bottleneck.as_ref());
    let is_link_full = bottleneck.is_some_and(|it| it.resource == Resource::Link && it.is_saturated);
    cell.congested_share.filter(|share| *share >= LIMITING_SHARE && !is_link_full)
}

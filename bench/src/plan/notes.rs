//! Notes on parameters that do not have the effect which their values suggest, and on the timeouts that sites set.

use qlab_report::format::numbers::nanoseconds;

use super::Point;

/// The notes on the points of a plan. Several points may have the same one.
pub(super) fn of(points: &[Point]) -> impl Iterator<Item = String> {
    let on_rotation = placed(points).filter_map(on_rotation);
    let on_sites = placed(points).filter_map(|point| point.sites.note_on_unused(point.processes()));
    // Real distances are not measured yet.
    let on_timeouts = placed(points).filter(|point| !point.sites.are_real()).filter_map(on_timeouts);
    points.iter().filter_map(Point::note_on_keys).chain(on_sites).chain(on_timeouts).chain(on_rotation)
}

/// Those on the timeouts.
pub(super) fn of_timeouts(points: &[Point]) -> impl Iterator<Item = String> {
    placed(points).filter_map(on_timeouts)
}

/// Beside other systems, the floor is known to be one server at the first site.
fn placed(points: &[Point]) -> impl Iterator<Item = &Point> {
    let is_floor = |point: &Point| point.system == point.system.floor();
    let is_floor_alone = points.iter().all(is_floor);
    points.iter().filter(move |point| is_floor_alone || !is_floor(point))
}

fn on_rotation(point: &Point) -> Option<String> {
    (point.placement.is_some() && point.rotates_leader())
        .then(|| format!("leader_site does not apply to {} while its leaders rotate", point.system))
}

fn on_timeouts(point: &Point) -> Option<String> {
    let placement = point.placement.as_ref().filter(|_| point.is_service())?;
    let options = point.options_of_sites().into_iter();
    let options = String::from_iter(options.map(|(name, value)| match value.as_table() {
        Some(table) => {
            String::from_iter(table.iter().map(|(inner, value)| format!(", {name}.{inner}={value}")))
        }
        None => format!(", {name}={value}"),
    }));
    let [round_trip, timeout] = [placement.longest_round_trip(), point.client_timeout()]
        .map(|time| nanoseconds(time.as_nanos() as f64));
    Some(format!(
        "timeouts of {} for round trips up to {round_trip}: clients {timeout}{options}",
        point.system
    ))
}

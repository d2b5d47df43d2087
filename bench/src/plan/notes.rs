//! Notes on parameters that do not have the effect which their values suggest.

use super::Point;

/// The notes on the points of a plan. Several points may have the same one.
pub(super) fn of(points: &[Point]) -> impl Iterator<Item = String> {
    // Beside other systems, the floor is known to be one server at the first site.
    let is_floor = |point: &Point| point.system == point.system.floor();
    let is_floor_alone = points.iter().all(is_floor);
    let placed = points.iter().filter(move |point| is_floor_alone || !is_floor(point));
    let on_sites = placed.filter_map(|point| point.sites.note_on_unused(point.processes()));
    points.iter().filter_map(Point::note_on_keys).chain(on_sites)
}

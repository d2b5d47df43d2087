//! Whether the host machines have enough memory and disk for a plan, and how many of its clusters fit at once.

use std::path::Path;
use std::sync::Arc;

use anyhow::ensure;
use qlab_report::Durability;
use qlab_report::numbers::bytes;

use crate::common::resources::Resources;
use crate::hosts::Agent;
use crate::plan::{Plan, Point};

/// Most clusters that take turns together. With more, a cycle would be too long for all to meet the same machine.
const GROUP_MAX: usize = 12;
/// The clusters of a group may take a host machine's memory and free disk divided by this.
const GROUP_SHARE: u64 = 2;

/// The resources of this host machine, with journals under `dir`, and then those of `hosts`.
pub(super) fn of(hosts: &[Arc<Agent>], dir: &Path) -> Vec<Resources> {
    [Resources::here(dir)].into_iter().chain(hosts.iter().map(|agent| agent.ready.resources)).collect()
}

/// Divides the places of `points` into groups that fit on the host machines together with the one at `floor`, which is in none. A group
/// has at least one point, unless there is only the floor. The points of a cell stay together if they can.
pub(super) fn groups(
    plan: &Plan,
    points: &[&Point],
    floor: usize,
    machines: &[Resources],
) -> Vec<Vec<usize>> {
    let fits = |group: &[usize]| {
        let fits_on = |(machine, resources): (usize, &Resources)| {
            let (mut replicas_bytes, mut histories_bytes) = (0, 0);
            for point in group.iter().chain([&floor]).map(|place| points[*place]) {
                let (replica_bytes, history_bytes) = plan.resident_bytes(point);
                replicas_bytes += replica_bytes
                    * if machines.len() == 1 { point.processes().into() } else { u64::from(machine > 0) };
                histories_bytes += if machine == 0 { history_bytes } else { 0 };
            }
            let has = |available: Option<u64>, needed| {
                available.is_none_or(|available| available / GROUP_SHARE >= needed)
            };
            has(resources.memory, replicas_bytes + histories_bytes) && has(resources.disk, replicas_bytes)
        };
        group.len() < GROUP_MAX && machines.iter().enumerate().all(fits_on)
    };
    let mut places = Vec::from_iter((0..points.len()).filter(|place| *place != floor));
    places.sort_by_key(|place| &points[*place].cell);
    let (mut groups, mut group) = (Vec::new(), Vec::new());
    for cell in places.chunk_by(|a, b| points[*a].cell == points[*b].cell) {
        for part in cell.chunks(if fits(cell) { cell.len() } else { 1 }) {
            if !group.is_empty() && !fits(&[&group, part].concat()) {
                groups.push(std::mem::take(&mut group));
            }
            group.extend(part);
        }
    }
    groups.push(group);
    groups
}

/// Fails if a cell needs more than there is: on each of `hosts` for one replica, or without them under `dir` for all.
pub fn check(plan: &Plan, hosts: &[Arc<Agent>], dir: &Path) -> anyhow::Result<()> {
    if hosts.is_empty() {
        let needed = |point: &Point| point.needed_bytes();
        return check_resources(
            plan,
            Resources::here(dir),
            needed,
            "for all replicas together, but the host machine",
        );
    }
    let needed = |point: &Point| point.needed_bytes() / u64::from(point.processes());
    hosts.iter().try_for_each(|agent| {
        check_resources(
            plan,
            agent.ready.resources,
            needed,
            &format!("for each replica, but host machine {}", agent.name),
        )
    })
}

fn check_resources(
    plan: &Plan,
    resources: Resources,
    needed: impl Fn(&Point) -> u64,
    who: &str,
) -> anyhow::Result<()> {
    let check = |what, available: Option<u64>, is_used: fn(&&Point) -> bool| {
        let largest = plan.points.iter().filter(is_used).max_by_key(|point| needed(point));
        let (Some(available), Some(largest)) = (available, largest) else { return Ok(()) };
        ensure!(
            needed(largest) <= available,
            "cell {:?}: {} needs about {} of {what} {who} has {}: use fewer keys or smaller values",
            largest.cell,
            largest.system,
            bytes(needed(largest) as f64),
            bytes(available as f64)
        );
        Ok(())
    };
    check("memory", resources.memory, |_| true)?;
    check("free disk", resources.disk, |point| point.durability != Durability::Memory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Draft, Scalar};

    #[test]
    fn clusters_that_do_not_fit_at_once_form_groups_of_whole_cells() {
        let text = "name = 'a'\n[[cell]]\nname = 'b'\nsystem = ['raft', 'abd']\nload = ['open:1', 'open:2', 'open:3']";
        let plan = Draft::parse("a.toml", text).unwrap().finish().unwrap();
        let mut points = Vec::from_iter(&plan.points);
        points.sort_by_key(|point| &point.cell);
        let of = |gib: &[u64]| {
            groups(
                &plan,
                &points,
                0,
                &Vec::from_iter(gib.iter().map(|gib| Resources { memory: Some(gib << 30), disk: None })),
            )
        };
        assert_eq!(of(&[16]), [[1, 2, 3, 4, 5]]);
        assert_eq!(of(&[8]), [vec![1, 2, 3], vec![4, 5]]);
        assert_eq!(of(&[1]), [[1], [2], [3], [4], [5]]);
        assert_eq!(of(&[1, 4, 4, 4]).len(), 1, "each host machine has one replica of a cluster");
    }

    #[test]
    fn only_plans_that_need_more_room_than_available_are_refused() {
        let mut draft = Draft::one_cell();
        draft.set("value_bytes", vec![Scalar::Integer(20_000)]);
        let plan = draft.finish().unwrap();
        let refusal = |available| {
            let resources = Resources { memory: None, disk: available };
            check_resources(&plan, resources, Point::needed_bytes, "but it")
                .map_err(|error| error.to_string())
                .err()
        };
        assert_eq!(refusal(Some(2 << 30)).or(refusal(None)), None);
        let refusal = refusal(Some(1 << 30)).unwrap();
        assert!(refusal.contains("raft needs about 1.80 GB of free disk"), "{refusal}");
        assert!(refusal.contains("but it has 1.07 GB"), "{refusal}");
    }
}

//! Whether the host machines have enough memory, disk, files and ports for a plan, and how many of its clusters fit at once. Clusters that
//! take turns together form a *sitting*.

use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use qlab_report::format::numbers::bytes;

use crate::common::resources::Resources;
use crate::hosts::Agent;
use crate::plan::{Plan, Point};

/// Most clusters that take turns together. With more, a cycle would be too long for all to meet the same machine.
const SITTING_MAX: usize = 12;
/// The clusters of a sitting may take a host machine's memory and free disk divided by this.
const SITTING_SHARE: u64 = 2;
/// The processes of further groups that a sitting may have for each processor. While they stand still, they keep their connections alive,
/// and that takes time from the cluster whose turn it is.
const FURTHER_PROCESSES_PER_CORE: u64 = 24;
/// Open files for each process of a replica: its input, its output and its handle. The program that starts them needs so many besides.
const FILES_PER_PROCESS: u64 = 3;
const OTHER_FILES: u64 = 128;
/// Ports of a host machine besides those of replicas.
const OTHER_PORTS: u64 = 4;

/// The resources of this host machine, with journals under `dir`, and then those of `hosts`.
pub(super) fn of(hosts: &[Arc<Agent>], dir: &Path) -> Vec<Resources> {
    [Resources::here(dir)].into_iter().chain(hosts.iter().map(|agent| agent.ready.resources)).collect()
}

/// Divides the places of `points` into sittings that fit on the host machines together with the one at `floor`, which is in none. A sitting
/// has at least one point, unless there is only the floor. The points of a cell stay together if they can.
pub(super) fn sittings(
    plan: &Plan,
    points: &[&Point],
    floor: usize,
    machines: &[Resources],
) -> Vec<Vec<usize>> {
    let fits = |sitting: &[usize]| {
        let fits_on = |(machine, resources): (usize, &Resources)| {
            let (mut replicas_bytes, mut histories_bytes, mut processes, mut further) = (0, 0, 0, 0);
            let (mut of_loads, mut journals_bytes) = (0, 0);
            for point in sitting.iter().chain([&floor]).map(|place| points[*place]) {
                let (replica_bytes, history_bytes) = plan.resident_bytes(point);
                let replicas =
                    if machines.len() == 1 { point.processes().into() } else { u64::from(machine > 0) };
                replicas_bytes += replicas * replica_bytes;
                journals_bytes += if point.has_real_disk() { replicas * replica_bytes } else { 0 };
                processes += replicas * u64::from(point.groups);
                further += replicas * u64::from(point.groups - 1);
                of_loads += load_ports(point, machine);
                histories_bytes += if machine == 0 { history_bytes } else { 0 };
            }
            let has = |available: Option<u64>, needed| {
                available.is_none_or(|available| available / SITTING_SHARE >= needed)
            };
            has(resources.memory, replicas_bytes + histories_bytes)
                && has(resources.disk, journals_bytes)
                && further <= FURTHER_PROCESSES_PER_CORE * resources.cores
                && resources.files.is_none_or(|files| files >= OTHER_FILES + FILES_PER_PROCESS * processes)
                && resources.ports.is_none_or(|ports| ports >= OTHER_PORTS + processes + of_loads)
        };
        sitting.len() < SITTING_MAX && machines.iter().enumerate().all(fits_on)
    };
    let mut places = Vec::from_iter((0..points.len()).filter(|place| *place != floor));
    places.sort_by_key(|place| &points[*place].cell);
    let (mut sittings, mut sitting) = (Vec::new(), Vec::new());
    for cell in places.chunk_by(|a, b| points[*a].cell == points[*b].cell) {
        for part in cell.chunks(if fits(cell) { cell.len() } else { 1 }) {
            if !sitting.is_empty() && !fits(&[&sitting, part].concat()) {
                sittings.push(std::mem::take(&mut sitting));
            }
            sitting.extend(part);
        }
    }
    sittings.push(sitting);
    sittings
}

/// The ports of a point's load on this host machine, which is number 0, or on another. Each generator takes one, and so
/// does the comparison of clocks.
fn load_ports(point: &Point, machine: usize) -> u64 {
    let generators = match machine.checked_sub(1) {
        None if point.generator_places.is_empty() => point.generators.into(),
        None => 0,
        Some(place) => point.generator_places.iter().filter(|it| **it == place).count() as u64,
    };
    generators + u64::from(generators > 0)
}

/// Fails if a cell needs more than there is: on each of `hosts` for one replica, or without them under `dir` for all.
pub fn check(plan: &Plan, hosts: &[Arc<Agent>], dir: &Path, is_predicted: bool) -> anyhow::Result<()> {
    let here = Resources::here(dir);
    // The processes of a model are threads, with modelled sockets.
    let here = if is_predicted { Resources { files: None, ports: None, ..here } } else { here };
    for point in plan.points.iter().filter(|point| point.groups > 1) {
        if hosts.is_empty() {
            check_groups(plan, point, here, point.processes().into(), "this host")?;
        }
        for agent in hosts.iter().take(point.processes() as usize) {
            check_groups(plan, point, agent.ready.resources, 1, &format!("host {}", agent.name))?;
        }
    }
    if hosts.is_empty() {
        let replicas = |point: &Point| point.started_replicas();
        return check_resources(plan, here, replicas, "for all replicas together, but the host");
    }
    hosts.iter().try_for_each(|agent| {
        check_resources(
            plan,
            agent.ready.resources,
            |point| point.started_replicas().min(1),
            &format!("for each replica, but host {}", agent.name),
        )
    })
}

/// Fails with the number of groups that fits, if a host machine with so many replicas has no room for those of a point.
fn check_groups(plan: &Plan, point: &Point, has: Resources, replicas: u64, who: &str) -> anyhow::Result<()> {
    let state_bytes = point.needed_bytes() / u64::from(point.processes());
    let lack = |groups: u16| {
        let (processes, point) = (replicas * u64::from(groups), Point { groups, ..point.clone() });
        let reserved_bytes = replicas * state_bytes + processes * point.segment_bytes();
        let in_bytes: fn(u64) -> String = |it| bytes(it as f64);
        let in_full: fn(u64) -> String = |it| it.to_string();
        let needs = [
            (replicas * (state_bytes + plan.log_bytes(&point)), has.memory, "of memory", in_bytes),
            (reserved_bytes, has.disk.filter(|_| point.has_real_disk()), "of free disk", in_bytes),
            (OTHER_FILES + FILES_PER_PROCESS * processes, has.files, "open files (ulimit -n)", in_full),
            (OTHER_PORTS + processes, has.ports, "ports (--ports)", in_full),
        ];
        needs.into_iter().find_map(|(needed, available, what, form)| {
            let available = available.filter(|available| *available < needed)?;
            Some(format!("need about {} {what}, but {who} has {}", form(needed), form(available)))
        })
    };
    let Some(reason) = lack(point.groups) else { return Ok(()) };
    let fitting = (2..point.groups).rfind(|groups| lack(*groups).is_none()).unwrap_or(1);
    bail!(
        "cell {:?}: {} groups of {} {reason}: use at most {fitting}",
        point.cell,
        point.groups,
        point.system
    )
}

fn check_resources(
    plan: &Plan,
    resources: Resources,
    replicas: fn(&Point) -> u32,
    who: &str,
) -> anyhow::Result<()> {
    let check = |what,
                 available: Option<u64>,
                 is_used: fn(&&Point) -> bool,
                 log_bytes: fn(&Plan, &Point) -> u64| {
        let needed = |point: &Point| {
            let state_bytes = point.needed_bytes() / u64::from(point.processes());
            u64::from(replicas(point)) * (state_bytes + log_bytes(plan, point))
        };
        let largest = plan.points.iter().filter(is_used).max_by_key(|point| needed(point));
        let (Some(available), Some(largest)) = (available, largest) else { return Ok(()) };
        ensure!(
            needed(largest) <= available,
            "cell {:?}: {} needs about {} of {what} {who} has {}: use fewer keys, smaller values or a lower load",
            largest.cell,
            largest.system,
            bytes(needed(largest) as f64),
            bytes(available as f64)
        );
        Ok(())
    };
    check(
        "memory",
        resources.memory,
        |_| true,
        |plan, point| plan.least_log_bytes(point) + in_memory_bytes(plan, point),
    )?;
    check(
        "free space in /dev/shm",
        resources.shared_memory,
        |point| point.has_journal_in_memory(),
        Plan::journal_bytes,
    )?;
    check("free disk", resources.disk, |point| point.has_real_disk(), Plan::journal_bytes)
}

/// About the memory that the emulated disk of a replica takes.
fn in_memory_bytes(plan: &Plan, point: &Point) -> u64 {
    let state_bytes = point.needed_bytes() / u64::from(point.processes());
    if point.has_journal_in_memory() { state_bytes + plan.journal_bytes(point) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Draft, Scalar};

    const UNLIMITED: Resources =
        Resources { memory: None, disk: None, shared_memory: None, files: None, ports: None, cores: 2 };

    #[test]
    fn an_emulated_disk_that_keeps_its_contents_counts_against_memory_and_none_against_the_disk() {
        let refusal = |cell: &str, has| {
            let plan =
                crate::plan::tests::plan(&format!("system = 'raft'\nkeys = 1\nload = 'open:1'\n{cell}"))
                    .unwrap();
            check_resources(&plan, has, Point::started_replicas, "but it")
                .err()
                .map(|error| error.to_string())
        };
        let (little, restarts) = (Some(100 << 20), "disk = '1ms'\nfaults = 'kill-all@1s/1s'");
        let scarce = Resources { memory: little, disk: little, shared_memory: little, ..UNLIMITED };
        assert!(refusal("", scarce).unwrap().contains("of free disk"));
        assert_eq!(refusal("disk = '1ms'", scarce), None);
        assert!(refusal(restarts, scarce).unwrap().contains("of memory"));
        assert!(refusal(restarts, Resources { memory: None, ..scarce }).unwrap().contains("/dev/shm"));
    }

    #[test]
    fn too_many_groups_are_refused_with_the_highest_number_that_fits() {
        let refusal = |groups: i64, has: Resources| {
            let mut draft = Draft::one_cell();
            draft.set("groups", vec![Scalar::Integer(groups)]);
            let plan = draft.finish().unwrap();
            check_groups(&plan, &plan.points[0], has, 3, "it").err().map(|error| error.to_string())
        };
        assert_eq!(refusal(64, UNLIMITED), None);
        for (what, has) in [
            ("of memory", Resources { memory: Some(3 << 30), ..UNLIMITED }),
            ("of free disk", Resources { disk: Some(2 << 30), ..UNLIMITED }),
            ("open files", Resources { files: Some(256), ..UNLIMITED }),
            ("ports", Resources { ports: Some(20), ..UNLIMITED }),
        ] {
            let said = refusal(64, has).unwrap();
            let fitting: i64 = said.rsplit_once("use at most ").unwrap().1.parse().unwrap();
            assert!(said.contains(what) && fitting > 1, "{said}");
            assert!(refusal(fitting, has).is_none() && refusal(fitting + 1, has).is_some(), "{said}");
        }
    }

    #[test]
    fn clusters_that_do_not_fit_at_once_form_sittings_of_whole_cells() {
        let text = "name = 'a'\n[[cell]]\nname = 'b'\nsystem = ['raft', 'abd']\nload = ['open:1', 'open:2', 'open:3']";
        let plan = Draft::parse("a.toml", text).unwrap().finish().unwrap();
        let mut points = Vec::from_iter(&plan.points);
        points.sort_by_key(|point| &point.cell);
        let of = |gib: &[u64]| {
            sittings(
                &plan,
                &points,
                0,
                &Vec::from_iter(gib.iter().map(|gib| Resources { memory: Some(gib << 30), ..UNLIMITED })),
            )
        };
        assert_eq!(of(&[16]), [[1, 2, 3, 4, 5]]);
        assert_eq!(of(&[8]), [vec![1, 2, 3], vec![4, 5]]);
        assert_eq!(of(&[1]), [[1], [2], [3], [4], [5]]);
        assert_eq!(of(&[1, 4, 4, 4]).len(), 1, "each host has one replica of a cluster");
    }

    #[test]
    fn load_generators_take_ports() {
        let text = "name = 'a'\n[[cell]]\nname = 'b'\ngenerators = 16\nload = ['open:1', 'open:2', 'open:3']";
        let plan = Draft::parse("a.toml", text).unwrap().finish().unwrap();
        let of =
            |ports| sittings(&plan, &Vec::from_iter(&plan.points), 0, &[Resources { ports, ..UNLIMITED }]);
        assert_eq!([of(Some(64)).len(), of(Some(63)).len()], [1, 2]);
    }

    #[test]
    fn the_log_of_a_small_state_counts_if_the_load_fills_it() {
        let fits = |load: &str, has| {
            let mut draft = Draft::one_cell();
            draft.set("keys", vec![Scalar::Integer(100)]);
            draft.set("load", vec![Scalar::Text(load.into())]);
            check_resources(&draft.finish().unwrap(), has, Point::started_replicas, "it").is_ok()
        };
        for has in [
            Resources { disk: Some(300 << 20), ..UNLIMITED },
            Resources { memory: Some(128 << 20), ..UNLIMITED },
        ] {
            assert_eq!([fits("open:100", has), fits("closed:4096", has)], [true, false]);
        }
    }

    #[test]
    fn clusters_with_many_groups_share_a_sitting_only_on_many_cores() {
        let text =
            "name = 'a'\n[[cell]]\nname = 'b'\nsystem = ['raft', 'abd']\ngroups = [1, 16]\nload = 'open:1'";
        let plan = Draft::parse("a.toml", text).unwrap().finish().unwrap();
        let mut points = Vec::from_iter(&plan.points);
        points.sort_by_key(|point| point.groups);
        let of = |cores| sittings(&plan, &points, 0, &[Resources { cores, ..UNLIMITED }]);
        assert_eq!((of(2), of(4)), (vec![vec![1, 2], vec![3]], vec![vec![1, 2, 3]]));
    }

    #[test]
    fn only_plans_that_need_more_room_than_available_are_refused() {
        let mut draft = Draft::one_cell();
        draft.set("value_bytes", vec![Scalar::Integer(20_000)]);
        let plan = draft.finish().unwrap();
        let refusal = |available| {
            let resources = Resources { disk: available, ..UNLIMITED };
            check_resources(&plan, resources, Point::started_replicas, "but it")
                .map_err(|error| error.to_string())
                .err()
        };
        assert_eq!(refusal(Some(4 << 30)).or(refusal(None)), None);
        let refusal = refusal(Some(1 << 30)).unwrap();
        assert!(refusal.contains("raft needs about 3.42 GB of free disk"), "{refusal}");
        assert!(refusal.contains("but it has 1.07 GB"), "{refusal}");
    }
}

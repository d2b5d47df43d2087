//! Whether the host machines have enough memory and disk for a plan.

use std::path::Path;
use std::sync::Arc;

use anyhow::ensure;
use qlab_report::Durability;
use qlab_report::numbers::bytes;

use crate::common::resources::Resources;
use crate::hosts::Agent;
use crate::plan::{Plan, Point};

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

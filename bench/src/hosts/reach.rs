//! Whether datagrams pass between all host machines, and whether each is suitable for measurements.

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use qlab_report::numbers::nanoseconds;

use super::Agent;
use crate::agent::{Order, Report};
use crate::common::doctor::{Check, Diagnosis};
use crate::plan::Placement;

/// The shortest round trip of a datagram between two host machines; `None` if none came back.
struct Path {
    /// Name of the host machine that sent the probes.
    from: String,
    /// Name of the one that answered, or did not.
    to: String,
    round_trip: Option<Duration>,
}

/// The paths from this host machine to all others, and between these.
fn paths(agents: &[Arc<Agent>]) -> impl Iterator<Item = anyhow::Result<Path>> {
    let from_here = agents.iter().map(|to| {
        let round_trip = qlab_timed::path::round_trip(to.probed());
        Ok(Path { from: "this host machine".into(), to: to.name.clone(), round_trip })
    });
    let between = agents.iter().flat_map(move |from| {
        agents.iter().filter(|to| to.name != from.name).map(|to| {
            let Report::Probed(round_trip) = from.ask(&Order::Probe { address: to.probed() })? else {
                bail!("host machine {} has not answered the order to probe", from.name)
            };
            Ok(Path { from: from.name.clone(), to: to.name.clone(), round_trip })
        })
    });
    from_here.chain(between)
}

/// Fails if datagrams do not pass between two host machines. Each agent learns its longest round trip.
pub fn check(agents: &[Arc<Agent>]) -> anyhow::Result<()> {
    for path in paths(agents) {
        let Path { from, to, round_trip } = path?;
        let Some(round_trip) = round_trip else {
            bail!(
                "no UDP datagram passes from {from} to {to} and back within two seconds: open all UDP ports between the host \
                 machines, in both directions"
            )
        };
        agents.iter().filter(|agent| agent.name == to).for_each(|agent| agent.note_round_trip(round_trip));
    }
    Ok(())
}

/// The longest round trip between two processes: that of the host machines, and that of the sites.
pub fn longest_round_trip(agents: &[Arc<Agent>], placement: Option<&Placement>) -> Duration {
    let real = agents.iter().map(|agent| agent.longest_round_trip()).max();
    real.unwrap_or_default() + placement.map(Placement::longest_round_trip).unwrap_or_default()
}

/// The diagnosis of each host machine, by its name.
pub fn examine(agents: &[Arc<Agent>]) -> anyhow::Result<Vec<(String, Diagnosis)>> {
    let paths: Vec<Path> = paths(agents).collect::<anyhow::Result<_>>()?;
    let mut found = Vec::new();
    for agent in agents {
        let Report::Examined(mut diagnosis) = agent.ask(&Order::Examine)? else {
            bail!("host machine {} has not answered the order to examine itself", agent.name)
        };
        diagnosis.checks.extend(paths.iter().filter(|path| path.to == agent.name).map(path_check));
        found.push((agent.name.clone(), *diagnosis));
    }
    Ok(found)
}

fn path_check(path: &Path) -> Check {
    let time = |round_trip: Duration| nanoseconds(round_trip.as_nanos() as f64);
    let value = path.round_trip.map_or_else(|| "no answer".to_owned(), time);
    let advice = "open all UDP ports between the host machines, in both directions";
    Check::new(format!("UDP from {}", path.from), value, path.round_trip.is_some(), advice)
}

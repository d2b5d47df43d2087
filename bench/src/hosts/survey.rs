//! Describes real host machines as a cluster file.
//!
//! `qlab doctor` measures a bandwidth with one TCP connection to the next host machine, so it finds the slower of the two links. If it
//! cannot measure a bandwidth, the file says so.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_probes::calibration::{Processor, Work};

use super::{Agent, reach};
use crate::agent::{Order, Report};
use crate::common::calibration::Calibration;
use crate::model::{Blueprint, Machine, StatedDisk};

/// Writes the file into `dir`, under a new name, and returns its path.
pub(crate) fn write(agents: &[Arc<Agent>], dir: &Path) -> anyhow::Result<PathBuf> {
    let unwritable = || format!("cannot write to {}; name another folder with --out", dir.display());
    fs::create_dir_all(dir).with_context(unwritable)?;
    let text = cluster_file(agents)?;
    let path = (1..u32::MAX)
        .map(|number| dir.join(format!("hosts-{number}.toml")))
        .find(|path| !path.exists())
        .with_context(unwritable)?;
    fs::File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(unwritable)
        .map(|()| path)
}

/// Probes the host machines one after the other. The costs are those of the first, and so is a speed of 1.
pub(crate) fn cluster_file(agents: &[Arc<Agent>]) -> anyhow::Result<String> {
    let names = Vec::from_iter(agents.iter().map(|agent| &agent.name[..])).join(", ");
    let mut comment = format!(
        "# Written by qlab doctor for {names}. The costs are those of the first, and so is a speed of 1.\n"
    );
    let mut blueprint = Blueprint::parse("hosts", "").map_err(anyhow::Error::msg)?;
    for (agent, next) in agents.iter().zip(agents.iter().cycle().skip(1)) {
        let has_link =
            describe(agent, next, agents, &mut blueprint).with_context(|| format!("host {}", agent.name))?;
        if !has_link {
            comment +=
                &format!("# No other host reached {} over TCP: correct its bandwidth and mtu.\n", agent.name);
        }
    }
    Ok(comment + &blueprint.text())
}

/// Adds a machine, and returns whether its link could be measured.
fn describe(
    agent: &Agent,
    next: &Agent,
    all: &[Arc<Agent>],
    blueprint: &mut Blueprint,
) -> anyhow::Result<bool> {
    let Report::Calibrated(found) = agent.ask(&Order::Calibrate)? else {
        bail!("it has not calibrated itself")
    };
    let found = *found.map_err(anyhow::Error::msg)?;
    let Calibration { cores, processor: Some(processor), disk: Some(disk), .. } = &found else {
        bail!("it has not calibrated itself")
    };
    let own = Processor(processor.times_ns.clone());
    if blueprint.machines.is_empty() {
        blueprint.complete(&Calibration { disk: None, ..found.clone() });
    }
    let [first_ns, own_ns] = [&blueprint.processor, &own].map(|it| it.time_ns(Work::ReferenceWork) as f64);
    // The model adds this for each end of a round trip.
    let end =
        [Work::Send, Work::Receive, Work::Switch, Work::NapDelay].iter().filter_map(|work| own.0.get(work));
    let end = Duration::from_nanos(end.sum());
    let round_trip = |to: &Arc<Agent>| {
        Ok(Duration::from_micros(reach::round_trip(agent, to)?.saturating_sub(2 * end).as_micros() as u64))
    };
    let (mut machine, link): (Machine, _) = (blueprint.common.clone(), transfer(agent, next)?);
    machine.round_trips = all.iter().map(round_trip).collect::<anyhow::Result<_>>()?;
    (machine.cores, machine.disk) = (Some(*cores), StatedDisk::of(disk));
    machine.speed = ((100.0 * first_ns / own_ns).round() / 100.0).clamp(0.01, 100.0);
    if let Some((bytes_per_s, mtu)) = link {
        // Whole tenths of a megabit.
        (machine.bytes_per_s, machine.mtu) = (12_500.0 * (bytes_per_s / 12_500.0).ceil().max(1.0), mtu);
    }
    blueprint.machines.push(machine);
    Ok(link.is_some())
}

/// Measures the bandwidth from each host machine to the next, so that a row can tell a full link.
pub(crate) fn measure_links(agents: &[Arc<Agent>]) -> anyhow::Result<()> {
    for (agent, next) in agents.iter().zip(agents.iter().cycle().skip(1)) {
        let found = transfer(agent, next).with_context(|| format!("host {}", agent.name))?;
        found.into_iter().for_each(|(bytes_per_s, _)| _ = agent.link_bytes_per_s.set(bytes_per_s));
    }
    Ok(())
}

/// The bandwidth and the largest packet from one host machine to another.
fn transfer(from: &Agent, to: &Agent) -> anyhow::Result<Option<(f64, u32)>> {
    if from.name != to.name
        && let Report::Ports(ports) = from.ask(&Order::OfferTransfer)?
        && let [port] = ports[..]
        && let Report::Transferred(found) =
            to.ask(&Order::TakeTransfer { address: (from.address, port).into() })?
    {
        return Ok(found);
    }
    Ok(None)
}

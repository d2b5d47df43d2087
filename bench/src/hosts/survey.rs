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
use qlab_report::numbers::{bytes, nanoseconds};

use super::{Agent, reach};
use crate::agent::{Order, Report};
use crate::common::calibration::Calibration;
use crate::model::bits;

/// Writes the file into `dir`, under a new name, and returns its path.
pub(crate) fn write(agents: &[Arc<Agent>], dir: &Path) -> anyhow::Result<PathBuf> {
    let unwritable = || format!("cannot write to {}; name another folder with --out", dir.display());
    fs::create_dir_all(dir).with_context(unwritable)?;
    let text = cluster_file(agents, &Calibration::measure(dir).with_context(unwritable)?)?;
    let path = (1..u32::MAX)
        .map(|number| dir.join(format!("hosts-{number}.toml")))
        .find(|path| !path.exists())
        .with_context(unwritable)?;
    fs::File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(unwritable)
        .map(|()| path)
}

/// Probes the host machines one after the other. Their speeds are relative to `here`.
pub(crate) fn cluster_file(agents: &[Arc<Agent>], here: &Calibration) -> anyhow::Result<String> {
    let mut text =
        "# Written by qlab doctor. Speeds are relative to the machine on which it was started.\n".to_owned();
    for (agent, next) in agents.iter().zip(agents.iter().cycle().skip(1)) {
        text +=
            &machine(agent, next, agents, here).with_context(|| format!("host machine {}", agent.name))?;
    }
    Ok(text)
}

fn machine(agent: &Agent, next: &Agent, all: &[Arc<Agent>], here: &Calibration) -> anyhow::Result<String> {
    let Report::Calibrated(found) = agent.ask(&Order::Calibrate)? else {
        bail!("it has not calibrated itself")
    };
    let Calibration { cores, costs, disk, .. } = *found.map_err(anyhow::Error::msg)?;
    // The model adds this for each end of a round trip.
    let end = Duration::from_nanos(
        (costs.send.call_ns + costs.receive.call_ns) as u64
            + costs.switch_ns
            + costs.nap.delay.quantile_ns(0.0),
    );
    let round_trip = |to: &Arc<Agent>| {
        Ok(format!("{}us", reach::round_trip(agent, to)?.saturating_sub(2 * end).as_micros()))
    };
    let round_trips = all.iter().map(round_trip).collect::<anyhow::Result<Vec<_>>>()?;
    let link = match transfer(agent, next)? {
        Some((bytes_per_s, mtu)) => format!("bandwidth = \"{}\"\nmtu = {mtu}", bits(bytes_per_s)),
        None => "# No other host machine reached it over TCP: state bandwidth and mtu.".to_owned(),
    };
    let [sync, sync_p99] =
        [0.5, 0.985].map(|share| nanoseconds(disk.sync.quantile_ns(share).max(1000) as f64));
    Ok(format!(
        "\n[[machine]] # {}\ncores = {cores}\nspeed = {:.2}\n{link}\nround_trips = {round_trips:?}\nsync = \"{sync}\"\n\
         sync_p99 = \"{sync_p99}\"\nsyncs_per_s = {:.0}\ndisk_bandwidth = \"{}/s\"\n",
        agent.name,
        // This is the time of the same work on both.
        here.costs.warming_ns as f64 / costs.warming_ns as f64,
        disk.syncs_per_s.ceil(),
        bytes(disk.bytes_per_s)
    ))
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

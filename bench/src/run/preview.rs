//! What a run would do, for `--dry-run`. Nothing is started, contacted or written.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use qlab_report::format::numbers::{bytes, count};
use qlab_report::tables::layout::{Layout, number, word};
use rustix::fs::{Access, access};
use serde_json::json;

use crate::agent::installed_products;
use crate::common::console;
use crate::hosts::{Agent, Hosts};
use crate::plan::{Plan, Point};
use crate::run::{programs, resources};

/// A plan, and where it would run.
#[derive(Clone, Copy, Debug)]
pub struct Preview<'a> {
    /// The plan.
    pub plan: &'a Plan,
    /// The other host machines, if any.
    pub hosts: Option<&'a Hosts>,
    /// The name of the cluster, if the run is predicted.
    pub(crate) cluster: Option<&'a str>,
    /// The folder for the results.
    pub out: &'a Path,
}

impl Preview<'_> {
    /// Checks that the results could be written, and that this host machine has the programs and the room for the replicas that it would run.
    pub fn check(&self) -> anyhow::Result<()> {
        let out = std::path::absolute(self.out)?;
        let existing = out.ancestors().find(|dir| dir.exists()).context("the root folder does not exist")?;
        let refusal = || format!("cannot write to {}", self.out.display());
        ensure!(existing.is_dir(), "{}: {} is not a folder", refusal(), existing.display());
        access(existing, Access::WRITE_OK | Access::EXEC_OK).with_context(refusal)?;
        if self.hosts.is_none() {
            programs::check(self.plan)?;
            resources::check(self.plan, &[], existing, self.cluster.is_some())
        } else {
            Ok(())
        }
    }

    /// The cells, the placement and the duration, for people.
    pub fn text(&self) -> String {
        let Plan { name, rounds, warmup, measure, confirm, turns, .. } = self.plan;
        let has_turns = self.plan.points.iter().any(|point| self.plan.turn_of(point).is_some());
        let turns =
            turns.filter(|_| has_turns).map(|length| format!(" in turns of {length:?}")).unwrap_or_default();
        let confirmed = confirm.map(|window| format!(", confirmed: {window:?}")).unwrap_or_default();
        let headings =
            ["cell", "system", "replicas", "durability", "load", "values", "reads", "keys", "other"];
        let layout = Layout {
            headings: headings.map(String::from).into(),
            rows: self.plan.points.iter().map(row).collect(),
            caption: format!(
                "plan {name}, rounds: {rounds}, warm-up: {warmup:?}, measured: {measure:?}{turns}{confirmed}"
            ),
        };
        let simulated = self.plan.points.iter().any(|point| point.subject.is_simulated());
        let duration = format!(
            "this would take about {}{}, and write to {}",
            in_words(self.plan.duration()),
            if simulated { " besides the simulations" } else { "" },
            self.out.display()
        );
        let lines = self.placement().into_iter().chain(self.left_out()).chain([duration]);
        console::table(&layout) + "\n" + &lines.map(|line| line + "\n").collect::<String>()
    }

    /// The same as one line for programs.
    pub fn json(&self) -> String {
        let cell = |point: &Point| {
            json!({
                "cell": point.cell,
                "system": point.system.name(),
                "replicas": if point.running.is_some() { 0 } else { point.replicas },
                "durability": unless_running(point, point.durability.name()),
                "load": point.has_load().then(|| point.load.to_string()),
                "value_bytes": point.has("value_bytes").then_some(point.values.mean()),
                "read_fraction": point.has("read_fraction").then_some(point.mix.read_fraction()),
                "keys": point.has("keys").then_some(point.keys),
                "key_distribution": point.has("key_distribution").then(|| point.key_distribution.to_string()),
                "connections": point.has("connections").then_some(point.connections),
                "fault_schedule": (!point.faults.is_empty()).then(|| point.faults.to_string()),
                "switches": point.all_switches(),
            })
        };
        let preview = json!({
            "plan": self.plan.name,
            "rounds": self.plan.rounds,
            "warmup_ms": self.plan.warmup.as_millis() as u64,
            "measure_ms": self.plan.measure.as_millis() as u64,
            "expected_s": self.plan.duration().as_secs(),
            "placement": self.placement(),
            "left_out": self.left_out(),
            "cells": self.plan.points.iter().map(cell).collect::<Vec<_>>(),
        });
        format!("{preview}\n")
    }

    fn placement(&self) -> Vec<String> {
        match self.hosts {
            Some(hosts) => {
                placement(self.plan, &hosts.host.iter().map(|host| host.name.clone()).collect::<Vec<_>>())
            }
            None if let Some(cluster) = self.cluster => vec![format!(
                "everything is predicted on cluster {cluster}; times are virtual, and computing them may take many times as long"
            )],
            None => vec!["everything runs on this host".to_owned()],
        }
    }

    fn left_out(&self) -> Vec<String> {
        let reason = |point| left_out(point, self.hosts.map(|_| &[][..]));
        let mut reasons: Vec<String> = self.plan.points.iter().filter_map(reason).collect();
        reasons.sort();
        reasons.dedup();
        reasons
    }
}

/// What runs on each of these host machines, in sentences.
pub fn placement(plan: &Plan, hosts: &[String]) -> Vec<String> {
    let sentence = |(place, host): (usize, &String)| {
        let of_point = |point: &Point| {
            Vec::from_iter(
                (0..point.generator_places.len()).filter(|number| point.generator_places[*number] == place),
            )
        };
        let generators = plan.points.iter().flat_map(of_point).collect();
        let kinds = [("replica", plan.replicas_at(place, hosts.len())), ("load generator", generators)];
        let words = kinds.iter().filter_map(|(noun, numbers): &(_, BTreeSet<usize>)| match numbers.len() {
            0 | 1 => Some(format!("{noun} {}", numbers.first()?)),
            count => Some(format!("{count} {noun}s")),
        });
        match (Vec::from_iter(words).join(" and "), kinds[0].1.len() + kinds[1].1.len()) {
            (_, 0) => format!("nothing runs on host {host}"),
            (what, 1) => format!("{what} runs on host {host}"),
            (what, _) => format!("{what} run on host {host}"),
        }
    };
    let here = "the load generators run on this host, because --hosts names none for them";
    hosts
        .iter()
        .enumerate()
        .map(sentence)
        .chain((!hosts.is_empty() && plan.loads_from_here()).then(|| here.to_owned()))
        .collect()
}

/// Why a point is not measured, if it is not. `hosts` are the other host machines, as far as they were contacted; `None` if there are none.
pub(super) fn left_out(point: &Point, hosts: Option<&[Arc<Agent>]>) -> Option<String> {
    let lacks = |products: &[String]| !products.iter().any(|name| name == point.system.name());
    let reason = match (point.system.product().filter(|_| point.running.is_none()), hosts) {
        (Some(product), None) if lacks(&installed_products()) => {
            format!("is not installed ({})", product.installation)
        }
        (Some(product), Some(hosts)) => {
            let mut members = hosts.iter().take(point.processes() as usize);
            if let Some(host) = members.clone().find(|host| lacks(&host.ready.products)) {
                format!("is not installed on host {} ({})", host.name, product.installation)
            } else {
                let (host, address) =
                    members.find_map(|it| Some((&it.name, it.unintended_public_address()?)))?;
                format!(
                    "would listen without a password at the public address {address} (if a firewall protects it, state it as the \
                     `address` of {host} in a hosts file)"
                )
            }
        }
        (_, Some(_)) if !point.can_use_hosts() => "runs on one host only".to_owned(),
        _ => return None,
    };
    Some(format!("{} {reason}; its cells are left out", point.system))
}

/// A long time as seconds or as whole minutes.
pub(super) fn in_words(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..60 => format!("{seconds} s"),
        60 => "a minute".to_owned(),
        seconds => format!("{} minutes", seconds.div_ceil(60)),
    }
}

/// A dry run does not ask a cluster that already runs for its properties.
fn unless_running<'a>(point: &Point, planned: &'a str) -> &'a str {
    if point.running.is_some() { "unknown" } else { planned }
}

fn row(point: &Point) -> Vec<qlab_report::tables::layout::Entry> {
    let shown = |key, text: String| if point.has(key) { text } else { String::new() };
    let switches = point.all_switches().into_iter().map(|(name, value)| format!("{name}={value}"));
    let faults = (!point.faults.is_empty()).then(|| point.faults.to_string());
    let connections = point.has("connections").then(|| format!("connections={}", point.connections));
    let times = [("warmup_length", point.warmup_length), ("measure_length", point.measure_length)];
    let times = times.into_iter().filter_map(|(key, own)| Some(format!("{key}={:?}", own?)));
    vec![
        word(&point.cell),
        word(point.system.name()),
        number(unless_running(point, &point.replicas.to_string())),
        word(unless_running(point, point.durability.name())),
        word(shown("load", point.load.to_string())),
        number(shown("value_bytes", bytes(point.values.mean().into()))),
        number(shown("read_fraction", format!("{} %", count(100.0 * point.mix.read_fraction())))),
        word(shown("keys", format!("{} {}", count(point.keys.into()), point.key_distribution))),
        word(
            connections.into_iter().chain(switches).chain(faults).chain(times).collect::<Vec<_>>().join(" "),
        ),
    ]
}

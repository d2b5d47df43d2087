//! The parameters of gossip in a plan, besides those of all cells.
//!
//! Gossip serves the same loads as every other store. A *study* is a cell that measures only how single updates spread: it compares
//! gossip with no other store, and has only the keys [`STUDY_KEYS`], with few small updates at equal intervals. Each update has a
//! key of its own, and the replicas may share host machines.

use std::ops::Range;

use qlab_gossip::Exchange;
use qlab_host::control::Order;
use qlab_loadgen::arrivals::{Load as Offered, Spacing};
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::sizes::ValueSizes;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Kind, Load, Point, Subject, in_range};

/// The parameters that a study has besides those of every system.
pub(super) const STUDY_KEYS: [&str; 2] = ["value_bytes", "load"];
/// The load of a study unless the plan names one.
const STUDY_LOAD: Load = Load::Offered(Offered::Open { rate_per_s: 10.0, spacing: Spacing::Constant });
/// Bytes of an update of a study: unless the plan names them, and at most.
const UPDATE_BYTES: u32 = 32;
const UPDATE_BYTES_MAX: u32 = 512;
/// Highest number of updates per second in a study.
const UPDATES_PER_S_MAX: f64 = 10_000.0;

/// The table `[cell.gossip]` of a plan.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GossipSetup {
    /// `push`, `pull` or `push-pull`.
    exchange: String,
    /// Number of peers that a node contacts in a round.
    pub fanout: u32,
    /// Time between a node's rounds.
    pub round_interval_ms: u64,
    /// Time between a node's probes.
    pub probe_interval_ms: u64,
    /// Time to wait for the answer to a probe before other nodes are asked to probe.
    probe_timeout_ms: u64,
    /// Number of nodes that are killed after a third of the time.
    kills: u32,
    /// Whether the two halves are partitioned from each other for a third of the time.
    partition: bool,
    /// Percentage of datagrams that are lost.
    pub loss_percent: u32,
    /// Number of simulated nodes, which then replace the processes; 0 for processes.
    pub simulated_nodes: u32,
    /// Number of periods in which simulated nodes probe each other, to count false suspicions.
    pub simulated_periods: u32,
    /// Whether the cell is a study.
    #[serde(skip)]
    pub is_study: bool,
}

impl Default for GossipSetup {
    fn default() -> Self {
        Self {
            exchange: "push-pull".into(),
            fanout: 3,
            round_interval_ms: 100,
            probe_interval_ms: 500,
            probe_timeout_ms: 100,
            kills: 0,
            partition: false,
            loss_percent: 0,
            simulated_nodes: 0,
            simulated_periods: 0,
            is_study: false,
        }
    }
}

impl GossipSetup {
    /// The options of the protocol.
    pub fn options(&self) -> toml::Table {
        let integer = |value: u64| toml::Value::Integer(value.cast_signed());
        toml::Table::from_iter([
            ("exchange".to_owned(), self.exchange.clone().into()),
            ("fanout".to_owned(), integer(self.fanout.into())),
            ("round_interval_ms".to_owned(), integer(self.round_interval_ms)),
            ("probe_interval_ms".to_owned(), integer(self.probe_interval_ms)),
            ("probe_timeout_ms".to_owned(), integer(self.probe_timeout_ms)),
        ])
    }

    /// The direction in which entries travel.
    pub fn exchange(&self) -> Exchange {
        match &self.exchange[..] {
            "push" => Exchange::Push,
            "pull" => Exchange::Pull,
            _ => Exchange::PushPull,
        }
    }

    /// Checks that the point can be measured.
    pub(super) fn check(&self, point: &Point) -> Result<(), String> {
        in_range("loss_percent", self.loss_percent.into(), (0.0, 90.0))?;
        if self.simulated_nodes > 0 {
            in_range("simulated_nodes", self.simulated_nodes.into(), (2.0, 10_000.0))?;
            in_range("simulated_periods", self.simulated_periods.into(), (0.0, 10_000.0))?;
            let has_faults = self.kills > 0 || self.partition;
            return if has_faults { Err("simulated nodes have no faults but losses".into()) } else { Ok(()) };
        }
        if self.is_study {
            in_range("replicas", point.replicas.into(), (2.0, 63.0))?;
        }
        in_range("kills", self.kills.into(), (0.0, f64::from(point.replicas - 1)))?;
        let has_faults = !self.faults().is_empty() || self.loss_percent > 0;
        if has_faults && !point.faults.is_empty() {
            return Err("faults cannot be combined with the options kills, partition and loss_percent: choose one way".into());
        }
        if self.kills > 0 && point.placement.is_some() {
            return Err(
                "sites cannot be combined with the option kills: use faults, such as kill-follower@2s".into(),
            );
        }
        Ok(())
    }

    /// The order that gives the links their condition outside faults; `None` if they are undisturbed then.
    pub(super) fn usual_links(&self) -> Option<Order> {
        let loss = f64::from(self.loss_percent) / 100.0;
        (self.loss_percent > 0).then_some(Order::Link { delay_ms: 0, jitter_ms: 0, loss })
    }

    /// The faults that begin after a third of the window.
    pub fn faults(&self) -> Vec<Kind> {
        let crash = (self.kills > 0).then_some(Kind::Crash { replicas: self.kills as u16 });
        crash.into_iter().chain(self.partition.then_some(Kind::Split)).collect()
    }

    /// The nodes that will be killed: those with the highest numbers. No update is written there, because an update that only
    /// killed nodes hold is lost.
    pub fn victims(&self, point: &Point) -> Range<u16> {
        point.replicas.saturating_sub(self.kills) as u16..point.replicas as u16
    }
}

/// Makes the point a study if it can be one.
pub(super) fn choose_defaults(point: &mut Point, is_unset: &dyn Fn(&str) -> bool, is_only_store: bool) {
    let load = if is_unset("load") { STUDY_LOAD } else { point.load };
    let update = ValueSizes::fixed(UPDATE_BYTES).ok().filter(|_| is_unset("value_bytes"));
    let values = update.unwrap_or_else(|| point.values.clone());
    let is_study = is_only_store
        && Point::KEYS.iter().all(|key| is_unset(key) || point.system.has(key, true))
        && suits_a_study(load, values.largest());
    if is_study {
        (point.load, point.values, point.key_distribution) = (load, values, KeyDistribution::Fresh);
    }
    point.subject = Subject::Gossip(GossipSetup { is_study, ..GossipSetup::default() });
}

/// Whether a study can have this load and these values.
fn suits_a_study(load: Load, value_bytes: u32) -> bool {
    let is_even = matches!(load, Load::Offered(Offered::Open { spacing: Spacing::Constant, .. }));
    is_even && load.rate_per_s() <= Some(UPDATES_PER_S_MAX) && value_bytes <= UPDATE_BYTES_MAX
}

//! `network.json`: the paths between the host machines of a run.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::numbers::nanoseconds;

use crate::Manifest;

/// The file exists only if the run used other host machines.
pub(crate) const NETWORK_FILE: &str = "network.json";
/// Two round trips are of the same path if they differ by at most this share of the longer one, or by `SLACK`.
const DIFFERENCE_MAX: f64 = 0.2;
const SLACK: Duration = Duration::from_millis(1);

/// The host machines of a run, in the order of [`Manifest::hosts`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// At least one.
    pub hosts: Vec<NetworkHost>,
}

/// A host machine and its paths to each of them, itself included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkHost {
    /// The name by which it was reached.
    pub name: String,
    /// The site that the hosts file names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The shortest round trip of a datagram, in microseconds.
    pub round_trips_us: Vec<u64>,
    /// The largest IP packet of its route, in bytes; `None` for itself, and where it is unknown.
    pub mtus: Vec<Option<u32>>,
}

impl Network {
    /// The same for a run whose files `read` returns by name. A repository may lack the file.
    pub fn of_contents(read: &dyn Fn(&str) -> std::io::Result<Vec<u8>>) -> Option<Self> {
        serde_json::from_slice(&read(NETWORK_FILE).ok()?).ok()
    }

    /// Between the host machines at two places.
    pub fn round_trip(&self, from: usize, to: usize) -> Duration {
        Duration::from_micros(self.hosts[from].round_trips_us[to])
    }

    /// Whether it has a path between each two host machines of a run.
    pub(crate) fn describes(&self, manifest: &Manifest) -> bool {
        let count = self.hosts.len();
        self.hosts.iter().map(|it| &it.name).eq(manifest.hosts.iter().map(|it| &it.name))
            && self.hosts.iter().all(|it| it.round_trips_us.len() == count && it.mtus.len() == count)
    }

    /// A path whose round trip is another one than in an `earlier` network, in words.
    pub(crate) fn changed_path(&self, earlier: &Self) -> Option<String> {
        let time = |us: u64| nanoseconds(1e3 * us as f64);
        self.hosts.iter().zip(&earlier.hosts).find_map(|(from, before)| {
            let mut paths = self.hosts.iter().zip(from.round_trips_us.iter().zip(&before.round_trips_us));
            let (to, (now_us, then_us)) = paths.find(|(_, (now_us, then_us))| {
                let allowed_us =
                    (DIFFERENCE_MAX * (**now_us).max(**then_us) as f64).max(SLACK.as_micros() as f64);
                now_us.abs_diff(**then_us) as f64 > allowed_us
            })?;
            Some(format!(
                "{} from {} to {} and back instead of {}",
                time(*now_us),
                from.name,
                to.name,
                time(*then_us)
            ))
        })
    }

    /// Its longest round trip and its smallest MTU, in words.
    fn in_words(&self) -> String {
        let longest_us = self.hosts.iter().flat_map(|it| &it.round_trips_us).max().unwrap_or(&0);
        let mtu = self.hosts.iter().flat_map(|it| &it.mtus).flatten().min();
        let mtu = mtu.map(|bytes| format!(", MTU {bytes}")).unwrap_or_default();
        format!("round trips up to {}{mtu}", nanoseconds(1e3 * *longest_us as f64))
    }
}

/// What a run was measured on: a cluster, or one host machine.
#[derive(Clone, Copy, Debug)]
pub struct Hardware<'a> {
    /// The host machines.
    pub manifest: &'a Manifest,
    /// `None` for one host machine, and before format 10.
    pub network: Option<&'a Network>,
}

impl Hardware<'_> {
    /// The [`Manifest::machine_key`] of such a run. That of a cluster has no round trips, which no two runs measure alike.
    pub fn key(&self) -> String {
        let Some(network) = self.network else { return self.manifest.machine.key() };
        let hosts = self.manifest.hosts.iter().zip(&network.hosts);
        let facts = String::from_iter(hosts.map(|(host, paths)| {
            let mtus = String::from_iter(paths.mtus.iter().flatten().map(|bytes| format!(" {bytes}")));
            format!("{}{mtus}\n", host.machine.key())
        }));
        blake3::hash(facts.as_bytes()).to_hex()[..12].to_owned()
    }

    /// Whether two stored runs are of the same kind of hardware.
    pub fn is_like(&self, other: &Self) -> bool {
        self.manifest.machine_key == other.manifest.machine_key && self.changed_path(other).is_none()
    }

    /// How it differs from that of an earlier run, in words.
    pub fn change(&self, earlier: &Self) -> Option<String> {
        if self.key() == earlier.key() {
            return self.changed_path(earlier).map(|path| format!("another cluster: {path}"));
        }
        let noun = if self.network.or(earlier.network).is_some() { "cluster" } else { "host" };
        Some(format!("another {noun}: {} instead of {}", self.in_words(), earlier.in_words()))
    }

    pub(crate) fn in_words(&self) -> String {
        match self.network {
            Some(network) => {
                format!("{}, {}", self.manifest.machines(crate::Machine::processors), network.in_words())
            }
            None => self.manifest.machine.processors(),
        }
    }

    fn changed_path(&self, earlier: &Self) -> Option<String> {
        self.network?.changed_path(earlier.network?)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::format::manifest::Host;
    use crate::{Machine, testing::manifest};

    /// Two host machines with so many cores, under a controller with so many.
    pub(crate) fn cluster(
        [controller, cores]: [u32; 2],
        round_trip_us: u64,
        mtu: u32,
    ) -> (Manifest, Network) {
        let machine = |cores| Machine { cores, ..Machine::default() };
        let paths = |own: usize| NetworkHost {
            name: format!("h{own}"),
            site: None,
            round_trips_us: Vec::from_iter((0..2).map(|to| if to == own { 0 } else { round_trip_us })),
            mtus: Vec::from_iter((0..2).map(|to| (to != own).then_some(mtu))),
        };
        let hosts = [0, 1].map(|own| Host { name: format!("h{own}"), machine: machine(cores) }).into();
        let manifest = Manifest { machine: machine(controller), hosts, ..manifest("floor") };
        let network = Network { hosts: [0, 1].map(paths).into() };
        let machine_key = Hardware { manifest: &manifest, network: Some(&network) }.key();
        (Manifest { machine_key, ..manifest }, network)
    }

    #[test]
    fn clusters_differ_by_host_machines_round_trips_and_mtu_but_not_by_their_controller() {
        let change = |before: (Manifest, Network), after: (Manifest, Network)| {
            let [before, after] =
                [&before, &after].map(|it| Hardware { manifest: &it.0, network: Some(&it.1) });
            assert_eq!(after.is_like(&before), after.change(&before).is_none());
            after.change(&before).unwrap_or_default()
        };
        let first = || cluster([2, 64], 70_000, 1500);
        assert_eq!(change(first(), cluster([8, 64], 75_000, 1500)), "");
        assert_eq!(change(cluster([2, 64], 60, 1500), cluster([2, 64], 400, 1500)), "");
        assert!(change(first(), cluster([2, 64], 100_000, 1500)).contains("100 ms from h0 to h1 and back"));
        assert!(change(first(), cluster([2, 64], 70_000, 9001)).contains("MTU 9001 instead of"));
        assert!(change(first(), cluster([2, 4], 70_000, 1500)).starts_with("another cluster: 2 × "));
    }
}

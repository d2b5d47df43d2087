//! Whether a cell fits: its state into the replicas' stores, and its outstanding requests into their queues.

use std::time::Duration;

use qlab_host::process::CLIENT_QUEUE_BYTES;
use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_CEILING, SESSIONS_MAX};
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::history::KEY_BYTES;
use qlab_machines::kv::{ENTRY_BYTES, STORE_BYTES_MAX};
use qlab_parts::images::log_between_images;
use qlab_quorum::dynamo::SIBLINGS_BYTES_MAX;
use qlab_report::format::numbers::{bytes, count};
use qlab_system::Keys;
use qlab_system::distance::PATH_BYTES_PER_MS;

use super::{Kind, Load, Point};
use crate::registry::Registry;

/// Most connections to a system with a log. Each has a session, and a quarter of the table is left for those that clients have given up.
pub(super) const CONNECTIONS_MAX: u32 = SESSIONS_CEILING as u32 / 4 * 3;
/// The same where each replica has its own sessions.
const CONNECTIONS_WITHOUT_LOG_MAX: u32 = SESSIONS_MAX as u32 / 4 * 3;
/// Connections that every cell may have. A system from outside takes up to three sockets for each, and all are dialled at once.
const CONNECTIONS_OF_ANY_CELL: u32 = 1024;
/// Most bytes of one value for each connection, if there are more connections than that.
const VALUES_OF_CONNECTIONS_BYTES_MAX: u32 = 128 << 20;
/// Highest number of unanswered requests of one connection to near replicas.
const WINDOW_MAX: u32 = 4096;
/// One more for so many microseconds of an operation's travel, up to the window of a session.
const REQUEST_GAP_US: u128 = 20;
/// Most bytes of the values in all unanswered requests to near replicas. With more, replicas need longer than clients wait before they retry.
const UNANSWERED_BYTES_MAX: u64 = 16 << 20;
/// The values of one connection's reads and writes must fit into its queues, with their headers.
const CONNECTION_BYTES_MAX: u64 = CLIENT_QUEUE_BYTES as u64 / 2;
/// Bytes that a replica needs for each byte of its state, in memory and on disk: state, log and snapshot.
const BYTES_PER_STATE_BYTE: u64 = 3;
/// The default of `snapshot_log_bytes`. A state of about this size has a log that is longer than itself.
pub(super) const SNAPSHOT_LOG_BYTES: u64 = 64 << 20;

impl Point {
    /// Unanswered requests that one connection may have: fewer where values are large, and more where operations travel far. Those of a
    /// closed loop divide among the groups.
    pub fn window(&self) -> u32 {
        let groups = if self.load.rate_per_s().is_none() { u64::from(self.groups) } else { 1 };
        let bytes = groups * self.unanswered_bytes_max() / u64::from(self.connections);
        // All reads of a connection may return the largest value of a mix, if that is under a hot key.
        let values = (bytes / u64::from(self.values.budgeted()))
            .min(groups * CONNECTION_BYTES_MAX / u64::from(self.values.largest()));
        values.clamp(1, self.requests_max().into()) as u32
    }

    /// What the planned faults add to the time of a write. It may need two syncs, and each of those may wait for the one before.
    pub(crate) fn slowdown(&self) -> Duration {
        let (mut disk, mut network) = (Duration::ZERO, Duration::ZERO);
        for fault in self.faults.faults() {
            match fault.kind {
                Kind::SlowDisk(_, delay) => disk = disk.max(delay),
                Kind::Delay(delay) => network = network.max(delay),
                _ => {}
            }
        }
        4 * disk + 2 * network * self.round_trips()
    }

    /// Those of an operation: to its replica, and from there to a quorum.
    fn round_trips(&self) -> u32 {
        1 + self.system.about().quorum_round_trips
    }

    /// The time that an operation takes without any queue, as far as the plan knows it.
    fn travel_time(&self) -> Duration {
        self.round_trips() * self.round_trip() + self.slowdown()
    }

    fn requests_max(&self) -> u32 {
        (u128::from(WINDOW_MAX) + self.travel_time().as_micros() / REQUEST_GAP_US).min(SESSION_WINDOW.into())
            as u32
    }

    /// The values on their way have the bandwidth for which QUIC's windows are sized.
    fn unanswered_bytes_max(&self) -> u64 {
        UNANSWERED_BYTES_MAX + (PATH_BYTES_PER_MS * self.travel_time().as_millis()) as u64
    }

    /// Bytes that all replicas together need for the keys that are written before the load; 0 if none are.
    pub fn needed_bytes(&self) -> u64 {
        let groups = u64::from(self.groups);
        let of_group = self.state_bytes() / groups;
        let longer_log = log_between_images(of_group, SNAPSHOT_LOG_BYTES) - of_group.max(SNAPSHOT_LOG_BYTES);
        let longer_logs = if self.has_store() { groups * longer_log } else { 0 };
        u64::from(self.started_replicas()) * (BYTES_PER_STATE_BYTE * self.state_bytes() + longer_logs)
    }

    /// The limit that applied when stores had no resources, as text, and what to change.
    pub fn limit_of_stores(&self) -> String {
        let limit = |limit: usize| bytes(limit as f64);
        if self.has_store() {
            return format!(
                "a store holds at most {}: use fewer keys or smaller values",
                limit(STORE_BYTES_MAX)
            );
        }
        format!(
            "values of a key that no client has read may take at most {} together: use smaller values, more keys or more reads",
            limit(SIBLINGS_BYTES_MAX)
        )
    }

    /// Whether the state fits into a store and the load into the windows.
    pub(super) fn check_size(&self) -> Result<(), String> {
        let values = match self.values.is_mix() {
            true => format!("the values {}", self.values),
            false => format!("values of {}", bytes(self.values.largest().into())),
        };
        let (name, replicas) = (self.system.name(), self.replicas as usize);
        if let Some(bytes_max) = Registry::installed().value_bytes_max(name, &self.options(), replicas)
            && self.values.largest() as usize > bytes_max
        {
            return Err(format!(
                "value_bytes is {}, but {name} with {replicas} replicas stores at most {bytes_max}: \
                 use smaller values or fewer replicas",
                self.values.largest()
            ));
        }
        let store_bytes_max = STORE_BYTES_MAX as u64 * u64::from(self.groups);
        if self.has_store() && self.state_bytes() > store_bytes_max {
            return Err(format!(
                "{} keys with {values} are {} of state, but a store holds at most {}: use fewer keys or smaller values",
                count(self.keys.into()),
                bytes(self.state_bytes() as f64),
                bytes(store_bytes_max as f64)
            ));
        }
        if self.has("connections") && self.connections > self.connections_max() {
            return Err(format!(
                "connections is {}, but {} with {values} takes at most {}: use fewer",
                self.connections,
                self.system,
                self.connections_max()
            ));
        }
        let unanswered_max = self.window() * self.connections;
        match self.load {
            Load::Offered(Offered::Closed { outstanding }) if outstanding > unanswered_max => {
                Err(self.too_many(&values, unanswered_max))
            }
            _ => Ok(()),
        }
    }

    fn connections_max(&self) -> u32 {
        let of_system = match self.system.outsider() {
            Some(_) => CONNECTIONS_OF_ANY_CELL,
            None if self.has_store() || self.system.has_leader() => CONNECTIONS_MAX,
            None => CONNECTIONS_WITHOUT_LOG_MAX,
        };
        (VALUES_OF_CONNECTIONS_BYTES_MAX / self.values.budgeted()).clamp(CONNECTIONS_OF_ANY_CELL, of_system)
    }

    /// Says why a closed loop has too many outstanding requests.
    fn too_many(&self, values: &str, unanswered_max: u32) -> String {
        let Self { load, connections, .. } = self;
        if self.window() == self.requests_max() {
            return format!(
                "load {load} needs more connections: {connections} connections allow {unanswered_max} outstanding requests"
            );
        }
        format!(
            "load {load} is too high with {values}: at most {unanswered_max} requests on {connections} connections can be outstanding, \
             because their values may take {} together",
            bytes(self.unanswered_bytes_max().min(CONNECTION_BYTES_MAX * u64::from(*connections)) as f64)
        )
    }

    fn state_bytes(&self) -> u64 {
        let entry_bytes = u64::from(self.values.mean()) + (KEY_BYTES + ENTRY_BYTES) as u64;
        if self.preloads() { u64::from(self.keys) * entry_bytes } else { 0 }
    }

    /// Whether its replicas apply a log to the bounded store.
    pub(super) fn has_store(&self) -> bool {
        self.system.about().keys == Keys::Store
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    fn point(cell: &str) -> Result<Point, String> {
        Ok(plan(cell).map_err(|error| error.to_string())?.points.remove(0))
    }

    #[test]
    fn state_larger_than_a_store_is_refused_with_the_limit() {
        let refusal = point("keys = 100000\nvalue_bytes = 131072").unwrap_err();
        let limit = bytes(STORE_BYTES_MAX as f64);
        assert!(refusal.contains("100k keys with values of 131 kB are 13.1 GB of state"), "{refusal}");
        assert!(refusal.contains(&format!("a store holds at most {limit}")), "{refusal}");
        assert!(point("keys = 1000\nvalue_bytes = 131072").is_ok());
        let fresh = "keys = 100000\nvalue_bytes = 131072\nkey_distribution = \"fresh\"";
        assert_eq!(point(fresh).unwrap().needed_bytes(), 0, "nothing is written before the load");
    }

    #[test]
    fn a_value_is_refused_if_a_sibling_of_each_replica_would_not_fit_beside_it() {
        let with = |more: &str| point(&format!("system = 'dynamo'\nkeys = 10\nvalue_bytes = 131072\n{more}"));
        assert!(with("replicas = 7").is_ok());
        assert!(with("replicas = 9\ndynamo.conflicts = 'last-writer-wins'").is_ok());
        let refusal = with("replicas = 9").unwrap_err();
        assert!(refusal.contains("dynamo with 9 replicas stores at most 101944"), "{refusal}");
    }

    #[test]
    fn connections_are_limited_by_the_system_and_by_the_values() {
        for (system, value_bytes, max) in [
            ("raft", 256, 6144),
            ("unreplicated", 256, 6144),
            ("abd", 256, 3072),
            ("valkey", 256, 1024),
            ("raft", 65_536, 2048),
        ] {
            let with = |count| {
                point(&format!("system = {system:?}\nvalue_bytes = {value_bytes}\nconnections = {count}"))
            };
            assert_eq!(with(max).unwrap().connections, max);
            assert!(with(max + 1).unwrap_err().contains(&max.to_string()), "{system}");
        }
    }

    #[test]
    fn the_size_of_datagrams_is_a_key_of_every_built_in_system_and_changes_nothing_else() {
        for system in ["raft", "gossip", "clock"] {
            let cell = format!("system = {system:?}");
            let expected = Point { datagram_bytes: Some(1452), ..point(&cell).unwrap() };
            assert_eq!(point(&format!("{cell}\ndatagram_bytes = 1452")), Ok(expected));
        }
        assert!(point("system = \"etcd\"\ndatagram_bytes = 1452").unwrap_err().contains("datagram_bytes"));
    }

    #[test]
    fn the_window_follows_the_time_that_an_operation_travels() {
        let window = |cell: &str| point(&format!("keys = 10\nload = 'open:100'\n{cell}")).unwrap().window();
        let far = "sites = 'virginia+ireland'";
        // Two round trips of 74 ms hold 29.6 MB.
        assert_eq!(window(&format!("{far}\nvalue_bytes = 131072")), 8 + 14);
        assert_eq!(window(&format!("{far}\nvalue_bytes = 131072\nsystem = 'abd'")), 8 + 21);
        assert_eq!(window(&format!("{far}\nvalue_bytes = 131072\nconnections = 1")), 256);
        assert_eq!(window(far), 8192);
        assert_eq!(window("value_bytes = 131072\nfaults = 'slow-disk:50ms@1s/1s'"), 8 + 19);
        assert_eq!(window("value_bytes = 131072\nfaults = 'delay:50ms@1s/1s'"), 8 + 19);
    }

    #[test]
    fn the_budgets_of_a_mix_follow_its_shares() {
        let of = |values: &str| point(&format!("keys = 1000000\nvalue_bytes = '{values}'"));
        assert!(of("50kB").unwrap_err().contains("GB of state"));
        let (mix, mean) = (of("200:99%+50kB").unwrap(), of("698").unwrap());
        assert_eq!(mix.needed_bytes(), mean.needed_bytes());
        assert_eq!((mean.window(), mix.window()), (1502, (CONNECTION_BYTES_MAX / 50_000) as u32));
    }

    #[test]
    fn large_values_allow_fewer_outstanding_requests() {
        assert_eq!(point("").unwrap().window(), WINDOW_MAX);
        assert_eq!(point("keys = 1000\nvalue_bytes = 131072").unwrap().window(), 8);
        assert!(point("keys = 1000\nvalue_bytes = 131072\nload = \"closed:128\"").is_ok());
        let refusal = point("keys = 1000\nvalue_bytes = 131072\nload = \"closed:129\"").unwrap_err();
        assert!(
            refusal.contains("load closed:129 is too high with values of 131 kB: at most 128 requests on 16"),
            "{refusal}"
        );
        assert!(point("load = \"closed:65537\"").unwrap_err().contains("needs more connections"));
    }
}

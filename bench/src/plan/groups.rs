//! Independent groups of replicas, among which the keys are divided: who can have them, and what they need.

use qlab_journal::SEGMENT_BYTES_DEFAULT;
use qlab_kernel::limits::RECORD_BYTES_MAX;
use qlab_machines::MachineKind;

use super::size::{CONNECTIONS_MAX, SNAPSHOT_LOG_BYTES};
use super::{Plan, Point};

/// Highest number of groups.
pub(super) const GROUPS_MAX: i64 = 64;
/// With smaller segments, a busy journal would change them several times a second.
pub(crate) const SEGMENT_BYTES_MIN: u64 = 16 << 20;
const _: () = assert!(SEGMENT_BYTES_MIN >= 2 * RECORD_BYTES_MAX as u64);
/// Memory of a process that is idle.
const IDLE_BYTES: u64 = 20 << 20;
/// Memory of a busy one beyond its state: its log, and what its allocator keeps.
const BUSY_BYTES: u64 = 256 << 20;
/// Bytes that a write takes in a log besides its value, and how often a replica may hold it.
const WRITE_BYTES: f64 = 64.0;
const WRITE_COPIES: u64 = 2;

impl Point {
    /// Number of the processes of all groups.
    pub(crate) fn all_processes(&self) -> u32 {
        self.processes() * u32::from(self.groups)
    }

    /// Whether a group keeps its leader until something fails.
    pub(crate) fn has_lasting_leaders(&self) -> bool {
        self.system.has_leader() && !self.rotates_leader()
    }

    /// Whether its groups start with their leaders at different replicas. A site that the plan names for the leader gets them all.
    pub(crate) fn spreads_leaders(&self) -> bool {
        self.groups > 1 && self.has_lasting_leaders() && !self.sites.names_leader()
    }

    /// Whether one replica is to lead everything, and for good.
    pub(crate) fn has_one_leader(&self) -> bool {
        self.has_lasting_leaders() && !self.spreads_leaders()
    }

    /// What the journal of each group reserves at a time. A restart reads all of that, so the groups divide it.
    pub(crate) fn segment_bytes(&self) -> u64 {
        SEGMENT_BYTES_MIN.max(SEGMENT_BYTES_DEFAULT / u64::from(self.groups.next_power_of_two()))
    }

    /// Checks that the system can have its groups.
    pub(super) fn check_groups(&mut self) -> Result<(), String> {
        if !self.has("groups") {
            self.groups = 1;
        }
        let Self { system, groups, keys, connections, .. } = *self;
        let reason = if groups == 1 {
            return Ok(());
        } else if system.outsider().is_some() {
            format!("{system} is a program of its own, which qlab does not divide: measure it with one group")
        } else if self.machine.kind == MachineKind::Locks {
            "locks cannot be divided, because an owner has one lease for all of them: measure them with one group".to_owned()
        } else if self.preloads() && u32::from(groups) > keys {
            format!("each group needs a key: use more keys, or at most {keys} groups")
        } else if u32::from(groups) * connections > CONNECTIONS_MAX {
            format!(
                "each of {connections} clients has a connection to every group, and there can be {CONNECTIONS_MAX}: use fewer \
                 connections, or at most {} groups",
                CONNECTIONS_MAX / connections
            )
        } else {
            return Ok(());
        };
        Err(format!("groups is {groups}, but {reason}"))
    }
}

impl Plan {
    /// About the memory that a replica of a point needs beyond its state. Its groups share the writes.
    pub(crate) fn log_bytes(&self, point: &Point) -> u64 {
        let groups = u64::from(point.groups);
        let written = WRITE_COPIES * self.written_bytes(point);
        (groups * IDLE_BYTES + written).clamp(BUSY_BYTES, groups * BUSY_BYTES)
    }

    /// The part of that without which it cannot run: its log until the first snapshot.
    pub(crate) fn least_log_bytes(&self, point: &Point) -> u64 {
        if point.has_store() { self.written_bytes(point).min(SNAPSHOT_LOG_BYTES) } else { 0 }
    }

    /// About the disk that a replica of a built-in system needs beyond its state: a reserved segment, the
    /// log until a snapshot, and the segment in which that log begins.
    pub(crate) fn journal_bytes(&self, point: &Point) -> u64 {
        if point.system.entry().is_none() || !point.is_service() {
            return 0;
        }
        let (groups, segment_bytes) = (u64::from(point.groups), point.segment_bytes());
        groups * segment_bytes + self.written_bytes(point).min(groups * (SNAPSHOT_LOG_BYTES + segment_bytes))
    }

    /// About what the load adds to a replica's log.
    fn written_bytes(&self, point: &Point) -> u64 {
        let seconds = (point.warmup(self.warmup) + point.measure(self.measure) + point.faults.added_load())
            .as_secs_f64();
        let writes = point.expected_per_s() * seconds * (1.0 - point.mix.read_fraction());
        (writes * (f64::from(point.values.mean()) + WRITE_BYTES)) as u64
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn what_cannot_be_divided_is_refused_by_name_or_with_the_number_that_fits() {
        for (cell, reason) in [
            ("groups = 65", "64"),
            ("groups = 0", "1 to 64"),
            (
                "groups = [1, 4]\nsystem = [\"raft\", \"etcd\"]",
                "groups is 4, but etcd is a program of its own",
            ),
            ("groups = 2\nsystem = \"maelstrom\"\nprogram = \"node\"", "maelstrom is a program of its own"),
            ("groups = 2\nmachine = \"locks\"", "locks cannot be divided"),
            ("groups = 2\nsystem = \"clock\"", "groups has no meaning for clock"),
            ("groups = 8\nkeys = 5", "at most 5 groups"),
            ("groups = 8\nconnections = 1000", "at most 6 groups"),
        ] {
            assert!(error(cell).contains(reason), "{}", error(cell));
        }
        assert!(plan("groups = 1\nsystem = \"etcd\"").is_ok());
    }

    #[test]
    fn leaders_are_spread_unless_they_rotate_or_have_a_site() {
        let spreads = |cell: &str| plan(&format!("groups = 3\n{cell}")).unwrap().points[0].spreads_leaders();
        let sites = "sites = \"virginia+ireland+tokyo\"";
        assert!(spreads("") && spreads("system = \"pbft\"") && spreads(sites));
        assert!(!spreads("system = \"jolteon\"") && !spreads("system = \"abd\""));
        assert!(!spreads(&format!("{sites}\nleader_site = \"tokyo\"")));
    }

    #[test]
    fn a_range_sweeps_and_one_group_is_no_switch() {
        let points = plan("groups = \"1..64\"").unwrap().points;
        assert!(points.iter().map(|point| point.groups).eq(1..=64));
        assert!(points[0].all_switches().is_empty());
        assert_eq!(points[3].all_switches()["groups"], "4");
    }
}

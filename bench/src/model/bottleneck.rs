//! What limits a predicted row.
//!
//! The busiest resource need not be the limit. A follower counts only if the leader must wait for it. A loop that batches is busy long
//! before its limit, so a full link or disk comes first. A journal that commits in groups always has a sync under way, so that comes last.
//!
//! Where leaders rotate, any replica can be the bottleneck, and is named by its number.

use qlab_os::model::{Disk, Hardware, SeatUsage};
use qlab_report::internal::{Bottleneck, Prediction, ReplicaUse, Resource};
use qlab_report::numbers::{bytes, count};

use super::bits;

/// The use from which a resource is saturated.
const SATURATED: f64 = 0.85;
/// The same for the cores of a machine. The scheduler leaves one idle at times, although threads wait for another.
const CORES_SATURATED: f64 = 0.75;
/// The same for the time in syncs. Between two syncs of a closed loop, the answers and the next requests travel.
const SYNCS_SATURATED: f64 = 0.6;

/// The use of one resource by one seat.
struct Candidate {
    resource: Resource,
    seat: usize,
    share: f64,
    /// The resource and its whole, in words.
    name: &'static str,
    whole: String,
}

impl Candidate {
    fn is_saturated(&self) -> bool {
        self.share
            >= match self.resource {
                Resource::Syncs => SYNCS_SATURATED,
                Resource::Cores => CORES_SATURATED,
                _ => SATURATED,
            }
    }

    /// The highest one is the bottleneck: a class, and the share per mille.
    fn rank(&self) -> (u8, u64) {
        let class = match (self.resource, self.is_saturated()) {
            (Resource::Link | Resource::Disk, true) => 4,
            (Resource::Syncs, true) => 2,
            (_, true) => 3,
            (Resource::Syncs, false) => 0,
            (_, false) => 1,
        };
        (class, (1e3 * self.share) as u64)
    }
}

/// `used` has the shares of the window for each seat, or nothing. The leader waits for `awaited_peers`. `keeps_up` says that all of an offered
/// rate was answered, so that nothing has limited it.
pub(crate) fn prediction(
    cluster: &str,
    hardware: &Hardware,
    used: &[SeatUsage],
    leader: Option<usize>,
    awaited_peers: usize,
    keeps_up: bool,
) -> Prediction {
    let clients = hardware.seats.len() - 1;
    let replica = |(seat, it): (usize, &SeatUsage)| ReplicaUse {
        leads: leader == Some(seat),
        main_loop: it.main_thread,
        journal: it.other_threads,
        cores: it.cores,
        disk: disk_use(&hardware.disks[hardware.seats[seat].disk], it).0,
        syncing: it.syncing,
        link: it.link_out.max(it.link_in),
    };
    let busiest = |(seat, used)| candidates(hardware, seat, used).into_iter().max_by_key(Candidate::rank);
    let is_follower = |it: &Candidate| leader.is_some_and(|leader| ![leader, clients].contains(&it.seat));
    let (mut followers, others): (Vec<_>, Vec<_>) =
        used.iter().enumerate().filter_map(busiest).partition(is_follower);
    followers.sort_by_key(Candidate::rank);
    // All replicas write the same, so a follower that is about as busy as the leader is not named.
    let rank =
        |it: &Candidate| (it.rank().0, it.rank().1.saturating_sub(if is_follower(it) { 50 } else { 0 }));
    let worst = followers.into_iter().take(awaited_peers).chain(others).max_by_key(rank);
    let bottleneck = worst.map(|it| {
        let own = &hardware.seats[it.seat];
        let users = hardware.seats.iter().filter(|other| match it.resource {
            Resource::Cores => other.cores == own.cores,
            Resource::Disk | Resource::Syncs => other.disk == own.disk,
            Resource::Link => other.link == own.link,
            _ => false,
        });
        let (owner, replica) = match it.seat {
            _ if users.count() > 1 => ("the shared".to_owned(), None),
            seat if seat == clients => ("the clients'".to_owned(), None),
            seat if leader == Some(seat) => ("the leader's".to_owned(), Some(seat as u16)),
            seat => (format!("replica {seat}'s"), Some(seat as u16)),
        };
        let finding = match (keeps_up, it.is_saturated()) {
            (true, _) => "keeps up; busiest:",
            (false, true) => "limited by",
            (false, false) => "nothing is saturated; busiest:",
        };
        let sentence = format!("{finding} {owner} {}: {:.0} % of {}", it.name, 100.0 * it.share, it.whole);
        Bottleneck {
            resource: it.resource,
            replica,
            share: it.share,
            is_saturated: !keeps_up && it.is_saturated(),
            sentence,
        }
    });
    Prediction {
        cluster: cluster.to_owned(),
        replicas: used.iter().take(clients).enumerate().map(replica).collect(),
        bottleneck,
    }
}

fn candidates(hardware: &Hardware, seat: usize, used: &SeatUsage) -> [Candidate; 6] {
    let own = &hardware.seats[seat];
    let (disk, link, core) = (&hardware.disks[own.disk], hardware.links[own.link], || "a core".to_owned());
    let (disk_share, disk_whole) = disk_use(disk, used);
    let is_replica = seat + 1 < hardware.seats.len();
    [
        (
            Resource::Cores,
            used.cores,
            "processor",
            if own.cores.len() == 1 { core() } else { format!("{} cores", own.cores.len()) },
        ),
        (if is_replica { Resource::Loop } else { Resource::Clients }, used.main_thread, "loop", core()),
        (Resource::Journal, if is_replica { used.other_threads } else { 0.0 }, "journal", core()),
        (
            if used.disk_syncs > used.disk_bandwidth { Resource::Syncs } else { Resource::Disk },
            disk_share,
            "disk",
            disk_whole,
        ),
        (Resource::Syncs, used.syncing, "syncs", "the time".to_owned()),
        (Resource::Link, used.link_out.max(used.link_in), "link", bits(link.bytes_per_s)),
    ]
    .map(|(resource, share, name, whole)| Candidate { resource, seat, share, name, whole })
}

fn disk_use(disk: &Disk, used: &SeatUsage) -> (f64, String) {
    let (bandwidth, syncs) =
        (format!("{}/s", bytes(disk.bytes_per_s)), format!("{} syncs/s", count(disk.syncs_per_s)));
    match used.disk_bandwidth > used.disk_syncs {
        _ if disk.is_serial => {
            ((used.disk_bandwidth + used.disk_syncs).min(1.0), format!("{bandwidth} or {syncs}"))
        }
        true => (used.disk_bandwidth, bandwidth),
        false => (used.disk_syncs, syncs),
    }
}

#[cfg(test)]
mod tests {
    use qlab_os::model::Costs;

    use super::*;
    use crate::common::calibration::Calibration;
    use crate::model::{Blueprint, Model};
    use crate::plan::Draft;

    /// For three replicas, of which the first leads, with these shares of loop, link and syncs.
    fn sentence(shares: [[f64; 3]; 3], keeps_up: bool) -> String {
        let disk = Disk { syncs_per_s: 1e4, bytes_per_s: 1e9, ..Disk::default() };
        let calibration = Calibration { cores: 2, costs: Costs::default(), disk, is_disturbed: false };
        let model = Model { blueprint: Blueprint::read("lan").unwrap(), calibration };
        let hardware = model.hardware(&Draft::one_cell().finish().unwrap().points[0]).unwrap();
        let used = shares.map(|[main_thread, link_out, syncing]| SeatUsage {
            main_thread,
            link_out,
            syncing,
            ..SeatUsage::default()
        });
        prediction("lan", &hardware, &used, Some(0), 1, keeps_up).bottleneck.unwrap().sentence
    }

    #[test]
    fn the_bottleneck_is_what_the_leader_must_wait_for() {
        let (idle, slow) = ([0.2, 0.1, 0.3], [1.0, 0.1, 0.3]);
        for (shares, expected) in [
            ([[0.99, 0.96, 1.0], idle, idle], "limited by the leader's link: 96 % of 10 Gbit/s"),
            ([[0.9, 0.1, 1.0], slow, idle], "limited by the leader's loop: 90 % of a core"),
            ([idle, slow, slow], "limited by replica 1's loop: 100 % of a core"),
            ([[0.3, 0.1, 0.95], idle, idle], "limited by the leader's syncs: 95 % of the time"),
            ([idle; 3], "nothing is saturated; busiest: the leader's loop: 20 % of a core"),
        ] {
            assert_eq!(sentence(shares, false), expected);
        }
        assert!(sentence([slow; 3], true).starts_with("keeps up"));
    }
}

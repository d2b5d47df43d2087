//! What limits a predicted row: the resource that helps most when it is doubled.
//!
//! The busiest resource need not be that. A loop that batches is busy long before its limit, and a journal that commits in groups always has
//! a sync under way. Only a full link or disk is the limit for certain.
//!
//! Otherwise the mean response time is divided into distance, syncs, transfers to the disk, and the rest, which is work and queues. The largest part is named. A
//! rest that no busy resource explains is a wait for a window or a batch, whose pace distance and syncs set.
//!
//! A follower counts only if the leader must wait for it. Where leaders rotate, any replica can be the bottleneck, and is named by its
//! number. Of several groups, the one with the busiest resource is examined.

use std::ops::Range;

use qlab_os::model::{Disk, Hardware, SeatUsage};
use qlab_report::format::numbers::{bytes, count};
use qlab_report::format::prediction::{Bottleneck, Prediction, ReplicaUse, Resource};

use super::machine::bits;

/// The use from which a resource is saturated.
const SATURATED: f64 = 0.85;
/// The same for the cores of a machine. The scheduler leaves one idle at times, although threads wait for another.
const CORES_SATURATED: f64 = 0.75;
/// A smaller share of the response time explains no wait for a window. Operations then wait for something else, such as an election.
const WAIT_SHARE_MIN: f64 = 0.05;

/// What the window of a prediction has shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    /// The shares of the window for each seat; none if it was never reached.
    pub(crate) used: Vec<SeatUsage>,
    /// The seats of each group.
    pub(crate) replicas: usize,
    /// The replica that leads each group; none if no leader lasts.
    pub(crate) leaders: Vec<Option<usize>>,
    /// The peers that a replica waits for.
    pub(crate) awaited_peers: usize,
    /// Whether all of an offered rate was answered, so that nothing has limited it.
    pub(crate) keeps_up: bool,
    /// The mean response time, and what the distances alone make it.
    pub(crate) response_ns: f64,
    pub(crate) distance_ns: f64,
    /// The share of the operations that write.
    pub(crate) write_share: f64,
}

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
        self.share >= if self.resource == Resource::Cores { CORES_SATURATED } else { SATURATED }
    }

    fn is_full_bandwidth(&self) -> bool {
        matches!(self.resource, Resource::Link | Resource::Disk) && self.is_saturated()
    }

    /// The highest one is the busiest: a class, and the share per mille.
    fn rank(&self) -> (u8, u64) {
        (u8::from(self.is_saturated()) + u8::from(self.is_full_bandwidth()), (1e3 * self.share) as u64)
    }
}

pub(crate) fn prediction(cluster: &str, hardware: &Hardware, seen: &Seen) -> Prediction {
    let (clients, groups) = (hardware.seats.len() - 1, seen.used.len().saturating_sub(1) / seen.replicas);
    // Of its threads, those of the busiest group count.
    let replica = |node: usize| {
        let highest = |of: &dyn Fn(&SeatUsage) -> f64| {
            seen.used[node..clients].iter().step_by(seen.replicas).map(of).fold(0.0, f64::max)
        };
        ReplicaUse {
            leads: !seen.leaders.is_empty() && seen.leaders.iter().all(|leader| *leader == Some(node)),
            main_loop: highest(&|it| it.main_thread),
            journal: highest(&|it| it.other_threads),
            cores: highest(&|it| it.cores),
            disk: highest(&|it| disk_use(&hardware.disks[hardware.seats[node].disk], it)),
            syncing: highest(&|it| it.syncing),
            link: highest(&|it| it.link_out.max(it.link_in).max(it.flow)),
        }
    };
    let rows = (0..groups).map(|group| {
        let seats = group * seen.replicas..(group + 1) * seen.replicas;
        let leader = seen.leaders.get(group).and_then(|leader| Some(seats.start + (*leader)?));
        Row { hardware, seen, seats, leader, clients }
    });
    let rank = |row: &Row<'_>| {
        let loops = seen.used[row.seats.clone()].iter().map(|it| (1e3 * it.main_thread) as u64);
        (row.busiest().map(|it| it.rank()), loops.max())
    };
    Prediction {
        cluster: cluster.to_owned(),
        replicas: (0..seen.replicas).filter(|_| groups > 0).map(replica).collect(),
        bottleneck: rows.max_by_key(rank).and_then(|row| row.bottleneck()),
    }
}

/// One group of a row.
struct Row<'a> {
    hardware: &'a Hardware,
    seen: &'a Seen,
    /// The seats of its replicas, of its leader, and of the clients.
    seats: Range<usize>,
    leader: Option<usize>,
    clients: usize,
}

impl Row<'_> {
    fn bottleneck(&self) -> Option<Bottleneck> {
        let Seen { used, keeps_up, response_ns, distance_ns, .. } = self.seen;
        let busiest = self.busiest()?;
        let syncs = self.worst(|seat| self.syncs(seat))?;
        let distance = (distance_ns / response_ns.max(1.0)).min(1.0);
        let syncs = Candidate { share: syncs.share.min(1.0 - distance), ..syncs };
        let transfers =
            if busiest.resource == Resource::Disk { 0.0 } else { self.disk_shares(syncs.seat)[1] };
        let waits = (distance + syncs.share + transfers).min(1.0);
        let on_the_way = busiest.share + used[self.clients].main_thread + self.worst_follower_loop();
        let work = if busiest.is_saturated() { 1.0 - waits } else { on_the_way.min(1.0 - waits) };
        let is_waiting = *response_ns > 0.0
            && distance.max(syncs.share) >= WAIT_SHARE_MIN
            && (1.0 - work) * distance.max(syncs.share) / waits > work;
        Some(if *keeps_up {
            self.named(&busiest, "keeps up; busiest:", false)
        } else if busiest.is_full_bandwidth() || !is_waiting && busiest.is_saturated() {
            self.named(&busiest, "limited by", true)
        } else if !is_waiting {
            self.named(&busiest, "nothing is saturated; busiest:", false)
        } else if syncs.share > distance {
            self.named(&syncs, "limited by", true)
        } else {
            let sentence = format!("limited by distance: {:.0} % of the response time", 100.0 * distance);
            Bottleneck {
                resource: Resource::Distance,
                replica: None,
                share: distance,
                is_saturated: true,
                sentence,
            }
        })
    }

    fn busiest(&self) -> Option<Candidate> {
        self.worst(|seat| self.candidates(seat).max_by_key(Candidate::rank))
    }

    fn is_follower(&self, seat: usize) -> bool {
        self.leader.is_some_and(|leader| ![leader, self.clients].contains(&seat))
    }

    /// The highest candidate of the seats that an operation must wait for.
    fn worst(&self, of_seat: impl Fn(usize) -> Option<Candidate>) -> Option<Candidate> {
        let (mut followers, others): (Vec<_>, Vec<_>) = self
            .seats
            .clone()
            .chain([self.clients])
            .filter_map(of_seat)
            .partition(|it| self.is_follower(it.seat));
        followers.sort_by_key(Candidate::rank);
        // All replicas write the same, so a follower that is about as busy as the leader is not named.
        let rank = |it: &Candidate| {
            (it.rank().0, it.rank().1.saturating_sub(if self.is_follower(it.seat) { 50 } else { 0 }))
        };
        followers.into_iter().take(self.seen.awaited_peers).chain(others).max_by_key(rank)
    }

    fn worst_follower_loop(&self) -> f64 {
        let of_follower =
            |seat| self.candidates(seat).find(|it| it.resource == Resource::Loop && self.is_follower(seat));
        self.worst(of_follower).map_or(0.0, |it| it.share)
    }

    /// The processor, the disk's bandwidth and the link of a seat.
    fn candidates(&self, seat: usize) -> impl Iterator<Item = Candidate> {
        let (own, used, core) = (&self.hardware.seats[seat], &self.seen.used[seat], || "a core".to_owned());
        let (disk, link) = (&self.hardware.disks[own.disk], self.hardware.links[own.link]);
        let is_replica = seat != self.clients;
        let cores = if own.cores.len() == 1 { core() } else { format!("{} cores", own.cores.len()) };
        let is_bandwidth = used.disk_bandwidth > used.disk_syncs;
        let all = [
            (Resource::Cores, used.cores, "processor", cores),
            (if is_replica { Resource::Loop } else { Resource::Clients }, used.main_thread, "loop", core()),
            (Resource::Journal, if is_replica { used.other_threads } else { 0.0 }, "journal", core()),
            (
                Resource::Disk,
                if is_bandwidth { disk_use(disk, used) } else { used.disk_bandwidth },
                "disk",
                format!("{}/s", bytes(disk.bytes_per_s))
                    + &if disk.is_serial {
                        format!(" or {} syncs/s", count(disk.syncs_per_s))
                    } else {
                        String::new()
                    },
            ),
            (Resource::Link, used.link_out.max(used.link_in), "link", bits(link.bytes_per_s)),
        ];
        // Of clients that get what they need, only the flows have a limit.
        let is_elastic = own.cores == self.hardware.elastic_cores;
        let flow_per_s =
            self.hardware.links.iter().map(|it| it.flow_bytes_per_s).fold(f64::INFINITY, f64::min);
        let flow = (Resource::Link, used.flow, "busiest flow", bits(flow_per_s));
        let all = all.into_iter().filter(move |_| !is_elastic).chain((used.flow > 0.0).then_some(flow));
        all.map(move |(resource, share, name, whole)| Candidate { resource, seat, share, name, whole })
    }

    /// The shares of the response time for which operations wait for the disk of a replica: for its syncs, and for its transfers.
    fn disk_shares(&self, seat: usize) -> [f64; 2] {
        let (used, place) = (&self.seen.used[seat], self.hardware.seats[seat].disk);
        if seat == self.clients || used.syncs_per_ns <= 0.0 {
            return [0.0; 2];
        }
        let writers = self.hardware.seats[..self.clients].iter().filter(|other| other.disk == place).count();
        let transferring = used.syncing.min(used.disk_bandwidth / writers as f64);
        // An operation also waits for the rest of the sync that is under way, and that is more often a long one.
        let times = || self.hardware.disks[place].sync.0.iter().map(|ns| ns.max(&1)).map(|ns| *ns as f64);
        let unevenness =
            times().count() as f64 * times().map(|ns| ns * ns).sum::<f64>() / times().sum::<f64>().powi(2);
        let syncs = self.seen.write_share * (1.0 + used.syncing.min(1.0) * unevenness / 2.0);
        [used.syncing - transferring, transferring]
            .map(|busy| syncs * busy / used.syncs_per_ns / self.seen.response_ns.max(1.0))
    }

    fn syncs(&self, seat: usize) -> Option<Candidate> {
        let (share, whole) = (self.disk_shares(seat)[0], "the response time".to_owned());
        Some(Candidate { resource: Resource::Syncs, seat, share, name: "syncs", whole })
    }

    fn named(&self, it: &Candidate, finding: &str, is_saturated: bool) -> Bottleneck {
        let own = &self.hardware.seats[it.seat];
        let users = (0..).zip(&self.hardware.seats).filter(|(seat, other)| match it.resource {
            Resource::Cores => other.cores == own.cores,
            Resource::Disk | Resource::Syncs => other.disk == own.disk,
            Resource::Link => other.link == own.link,
            _ => *seat == it.seat,
        });
        let node_of = |seat: usize| (seat != self.clients).then_some((seat % self.seen.replicas) as u16);
        let users = Vec::from_iter(users.map(|(seat, _)| node_of(seat)));
        let (owner, replica) = match node_of(it.seat) {
            own if users.iter().any(|user| *user != own) => ("the shared".to_owned(), None),
            None => ("the clients'".to_owned(), None),
            own if self.leader == Some(it.seat) && users.len() == 1 => ("the leader's".to_owned(), own),
            Some(node) => (format!("replica {node}'s"), Some(node)),
        };
        let group = match it.resource {
            Resource::Loop | Resource::Journal if self.seats.len() < self.clients => {
                format!(" in group {}", it.seat / self.seen.replicas)
            }
            _ => String::new(),
        };
        let (name, percent) = (it.name, 100.0 * it.share);
        let sentence = format!("{finding} {owner} {name}{group}: {percent:.0} % of {}", it.whole);
        Bottleneck { resource: it.resource, replica, share: it.share, is_saturated, sentence }
    }
}

fn disk_use(disk: &Disk, used: &SeatUsage) -> f64 {
    if disk.is_serial {
        (used.disk_bandwidth + used.disk_syncs).min(1.0)
    } else {
        used.disk_bandwidth.max(used.disk_syncs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::calibration::Calibration;
    use crate::model::{Blueprint, Model};
    use crate::plan::Draft;

    /// For three replicas, of which the first leads, with these shares of loop and link, and milliseconds of a sync. Their journals never
    /// rest, and operations take 10 ms.
    fn sentence(shares: [[f64; 3]; 3], distance_ms: f64, keeps_up: bool) -> String {
        let calibration = Calibration { cores: 2, processor: None, disk: None, is_disturbed: false };
        let model = Model::new(Blueprint::read("reference").unwrap(), calibration);
        let mut hardware = model.hardware(&Draft::one_cell().finish().unwrap().points[0]).unwrap();
        hardware.disks.iter_mut().for_each(|disk| disk.sync.0 = vec![1]);
        let used = shares.map(|[main_thread, link_out, sync_ms]| SeatUsage {
            main_thread,
            link_out,
            syncing: 1.0,
            syncs_per_ns: 1e-6 / sync_ms,
            ..SeatUsage::default()
        });
        let seen = Seen {
            used: used.into_iter().chain([SeatUsage::default()]).collect(),
            replicas: 3,
            leaders: vec![Some(0)],
            awaited_peers: 1,
            keeps_up,
            response_ns: 10e6,
            distance_ns: 1e6 * distance_ms,
            write_share: 1.0,
        };
        prediction("reference", &hardware, &seen).bottleneck.unwrap().sentence
    }

    #[test]
    fn the_bottleneck_is_what_the_leader_must_wait_for() {
        let (idle, slow, syncing) = ([0.3, 0.1, 0.1], [1.0, 0.1, 0.1], [0.3, 0.1, 6.0]);
        for (shares, expected) in [
            ([[0.99, 0.96, 6.0], idle, idle], "limited by the leader's link: 96 % of 10 Gbit/s"),
            ([[0.9, 0.1, 1.0], slow, idle], "limited by the leader's loop: 90 % of a core"),
            ([idle, slow, slow], "limited by replica 1's loop: 100 % of a core"),
            ([syncing, idle, idle], "limited by the leader's syncs: 90 % of the response time"),
            ([idle, syncing, syncing], "limited by replica 1's syncs: 90 % of the response time"),
            ([idle, idle, syncing], "nothing is saturated; busiest: the leader's loop: 30 % of a core"),
        ] {
            assert_eq!(sentence(shares, 0.2, false), expected);
        }
        assert!(sentence([slow; 3], 0.2, true).starts_with("keeps up"));
    }

    #[test]
    fn distance_is_named_although_journals_and_loops_never_rest() {
        assert_eq!(
            sentence([[0.95, 0.1, 0.6]; 3], 8.0, false),
            "limited by distance: 80 % of the response time"
        );
        assert!(sentence([[0.1, 0.1, 0.01]; 3], 0.1, false).starts_with("nothing is saturated"));
        // Most of the time is a wait for the window of the protocol.
        assert_eq!(
            sentence([[0.1, 0.1, 0.1]; 3], 3.0, false),
            "limited by distance: 30 % of the response time"
        );
    }
}

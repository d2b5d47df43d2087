//! The emulated link: delay, jitter, loss, duplication, reordering, bandwidth and partitions at the UDP socket, under QUIC,
//! so that QUIC's own timers, windows and retransmissions are part of what is measured.
//!
//! Rules apply to outgoing datagrams; incoming datagrams are only ever blocked. Distances add a delay for each destination.
//! Datagrams that must wait are copied into a heap, and leave when they are due.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use qlab_kernel::mutant;
use quinn_udp::EcnCodepoint;
use rand::RngExt;
use rand_pcg::Pcg64Mcg;

/// Maximum number of bytes in transit on the emulated links of one socket. Further datagrams are lost, as in a router.
pub(crate) const LINK_BYTES_MAX: usize = 16 << 20;

/// The properties of an emulated link in one direction. The default has no effect.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LinkRule {
    /// Time that every datagram takes.
    pub delay: Duration,
    /// Maximum additional time, drawn uniformly for each datagram. It makes datagrams overtake each other.
    pub jitter: Duration,
    /// Probability that a datagram is lost, 0 to 1.
    pub loss: f64,
    /// Probability that a datagram arrives twice, 0 to 1.
    pub duplication: f64,
    /// Bandwidth in bytes per second; `None` for no limit.
    pub bytes_per_second: Option<u64>,
}

/// Counts of the effects on datagrams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCounts {
    /// Lost at random.
    pub lost: u64,
    /// Sent twice at random.
    pub duplicated: u64,
    /// Lost because too many bytes were in transit.
    pub overflowed: u64,
    /// Transmits and receipts suppressed by a partition.
    pub blocked: u64,
}

/// Changes links while they are in use. Clones control the same links.
#[derive(Clone, Debug)]
pub struct LinkControl {
    shared: Arc<Control>,
}

#[derive(Debug)]
struct Control {
    /// Whether any rule or block is set. If not, nothing else is read.
    active: AtomicBool,
    rules: Mutex<Rules>,
}

#[derive(Debug)]
struct Rules {
    rule: LinkRule,
    /// The bandwidth that the links to all addresses share.
    shared_bytes_per_second: Option<u64>,
    /// Additional delay to these addresses.
    distances: HashMap<SocketAddr, Duration>,
    /// Additional delay to all other addresses.
    distance_to_others: Duration,
    /// Replaces the distance to others, unless it is empty.
    distances_by_port: Vec<Duration>,
    blocked_to: HashSet<SocketAddr>,
    blocked_from: HashSet<SocketAddr>,
    rng: Pcg64Mcg,
    counts: LinkCounts,
}

impl LinkControl {
    /// Links without any effect yet. `seed` determines all random choices.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let rules = Rules {
            rule: LinkRule::default(),
            shared_bytes_per_second: None,
            distances: HashMap::new(),
            distance_to_others: Duration::ZERO,
            distances_by_port: Vec::new(),
            blocked_to: HashSet::new(),
            blocked_from: HashSet::new(),
            rng: Pcg64Mcg::new(seed.into()),
            counts: LinkCounts::default(),
        };
        Self { shared: Arc::new(Control { active: AtomicBool::new(false), rules: Mutex::new(rules) }) }
    }

    /// Sets the rule for everything sent.
    pub fn set(&self, rule: LinkRule) {
        self.change(|rules| rules.rule = rule);
    }

    /// Sets the time that datagrams take to each of these addresses and to all others, in addition to the rule's delay.
    pub fn set_distances(&self, distances: HashMap<SocketAddr, Duration>, to_others: Duration) {
        self.change(|rules| (rules.distances, rules.distance_to_others) = (distances, to_others));
    }

    /// Lets the port of each other address choose its distance: with n distances, port p has the one at p mod n.
    pub fn set_distances_by_port(&self, distances: Vec<Duration>) {
        self.change(|rules| rules.distances_by_port = distances);
    }

    /// Lets everything sent share this bandwidth, in place of the rule's for each address.
    pub fn share_bandwidth(&self, bytes_per_second: u64) {
        self.change(|rules| rules.shared_bytes_per_second = Some(bytes_per_second));
    }

    /// Drops everything sent to `remote`.
    pub fn block_to(&self, remote: SocketAddr) {
        self.change(|rules| _ = rules.blocked_to.insert(remote));
    }

    /// Drops everything received from `remote`.
    pub fn block_from(&self, remote: SocketAddr) {
        self.change(|rules| _ = rules.blocked_from.insert(remote));
    }

    /// Drops everything sent to `to` and everything received from `from`, and ends all other partitions at the same moment.
    pub fn cut(&self, to: &[SocketAddr], from: &[SocketAddr]) {
        let set = |addresses: &[SocketAddr]| addresses.iter().copied().collect();
        self.change(|rules| (rules.blocked_to, rules.blocked_from) = (set(to), set(from)));
    }

    /// Ends all partitions. Rules stay in force.
    pub fn heal(&self) {
        self.cut(&[], &[]);
    }

    /// Counts since the links were created.
    #[must_use]
    pub fn counts(&self) -> LinkCounts {
        self.rules().counts
    }

    fn change(&self, change: impl FnOnce(&mut Rules)) {
        let mut rules = self.rules();
        change(&mut rules);
        self.shared.active.store(rules.have_effect(), Relaxed);
    }

    /// Whether any rule, distance or block is set.
    pub(crate) fn is_active(&self) -> bool {
        self.shared.active.load(Relaxed)
    }

    fn rules(&self) -> MutexGuard<'_, Rules> {
        // Nothing panics while the lock is held.
        self.shared.rules.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rules {
    fn have_effect(&self) -> bool {
        let blocks = !self.blocked_to.is_empty() || !self.blocked_from.is_empty();
        let has_distances = !self.distances.is_empty()
            || !self.distances_by_port.is_empty()
            || !self.distance_to_others.is_zero();
        blocks || has_distances || self.shared_bytes_per_second.is_some() || self.rule != LinkRule::default()
    }

    /// The rule for datagrams to `destination`.
    fn rule_to(&self, destination: SocketAddr) -> LinkRule {
        let by_port = || {
            self.distances_by_port
                .get(usize::from(destination.port()).checked_rem(self.distances_by_port.len())?)
        };
        let distance =
            self.distances.get(&destination).or_else(by_port).copied().unwrap_or(self.distance_to_others);
        let bytes_per_second = self.shared_bytes_per_second.or(self.rule.bytes_per_second);
        LinkRule { delay: self.rule.delay + distance, bytes_per_second, ..self.rule }
    }

    /// How often a datagram arrives: 0, 1 or 2 times.
    fn copies(&mut self, rule: &LinkRule) -> usize {
        if self.rng.random::<f64>() < rule.loss {
            self.counts.lost += 1;
            return 0;
        }
        let twice = self.rng.random::<f64>() < rule.duplication;
        self.counts.duplicated += u64::from(twice);
        1 + usize::from(twice)
    }

    fn transit_time(&mut self, rule: &LinkRule) -> Duration {
        rule.delay + rule.jitter.mul_f64(self.rng.random::<f64>())
    }
}

/// Datagrams in transit on the emulated links of one socket.
#[derive(Debug)]
pub(crate) struct Transit {
    control: LinkControl,
    heap: BinaryHeap<Reverse<Datagram>>,
    bytes: usize,
    sequence: u64,
    /// When each link with a bandwidth will have transmitted everything sent so far; `None` for a shared bandwidth.
    free_at: HashMap<Option<SocketAddr>, Instant>,
}

/// A datagram in transit. Ordered by due time, then by the order of sending.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Datagram {
    due: Instant,
    sequence: u64,
    pub(crate) destination: SocketAddr,
    ecn: Option<u8>,
    pub(crate) contents: Vec<u8>,
}

impl Datagram {
    pub(crate) fn ecn(&self) -> Option<EcnCodepoint> {
        self.ecn.and_then(EcnCodepoint::from_bits)
    }
}

impl Transit {
    pub(crate) fn new(control: LinkControl) -> Self {
        Self { control, heap: BinaryHeap::new(), bytes: 0, sequence: 0, free_at: HashMap::new() }
    }

    /// Whether a rule, a distance or a partition applies to this destination. Other datagrams leave as usual,
    /// so a fault of one link does not make the others more costly.
    pub(crate) fn affects(&self, destination: SocketAddr) -> bool {
        if !self.control.is_active() {
            return false;
        }
        mutant!("transport: a partition slows the other links", { return true });
        let rules = self.control.rules();
        rules.blocked_to.contains(&destination) || rules.rule_to(destination) != LinkRule::default()
    }

    /// Puts a datagram in transit, or loses it, as the rules say.
    pub(crate) fn enter(
        &mut self,
        destination: SocketAddr,
        ecn: Option<EcnCodepoint>,
        contents: &[u8],
        now: Instant,
    ) {
        let control = self.control.clone();
        let mut rules = control.rules();
        if rules.blocked_to.contains(&destination) {
            rules.counts.blocked += 1;
            return;
        }
        let rule = rules.rule_to(destination);
        let link = rules.shared_bytes_per_second.is_none().then_some(destination);
        for _ in 0..rules.copies(&rule) {
            let transmitted_at = self.transmitted(link, contents.len(), rule.bytes_per_second, now);
            let due = transmitted_at + rules.transit_time(&rule);
            if self.bytes + contents.len() > LINK_BYTES_MAX {
                rules.counts.overflowed += 1;
                continue;
            }
            self.bytes += contents.len();
            self.sequence += 1;
            let (sequence, ecn) = (self.sequence, ecn.map(|codepoint| codepoint as u8));
            let contents = contents.to_vec();
            self.heap.push(Reverse(Datagram { due, sequence, destination, ecn, contents }));
        }
    }

    /// Whether a partition blocks what `source` sends.
    pub(crate) fn blocks(&self, source: SocketAddr) -> bool {
        if !self.control.is_active() {
            return false;
        }
        let mut rules = self.control.rules();
        let blocked = rules.blocked_from.contains(&source);
        rules.counts.blocked += u64::from(blocked);
        blocked
    }

    /// When the last bit is transmitted, on a link that carries one datagram at a time.
    fn transmitted(
        &mut self,
        to: Option<SocketAddr>,
        bytes: usize,
        bytes_per_second: Option<u64>,
        now: Instant,
    ) -> Instant {
        let Some(rate) = bytes_per_second else { return now };
        let free_at = self.free_at.entry(to).or_insert(now);
        *free_at = now.max(*free_at) + Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
        *free_at
    }

    /// When the next datagram leaves.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.heap.peek().map(|datagram| datagram.0.due)
    }

    /// Takes datagrams that are due and can leave in one system call, joined, with the length of each. The last
    /// one may be shorter. `segments_max` says how many of a length one call takes.
    pub(crate) fn take_due(
        &mut self,
        now: Instant,
        segments_max: impl Fn(usize) -> usize,
    ) -> Option<(Datagram, usize)> {
        let mut joined = self.take_if(|first| first.due <= now)?;
        let length = joined.contents.len();
        for _ in 1..mutant!(segments_max(length), "transport: a partition slows the other links", 1) {
            let is_alike = |next: &Datagram| (next.destination, next.ecn) == (joined.destination, joined.ecn);
            let Some(next) =
                self.take_if(|next| next.due <= now && is_alike(next) && next.contents.len() <= length)
            else {
                break;
            };
            joined.contents.extend_from_slice(&next.contents);
            if next.contents.len() < length {
                break;
            }
        }
        Some((joined, length))
    }

    fn take_if(&mut self, is_wanted: impl FnOnce(&Datagram) -> bool) -> Option<Datagram> {
        let Reverse(datagram) = PeekMut::pop(self.heap.peek_mut().filter(|first| is_wanted(&first.0))?);
        self.bytes -= datagram.contents.len();
        Some(datagram)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_affects_no_other_link() {
        let (link, address) = (LinkControl::new(0), |port| SocketAddr::from(([127, 0, 0, 1], port)));
        link.cut(&[address(1)], &[address(1)]);
        let transit = Transit::new(link);
        assert_eq!([1, 2].map(|port| transit.affects(address(port))), [true, false]);
    }

    #[test]
    fn due_datagrams_share_system_calls_and_keep_their_order() {
        let (link, now, delay) = (LinkControl::new(0), crate::network::clock(), Duration::from_millis(1));
        link.set(LinkRule { delay, ..LinkRule::default() });
        let mut transit = Transit::new(link);
        for (port, length) in [(1, 9), (1, 9), (1, 9), (1, 9), (1, 5), (1, 5), (1, 9), (2, 9)] {
            transit.enter(SocketAddr::from(([127, 0, 0, 1], port)), None, &vec![0; length], now);
        }
        assert_eq!(transit.take_due(now, |_| 3), None);
        let calls = std::iter::from_fn(|| transit.take_due(now + delay, |_| 3));
        let calls = calls.map(|(joined, length)| (joined.destination.port(), joined.contents.len(), length));
        assert_eq!(Vec::from_iter(calls), [(1, 27, 9), (1, 14, 9), (1, 5, 5), (1, 9, 9), (2, 9, 9)]);
    }

    #[test]
    fn the_distance_to_a_destination_adds_to_the_delay_of_the_rule() {
        let ms = Duration::from_millis;
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let link = LinkControl::new(0);
        assert!(!link.is_active());
        link.set_distances([(address(1), ms(40)), (address(2), Duration::ZERO)].into(), ms(70));
        let delays = || [1, 2, 3].map(|port| link.rules().rule_to(address(port)).delay);
        assert_eq!((link.is_active(), delays()), (true, [ms(40), ms(0), ms(70)]));
        assert_eq!(
            link.rules().rule_to(address(2)),
            LinkRule::default(),
            "datagrams within a site pass unchanged"
        );
        link.set(LinkRule { delay: ms(10), loss: 0.5, ..LinkRule::default() });
        assert_eq!((delays(), link.rules().rule_to(address(3)).loss), ([ms(50), ms(10), ms(80)], 0.5));
        link.set(LinkRule::default());
        assert_eq!(delays(), [ms(40), ms(0), ms(70)], "distances remain when a fault ends");
        link.set_distances_by_port(vec![ms(5), ms(6)]);
        assert_eq!(delays(), [ms(40), ms(0), ms(6)]);
    }
}

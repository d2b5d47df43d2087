//! How far the clock of another host machine is ahead of this one's, with a bound on the error.
//!
//! A probe is answered with the time there. That time was read between the sending of the probe and the arrival of the answer, so
//! one exchange bounds the difference of the clocks to within its round trip. Between exchanges, the bound widens by the largest
//! difference in speed that two clocks can have.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use qlab_clocks::sync::interval::Interval;
use qlab_loadgen::clock::monotonic_ns;
use qlab_timed::path::Prober;

use super::Agent;

/// Interval between two exchanges.
pub const EXCHANGE_INTERVAL: Duration = Duration::from_millis(100);
/// Nanoseconds by which two clocks diverge in a second, at most: each is wrong by up to 500 ppm (RFC 5905).
const DIVERGENCE_NS_PER_S: u64 = 1_000_000;

/// Compares the clocks from time to time.
pub struct ClockWatch {
    prober: Prober,
    exchanges: Vec<Exchange>,
}

/// The other clock's advantage when this host machine's clock showed `at_ns`. It wraps if the other clock is behind.
#[derive(Clone, Copy, Debug)]
struct Exchange {
    at_ns: u64,
    ahead: Interval,
}

/// The result of all exchanges.
#[derive(Debug)]
pub struct Offsets(Vec<Exchange>);

/// Compares the clocks of several host machines with this one's, on a thread of its own.
pub struct ClockWatches {
    /// The advantage of each clock by its first exchange.
    ahead_ns: Vec<u64>,
    /// The thread ends when this is dropped.
    end: mpsc::Sender<()>,
    thread: JoinHandle<Vec<Offsets>>,
}

impl ClockWatches {
    /// Makes the first exchange with each host machine, and starts the thread.
    pub fn start(hosts: &[Arc<Agent>]) -> anyhow::Result<Self> {
        let mut watches: Vec<_> =
            hosts.iter().map(|it| ClockWatch::start(it)).collect::<anyhow::Result<_>>()?;
        let ahead_ns = watches.iter().map(ClockWatch::ahead_ns).collect();
        let (end, ended) = mpsc::channel();
        let watch = move || {
            while ended.recv_timeout(EXCHANGE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                watches.iter_mut().for_each(ClockWatch::exchange);
            }
            watches.iter_mut().for_each(ClockWatch::exchange);
            watches.into_iter().map(ClockWatch::finish).collect()
        };
        let thread = std::thread::Builder::new().name("clocks".into()).spawn(watch);
        Ok(Self { ahead_ns, end, thread: thread.context("cannot start the thread that compares clocks")? })
    }

    /// What the clock of a host machine shows now, roughly. Without other host machines, it is the clock of this one.
    pub fn now_ns(&self, host: usize) -> u64 {
        monotonic_ns().wrapping_add(self.ahead_ns.get(host).copied().unwrap_or_default())
    }

    /// The results, in the order of the host machines.
    pub fn finish(self) -> anyhow::Result<Vec<Offsets>> {
        drop(self.end);
        self.thread.join().map_err(|_| anyhow!("the thread that compares clocks panicked"))
    }
}

impl ClockWatch {
    /// Makes the first exchange.
    pub fn start(agent: &Agent) -> anyhow::Result<Self> {
        let prober = Prober::new(agent.probed()).context("cannot open a UDP socket")?;
        let mut watch = Self { prober, exchanges: Vec::new() };
        watch.exchange();
        ensure!(!watch.exchanges.is_empty(), "host machine {} answers no probes any more", agent.name);
        Ok(watch)
    }

    /// Compares the clocks, if the last exchange was long enough ago.
    pub fn update(&mut self) {
        let elapsed_ns = monotonic_ns() - self.exchanges.last().map_or(0, |last| last.at_ns);
        if elapsed_ns >= EXCHANGE_INTERVAL.as_nanos() as u64 {
            self.exchange();
        }
    }

    fn exchange(&mut self) {
        if let Some((sent_ns, there_ns, returned_ns)) = self.prober.ask() {
            let ahead = Interval {
                earliest_ns: there_ns.wrapping_sub(returned_ns),
                latest_ns: there_ns.wrapping_sub(sent_ns),
            };
            self.exchanges.push(Exchange { at_ns: returned_ns, ahead });
        }
    }

    /// The other clock's advantage by the first exchange, as one number.
    pub fn ahead_ns(&self) -> u64 {
        self.exchanges[0].ahead.middle_ns()
    }

    /// The tightest bounds that follow from all exchanges together.
    pub fn finish(self) -> Offsets {
        let mut exchanges = self.exchanges;
        for at in 1..exchanges.len() {
            exchanges[at] = exchanges[at].tightened(exchanges[at - 1]);
        }
        for at in (1..exchanges.len()).rev() {
            exchanges[at - 1] = exchanges[at - 1].tightened(exchanges[at]);
        }
        Offsets(exchanges)
    }
}

impl Exchange {
    /// The bound at another time, before or after.
    fn at(self, at_ns: u64) -> Interval {
        let slack_ns = self.at_ns.abs_diff(at_ns) * DIVERGENCE_NS_PER_S / 1_000_000_000 + 1;
        let Interval { earliest_ns, latest_ns } = self.ahead;
        Interval {
            earliest_ns: earliest_ns.wrapping_sub(slack_ns),
            latest_ns: latest_ns.wrapping_add(slack_ns),
        }
    }

    /// The part of this bound that another exchange permits, too. Bounds that contradict each other show that a clock has jumped.
    fn tightened(self, other: Self) -> Self {
        Self { ahead: self.ahead.intersection(other.at(self.at_ns)).unwrap_or(self.ahead), ..self }
    }
}

impl Offsets {
    /// The interval of this host machine's clock in which the other one showed `there_ns`.
    pub fn here(&self, there_ns: u64) -> Interval {
        let ahead = self.ahead(there_ns.wrapping_sub(self.0[0].ahead.middle_ns()));
        Interval {
            earliest_ns: there_ns.wrapping_sub(ahead.latest_ns),
            latest_ns: there_ns.wrapping_sub(ahead.earliest_ns),
        }
    }

    /// The interval of the other clock while this host machine's clock was in the interval `here`.
    pub fn there(&self, here: Interval) -> Interval {
        let ahead = self.ahead(here.middle_ns());
        Interval {
            earliest_ns: here.earliest_ns.wrapping_add(ahead.earliest_ns),
            latest_ns: here.latest_ns.wrapping_add(ahead.latest_ns),
        }
    }

    /// The other clock's advantage when this host machine's clock showed `here_ns`, by the nearest exchange.
    fn ahead(&self, here_ns: u64) -> Interval {
        let next = self.0.partition_point(|exchange| exchange.at_ns < here_ns);
        let around = [next.saturating_sub(1), next.min(self.0.len() - 1)].map(|at| self.0[at]);
        let nearest = around.into_iter().min_by_key(|exchange| exchange.at_ns.abs_diff(here_ns));
        nearest.expect("there are two").at(here_ns)
    }

    /// Largest error of a converted time.
    pub fn error_ns(&self) -> u64 {
        let halfway = |pair: &[Exchange]| pair[0].at_ns.midpoint(pair[1].at_ns);
        let between = self.0.windows(2).map(|pair| pair[0].at(halfway(pair)).half_ns());
        between.chain(self.0.iter().map(|exchange| exchange.ahead.half_ns())).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Exchanges of 100 µs to 1 ms with a clock that is 5 s behind and 200 ppm fast.
    fn offsets() -> (Offsets, impl Fn(u64) -> u64) {
        let there = |at_ns: u64| at_ns.wrapping_sub(5_000 * MS) + at_ns / 5_000;
        let prober = Prober::new(([127, 0, 0, 1], 9).into()).unwrap();
        let exchanges = (60..160).map(|number| {
            let (sent_ns, delay_ns) = (number * 100 * MS, 100_000 * (1 + number % 10));
            let (there_ns, at_ns) = (there(sent_ns + delay_ns / 3), sent_ns + delay_ns);
            let ahead = Interval {
                earliest_ns: there_ns.wrapping_sub(at_ns),
                latest_ns: there_ns.wrapping_sub(sent_ns),
            };
            Exchange { at_ns, ahead }
        });
        (ClockWatch { prober, exchanges: exchanges.collect() }.finish(), there)
    }

    #[test]
    fn every_time_is_converted_within_a_bound_that_contains_the_true_time() {
        let (offsets, there) = offsets();
        for at_ns in (5_900 * MS..16_100 * MS).step_by(7_777_777) {
            let here = offsets.here(there(at_ns));
            assert!(here.contains(at_ns), "{at_ns}: {here:?}");
            let back = offsets.there(Interval::around(at_ns, 0));
            assert!(back.contains(there(at_ns)) && back.half_ns() < MS, "{at_ns}: {back:?}");
        }
    }

    #[test]
    fn good_exchanges_tighten_the_bounds_of_bad_ones() {
        let (offsets, there) = offsets();
        // The worst exchange alone has an error of 500 µs. The best ones, 50 µs, are at most half a second away.
        assert!((50_000..600_000).contains(&offsets.error_ns()), "{}", offsets.error_ns());
        assert!(offsets.here(there(6_950 * MS)).half_ns() < 200_000);
    }
}

//! The load generators of a measurement while they run.

use std::any::Any;
use std::net::{IpAddr, Ipv4Addr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use anyhow::{Context, anyhow};
use qlab_loadgen::clock::{monotonic_ns, nanoseconds};
use qlab_loadgen::run::{Joined, Moment, Offer, Spec, Taken, Turns};
use qlab_os::thread::JoinHandle;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use super::remote::Remote;
use super::{Generators, Loaded, WATCH_INTERVAL, merge, offer_here, sited};
use crate::agent::Order;
use crate::agent::barrier::Endpoint;
use crate::agent::generator::Target;
use crate::agent::generator::booking::{self, Booking};
use crate::cluster::Cluster;
use crate::common::interrupt::Interrupt;
use crate::hosts::{Agent, Berth, Tickets};

/// Time from the moment when all generators are ready until the load begins: every one must have learned it by then. The round
/// trip of an order is added.
const START_DELAY: Duration = Duration::from_millis(500);

/// See [`drive`](super::drive).
type Watch<'a, C> = &'a mut dyn FnMut(&mut C, Option<(Moment, u64)>) -> anyhow::Result<Duration>;

/// Dropping it ends the load, and waits for the generators.
pub(in crate::measure) struct Offering {
    threads: Vec<JoinHandle<anyhow::Result<Loaded>>>,
    /// With the number of their generator.
    news: Receiver<(usize, News)>,
    /// Empty for an undivided window.
    takers: Vec<Taker>,
    /// Each generator's share of the connections.
    shares: Vec<f64>,
    begin: watch::Sender<Option<u64>>,
    start_delay: Duration,
    ended_early: Interrupt,
    sites: usize,
    /// Generators that are ready, and those whose load has ended.
    ready: usize,
    drained: usize,
    /// The results of the present turn, by generator.
    taken: Vec<Option<Taken>>,
}

enum News {
    Moment(Moment, u64),
    Took(Box<Taken>),
    /// A generator on this host machine could not take part in a turn.
    Failed(anyhow::Error),
}

/// A generator that takes turns. Dropping it ends them.
enum Taker {
    /// Beside the replicas.
    Here(UnboundedSender<Offer>),
    /// On this host machine, while the replicas are on others.
    Booked(Sender<Booking>),
    /// With about how far its clock is ahead.
    There(Arc<Agent>, Arc<Berth>, u64),
}

impl Offering {
    pub(in crate::measure) fn start(
        target: &Target,
        generators: &Generators,
        spec: &Spec,
        has_turns: bool,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Self> {
        let ((sender, news), (begin, start)) = (mpsc::channel(), watch::channel(None));
        let loads = generators.loads(target, spec, &start, has_turns);
        let mut offering = Self {
            threads: Vec::new(),
            news,
            takers: Vec::new(),
            shares: loads
                .iter()
                .map(|load| load.connections as f64 / f64::from(generators.connections))
                .collect(),
            begin,
            start_delay: START_DELAY
                + generators.hosts.iter().map(|it| it.round_trip()).max().unwrap_or_default(),
            ended_early: Interrupt::default(),
            sites: generators.placement.as_ref().map_or(0, |placement| placement.clients.len()),
            ready: 0,
            drained: 0,
            taken: vec![None; loads.len()],
        };
        for (number, load) in loads.into_iter().enumerate() {
            let (moments, turns) = (sender.clone(), sender.clone());
            let observe = move |moment, now_ns| {
                qlab_os::model::catch_up();
                // The watcher may be waiting for a replica, and would see the moment too late.
                if matches!(moment, Moment::Connected | Moment::MeasureStart | Moment::Drained) {
                    qlab_os::model::census::begin_period();
                }
                let _ = moments.send((number, News::Moment(moment, now_ns)));
            };
            let took = move |taken| _ = turns.send((number, News::Took(Box::new(taken))));
            let (start, ended, interrupt) = (start.clone(), offering.ended_early.clone(), interrupt.clone());
            let remote = generators.hosts.get(number).map(|agent| {
                let (sender, reports) = mpsc::channel();
                let is_first_there = generators.hosts[..number].iter().all(|other| other.name != agent.name);
                Remote {
                    berth: agent.berth(sender).into(),
                    reports,
                    ahead_ns: generators.aheads_ns[number],
                    is_first_there,
                }
            });
            let (offer, offers) = unbounded_channel();
            let mut turns = Turns { offers, report: Box::new(took.clone()) };
            if has_turns {
                offering.takers.push(match (&remote, generators.coordinator) {
                    (Some(remote), _) => {
                        Taker::There(generators.hosts[number].clone(), remote.berth.clone(), remote.ahead_ns)
                    }
                    (None, Some(coordinator)) => {
                        let (failures, failed) = (sender.clone(), ended.clone());
                        let fail = move |error| {
                            let _ = failures.send((number, News::Failed(error)));
                            failed.request();
                        };
                        let bookings;
                        (bookings, turns) =
                            booking::follow(endpoint(coordinator)?, ended.clone(), took.clone(), fail);
                        Taker::Booked(bookings)
                    }
                    (None, None) => Taker::Here(offer),
                });
            }
            let offer = move || {
                let offer = || match remote {
                    None => offer_here(&load, turns, observe, [&interrupt, &ended]),
                    Some(remote) => remote.offer(load, took, observe, &start, [&interrupt, &ended]),
                };
                // The others must not wait for this one.
                catch_unwind(AssertUnwindSafe(offer))
                    .unwrap_or_else(panicked)
                    .inspect_err(|_| ended.request())
            };
            offering.threads.push(
                qlab_os::thread::spawn("load", offer).context("cannot start the load generator's thread")?,
            );
        }
        Ok(offering)
    }

    /// Waits until all generators can take turns. Returns false if they have ended instead.
    pub(in crate::measure) fn await_ready<C: Cluster + ?Sized>(
        &mut self,
        cluster: &mut C,
        watch: Watch<'_, C>,
    ) -> anyhow::Result<bool> {
        self.watch_until(cluster, watch, |it| it.ready == it.threads.len())
    }

    /// Orders a turn. Several generators begin together, the time of `notice` after the replicas are ready. Those on other
    /// host machines need `tickets`.
    pub(in crate::measure) fn order_turn(&self, offer: Offer, notice: Duration, tickets: Option<&Tickets>) {
        let notice_ns = (self.takers.len() > 1).then(|| nanoseconds(notice));
        let at_ns = notice_ns.map(|notice_ns| monotonic_ns() + notice_ns);
        let coordinator_ahead_ns = tickets.map_or(0, Tickets::ahead_ns);
        let parts = offer.outstanding.map(|all| sited::apportion(all as usize, &self.shares));
        for (number, taker) in self.takers.iter().enumerate() {
            let offer = Offer { outstanding: parts.as_ref().map(|parts| parts[number] as u32), ..offer };
            let booking = |host, ahead_ns: u64| Booking {
                offer,
                ticket: tickets.expect("a turn on several hosts has tickets").of_generator(number, host),
                start_offset_ns: notice_ns
                    .map(|it| it.wrapping_add(ahead_ns).wrapping_sub(coordinator_ahead_ns)),
            };
            match taker {
                Taker::Here(offers) => _ = offers.send(Offer { at_ns, ..offer }),
                Taker::Booked(bookings) => _ = bookings.send(booking(None, 0)),
                Taker::There(host, berth, ahead_ns) => {
                    berth.carry_out(&Order::Turn(booking(Some(host), *ahead_ns)))
                }
            }
        }
    }

    /// The results of that turn, by generator; `None` if the load has ended instead.
    pub(in crate::measure) fn await_turn<C: Cluster + ?Sized>(
        &mut self,
        cluster: &mut C,
        watch: Watch<'_, C>,
    ) -> anyhow::Result<Option<Vec<Taken>>> {
        self.watch_until(cluster, watch, |it| it.has_ended() || it.taken.iter().all(Option::is_some))?;
        Ok(self.taken.iter_mut().map(Option::take).collect())
    }

    /// Whether a generator takes no further turns.
    pub(in crate::measure) fn has_ended(&self) -> bool {
        self.drained > 0 || self.ended_early.is_requested()
    }

    /// Waits for the results. `turns` has those that count, by generator, unless the window is undivided.
    pub(in crate::measure) fn finish<C: Cluster + ?Sized>(
        mut self,
        cluster: &mut C,
        watch: Watch<'_, C>,
        turns: Vec<Joined>,
    ) -> anyhow::Result<Loaded> {
        self.takers.clear();
        self.watch_until(cluster, watch, |_| false)?;
        let mut results = self.join();
        results.iter_mut().flatten().zip(turns).for_each(|(loaded, turns)| turns.fill(&mut loaded.outcome));
        merge(results, self.sites)
    }

    /// Returns false if all generators end before the condition holds.
    fn watch_until<C: Cluster + ?Sized>(
        &mut self,
        cluster: &mut C,
        watch: Watch<'_, C>,
        is_done: fn(&Self) -> bool,
    ) -> anyhow::Result<bool> {
        let mut wait = WATCH_INTERVAL;
        while !is_done(self) {
            let moment = match qlab_os::sync::receive(&self.news, WATCH_INTERVAL.min(wait)) {
                Ok((number, News::Took(taken))) => {
                    self.taken[number] = Some(*taken);
                    continue;
                }
                Ok((_, News::Failed(error))) => return Err(error),
                Ok((number, News::Moment(moment, now_ns))) => {
                    self.note(number, &moment).then_some((moment, now_ns))
                }
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return Ok(false),
            };
            cluster.expect_alive()?;
            wait = watch(cluster, moment)?;
        }
        Ok(true)
    }

    /// Returns whether the moment of a generator is one of the whole load.
    fn note(&mut self, number: usize, moment: &Moment) -> bool {
        match moment {
            Moment::Ready => {
                self.ready += 1;
                let start_ns = monotonic_ns() + nanoseconds(self.start_delay);
                self.begin.send_replace((self.ready == self.threads.len()).then_some(start_ns));
                false
            }
            Moment::Drained => {
                self.drained += 1;
                self.drained == self.threads.len()
            }
            // Each reports its own progress. Otherwise the first one is enough, because all have the same window.
            Moment::Progress(_) => true,
            _ => number == 0,
        }
    }

    fn join(&mut self) -> Vec<anyhow::Result<Loaded>> {
        self.threads.drain(..).map(|thread| thread.join().unwrap_or_else(panicked)).collect()
    }
}

/// That of this host machine. It is open to the network only if the coordinator is elsewhere.
fn endpoint(coordinator: IpAddr) -> anyhow::Result<Arc<Endpoint>> {
    Endpoint::own(if coordinator.is_loopback() { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED }.into())
}

fn panicked(_: Box<dyn Any + Send>) -> anyhow::Result<Loaded> {
    Err(anyhow!("a load generator panicked"))
}

impl Drop for Offering {
    fn drop(&mut self) {
        self.ended_early.request();
        self.join();
    }
}

impl Drop for Taker {
    fn drop(&mut self) {
        if let Self::There(_, berth, _) = self {
            berth.carry_out(&Order::EndTurns);
        }
    }
}

//! Keeps the clients of one load generator within what a cluster that already runs can take.
//!
//! A write is counted before it is sent, so no rate and no number of outstanding writes can exceed the budget. Where connections and
//! buffers take space too, a gauge also holds the load to what the member reports.

mod gauge;
mod stepped;

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

pub use self::gauge::{Ceiling, STEPS_PER_ROOM};
use self::gauge::{Gauge, Ticket};
use self::stepped::Stepped;
use crate::client::{Client, Failure, Lifetime, Outcomes, Pending, Read};
use crate::contact::Contact;
use crate::product::Product;
use crate::stream::lock;

/// What one load generator may do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Allowance {
    /// Most writes that take space. In a product without a history, only the first write of a key does.
    pub writes_max: u64,
    /// In such a product, the space of the keys that sort before this one is already counted.
    pub first_new_key: Vec<u8>,
    /// What the user is told if the writes do not suffice.
    pub when_spent: String,
    /// Most operations outstanding in a sweep, which writes or reads every key once.
    pub sweep_outstanding_max: u32,
    /// Shortest time between two operations of a sweep.
    pub sweep_gap: Duration,
    /// By member; `None` if it has no limit, or does not report its size.
    pub ceilings: Vec<Option<Ceiling>>,
    /// An upper estimate of the space of one write.
    pub write_bytes: u64,
}

/// Watches the clients of one load generator.
#[derive(Debug)]
pub struct Guard {
    system: String,
    product: &'static Product,
    allowance: Allowance,
    spent: Mutex<Spent>,
    /// By member. Each lasts as long as the connections to its member.
    gauges: Mutex<BTreeMap<usize, Weak<Gauge>>>,
    /// When the next operation of a sweep may be sent; `None` during the load.
    next_turn: Mutex<Option<Instant>>,
    /// Whether the cluster has refused a put of several keys in a sweep, which packs all that wait.
    refuses_packs: AtomicBool,
    /// Ends with the reason why no further write is sent.
    writing: Lifetime,
}

#[derive(Debug, Default)]
struct Spent {
    writes: u64,
    /// At most [`Allowance::writes_max`], and those of one more put.
    new_keys: HashSet<Vec<u8>>,
    end: Option<Failure>,
}

impl Guard {
    /// A guard for a cluster of this product, during the first sweep.
    #[must_use]
    pub fn new(system: &str, product: &'static Product, allowance: Allowance) -> Arc<Self> {
        Arc::new(Self {
            system: system.to_owned(),
            product,
            allowance,
            spent: Mutex::default(),
            gauges: Mutex::default(),
            next_turn: Mutex::new(Some(Instant::now())),
            refuses_packs: AtomicBool::new(false),
            writing: Lifetime::default(),
        })
    }

    /// Lets a connection to a member open when there is room for it, and watches its operations.
    pub fn around(
        self: Arc<Self>,
        contact: &Arc<Contact>,
        member: usize,
        connecting: Pending<Arc<dyn Client>>,
    ) -> Pending<Arc<dyn Client>> {
        let gauged =
            self.product.connection_bytes.and_then(|bytes| Some((self.gauge(contact, member)?, bytes)));
        Box::pin(async move {
            let client = match gauged {
                None => connecting.await?,
                Some((gauge, bytes)) => {
                    let (ticket, value_bytes) = (gauge.ticket(bytes), self.allowance.write_bytes);
                    self.await_step(&ticket).await?;
                    Arc::new(Stepped { client: connecting.await?, guard: self.clone(), gauge, value_bytes })
                }
            };
            Ok(Arc::new(Guarded { guard: self, client }) as _)
        })
    }

    fn gauge(&self, contact: &Arc<Contact>, member: usize) -> Option<Arc<Gauge>> {
        let (ceiling, mut gauges) = (self.allowance.ceilings.get(member)?.as_ref()?, lock(&self.gauges));
        let gauge = gauges.get(&member).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (open, contact) = (self.product.open, contact.clone());
            Arc::new(Gauge::start(ceiling.clone(), move || open(contact.clone(), member)))
        });
        gauges.insert(member, Arc::downgrade(&gauge));
        Some(gauge)
    }

    /// Waits for the step of a ticket. Ends the load if there is no room for it.
    async fn await_step(&self, ticket: &Ticket) -> Result<(), Failure> {
        match ticket.turn().await {
            Err(Failure::Refused(reason)) => Err(self.end(reason)),
            turn => self.reason().map_or(turn, Err),
        }
    }

    /// See [`Allowance::sweep_outstanding_max`].
    pub fn sweep_outstanding_max(&self) -> u32 {
        self.allowance.sweep_outstanding_max
    }

    /// Says whether the next operations are those of a sweep.
    pub fn set_sweeping(&self, is_sweeping: bool) {
        *lock(&self.next_turn) = is_sweeping.then(Instant::now);
    }

    /// Waits until the load must end.
    pub async fn ended(&self) {
        self.writing.ended().await;
    }

    /// Why the load must end, if it must.
    pub fn reason(&self) -> Option<Failure> {
        lock(&self.spent).end.clone()
    }

    fn is_sweeping(&self) -> bool {
        lock(&self.next_turn).is_some()
    }

    /// Counts writes, or refuses them and all later ones.
    fn spend<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Result<(), Failure> {
        let mut spent = lock(&self.spent);
        if let Some(end) = &spent.end {
            return Err(end.clone());
        }
        for key in keys {
            let takes_space = self.product.keeps_history
                || key >= &self.allowance.first_new_key[..] && spent.new_keys.insert(key.to_vec());
            spent.writes += u64::from(takes_space);
        }
        if spent.writes <= self.allowance.writes_max {
            return Ok(());
        }
        drop(spent);
        Err(self.end(self.allowance.when_spent.clone()))
    }

    /// So many writes have failed in this way.
    fn note(&self, failure: &Failure, count: u64) {
        let Self { system, product, spent, .. } = self;
        if product.keeps_history && matches!(failure, Failure::Busy(_)) {
            // They are counted again when they are sent again.
            lock(spent).writes -= count;
        }
        if failure.to_string().contains(product.no_space) {
            self.end(format!(
                "{system} has no space left, so qlab stopped at once: {failure}\n{}",
                product.recovery
            ));
        }
    }

    fn end(&self, reason: String) -> Failure {
        let end = lock(&self.spent).end.get_or_insert(Failure::Refused(reason)).clone();
        self.writing.end(end.clone());
        end
    }

    /// The time for which an operation must wait, if it must.
    fn turn(&self) -> Option<Instant> {
        if self.allowance.sweep_gap.is_zero() {
            return None;
        }
        let mut next = lock(&self.next_turn);
        let turn = (*next)?.max(Instant::now());
        *next = Some(turn + self.allowance.sweep_gap);
        Some(turn)
    }
}

struct Guarded {
    guard: Arc<Guard>,
    client: Arc<dyn Client>,
}

impl Guarded {
    /// Sends a write unless the load must end, which it must after the first error for lack of space.
    fn write<'a, T: 'static>(
        self: Arc<Self>,
        keys: impl ExactSizeIterator<Item = &'a [u8]>,
        send: impl FnOnce(Arc<dyn Client>) -> Pending<T>,
    ) -> Pending<T> {
        let count = keys.len() as u64;
        let sent = self.guard.spend(keys).map(|()| send(self.client.clone()));
        Box::pin(async move { sent?.await.inspect_err(|failure| self.guard.note(failure, count)) })
    }

    fn put_now(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let keys = pairs.iter().map(|(key, _)| *key);
        if pairs.len() == 1 || !self.guard.is_sweeping() {
            return self.write(keys, |client| client.put(pairs));
        }
        let guard = self.guard.clone();
        self.write(keys, |client| {
            let put = client.put(pairs);
            Box::pin(async move {
                put.await.map_err(|failure| match failure {
                    // It may be too long for the cluster, so its keys are sent again one by one.
                    Failure::Refused(reason) => {
                        guard.refuses_packs.store(true, Ordering::Relaxed);
                        Failure::Busy(reason)
                    }
                    other => other,
                })
            })
        })
    }
}

impl Client for Guarded {
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>> {
        let Some(turn) = self.guard.turn() else { return self.client.clone().get(key, read) };
        let key = key.to_vec();
        Box::pin(async move {
            sleep_until(turn).await;
            self.client.clone().get(&key, read).await
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let Some(turn) = pairs.iter().filter_map(|_| self.guard.turn()).max() else {
            return self.put_now(pairs);
        };
        let pairs: Vec<_> = pairs.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
        Box::pin(async move {
            sleep_until(turn).await;
            self.put_now(&Vec::from_iter(pairs.iter().map(|(key, value)| (&key[..], &value[..])))).await
        })
    }

    fn pipelines(&self) -> bool {
        // The puts of a sweep may have to wait for their turns.
        self.client.pipelines() && !self.guard.is_sweeping()
    }

    fn put_each(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Outcomes {
        if let Err(end) = self.guard.spend(pairs.iter().map(|(key, _)| *key)) {
            return Box::pin(std::future::ready(vec![Err(end); pairs.len()]));
        }
        let sent = self.client.clone().put_each(pairs);
        Box::pin(async move {
            let outcomes = sent.await;
            outcomes
                .iter()
                .filter_map(|outcome| outcome.as_ref().err())
                .for_each(|it| self.guard.note(it, 1));
            outcomes
        })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        self.write([key].into_iter(), |client| client.cas(key, expected, value))
    }

    fn puts_max(&self) -> usize {
        let is_unpacked = self.guard.refuses_packs.load(Ordering::Relaxed) && self.guard.is_sweeping();
        if is_unpacked { 1 } else { self.client.puts_max() }
    }

    fn lifetime(&self) -> &Lifetime {
        self.client.lifetime()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of these writes are sent if two may take space, and the keys before `c` are counted.
    fn sent(system: &str, keys: &str) -> usize {
        let allowance = Allowance { writes_max: 2, first_new_key: b"c".into(), ..Allowance::default() };
        let guard = Guard::new(system, crate::find_product(system).unwrap(), allowance);
        keys.as_bytes().chunks(1).filter(|key| guard.spend([*key].into_iter()).is_ok()).count()
    }

    #[test]
    fn every_write_takes_space_in_a_history_and_elsewhere_only_the_first_of_a_new_key() {
        assert_eq!(sent("etcd", "aaaa"), 2);
        assert_eq!(sent("valkey", "abaccddb"), 8);
        assert_eq!(sent("valkey", "acdeaa"), 3, "no write follows the first that was refused");
    }
}

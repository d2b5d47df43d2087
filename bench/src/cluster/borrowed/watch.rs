//! Watches a cluster that already runs during a measurement, and shows it that the run is alive.
//!
//! This happens on a thread of its own, because a member may not answer, and the measurement must not wait for it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use qlab_products::client::{Failure, in_time, let_close};
use qlab_products::contact::Contact;
use qlab_products::product::Product;
use qlab_products::steward::{Condition, Steward};
use qlab_report::format::numbers::bytes;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::budget::Space;
use super::examination::Examination;
use super::links::Links;
use super::marker::{self, BEAT_INTERVAL};
use super::members::ANSWER_TIME_MAX;
use crate::cluster::administration::Administration;
use crate::common::interrupt::Interrupt;

/// Interval between two questions to a member.
const QUESTION_INTERVAL: Duration = Duration::from_millis(500);
/// Longest time for renewing the marker at one member. Several attempts fit into [`marker::SILENCE_MIN`].
const BEAT_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause before the attempt at the next member.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Dropping it ends the watch, after the last write of the marker.
pub(super) struct Watch {
    shared: Arc<Shared>,
    stop: Interrupt,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    product: &'static Product,
    contact: Arc<Contact>,
    administration: Administration,
    /// The condition of each member before the load.
    before: Vec<Condition>,
    spaces: Vec<Option<Space>>,
    findings: Mutex<Findings>,
}

/// What has happened so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Findings {
    /// Why the load must end.
    pub(super) alarm: Option<String>,
    pub(super) has_lost_leader: bool,
    pub(super) links: Links,
    /// The highest term that was reported.
    term: Option<u64>,
    /// The most keys that a member has evicted.
    evicted_keys: u64,
    has_lost_marker: bool,
}

impl Watch {
    pub(super) fn start(examination: &Examination, spaces: Vec<Option<Space>>) -> anyhow::Result<Self> {
        let shared = Arc::new(Shared {
            product: examination.members.product,
            contact: examination.members.contact.clone(),
            administration: examination.members.administration.clone(),
            before: examination.surveys.iter().map(|survey| survey.condition).collect(),
            spaces,
            findings: Mutex::default(),
        });
        let (runtime, stop, leader) =
            (qlab_loadgen::offer::runtime()?, Interrupt::default(), examination.leader());
        let (watched, stopped) = (shared.clone(), stop.clone());
        let watch = move || {
            runtime.block_on(async {
                let _questions: JoinSet<()> =
                    (0..watched.before.len()).map(|member| watched.clone().ask(member)).collect();
                watched.beat(leader, &stopped).await;
            });
            let_close(&runtime);
        };
        let thread = std::thread::Builder::new().name("watch".into()).spawn(watch)?;
        Ok(Self { shared, stop, thread: Some(thread) })
    }

    /// Takes the condition of a member that the caller has read.
    pub(super) fn note(&self, member: usize, condition: Condition) {
        self.shared.note(member, condition);
    }

    pub(super) fn findings(&self) -> Findings {
        self.shared.findings().clone()
    }

    /// What has happened to the cluster, in sentences.
    pub(super) fn events(&self) -> Vec<String> {
        let (found, system) = (self.findings(), &self.shared.contact.system);
        let terms = self.shared.first_term().zip(found.term).filter(|(first, last)| last > first);
        let terms = terms.map(|(first, last)| format!(" (term {first} became {last})")).unwrap_or_default();
        let leader =
            format!("{system} lost its leader during the measurement{terms}; the load may have caused that");
        let evicted = format!(
            "{system} evicted {} keys; if keys of the load were among them, that explains a violation",
            found.evicted_keys
        );
        let marker = format!(
            "the marker of the run vanished from {system}; if something removed its keys, that explains a violation"
        );
        let events = [
            (found.has_lost_leader, leader),
            // A failover changes all links.
            (found.links.has_lost_replica() && !found.has_lost_leader, found.links.loss(system)),
            (found.evicted_keys > 0, evicted),
            (found.has_lost_marker, marker),
        ];
        events.into_iter().filter_map(|(has_happened, event)| has_happened.then_some(event)).collect()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop.request();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Shared {
    fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn first_term(&self) -> Option<u64> {
        self.before.iter().filter_map(|condition| condition.term).max()
    }

    /// The connection to a member, which is opened unless `kept` has it.
    async fn connection(
        &self,
        member: usize,
        kept: Option<Arc<dyn Steward>>,
    ) -> Result<Arc<dyn Steward>, Failure> {
        match kept {
            Some(steward) => Ok(steward),
            None => self.administration.open(self.product, &self.contact, member).await,
        }
    }

    /// Asks a member for its condition again and again.
    async fn ask(self: Arc<Self>, member: usize) {
        let mut kept = None;
        loop {
            let asked = async {
                let steward = self.connection(member, kept).await?;
                self.note(member, steward.clone().condition().await?);
                Ok(steward)
            };
            kept = in_time(ANSWER_TIME_MAX, asked).await.ok();
            sleep(QUESTION_INTERVAL).await;
        }
    }

    fn note(&self, member: usize, now: Condition) {
        let (before, mut found) = (self.before[member], self.findings());
        found.term = found.term.max(now.term);
        found.has_lost_leader |= match self.first_term() {
            // Behind a proxy, different members answer, so it does not count which one leads.
            Some(first) => now.term > Some(first) || now.lacks_leader && !before.lacks_leader,
            None => before.leads && !now.leads,
        };
        if let Some((before, now)) = before.replication.zip(now.replication) {
            found.links.note(&self.contact.endpoints[member], before, now);
        }
        found.evicted_keys = found.evicted_keys.max(now.evicted_keys.saturating_sub(before.evicted_keys));
        if now.is_full {
            found.alarm = Some(format!(
                "{} has no space left, so qlab stopped at once\n{}",
                self.contact.system, self.product.recovery
            ));
        } else if let Some((space, used)) = self.spaces[member].as_ref().zip(now.used_bytes)
            && used > space.ceiling
        {
            found.alarm.get_or_insert_with(|| {
                space.stop(&format!(", because a member has grown to {}", bytes(used as f64)))
            });
        }
    }

    /// Renews the marker until the watch ends, at the next member whenever one fails.
    async fn beat(&self, mut member: usize, stop: &Interrupt) {
        let (mut kept, mut pause) = (None, BEAT_INTERVAL);
        for beat in 1.. {
            tokio::select! {
                biased;
                () = stop.requested() => return,
                () = sleep(pause) => {}
            }
            let renewed = async {
                let steward = self.connection(member, kept).await?;
                let is_missing = steward.clone().marker().await?.is_none();
                steward.clone().mark(marker::text(&self.contact.prefix, beat).into()).await?;
                self.findings().has_lost_marker |= is_missing;
                Ok(steward)
            };
            kept = in_time(BEAT_TIME_MAX + self.administration.delay, renewed).await.ok();
            (member, pause) = if kept.is_some() {
                (member, BEAT_INTERVAL)
            } else {
                ((member + 1) % self.before.len(), RETRY_PAUSE)
            };
        }
    }
}

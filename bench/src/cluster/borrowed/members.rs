//! Calls to the members of a cluster that already runs, and the removal of keys from it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use qlab_products::client::{Failure, Pending, let_close};
use qlab_products::contact::Contact;
use qlab_products::product::Product;
use qlab_products::steward::{Condition, Steward};

use super::{advice, marker};
use crate::cluster::Caller;
use crate::cluster::administration::Administration;
use crate::common::clock::{Stopwatch, wait};

/// Longest time for reaching a member, and for one small request.
pub(crate) const ANSWER_TIME_MAX: Duration = Duration::from_secs(4);
/// Longest time for a walk through all keys of the cluster. Each of its steps has a limit of its own.
pub(crate) const WALK_TIME_MAX: Duration = Duration::from_secs(3600);
/// Attempts to remove the keys that are made, however long they take.
const ATTEMPTS_MIN: u32 = 3;
/// Time after which no further attempt begins.
const ATTEMPTS_TIME_MAX: Duration = Duration::from_secs(30);
/// Pause between two removals, in which writes arrive that were on their way when the load ended.
const REMOVAL_PAUSE: Duration = Duration::from_millis(200);
/// Part of the error with which a learner of etcd answers everything but questions for its state.
const OF_LEARNER: &str = "not supported for learner";

/// The members at the endpoints of a contact. Each call has a connection of its own.
pub(crate) struct Members {
    pub(super) product: &'static Product,
    pub(crate) contact: Arc<Contact>,
    pub(super) caller: Caller,
    pub(super) administration: Administration,
}

impl Members {
    pub(crate) fn new(
        product: &'static Product,
        contact: Contact,
        administration: Administration,
    ) -> anyhow::Result<Self> {
        Ok(Self { product, contact: Arc::new(contact), caller: Caller::new()?, administration })
    }

    /// The same members with another prefix.
    pub(crate) fn under(&self, prefix: String) -> anyhow::Result<Self> {
        Self::new(self.product, Contact { prefix, ..(*self.contact).clone() }, self.administration.clone())
    }

    pub(super) fn count(&self) -> usize {
        self.contact.endpoints.len()
    }

    /// Does a task at each of these members, all at once.
    pub(super) fn call_all<T: Send + 'static>(
        &self,
        members: impl IntoIterator<Item = usize>,
        time_max: Duration,
        task: impl FnOnce(Arc<dyn Steward>) -> Pending<T> + Clone + Send + 'static,
    ) -> Vec<Result<T, Failure>> {
        let call = |member| {
            let (opened, task) =
                (self.administration.open(self.product, &self.contact, member), task.clone());
            async move { task(opened.await?).await }
        };
        let results = self.caller.all(time_max + self.administration.delay, members.into_iter().map(call));
        let_close(&self.caller.0);
        results
    }

    pub(crate) fn call<T: Send + 'static>(
        &self,
        member: usize,
        time_max: Duration,
        task: impl FnOnce(Arc<dyn Steward>) -> Pending<T> + Clone + Send + 'static,
    ) -> Result<T, Failure> {
        self.call_all([member], time_max, task).remove(0)
    }

    pub(super) fn conditions(&self) -> Vec<Result<Condition, Failure>> {
        self.call_all(0..self.count(), ANSWER_TIME_MAX, Steward::condition)
    }

    /// The error for the user, such as "cannot reach etcd at…".
    pub(crate) fn refusal(&self, member: usize, verb: &str, failure: &Failure) -> anyhow::Error {
        let Contact { system, endpoints, .. } = &*self.contact;
        let reason = advice::explained(failure, &self.contact, member, self.product);
        anyhow!("cannot {verb} {system} at {}: {reason}", endpoints[member])
    }

    /// The members that answer and that may have got writes: at least one.
    pub(crate) fn writable(&self) -> Result<Vec<usize>, Failure> {
        let conditions = self.conditions();
        let those = |is: fn(&Condition) -> bool| -> Vec<usize> {
            (0..conditions.len()).filter(|member| conditions[*member].as_ref().is_ok_and(is)).collect()
        };
        let leaders = if self.product.serves_at_leader { those(|it| it.leads) } else { Vec::new() };
        // Members may refuse to report their state.
        let candidates = [leaders, those(|it| !it.lacks_leader), those(|_| true)];
        let found = candidates.into_iter().find(|members| !members.is_empty());
        found.map_or_else(|| conditions[0].clone().map(|_| vec![0]), Ok)
    }

    /// Removes the keys of a load under the prefix until none are found, and last the marker. Returns the number of these keys.
    pub(crate) fn remove_keys(&self) -> Result<u64, Failure> {
        let (waited, mut attempts, mut count) = (Stopwatch::start(), 1, 0);
        while let Err(reason) = self.remove_once(&mut count) {
            if attempts >= ATTEMPTS_MIN && waited.elapsed() > ATTEMPTS_TIME_MAX {
                return Err(reason);
            }
            attempts += 1;
            wait(REMOVAL_PAUSE);
        }
        Ok(count)
    }

    /// Succeeds if no member has found any keys.
    fn remove_once(&self, count: &mut u64) -> Result<(), Failure> {
        let members = self.writable()?;
        for member in &members {
            let removed = self.call(*member, WALK_TIME_MAX, |it| it.remove(marker::KEYS_OF_LOAD))?;
            *count += removed;
            if removed > 0 {
                return Err(Failure::Busy("new ones keep arriving".into()));
            }
        }
        members.into_iter().try_for_each(|member| self.call(member, WALK_TIME_MAX, Steward::unmark))
    }
}

/// Whether an error comes from a member that serves no clients.
pub(super) fn is_of_learner(failure: &Failure) -> bool {
    failure.to_string().contains(OF_LEARNER)
}

//! Finds the member that leads, and learns when another one does.
//!
//! Every member is asked, also while a leader is known: a leader that was paused does not report that it was deposed.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use qlab_products::Outsider;
use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::product::Product;
use qlab_products::steward::State;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Interval between two questions to a member: short compared with an election, and long enough to cost it almost nothing.
const QUESTION_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between attempts to ask a member that refuses the question. Each may cost it the check of a password.
const REFUSED_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which connections wait for a leader. It need not be among the endpoints, and other members may forward requests.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(500);

/// Knows the leader, if all connections are to go there.
#[derive(Debug)]
pub(super) struct LeaderWatch {
    leader: watch::Sender<Leader>,
    is_wanted: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Leader {
    /// `None` until a member has reported that it leads.
    member: Option<usize>,
    /// The term in which it leads.
    term: u64,
}

impl Leader {
    /// Takes the report of a member. Returns whether that changes who leads.
    fn note(&mut self, member: usize, state: &State) -> bool {
        let before = self.member;
        // A leader that was paused first reports the term in which it was deposed. A term has one leader, which several proxies may report.
        if state.leads && (state.term > self.term || self.term == 0) {
            *self = Self { member: Some(member), term: state.term };
        }
        self.member != before
    }
}

impl LeaderWatch {
    pub(super) fn start(
        outsider: &'static Outsider,
        contact: &Arc<Contact>,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let (leader, members) = (watch::Sender::default(), contact.endpoints.len());
        let product = outsider.product().filter(|product| product.serves_at_leader && members > 1);
        for (product, member) in
            product.iter().flat_map(|product| (0..members).map(|member| (*product, member)))
        {
            let (contact, leader) = (contact.clone(), leader.clone());
            tasks.spawn(async move {
                loop {
                    let Err(failure) = ask(product, &contact, member, &leader).await;
                    tracing::debug!(member, %failure, "member does not report whether it leads");
                    sleep(if let Failure::Refused(_) = failure {
                        REFUSED_INTERVAL
                    } else {
                        QUESTION_INTERVAL
                    })
                    .await;
                }
            });
        }
        Self { leader, is_wanted: product.is_some() }
    }

    /// The member that leads; `None` if any member will do.
    pub(super) async fn member(&self) -> Option<usize> {
        let mut leader = self.is_wanted.then(|| self.leader.subscribe())?;
        timeout(SEARCH_TIME_MAX, leader.wait_for(|leader| leader.member.is_some())).await.ok()?.ok()?.member
    }

    /// Waits until another member than this one leads.
    pub(super) async fn is_other_than(&self, member: usize) {
        let _ = self.leader.subscribe().wait_for(|leader| leader.member.is_some_and(|it| it != member)).await;
    }
}

/// Asks a member again and again whether it leads, until the connection ends.
async fn ask(
    product: &Product,
    contact: &Arc<Contact>,
    member: usize,
    leader: &watch::Sender<Leader>,
) -> Result<Infallible, Failure> {
    let steward = (product.open)(contact.clone(), member).await?;
    loop {
        let state = steward.clone().state().await?;
        leader.send_if_modified(|leader| leader.note(member, &state));
        sleep(QUESTION_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_leader_is_not_followed_again() {
        let leads = |term| State { leads: true, term, ..State::default() };
        let mut leader = Leader::default();
        assert!(!leader.note(1, &State::default()), "it does not lead");
        assert!(leader.note(1, &leads(2)));
        assert!(!leader.note(1, &leads(2)), "the same member still leads");
        assert!(!leader.note(0, &leads(2)), "another endpoint leads to the same member");
        assert!(leader.note(2, &leads(3)));
        assert!(!leader.note(1, &leads(2)), "its term has ended");
        assert_eq!((leader.member, leader.term), (Some(2), 3));
    }
}

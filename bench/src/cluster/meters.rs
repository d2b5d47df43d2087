//! What the members of a product count themselves, read at both edges of the window.

use std::sync::Arc;
use std::time::Duration;

use qlab_products::contact::Contact;
use qlab_products::meters::Reading;
use qlab_report::format::cell::Server;

use super::Caller;
use super::administration::Administration;

/// Longest time for a reading. A later one would not be of the edge.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

/// The readings of each member at each edge.
#[derive(Default)]
pub(super) struct Meters(Vec<Vec<Option<Reading>>>);

impl Meters {
    /// Reads all members, if their product has meters.
    pub(super) fn read(&mut self, contact: &Arc<Contact>, caller: &Caller, administration: &Administration) {
        let calls =
            (0..contact.endpoints.len()).filter_map(|member| administration.read_meters(contact, member));
        let readings = caller.all(READ_TIME_MAX + administration.delay, calls);
        self.0.push(readings.into_iter().map(|it| it.ok().flatten()).collect());
    }

    /// The highest figures of the members that were read twice and have not restarted; `None` if there is no such member.
    pub(super) fn server(&self) -> Option<Server> {
        let [before, after] = &self.0[..] else { return None };
        let members = Vec::from_iter(
            before.iter().zip(after).filter_map(|(before, after)| after.as_ref()?.since(before.as_ref()?)),
        );
        let highest_ns = |of: &dyn Fn(&Reading) -> Option<f64>| {
            members.iter().filter_map(of).map(|s| (s * 1e9) as u64).max()
        };
        (!members.is_empty()).then(|| Server {
            sync_mean_ns: highest_ns(&|it| it.syncs.mean_s()),
            sync_p99_ns: highest_ns(&|it| it.syncs.p99_s()),
            syncing_ns: highest_ns(&|it| Some(it.syncs.sum_s)),
            commit_mean_ns: highest_ns(&|it| it.commits.mean_s()),
            commit_p99_ns: highest_ns(&|it| it.commits.p99_s()),
            cpu_ns: highest_ns(&|it| it.cpu_s),
            leader_changes: members.iter().map(|it| it.leader_changes).max(),
        })
    }
}

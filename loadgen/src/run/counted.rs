//! Reports the work and the counters of a load generator to a model that counts them.

use qlab_kernel::Request;
use qlab_os::model::{Work, census, count};

use crate::driver::Counters;

/// What the model knows already.
#[derive(Default)]
pub(super) struct Reported(Counters);

impl Reported {
    #[cold]
    pub(super) fn update(&mut self, now: &Counters) {
        let before = std::mem::replace(&mut self.0, *now);
        let answers = now.completed - before.completed;
        count(Work::Operations(answers as usize));
        census::report(|census| {
            census.commands += now.sent - before.sent;
            census.retries += now.retries - before.retries;
            census.answers += answers;
            census.discarded_answers += now.stale - before.stale;
        });
    }
}

#[cold]
pub(super) fn sent(request: &Request) {
    let (Request::Write(batch) | Request::Read(batch)) = request;
    count(Work::Messages(1));
    count(Work::Operations(batch.commands()));
    let openings = batch.bursts().filter(|burst| burst.opens_session()).count();
    census::report(|census| census.openings += openings as u64);
}

//! The processes of an agent in a turn. Their statuses stay on this host meanwhile.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use anyhow::ensure;
use qlab_host::control::{Order, Status};
use qlab_probes::effort::Effort;
use serde::{Deserialize, Serialize};

use super::Processes;
use crate::agent::ProcessName;
use crate::agent::barrier::{Party, Passed, Step};
use crate::agent::turn::{Attended, Attendee, Duty, attend};
use crate::common::clock::{Stopwatch, wait};
use crate::common::usage::Usage;

/// Longest time that a replica may take to answer, and the interval at which the wait looks for its end.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
const END_CHECK: Duration = Duration::from_millis(50);

/// What a process has used so far.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Counters {
    /// One of the laboratory's own replicas.
    Replica(ProcessName, Box<Status>),
    /// The member of a product with this number.
    Member(u16, Usage),
}

struct Attending<'a> {
    processes: &'a mut Processes,
    party: Party,
    statuses: Receiver<(ProcessName, Status)>,
    is_cancelled: &'a mut dyn FnMut() -> bool,
}

impl Processes {
    /// See [`attend`].
    pub(in crate::agent) fn attend(
        &mut self,
        party: Party,
        duty: Duty,
        is_cancelled: &mut dyn FnMut() -> bool,
    ) -> anyhow::Result<Option<Attended<Vec<Counters>>>> {
        let (sender, statuses) = mpsc::channel();
        self.divert_statuses(Some(sender));
        let attended = attend(&mut Attending { processes: self, party, statuses, is_cancelled }, duty);
        self.divert_statuses(None);
        attended
    }
}

impl Attending<'_> {
    /// Gives an order to the laboratory's own replicas.
    fn tell_all(&mut self, order: &Order) -> anyhow::Result<()> {
        let line = serde_json::to_string(order)?;
        for name in Vec::from_iter(self.processes.running.keys().copied()) {
            self.processes.tell(name, &line);
        }
        Ok(())
    }

    /// Their statuses, which also show that they have carried out all earlier orders. A process that has ended is left out:
    /// the controller learns of that.
    fn ask_all(&mut self) -> anyhow::Result<BTreeMap<ProcessName, Status>> {
        self.tell_all(&Order::Status)?;
        let (mut answers, waited) = (BTreeMap::new(), Stopwatch::start());
        for (name, process) in self.processes.running.iter().filter(|(_, it)| it.orders.is_some()) {
            while !answers.contains_key(name) && !process.watcher.is_finished() {
                ensure!(
                    waited.elapsed() < ANSWER_TIME_MAX,
                    "{name} has not answered for {ANSWER_TIME_MAX:?}"
                );
                answers.extend(self.statuses.recv_timeout(END_CHECK));
            }
        }
        Ok(answers)
    }
}

impl Attendee for Attending<'_> {
    type Counters = Vec<Counters>;

    fn pass(&mut self, step: Step) -> anyhow::Result<Option<Passed>> {
        self.party.pass(step, self.is_cancelled)
    }

    fn is_cancelled(&mut self) -> bool {
        (self.is_cancelled)()
    }

    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        Ok(self.processes.effort(patience))
    }

    fn counters(&mut self) -> anyhow::Result<Vec<Counters>> {
        let mut counters =
            Vec::from_iter(self.ask_all()?.into_iter().map(|(name, it)| Counters::Replica(name, it.into())));
        for (name, process) in self.processes.running.iter().filter(|(_, it)| it.orders.is_none()) {
            counters.push(Counters::Member(name.node, Usage::of_group(process.id)));
        }
        Ok(counters)
    }

    fn statuses(&mut self) -> anyhow::Result<BTreeMap<u16, Vec<Status>>> {
        let mut by_replica = BTreeMap::<u16, Vec<Status>>::new();
        for (name, status) in self.ask_all()? {
            by_replica.entry(name.node).or_default().push(status);
        }
        Ok(by_replica)
    }

    fn stand_still(&mut self, after: Passed) -> anyhow::Result<()> {
        self.tell_all(&Order::StopClock)?;
        self.ask_all()?;
        self.processes.still_since = Some((after, Stopwatch::start()));
        Ok(())
    }

    /// Both times are the coordinator's, so all replicas skip the same time. A distant host learns of both equally late.
    fn resume(&mut self, after: Passed) -> anyhow::Result<()> {
        let Some((stopped, confirmed)) = self.processes.still_since.take() else { return Ok(()) };
        let skip_ns = after.at_ns - stopped.at_ns;
        self.tell_all(&Order::ResumeClock { skip_ns })?;
        self.ask_all()?;
        // The last replica to stop is the last to go on.
        wait(Duration::from_nanos(skip_ns).saturating_sub(confirmed.elapsed()));
        Ok(())
    }
}

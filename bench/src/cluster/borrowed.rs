//! A product that already runs. Each measurement writes under a prefix of its own, and removes the keys under it, however it ends.
//!
//! | module | what it holds |
//! |---|---|
//! | [`members`] | calls to the members, and the removal of keys |
//! | [`examination`] | what is read before the first write, and the reasons not to measure |
//! | [`budget`] | the space that a run may take |
//! | [`watch`] | what happens to the cluster during a measurement |
//! | [`links`] | what happens to the links of its replicas |
//! | [`marker`] | the names of the keys, and the proof whose they are |
//! | [`advice`] | what a user can do about an error |

mod advice;
mod budget;
mod examination;
mod links;
pub(crate) mod marker;
pub(crate) mod members;
mod watch;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use anyhow::{anyhow, bail, ensure};
use qlab_host::control::Status;
use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::product::Product;
use qlab_products::steward::{Condition, State, Steward};
use qlab_report::format::cell::Server;

use self::budget::Budget;
pub(crate) use self::budget::note_writes;
use self::examination::{Examination, apart};
use self::members::{ANSWER_TIME_MAX, Members};
use self::watch::Watch;
use super::administration::Administration;
use super::meters::Meters;
use super::used::Used;
use super::{Claims, Cluster, Seen};
use crate::agent::Signal;
use crate::agent::generator::Target;
use crate::common::{console, listeners};
use crate::plan::Running;
use crate::trial::Trial;

pub(super) struct Borrowed {
    examination: Examination,
    target: Target,
    /// `None` once the keys are removed.
    watch: Option<Watch>,
    /// The number of endpoints on this host machine, and the processes that were found behind them.
    local: (usize, Vec<i32>),
    meters: Meters,
}

impl Borrowed {
    /// Checks that every member can be reached and can take the load, and that keys under the prefix can be written and removed.
    pub(super) fn claim(
        trial: &Trial<'_>,
        product: &'static Product,
        running: &Running,
    ) -> anyhow::Result<Self> {
        let number = running.ledger.measurement.fetch_add(1, Ordering::Relaxed) + 1;
        let contact = Contact {
            prefix: format!("{}-{number}/", running.contact.prefix),
            options: trial.point.options().into_iter().chain(running.contact.options.clone()).collect(),
            ..running.contact.clone()
        };
        let mut examination = Examination::of(&Members::new(product, contact, Administration::of(trial))?)?;
        examination.check(trial.point, running)?;
        let budget = Budget::of(trial, running, &examination)?;
        examination.notes.extend(budget.notes(trial));
        examination
            .admit(trial.point.connections, BTreeSet::from_iter(&trial.point.generator_places).len())?;

        let (members, leader) = (&examination.members, examination.leader());
        // ZooKeeper checks the right to remove a node only if the node exists, so the second round is needed.
        unmark(members, leader).and_then(|()| mark(members, leader))?;
        unmark(members, leader).and_then(|()| mark(members, leader))?;
        let local = members.contact.endpoints.iter().filter(|endpoint| listeners::is_local(&endpoint.host));
        let ports: Vec<u16> = local.map(|endpoint| endpoint.port).collect();
        let cluster = Self {
            target: budget.target(trial, &members.contact),
            watch: Some(Watch::start(&examination, budget.spaces)?),
            local: (ports.len(), listeners::processes(&ports)),
            meters: Meters::default(),
            examination,
        };
        cluster.check_marker()?;
        Ok(cluster)
    }

    fn members(&self) -> &Members {
        &self.examination.members
    }

    /// Where every member gets load, each must have the marker. That shows members of different clusters that have no ids.
    fn check_marker(&self) -> anyhow::Result<()> {
        let (members, leader) = (self.members(), self.examination.leader());
        let Contact { system, endpoints, .. } = &*members.contact;
        for member in
            (0..members.count()).filter(|member| *member != leader && !members.product.serves_at_leader)
        {
            let marker = members.call(member, ANSWER_TIME_MAX, Steward::marker);
            let marker = marker.map_err(|failure| members.refusal(member, "read from", &failure))?;
            ensure!(marker.is_some(), apart(system, [&endpoints[leader], &endpoints[member]]));
        }
        Ok(())
    }

    /// The conditions of the members that answer, with their numbers.
    fn conditions(&self) -> impl Iterator<Item = (usize, Condition)> {
        self.members()
            .conditions()
            .into_iter()
            .enumerate()
            .filter_map(|(member, it)| Some((member, it.ok()?)))
    }

    fn remove_keys(&mut self) -> anyhow::Result<()> {
        let Some(watch) = self.watch.take() else { return Ok(()) };
        // It would write the marker again.
        drop(watch);
        let Contact { system, prefix, .. } = &*self.members().contact;
        self.members().remove_keys().map(drop).map_err(|reason| {
            anyhow!(
                "keys that begin with {prefix} are left in {system}, so remove them with qlab clean: {reason}"
            )
        })
    }
}

fn mark(members: &Members, member: usize) -> anyhow::Result<()> {
    let text = marker::text(&members.contact.prefix, 0);
    members.call(member, ANSWER_TIME_MAX, |steward| steward.mark(text.into())).map_err(|failure| {
        if let Failure::Unknown(_) = failure {
            // The write may have taken effect. One attempt must do, because the user waits for the reason.
            let _ = unmark(members, member);
        }
        members.refusal(member, "write to", &failure)
    })
}

fn unmark(members: &Members, member: usize) -> anyhow::Result<()> {
    let verb = format!("remove keys under {} from", members.contact.prefix);
    members
        .call(member, ANSWER_TIME_MAX, Steward::unmark)
        .map_err(|failure| members.refusal(member, &verb, &failure))
}

impl Cluster for Borrowed {
    fn target(&self) -> Target {
        self.target.clone()
    }

    fn replicas(&self) -> usize {
        self.members().count()
    }

    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        let state = |(member, Condition { leads, lacks_leader, term, .. })| {
            (
                member as u16,
                State { leads, has_leader: !lacks_leader, term: term.unwrap_or(0), ..State::default() },
            )
        };
        Ok(super::statuses(&Vec::from_iter(self.conditions().map(state))))
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        Ok(Vec::new())
    }

    fn note_edge(&mut self) {
        let members = &self.examination.members;
        self.meters.read(&members.contact, &members.caller, &members.administration);
    }

    fn signal(&mut self, _: usize, _: Signal) -> anyhow::Result<()> {
        bail!("the processes of a cluster that already runs cannot be reached")
    }

    fn begin_restart(&mut self, _: usize) -> anyhow::Result<()> {
        bail!("the members of a cluster that already runs cannot be started")
    }

    fn restarted(&mut self, _: usize) -> anyhow::Result<bool> {
        Ok(true)
    }

    /// Fails if it must get no further load. Its outages are results of the measurement.
    fn expect_alive(&mut self) -> anyhow::Result<()> {
        self.watch
            .as_ref()
            .and_then(|watch| watch.findings().alarm)
            .map_or(Ok(()), |alarm| Err(anyhow!(alarm)))
    }

    fn foreign_processes(&self) -> &[i32] {
        &self.local.1
    }

    fn server(&self) -> Option<Server> {
        self.meters.server()
    }

    fn claims(&self) -> Claims {
        let examination = &self.examination;
        let seen = self.watch.as_ref().map(|watch| {
            self.conditions().for_each(|(member, condition)| watch.note(member, condition));
            let (findings, (endpoints, processes)) = (watch.findings(), &self.local);
            Seen {
                members: examination.size(),
                has_lost_leader: findings.has_lost_leader,
                has_lost_replica: findings.links.has_lost_replica(),
                has_hidden_processes: *endpoints > 0
                    && processes.len() < examination.size().map_or(*endpoints, |size| size as usize),
                notes: examination.notes.clone(),
                events: watch.events(),
                alarm: findings.alarm,
            }
        });
        Claims { version: examination.version(), durability: examination.durability(), seen }
    }

    fn stop(mut self: Box<Self>) -> anyhow::Result<()> {
        self.remove_keys()
    }
}

/// A measurement that has failed has no row with remarks, so they are printed here.
impl Drop for Borrowed {
    fn drop(&mut self) {
        self.watch.iter().flat_map(Watch::events).for_each(console::note);
        if let Err(error) = self.remove_keys() {
            console::note(format!("{error:#}"));
        }
    }
}

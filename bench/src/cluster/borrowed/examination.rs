//! What is read from a cluster that already runs before the first write, and the reasons not to measure it.

use std::time::Duration;

use anyhow::{bail, ensure};
use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::steward::{Steward, Survey};
use qlab_report::Durability;

use super::members::{Members, is_of_learner};
use crate::plan::{Point, Running};

/// Longest time for all questions to a member.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest time for a trial of its connections.
const ADMISSION_TIME_MAX: Duration = Duration::from_secs(60);
/// Connections that a load leaves to other clients, and to the few with which the laboratory watches the cluster.
const CONNECTIONS_RESERVED: u32 = 15;

/// What the members have said.
pub(super) struct Examination {
    /// Those that serve clients.
    pub(super) members: Members,
    /// By member.
    pub(super) surveys: Vec<Survey>,
    /// What the user should know.
    pub(super) notes: Vec<String>,
}

impl Examination {
    /// Asks every member. Learners are left out.
    pub(super) fn of(named: &Members) -> anyhow::Result<Self> {
        let (mut endpoints, mut surveys, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        for (member, survey) in
            named.call_all(0..named.count(), SURVEY_TIME_MAX, Steward::survey).into_iter().enumerate()
        {
            let endpoint = &named.contact.endpoints[member];
            match survey {
                Err(failure) if is_of_learner(&failure) => {
                    notes.push(format!("{endpoint} is a learner, and gets no load"))
                }
                Err(failure) => return Err(named.refusal(member, "reach", &failure)),
                Ok(survey) => {
                    notes.extend(
                        survey
                            .notes
                            .iter()
                            .map(|note| format!("{} at {endpoint}: {note}", named.contact.system)),
                    );
                    endpoints.push(endpoint.clone());
                    surveys.push(survey);
                }
            }
        }
        ensure!(!endpoints.is_empty(), "a learner serves no clients: name the members that vote");
        // For connections that open before the load generators have found the leader, or if they cannot.
        let nearest =
            surveys.iter().position(|survey| named.product.serves_at_leader && survey.condition.leads);
        let members = Members::new(
            named.product,
            Contact { endpoints, nearest, ..(*named.contact).clone() },
            named.administration.clone(),
        )?;
        let mut examination = Self { members, surveys, notes };
        examination.notes.extend(examination.note_on_endpoints(named.count()));
        examination.notes.extend(examination.note_on_hidden_leader());
        Ok(examination)
    }

    /// Fails if the cluster cannot take the load of a point, or would be harmed by it.
    pub(super) fn check(&self, point: &Point, running: &Running) -> anyhow::Result<()> {
        let Contact { system, endpoints, .. } = &*self.members.contact;
        let found = |reason: fn(&Survey) -> &Option<String>| {
            self.surveys
                .iter()
                .zip(endpoints)
                .find_map(|(survey, endpoint)| Some((endpoint, reason(survey).clone()?)))
        };
        if let Some((endpoint, obstacle)) = found(|survey| &survey.obstacle) {
            bail!("cannot measure {system} at {endpoint}: {obstacle}");
        }
        self.check_unity()?;
        if let Some((endpoint, reason)) =
            found(|survey| &survey.eviction).filter(|_| !running.allows_eviction)
        {
            bail!(
                "{system} at {endpoint} may evict other keys to make room for those of the load: {reason}. If it may lose them, add --allow-eviction"
            );
        }
        if let Some((endpoint, reason)) =
            found(|survey| &survey.no_cas).filter(|_| point.mix.modify_fraction() > 0.0)
        {
            bail!(
                "cannot measure {system} at {endpoint}: {reason}; choose a workload without read-modify-writes"
            );
        }
        let is_full = self.surveys.iter().any(|survey| survey.condition.is_full);
        ensure!(
            !is_full,
            "{system} has no space left, and refuses all writes\n{}",
            self.members.product.recovery
        );
        Ok(())
    }

    /// Fails if the members belong to different clusters: by their ids, or without those because two of them lead. Also fails
    /// if a primary is named twice, which load generators could not tell from a failover.
    fn check_unity(&self) -> anyhow::Result<()> {
        let Contact { system, endpoints, .. } = &*self.members.contact;
        let are_apart = |one: &Survey, other: &Survey| match (&one.cluster, &other.cluster) {
            (Some(one), Some(other)) => one != other,
            _ => one.condition.leads && other.condition.leads,
        };
        let without_term =
            |(survey, _): &(&Survey, _)| survey.condition.leads && survey.condition.term.is_none();
        let primaries: Vec<_> = self.surveys.iter().zip(endpoints).filter(without_term).collect();
        if let [(one, first), (other, second), ..] = primaries[..] {
            ensure!(are_apart(one, other), "{first} and {second} lead to the same server: name it once");
        }
        for (later, survey) in self.surveys.iter().enumerate() {
            if let Some(earlier) = self.surveys[..later].iter().position(|other| are_apart(survey, other)) {
                bail!(apart(system, [&endpoints[earlier], &endpoints[later]]));
            }
        }
        Ok(())
    }

    /// Fails if connections from so many other host machines, or from this one, would leave other clients too few.
    pub(super) fn admit(&self, connections: u32, hosts: usize) -> anyhow::Result<()> {
        let hosts = hosts.max(1) as u32;
        let admit = move |steward: std::sync::Arc<dyn Steward>| {
            steward.admit(connections, hosts, CONNECTIONS_RESERVED)
        };
        let Contact { system, endpoints, .. } = &*self.members.contact;
        for (member, admitted) in
            self.members.call_all(0..endpoints.len(), ADMISSION_TIME_MAX, admit).into_iter().enumerate()
        {
            match admitted {
                Ok(()) => {}
                Err(Failure::Refused(reason)) => bail!(
                    "{system} at {} would have no room for other clients: {reason}; lower --connections so that {CONNECTIONS_RESERVED} \
                     stay free, or raise that limit",
                    endpoints[member]
                ),
                Err(failure) => return Err(self.members.refusal(member, "reach", &failure)),
            }
        }
        Ok(())
    }

    /// The member that leads, or else the first one.
    pub(super) fn leader(&self) -> usize {
        self.surveys.iter().position(|survey| survey.condition.leads).unwrap_or(0)
    }

    pub(super) fn version(&self) -> Option<String> {
        self.surveys.iter().find_map(|survey| survey.version.clone())
    }

    /// The number of members of the cluster.
    pub(super) fn size(&self) -> Option<u32> {
        self.surveys.iter().filter_map(|survey| survey.members).max()
    }

    /// What a write survives, if all members say the same.
    pub(super) fn durability(&self) -> Option<Durability> {
        let is_synced = self.surveys[0].is_synced?;
        let agree = self.surveys.iter().all(|survey| survey.is_synced == Some(is_synced));
        agree.then_some(if is_synced { Durability::Fdatasync } else { Durability::Memory })
    }

    fn note_on_endpoints(&self, named: usize) -> Option<String> {
        let (system, size) =
            (&self.members.contact.system, self.size().filter(|size| *size as usize > named)?);
        Some(format!(
            "{system} has {size} members, and --endpoints names {named}: qlab loads, waits for and watches only those"
        ))
    }

    fn note_on_hidden_leader(&self) -> Option<String> {
        let Contact { system, endpoints, nearest, .. } = &*self.members.contact;
        let effect = match nearest {
            Some(_) => {
                "connections go to the member that led before the load, and do not follow a new leader"
            }
            None => "connections are distributed over the members, which forward requests to the leader",
        };
        let is_hidden = endpoints.len() > 1 && self.surveys.iter().any(|survey| survey.hides_leader);
        is_hidden.then(|| format!("{system} does not show its status to this user, so {effect}"))
    }
}

/// The error for two endpoints of different clusters.
pub(super) fn apart(system: &str, [one, other]: [&impl std::fmt::Display; 2]) -> String {
    format!("{one} and {other} belong to different clusters: name the members of one {system} cluster only")
}

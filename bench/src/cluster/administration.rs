//! Calls to the members of a product, besides the load. They come from where the load does, so the controller needs no path of its own.

use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use qlab_products::client::{Failure, Pending};
use qlab_products::contact::Contact;
use qlab_products::meters::Reading;
use qlab_products::product::Product;
use qlab_products::steward::{Choice, Condition, Naming, State, Steward, Survey};
use serde::de::DeserializeOwned;

use crate::agent::steward::Call;
use crate::agent::{Order, Report};
use crate::hosts::{Agent, Berth};
use crate::trial::Trial;

/// Round trips that a new connection needs for its first answer.
const ROUND_TRIPS: u32 = 4;

/// Opens connections to members. By default, it does so from this host machine, and they are near.
#[derive(Clone, Default)]
pub(crate) struct Administration {
    /// The host machine of the first load generator; `None` for this one.
    host: Option<Arc<Agent>>,
    /// What distances add to the time of a call.
    pub(super) delay: Duration,
}

impl Administration {
    pub(super) fn of(trial: &Trial<'_>) -> Self {
        let delay = ROUND_TRIPS * trial.point.round_trip() + 2 * trial.control_round_trip();
        Self { host: trial.generator_hosts().first().cloned(), delay }
    }

    /// See [`Product::open`].
    pub(super) fn open(
        &self,
        product: &Product,
        contact: &Arc<Contact>,
        member: usize,
    ) -> Pending<Arc<dyn Steward>> {
        match &self.host {
            None => (product.open)(contact.clone(), member),
            Some(host) => Box::pin(std::future::ready(Ok(Remote::open(host, contact, member) as _))),
        }
    }

    /// See [`Product::meters`].
    pub(super) fn read_meters(
        &self,
        contact: &Arc<Contact>,
        member: usize,
    ) -> Option<Pending<Option<Reading>>> {
        let read = qlab_products::find_product(&contact.system)?.meters?;
        Some(match &self.host {
            None => read(contact.clone(), member),
            Some(host) => Remote::open(host, contact, member).call(Call::Meters),
        })
    }
}

/// A connection that an agent holds.
struct Remote {
    berth: Arc<Berth>,
    /// Locked from a call until its answer.
    reports: Arc<Mutex<Receiver<Report>>>,
}

impl Remote {
    fn open(host: &Agent, contact: &Contact, member: usize) -> Arc<Self> {
        let (sender, reports) = mpsc::channel();
        let berth = host.berth(sender);
        berth.carry_out(&Order::Administer { contact: Box::new(contact.clone()), member });
        Arc::new(Self { berth: Arc::new(berth), reports: Arc::new(Mutex::new(reports)) })
    }

    fn call<T: DeserializeOwned>(self: Arc<Self>, call: Call) -> Pending<T> {
        // The wait ends with the berth, so it must not keep that alive.
        let (berth, reports) = (Arc::downgrade(&self.berth), self.reports.clone());
        let wait = move || {
            let reports = reports.lock().unwrap_or_else(PoisonError::into_inner);
            berth.upgrade()?.carry_out(&Order::Call(call));
            reports.recv().ok()
        };
        Box::pin(async move {
            let report = tokio::task::spawn_blocking(wait).await;
            drop(self);
            match report.ok().flatten() {
                Some(Report::Answered(answer)) => {
                    serde_json::from_value(answer?).map_err(|error| Failure::Unknown(error.to_string()))
                }
                Some(Report::Lost { host, reason }) => {
                    Err(Failure::Unknown(format!("host {host}: {reason}")))
                }
                _ => Err(Failure::Unknown("the agent has not answered".to_owned())),
            }
        })
    }
}

impl Steward for Remote {
    fn state(self: Arc<Self>) -> Pending<State> {
        self.call(Call::State)
    }

    fn survey(self: Arc<Self>) -> Pending<Survey> {
        self.call(Call::Survey)
    }

    fn condition(self: Arc<Self>) -> Pending<Condition> {
        self.call(Call::Condition)
    }

    fn admit(self: Arc<Self>, connections: u32, hosts: u32, reserve: u32) -> Pending<()> {
        self.call(Call::Admit { connections, hosts, reserve })
    }

    fn marker(self: Arc<Self>) -> Pending<Option<Bytes>> {
        Box::pin(async { Ok(self.call::<Option<Vec<u8>>>(Call::Marker).await?.map(Bytes::from)) })
    }

    fn mark(self: Arc<Self>, marker: Bytes) -> Pending<()> {
        self.call(Call::Mark(marker.into()))
    }

    fn unmark(self: Arc<Self>) -> Pending<()> {
        self.call(Call::Unmark)
    }

    fn remove(self: Arc<Self>, choice: Choice) -> Pending<u64> {
        self.call(Call::Remove(choice))
    }

    /// Only `qlab clean` asks that, and it uses no other host machine.
    fn runs(self: Arc<Self>, _: Naming) -> Pending<Vec<Vec<u8>>> {
        Box::pin(std::future::ready(Err(Failure::Refused("start qlab clean on that host".to_owned()))))
    }
}

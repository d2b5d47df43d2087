//! A connection to the member of a product, for a laboratory that may have no path to it.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use anyhow::Context;
use qlab_products::client::{Failure, let_close};
use qlab_products::contact::Contact;
use qlab_products::product::Product;
use qlab_products::steward::{Choice, Steward};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::Report;

/// A call of the [`Steward`] with that name, or a reading of the member's meters.
#[derive(Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "they are those of the trait")]
pub enum Call {
    State,
    Survey,
    Condition,
    Admit { connections: u32, hosts: u32, reserve: u32 },
    Marker,
    Mark(Vec<u8>),
    Unmark,
    Remove(Choice),
    Meters,
}

/// Makes calls one after the other. Dropping it ends the present one, and closes the connection.
pub(super) struct Proxy(UnboundedSender<Call>);

impl Proxy {
    /// The connection is opened with the first call that needs it.
    pub(super) fn start(contact: Contact, member: usize, reports: Sender<Report>) -> anyhow::Result<Self> {
        let product = qlab_products::find_product(&contact.system).context("the system is no product")?;
        let (runtime, (sender, mut calls)) = (qlab_loadgen::offer::runtime()?, unbounded_channel());
        let mut connection = Connection { product, contact: Arc::new(contact), member, steward: None };
        std::thread::spawn(move || {
            runtime.block_on(async move {
                while let Some(call) = calls.recv().await {
                    tokio::select! {
                        answer = connection.call(call) => drop(reports.send(Report::Answered(answer))),
                        // No further call comes before the answer.
                        _ = calls.recv() => return,
                    }
                }
            });
            let_close(&runtime);
        });
        Ok(Self(sender))
    }

    pub(super) fn call(&self, call: Call) {
        let _ = self.0.send(call);
    }
}

struct Connection {
    product: &'static Product,
    contact: Arc<Contact>,
    member: usize,
    steward: Option<Arc<dyn Steward>>,
}

impl Connection {
    async fn call(&mut self, call: Call) -> Result<Value, Failure> {
        Ok(match call {
            Call::State => json!(self.steward().await?.state().await?),
            Call::Survey => json!(self.steward().await?.survey().await?),
            Call::Condition => json!(self.steward().await?.condition().await?),
            Call::Admit { connections, hosts, reserve } => {
                json!(self.steward().await?.admit(connections, hosts, reserve).await?)
            }
            Call::Marker => json!(self.steward().await?.marker().await?.map(Vec::from)),
            Call::Mark(marker) => json!(self.steward().await?.mark(marker.into()).await?),
            Call::Unmark => json!(self.steward().await?.unmark().await?),
            Call::Remove(choice) => json!(self.steward().await?.remove(choice).await?),
            Call::Meters => match self.product.meters {
                Some(read) => json!(read(self.contact.clone(), self.member).await?),
                None => Value::Null,
            },
        })
    }

    async fn steward(&mut self) -> Result<Arc<dyn Steward>, Failure> {
        let steward = match self.steward.take() {
            Some(steward) => steward,
            None => (self.product.open)(self.contact.clone(), self.member).await?,
        };
        Ok(self.steward.insert(steward).clone())
    }
}

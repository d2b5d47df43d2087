//! A client whose operations wait for their [steps](super::gauge).

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::task::JoinSet;

use super::Guard;
use super::gauge::Gauge;
use crate::client::{Client, Lifetime, Outcomes, Pending, Read};

pub(super) struct Stepped {
    pub(super) client: Arc<dyn Client>,
    pub(super) guard: Arc<Guard>,
    pub(super) gauge: Arc<Gauge>,
    /// An estimate of the memory for one value, in a request or in a reply.
    pub(super) value_bytes: u64,
}

impl Stepped {
    fn bytes(&self, values: usize) -> u64 {
        self.value_bytes * values as u64
    }

    /// Counts values that the present step allows, until they are answered.
    fn at_once<F: Future>(&self, values: usize, sent: F) -> impl Future<Output = F::Output> + use<F> {
        let ticket = self.gauge.ticket(self.bytes(values));
        async move {
            let _unanswered = ticket;
            sent.await
        }
    }

    fn in_turn<T: 'static>(
        self: Arc<Self>,
        values: usize,
        send: impl FnOnce(Arc<dyn Client>) -> Pending<T> + Send + 'static,
    ) -> Pending<T> {
        let ticket = self.gauge.ticket(self.bytes(values));
        Box::pin(async move {
            self.guard.await_step(&ticket).await?;
            send(self.client.clone()).await
        })
    }
}

impl Client for Stepped {
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>> {
        if self.gauge.allows(self.bytes(1)) {
            return Box::pin(self.at_once(1, self.client.clone().get(key, read)));
        }
        let key = key.to_vec();
        self.in_turn(1, move |client| client.get(&key, read))
    }

    /// It gets one pair, because more might not fit into a step.
    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (key, value) = (pairs[0].0.to_vec(), pairs[0].1.to_vec());
        self.in_turn(1, move |client| client.put(&[(&key, &value)]))
    }

    fn pipelines(&self) -> bool {
        self.client.pipelines()
    }

    fn put_each(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Outcomes {
        if self.gauge.allows(self.bytes(pairs.len())) {
            return Box::pin(self.at_once(pairs.len(), self.client.clone().put_each(pairs)));
        }
        // The caller polls only its oldest pipeline. Without a task, each later one would wait for a round trip, also within its step.
        let mut task = JoinSet::new();
        task.spawn(join_all(pairs.iter().map(|pair| self.clone().put(&[*pair]))));
        Box::pin(async { task.join_all().await.concat() })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        if self.gauge.allows(self.bytes(2)) {
            return Box::pin(self.at_once(2, self.client.clone().cas(key, expected, value)));
        }
        let (key, expected, value) = (key.to_vec(), expected.map(<[u8]>::to_vec), value.to_vec());
        self.in_turn(2, move |client| client.cas(&key, expected.as_deref(), &value))
    }

    fn lifetime(&self) -> &Lifetime {
        self.client.lifetime()
    }
}

//! The operations of a client, and the ways in which they fail.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Longest time for closing a session.
pub(crate) const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

/// A result that is still to come.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send>>;

/// The results of several puts, each of its own.
pub type Outcomes = Pin<Box<dyn Future<Output = Vec<Result<(), Failure>>> + Send>>;

/// One connection to a key-value store. Any number of operations may be outstanding while the caller keeps it. Keys are without the
/// [prefix](crate::contact::Contact::prefix).
pub trait Client: Send + Sync {
    /// The value of a key; `None` if it is absent.
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>>;

    /// Stores values under distinct keys, all or none. There are 1 to [`puts_max`](Self::puts_max) of them.
    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()>;

    /// Stores a value if the present one is as expected, and returns whether it was. No value is written twice.
    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool>;

    /// Most values of one put.
    fn puts_max(&self) -> usize {
        1
    }

    /// Whether puts that begin together also end together, so that [`put_each`](Self::put_each) delays none of them.
    fn pipelines(&self) -> bool {
        false
    }

    /// A put of each value by itself, in one call. Only a client that [pipelines](Self::pipelines) has it.
    fn put_each(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Outcomes {
        Box::pin(std::future::ready(vec![
            Err(Failure::Refused("the client has no pipeline".into()));
            pairs.len()
        ]))
    }

    /// The end of the connection.
    fn lifetime(&self) -> &Lifetime;
}

/// How fresh the result of a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// As the options of the system say.
    Usual,
    /// As fresh as the system can: this read shows whether a write was lost.
    Latest,
}

/// Why an operation has no result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// It had no effect, and may succeed later.
    Busy(String),
    /// It had no effect, and would fail again.
    Refused(String),
    /// It may have taken effect, or may do so later.
    Unknown(String),
}

impl Failure {
    pub(crate) fn unknown(reason: impl fmt::Display) -> Self {
        Self::Unknown(reason.to_string())
    }

    pub(crate) fn closed() -> Self {
        Self::unknown("the connection was closed")
    }

    pub(crate) fn malformed() -> Self {
        Self::unknown("an answer cannot be read")
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::UnexpectedEof { Self::closed() } else { Self::unknown(error) }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Busy(reason) | Self::Refused(reason) | Self::Unknown(reason)) = self;
        f.write_str(reason)
    }
}

impl std::error::Error for Failure {}

/// The result of `work`, unless it takes longer than this.
pub async fn in_time<T>(
    time_max: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let result = tokio::time::timeout(time_max, work).await;
    result.unwrap_or_else(|_| Err(Failure::unknown(format!("no answer for {time_max:?}"))))
}

/// The tasks that serve a connection. The first one that returns ends the connection. Dropping this ends all of them.
#[derive(Debug, Default)]
pub struct Lifetime {
    tasks: Vec<JoinHandle<()>>,
    end: watch::Sender<Option<Failure>>,
}

impl Lifetime {
    /// Adds a task, which returns why the connection has ended.
    pub fn spawn(&mut self, task: impl Future<Output = Failure> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    /// Not generic, so that the code of a task is compiled once.
    fn spawn_boxed(&mut self, task: Pin<Box<dyn Future<Output = Failure> + Send>>) {
        let end = self.end.clone();
        self.tasks.push(tokio::spawn(async move { _ = end.send_replace(Some(task.await)) }));
    }

    /// Says that the connection is of no more use.
    pub fn end(&self, reason: Failure) {
        self.end.send_replace(Some(reason));
    }

    /// Waits until the connection has ended, and returns why.
    pub async fn ended(&self) -> Failure {
        let mut end = self.end.subscribe();
        let reason = end.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        reason.unwrap_or_else(Failure::closed)
    }

    /// The result of `work`, unless the connection ends first.
    pub(crate) async fn within<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            reason = self.ended() => Err(reason),
            result = work => result,
        }
    }
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// Lets the connections that were dropped in a runtime close their sessions.
pub fn let_close(runtime: &Runtime) {
    let closed = async {
        while runtime.metrics().num_alive_tasks() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let _ = runtime.block_on(async { tokio::time::timeout(CLOSE_TIME_MAX, closed).await });
}

//! Ends a run early.

use std::pin::Pin;

/// The stop signal. It can be awaited again after it was given.
pub(super) struct Stop<'a, F> {
    signal: Pin<&'a mut F>,
    given: bool,
}

impl<'a, F: Future<Output = ()>> Stop<'a, F> {
    pub(super) const fn new(signal: Pin<&'a mut F>) -> Self {
        Self { signal, given: false }
    }

    /// Waits until the signal is given; returns at once if it was. Cancel safe.
    async fn given(&mut self) {
        if !self.given {
            self.signal.as_mut().await;
            self.given = true;
        }
    }

    /// The result of `work`; `None` if the signal is given first.
    pub(super) async fn unless_given<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.given() => None,
            done = work => Some(done),
        }
    }
}

//! Ctrl-C, SIGTERM and SIGHUP: the first signal requests an orderly end, in which a run keeps the rows measured so far; the
//! second ends the program at once.

use std::fs;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::task::Poll;
use std::time::Duration;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

/// Exit code of a program that Ctrl-C has ended, by convention.
const EXIT_INTERRUPTED: i32 = 130;
/// Interval at which a thread that waits for something else checks for the request to end.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The request to end the program. Clones share its state.
#[derive(Clone, Debug, Default)]
pub struct Interrupt {
    requested: Arc<AtomicBool>,
    notify: Arc<Notify>,
}

impl Interrupt {
    /// Listens for the signals on a thread of its own. A signal that was ignored when the program started stays ignored, such as
    /// SIGHUP under `nohup`.
    pub fn listen() -> anyhow::Result<Self> {
        let interrupt = Self::default();
        let shared = interrupt.clone();
        let runtime = qlab_loadgen::offer::runtime()?;
        let mut signals = {
            let _context = runtime.enter();
            let ending = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
            let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
            let handled = ending.into_iter().filter(|kind| !is_ignored(&status, *kind)).map(signal);
            handled.collect::<Result<Vec<Signal>, _>>().context("cannot listen for signals")?
        };
        let listen = move || {
            runtime.block_on(async {
                any(&mut signals).await;
                shared.request();
                any(&mut signals).await;
                // Replicas end when this process does; the next run removes their folder.
                std::process::exit(EXIT_INTERRUPTED);
            });
        };
        std::thread::Builder::new()
            .name("interrupt".into())
            .spawn(listen)
            .context("cannot listen for signals")?;
        Ok(interrupt)
    }

    /// Requests the end.
    pub fn request(&self) {
        self.requested.store(true, Ordering::SeqCst);
        self.notify.notify_waiters();
    }

    /// Whether the end was requested.
    pub fn is_requested(&self) -> bool {
        self.requested.load(Ordering::SeqCst)
    }

    /// Waits until the end is requested.
    pub async fn requested(&self) {
        // Made first, so that a request between the check and the wait is noticed.
        let notified = self.notify.notified();
        if !self.is_requested() {
            notified.await;
        }
    }

    /// Runs work that cannot be interrupted, on a thread of its own. Returns `None` once the end is requested; the work then
    /// continues until the program ends.
    ///
    /// # Panics
    /// If the work does.
    pub fn run_interruptible<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        if self.is_requested() {
            return None;
        }
        let (working, ended) = mpsc::channel::<()>();
        let worker = std::thread::spawn(move || {
            let _working = working;
            work()
        });
        while !self.is_requested() {
            if ended.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
                return Some(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        }
        None
    }
}

/// Whether this process ignores a signal, by its `/proc/self/status`: a mask in hexadecimal, signal 1 the lowest bit.
fn is_ignored(status: &str, kind: SignalKind) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (kind.as_raw_value() - 1) & 1 == 1
}

/// Returns once one of these signals was received.
async fn any(signals: &mut [Signal]) {
    poll_fn(|context| {
        let is_received = signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
        if is_received { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_mask_of_the_process() {
        let status = "Name:\tqlab\nSigIgn:\t0000000000001001\nSigCgt:\t0000000000000002\n";
        assert!(is_ignored(status, SignalKind::hangup()));
        assert!(!is_ignored(status, SignalKind::interrupt()) && !is_ignored("", SignalKind::hangup()));
    }

    #[test]
    fn an_interrupt_returns_although_the_work_does_not_end() {
        let interrupt = Interrupt::default();
        assert_eq!(interrupt.run_interruptible(|| 7), Some(7));
        let shared = interrupt.clone();
        let (_alive, never) = mpsc::channel::<()>();
        let endless = move || {
            shared.request();
            never.recv()
        };
        assert_eq!(interrupt.run_interruptible(endless), None);
    }
}

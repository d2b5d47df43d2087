//! Threads.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::clock::after_ns;
use crate::model::{self, Thread};

/// Distinguishes threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadId(std::thread::ThreadId, Option<Thread>);

/// The calling thread.
pub fn current() -> ThreadId {
    ThreadId(std::thread::current().id(), Thread::current())
}

/// A thread whose end can be awaited.
#[derive(Debug)]
pub struct JoinHandle<T>(Handle<T>);

#[derive(Debug)]
enum Handle<T> {
    Real(std::thread::JoinHandle<T>),
    /// The mutex lets threads share the handle, as they can a real one.
    Modelled(Mutex<Receiver<std::thread::Result<T>>>),
}

/// Starts a thread of the calling process.
pub fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    if !model::is_active() {
        return Ok(JoinHandle(Handle::Real(std::thread::Builder::new().name(name.into()).spawn(work)?)));
    }
    let (sender, result) = mpsc::channel();
    Thread::spawn(Box::new(move || _ = sender.send(catch_unwind(AssertUnwindSafe(work)))));
    Ok(JoinHandle(Handle::Modelled(Mutex::new(result))))
}

/// Sets the name that `top` and `perf` show for the calling thread, and for its process if it is the first one. Linux keeps 15 bytes.
pub fn rename(name: &str) {
    if let Some(name) = std::ffi::CString::new(name).ok().filter(|_| !model::is_active()) {
        // Nothing depends on a name.
        let _ = rustix::thread::set_name(&name);
    }
}

impl<T> JoinHandle<T> {
    /// Waits for the thread's result, or for its panic.
    pub fn join(self) -> std::thread::Result<T> {
        match self.0 {
            Handle::Real(thread) => thread.join(),
            Handle::Modelled(result) => {
                let result = result.into_inner().unwrap_or_else(PoisonError::into_inner);
                crate::sync::receive(&result, Duration::MAX).unwrap_or_else(|killed| Err(Box::new(killed)))
            }
        }
    }
}

/// Blocks the calling thread for this time.
#[expect(clippy::disallowed_methods, reason = "the one place that sleeps")]
pub fn sleep(duration: Duration) {
    if model::is_active() {
        model::sleep_until(after_ns(duration));
    } else {
        std::thread::sleep(duration);
    }
}

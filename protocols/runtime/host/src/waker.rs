//! Wakes the host's loop from other threads.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};

use qlab_os::model::Thread;
use rustix::event::{EventfdFlags, eventfd};

/// A signal to the host's loop. It costs a system call only if the loop sleeps.
#[derive(Debug)]
pub(crate) struct Waker {
    event: OwnedFd,
    sleeps: AtomicBool,
    /// Signals that were begun, and that the loop has not cleared. Only the loop uses it.
    uncleared: AtomicU64,
    /// The loop's thread in a model, which is unparked instead.
    modelled: Option<Thread>,
}

impl Waker {
    /// For a loop on the calling thread.
    pub(crate) fn new() -> std::io::Result<Self> {
        let event = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        Ok(Self {
            event,
            sleeps: AtomicBool::new(false),
            uncleared: AtomicU64::new(0),
            modelled: Thread::current(),
        })
    }

    /// Ends the present sleep, if there is one. The caller has made its news visible to the loop before.
    pub(crate) fn wake(&self) {
        if self.sleeps.swap(false, SeqCst) {
            match self.modelled {
                Some(thread) => thread.unpark(),
                // This fails only if more than 2⁶⁴ signals are waiting.
                None => _ = rustix::io::write(&self.event, &1_u64.to_ne_bytes()),
            }
        }
    }

    /// Announces a sleep. From now on every [`wake`](Self::wake) makes the sleep's descriptor readable. The loop then looks for news
    /// once more before it sleeps.
    pub(crate) fn announce_sleep(&self) -> Sleep<'_> {
        self.sleeps.store(true, SeqCst);
        Sleep(self)
    }
}

/// An announced sleep. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Sleep<'a>(&'a Waker);

impl AsFd for Sleep<'_> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.event.as_fd()
    }
}

impl Drop for Sleep<'_> {
    fn drop(&mut self) {
        let Waker { event, sleeps, uncleared, modelled } = self.0;
        let begun = uncleared.load(Relaxed) + u64::from(!sleeps.swap(false, SeqCst));
        if begun > 0 {
            // A signal that is not there yet ends a later sleep early, and is cleared then.
            let mut cleared = [0_u8; 8];
            let _ = rustix::io::read(event, &mut cleared);
            if modelled.is_none() {
                uncleared.store(begun - u64::from_ne_bytes(cleared), Relaxed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    use super::*;

    fn is_signalled(sleep: &Sleep<'_>) -> bool {
        let now = Timespec::try_from(Duration::ZERO).unwrap();
        poll(&mut [PollFd::new(sleep, PollFlags::IN)], Some(&now)).unwrap() > 0
    }

    #[test]
    fn a_signal_that_comes_after_its_sleep_ends_only_the_next_one() {
        let waker = Waker::new().unwrap();
        let sleep = waker.announce_sleep();
        // The two steps of `wake`.
        assert!(waker.sleeps.swap(false, SeqCst));
        drop(sleep);
        rustix::io::write(&waker.event, &1_u64.to_ne_bytes()).unwrap();
        drop(waker.announce_sleep());
        assert_eq!(rustix::io::read(&waker.event, &mut [0_u8; 8]), Err(rustix::io::Errno::AGAIN));
    }

    #[test]
    fn only_an_announced_sleep_is_signalled_and_each_only_once() {
        let waker = Waker::new().unwrap();
        waker.wake();
        let sleep = waker.announce_sleep();
        assert!(!is_signalled(&sleep));
        waker.wake();
        waker.wake();
        assert!(is_signalled(&sleep));
        drop(sleep);
        assert!(!is_signalled(&waker.announce_sleep()));
    }
}

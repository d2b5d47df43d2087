//! Writes to the terminal on a thread of its own. A terminal or pipe that takes nothing would otherwise delay
//! the readings at the end of the window, and the faults.

use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;

use indicatif::ProgressBar;

use crate::common::console;

/// What is to be shown.
pub(super) enum Update {
    /// The text beside the progress bar.
    Message(String),
    /// The picture below it.
    Picture(String),
    /// A line of its own.
    Line(String),
}

/// Dropping it waits until everything is written.
pub(super) struct Screen {
    updates: Option<Sender<Update>>,
    thread: Option<JoinHandle<()>>,
}

impl Screen {
    pub(super) fn of(progress: ProgressBar) -> Self {
        let (updates, pending) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            for update in pending {
                match update {
                    Update::Message(text) => progress.set_message(text),
                    Update::Picture(text) => progress.set_prefix(text),
                    Update::Line(text) => console::note(text),
                }
            }
        });
        Self { updates: Some(updates), thread: Some(thread) }
    }

    /// Never waits.
    pub(super) fn show(&self, update: Update) {
        if let Some(updates) = &self.updates {
            let _ = updates.send(update);
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.updates = None;
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

//! Processes: their start, pause and end, and what they have from their parent.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::scheduler::{State, Wait};
use super::steps::{Killed, call, catch_up, park};
use super::{Model, Thread, with};

/// A process to start.
pub struct Launch {
    /// Its place in [`Hardware::seats`](super::Hardware::seats).
    pub seat: usize,
    /// Its main thread.
    pub main: Box<dyn FnOnce() + Send>,
    /// Takes each line of its standard output. It must not call the model.
    pub on_line: Box<dyn FnMut(String)>,
    /// Called when the main thread has ended and was not killed, with whether it has panicked.
    pub on_end: Box<dyn FnOnce(bool) + Send>,
}

/// A process, for the caller of [`run`](super::run). Dropping it kills it.
#[derive(Debug)]
pub struct Process(usize);

#[derive(Default)]
pub(super) struct ProcessState {
    pub(super) seat: usize,
    /// The main thread is the first.
    pub(super) threads: Vec<Thread>,
    pub(super) is_paused: bool,
    input: VecDeque<String>,
    reader: Option<Thread>,
    on_line: Option<Box<dyn FnMut(String)>>,
}

impl ProcessState {
    pub(super) fn at(seat: usize) -> Self {
        Self { seat, ..Self::default() }
    }
}

impl Process {
    /// Starts the main thread. Dropping the result kills the process.
    pub fn start(Launch { seat, main, on_line, on_end }: Launch) -> Self {
        let main = move || match catch_unwind(AssertUnwindSafe(main)) {
            Err(panic) if panic.is::<Killed>() => {}
            outcome => on_end(outcome.is_err()),
        };
        with(|model| {
            let process = model.processes.len();
            model.processes.push(ProcessState { on_line: Some(on_line), ..ProcessState::at(seat) });
            let thread = model.spawn(process, Box::new(main));
            model.unpark(thread, None);
            Self(process)
        })
    }

    /// Writes a line to its standard input.
    pub fn tell(&self, line: String) {
        with(|model| {
            model.processes[self.0].input.push_back(line);
            model.processes[self.0].reader.into_iter().for_each(|reader| model.unpark(reader, None));
        });
    }

    /// Stops its threads at the end of their steps, or lets them continue.
    pub fn set_paused(&self, is_paused: bool) {
        with(|model| {
            model.processes[self.0].is_paused = is_paused;
            for thread in model.processes[self.0].threads.clone() {
                if !is_paused && model.threads[thread.0].state == State::Waiting(Wait::Resumption) {
                    model.wake(thread, None);
                }
            }
        });
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        kill(self.0);
    }
}

/// Its threads unwind, which frees their memory and their ports. What they send meanwhile never leaves.
fn kill(process: usize) {
    let threads = with(|model| model.processes[process].threads.clone());
    with(|model| threads.iter().for_each(|thread| model.end(*thread)));
    threads.into_iter().for_each(Thread::step);
}

pub(super) fn kill_all() {
    (0..with(|model| model.processes.len())).for_each(kill);
}

impl Model {
    fn own_process(&mut self) -> &mut ProcessState {
        let process = self.caller().process;
        &mut self.processes[process]
    }

    pub(crate) fn process_cpu_ns(&mut self) -> u64 {
        self.own_process().threads.clone().iter().map(|thread| self.threads[thread.0].cpu_ns).sum()
    }
}

pub(crate) fn read_line() -> String {
    let reader = Thread::current();
    with(|model| model.own_process().reader = reader);
    loop {
        match with(|model| model.own_process().input.pop_front()) {
            Some(line) => return line,
            None => park(u64::MAX),
        }
    }
}

pub(crate) fn write_line(line: String) {
    catch_up();
    call(|model| {
        model.digest.add_line(&line);
        if let Some(on_line) = &mut model.own_process().on_line {
            on_line(line);
        }
    });
}

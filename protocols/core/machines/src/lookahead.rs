//! Lets a state machine prefetch for a group of commands before it executes them. No result depends on this.

use qlab_kernel::Batch;
use qlab_parts::prefetch::{AHEAD, Group};

use crate::Machine;

/// Runs ahead of the execution of some commands.
pub(crate) struct Lookahead<I> {
    commands: I,
    /// Number of commands that it is ahead.
    lead: usize,
}

impl<'a, I: Iterator<Item = &'a [u8]>> Lookahead<I> {
    pub(crate) const fn new(commands: I) -> Self {
        Self { commands, lead: 0 }
    }

    /// Call this before each command.
    pub(crate) fn step(&mut self, machine: &impl Machine) {
        if self.lead == 0 {
            prefetch_group(&mut self.commands, machine);
            self.lead = AHEAD;
        }
        self.lead -= 1;
    }
}

/// Prefetches for the first few commands. A single one has no other with which it could wait.
pub(crate) fn prefetch_group<'a>(commands: impl Iterator<Item = &'a [u8]>, machine: &impl Machine) {
    let group = Group::from_iter(commands.take(AHEAD));
    if group.len() > 1 {
        machine.prefetch_commands(&group);
    }
}

pub(crate) fn commands(batch: &Batch) -> impl Iterator<Item = &[u8]> {
    batch.bursts().flat_map(|burst| burst.commands()).map(|(_, command)| command)
}

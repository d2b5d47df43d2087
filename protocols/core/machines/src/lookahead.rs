//! Lets a state machine prefetch for a group of commands before it executes them. No result depends on this.

use qlab_kernel::{Batch, Burst};
use qlab_parts::internal::{AHEAD, Group};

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

    /// The commands of this burst are executed next.
    pub(crate) fn cover(&mut self, burst: &Burst<'_>, machine: &impl Machine) {
        while self.lead < burst.count as usize {
            prefetch_group(&mut self.commands, machine);
            self.lead += AHEAD;
        }
        self.lead -= burst.count as usize;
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

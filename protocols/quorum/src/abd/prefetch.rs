//! Prefetches the memory that the next steps need.

use qlab_parts::prefetch::{prefetch, prefetch_value};

use super::operation::Phase;
use super::{Abd, Step};

impl Abd {
    pub(super) fn prefetch_steps(&self, steps: &[Step]) {
        self.registers.prefetch(steps.iter().filter_map(|step| match step {
            Step::AskTag { key, .. } => Some((&key[..], false)),
            Step::Ask { key, .. } | Step::Store { key, .. } => Some((&key[..], true)),
            Step::ToldTag { round, .. } => Some((&self.operations.get(*round)?.key[..], true)),
            Step::Told { .. } | Step::Stored { .. } => None,
        }));
        for step in steps {
            let (Step::ToldTag { round, .. } | Step::Told { round, .. }) = step else { continue };
            match self.operations.get(*round).map(|operation| &operation.phase) {
                Some(Phase::AskingTag { value: Some(value), .. }) => prefetch(&value[..]),
                Some(Phase::Asking { highest, .. }) => prefetch_value(highest.value.as_ref()),
                _ => {}
            }
        }
    }
}

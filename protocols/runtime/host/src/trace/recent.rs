//! The stalls just before a recording. A stalled replica reads the order to record late, so requests of the window have waited for them.

use std::collections::VecDeque;

use qlab_trace::{STALL_NS_MIN, Stall, Stalls};

/// Enough for the bursts that pass while another thread reads the order.
const RECENT_MAX: usize = 64;

/// The last stalls while nothing was recorded.
#[derive(Debug, Default)]
pub(super) struct Recent(VecDeque<Stall>);

impl Recent {
    pub(super) fn add(&mut self, stall: Stall) {
        if stall.length_ns >= STALL_NS_MIN {
            if self.0.len() == RECENT_MAX {
                self.0.pop_front();
            }
            self.0.push_back(stall);
        }
    }

    pub(super) fn move_to(&mut self, stalls: &mut Stalls) {
        self.0.drain(..).for_each(|stall| stalls.add(stall));
    }
}

#[cfg(test)]
mod tests {
    use qlab_trace::StallKind;

    use super::*;

    #[test]
    fn only_the_last_stalls_stay_and_short_ones_displace_none() {
        let (mut recent, mut stalls) = (Recent::default(), Stalls::default());
        for end_ns in 0..200 {
            let length_ns = if end_ns < 100 { STALL_NS_MIN } else { STALL_NS_MIN - 1 };
            recent.add(Stall { kind: StallKind::Work, end_ns, length_ns });
        }
        recent.move_to(&mut stalls);
        assert_eq!(Vec::from_iter(stalls.all().iter().map(|it| it.end_ns)), Vec::from_iter(36..100));
    }
}

//! A sample of a history's operations, for the chart of operations over time.

use std::collections::BTreeMap;

use qlab_loadgen::history::{End, History, Kind as Command, NEVER, Operation};
use qlab_loadgen::window::Window;
use qlab_report::format::operations::{Kind, Outcome, Sampled};

/// Equal parts of the window. Of each kind and outcome, a part keeps its slowest operation and the one that was sent nearest to its middle.
const PARTS: u64 = 150;

/// Draws the sample of the operations that were first sent in a window.
pub struct Sampler {
    window: Window,
    kept: BTreeMap<(Kind, Outcome), Vec<Option<[Operation; 2]>>>,
}

impl Sampler {
    /// Without any operation.
    pub const fn new(window: Window) -> Self {
        Self { window, kept: BTreeMap::new() }
    }

    /// Looks at all operations of a history.
    pub fn add_all(&mut self, history: &History) {
        history.iter().for_each(|operation| self.add(operation));
    }

    pub(crate) fn add(&mut self, operation: &Operation) {
        let window = self.window;
        if !window.contains(operation.sent_ns) {
            return;
        }
        let part_ns = window.len_ns().div_ceil(PARTS).max(1);
        let parts = self.kept.entry(class(operation)).or_insert_with(|| vec![None; PARTS as usize]);
        let part = (operation.sent_ns - window.start_ns) / part_ns;
        let distance_ns =
            |it: &Operation| it.sent_ns.abs_diff(window.start_ns + part * part_ns + part_ns / 2);
        let [slowest, nearest] = parts[part as usize].get_or_insert([*operation; 2]);
        if took_ns(operation) > took_ns(slowest) {
            *slowest = *operation;
        }
        if distance_ns(operation) < distance_ns(nearest) {
            *nearest = *operation;
        }
    }

    /// The sample.
    pub fn finish(self) -> Vec<Sampled> {
        let start_ns = self.window.start_ns;
        let sampled = |((kind, outcome), parts): (_, Vec<Option<[Operation; 2]>>)| {
            let mut operations = Vec::from_iter(parts.into_iter().flatten().flatten());
            operations.dedup();
            let times =
                |it: &Operation| ((it.sent_ns - start_ns) / 1000, took_ns(it).map(|ns| ns.div_ceil(1000)));
            let (at_us, took_us) = operations.iter().map(times).unzip();
            Sampled { kind, outcome, at_us, took_us }
        };
        self.kept.into_iter().map(sampled).collect()
    }
}

fn took_ns(operation: &Operation) -> Option<u64> {
    (operation.completed_ns != NEVER).then(|| operation.completed_ns.saturating_sub(operation.sent_ns))
}

const fn class(operation: &Operation) -> (Kind, Outcome) {
    let kind = match operation.kind {
        Command::Get => Kind::Read,
        Command::Put => Kind::Write,
        Command::CompareAndSet => Kind::Cas,
        Command::Open | Command::Renew | Command::Acquire | Command::Await | Command::Release => Kind::Lock,
    };
    let outcome = match operation.end {
        End::Ok => Outcome::Ok,
        End::Mismatch => Outcome::Mismatch,
        End::Failed => Outcome::Failed,
        End::Unknown => Outcome::Unknown,
    };
    (kind, outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_small_and_has_the_slowest_operation_and_every_rare_outcome() {
        let mut history = History::default();
        for at_us in 0..100_000 {
            let sent_ns = 1000 * at_us;
            let (completed_ns, end) = match at_us {
                500 | 51_234 => (NEVER, End::Unknown),
                70_001 => (sent_ns + 9_000_000, End::Ok),
                _ => (sent_ns + 5_000, End::Ok),
            };
            history.push(Operation {
                sent_ns,
                completed_ns,
                value: 0,
                expected: 0,
                key: 0,
                process: 0,
                kind: Command::Put,
                end,
            });
        }
        let mut sampler = Sampler::new(Window { start_ns: 1_000_000, end_ns: 100_000_000 });
        sampler.add_all(&history);
        let [answered, unknown] = &sampler.finish()[..] else { panic!() };
        assert!(answered.at_us.len() <= 300 && answered.took_us.contains(&Some(9_000)));
        assert_eq!((&unknown.at_us[..], &unknown.took_us[..]), (&[50_234][..], &[None][..]));
    }
}

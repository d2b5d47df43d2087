//! Logical clocks in random executions. What happened before what is known from the messages alone, and each pair of a sample of
//! events is compared with that. Physical time is the control: it must put some effects before their causes.

mod execution;

use std::hint::black_box;

use qlab_causality::{Order, VectorClock};
use qlab_kernel::Wire;
use qlab_report::{Quartet, Verdict};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;
use serde_json::{Value, json};

use self::execution::{DUPLICATE_PERCENT, Event, FLIGHT_NS, LOSS_PERCENT, SAMPLE, SKEW_NS_MAX, execute};
use qlab_probes::clock::Stopwatch;

/// Numbers of processes, half a power of ten apart.
const PROCESSES: [u16; 6] = [3, 10, 32, 100, 316, 1_000];
/// The processes of the control.
const CONTROL_PROCESSES: u16 = 32;
/// Events for each process: enough for all to hear of all long before the end.
const EVENTS_EACH: usize = 64;
/// Measurements of time in each execution.
const BATCHES: usize = 5;
/// The verdict of clocks that respect causality.
const CAUSAL: &str = "causal";

/// The rows of the study, from so many simulations of each size.
pub fn rows(worlds: u64) -> Vec<Value> {
    let rows = |processes: u16| {
        let mut tally =
            Tally { processes, events: SAMPLE.max(EVENTS_EACH * usize::from(processes)), ..Tally::default() };
        (0..worlds).for_each(|seed| tally.add(seed));
        let control = (processes == CONTROL_PROCESSES).then(|| tally.control());
        [Some(tally.clocks()), control]
    };
    PROCESSES.into_iter().flat_map(rows).flatten().collect()
}

/// The findings of the executions of one size.
#[derive(Debug, Default)]
struct Tally {
    processes: u16,
    events: usize,
    worlds: u64,
    concurrent: u64,
    vector_wrong: u64,
    lamport_misordered: u64,
    hybrid_misordered: u64,
    physical_misordered: u64,
    hybrid_behind: u64,
    hybrid_ahead_ns_max: u64,
    hybrid_counter_max: u32,
    encoded_bytes: Vec<usize>,
    compare_ns: Vec<f64>,
    merge_ns: Vec<f64>,
}

impl Tally {
    fn add(&mut self, seed: u64) {
        let mut chance = Pcg32::seed_from_u64(seed);
        let sample = execute(self.processes, self.events, &mut chance, |event| self.note_hybrid(event));
        self.judge(&sample);
        let vectors: Vec<VectorClock> = sample.into_iter().map(|event| event.vector).collect();
        for vector in &vectors {
            let mut bytes = Vec::new();
            vector.encode(&mut bytes);
            self.encoded_bytes.push(bytes.len());
        }
        for _ in 0..BATCHES {
            self.compare_ns
                .push(time_ns(&vectors, &mut chance, |own, other| _ = black_box(own.compare(other))));
            self.merge_ns.push(time_ns(&vectors, &mut chance, |own, other| own.merge(other)));
        }
        self.worlds += 1;
    }

    fn note_hybrid(&mut self, event: &Event) {
        match event.hybrid.physical_ns.checked_sub(event.physical_ns) {
            Some(ahead_ns) => self.hybrid_ahead_ns_max = self.hybrid_ahead_ns_max.max(ahead_ns),
            None => self.hybrid_behind += 1,
        }
        self.hybrid_counter_max = self.hybrid_counter_max.max(event.hybrid.counter);
    }

    fn judge(&mut self, sample: &[Event]) {
        for (i, first) in sample.iter().enumerate() {
            for (j, second) in sample.iter().enumerate() {
                let truth = match (second.has_seen(i), first.has_seen(j)) {
                    (true, true) => Order::Equal,
                    (true, false) => Order::Before,
                    (false, true) => Order::After,
                    (false, false) => Order::Concurrent,
                };
                self.concurrent += u64::from(truth == Order::Concurrent);
                self.vector_wrong += u64::from(first.vector.compare(&second.vector) != truth);
                if truth == Order::Before {
                    self.lamport_misordered += u64::from(first.lamport >= second.lamport);
                    self.hybrid_misordered += u64::from(first.hybrid >= second.hybrid);
                    self.physical_misordered += u64::from(first.physical_ns >= second.physical_ns);
                }
            }
        }
    }

    fn are_clocks_right(&self) -> bool {
        self.vector_wrong + self.lamport_misordered + self.hybrid_misordered + self.hybrid_behind == 0
            && self.hybrid_ahead_ns_max <= SKEW_NS_MAX
    }

    fn clocks(&self) -> Value {
        let mut sizes = self.encoded_bytes.clone();
        sizes.sort_unstable();
        let size = |percent: usize| sizes[(sizes.len() * percent).div_ceil(100) - 1];
        let logical = json!({
            "vector_wrong": self.vector_wrong,
            "lamport_misordered": self.lamport_misordered,
            "hybrid_misordered": self.hybrid_misordered,
            "hybrid_behind": self.hybrid_behind,
            "hybrid_ahead_ns_max": self.hybrid_ahead_ns_max,
            "hybrid_counter_max": self.hybrid_counter_max,
            "encoded_bytes": { "p50": size(50), "p99": size(99), "max": size(100) },
            "plain_bytes": size_of::<u64>() * usize::from(self.processes),
            "compare_ns": Quartet::of(self.compare_ns.clone()),
            "merge_ns": Quartet::of(self.merge_ns.clone()),
        });
        self.row("clocks", &json!({ "logical": logical }), CAUSAL, self.are_clocks_right())
    }

    fn control(&self) -> Value {
        let asked = json!({ "physical": { "misordered": self.physical_misordered } });
        self.row("control-physical-time", &asked, Verdict::Violated.name(), self.physical_misordered == 0)
    }

    fn row(&self, cell: &str, asked: &Value, expected: &str, is_right: bool) -> Value {
        json!({
            "cell": cell,
            "processes": self.processes,
            "worlds": self.worlds,
            "events": self.events,
            "sampled": SAMPLE,
            "pairs": self.worlds * (SAMPLE * SAMPLE) as u64,
            "concurrent": self.concurrent,
            "loss_percent": LOSS_PERCENT,
            "duplicate_percent": DUPLICATE_PERCENT,
            "flight_us": [FLIGHT_NS.start / 1_000, FLIGHT_NS.end / 1_000],
            "skew_us": SKEW_NS_MAX / 1_000,
            "asked": asked,
            "expected": expected,
            "verdict": if is_right { CAUSAL } else { Verdict::Violated.name() },
        })
    }
}

/// The mean time of an operation on a copy of each clock and a random other one.
fn time_ns(
    clocks: &[VectorClock],
    chance: &mut Pcg32,
    operate: impl Fn(&mut VectorClock, &VectorClock),
) -> f64 {
    let mut pairs: Vec<_> =
        clocks.iter().map(|own| (own.clone(), &clocks[chance.random_range(0..clocks.len())])).collect();
    let watch = Stopwatch::start();
    pairs.iter_mut().for_each(|(own, other)| operate(own, other));
    let elapsed = watch.elapsed();
    elapsed.as_nanos() as f64 / black_box(pairs).len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_that_ignore_messages_are_found() {
        let sample = execute(5, SAMPLE, &mut Pcg32::seed_from_u64(1), |_| {});
        let judged = |change: fn(&mut Event)| {
            let (mut tally, mut sample) = (Tally::default(), sample.clone());
            sample.iter_mut().for_each(change);
            tally.judge(&sample);
            tally
        };
        let sound = judged(|_| {});
        assert!(
            sound.are_clocks_right() && sound.concurrent > 0 && sound.physical_misordered > 0,
            "{sound:?}"
        );
        assert!(judged(|event| event.vector = VectorClock::new()).vector_wrong > 0);
        assert!(judged(|event| event.lamport = event.physical_ns).lamport_misordered > 0);
        assert!(judged(|event| event.hybrid.physical_ns = event.physical_ns).hybrid_misordered > 0);
    }
}

//! The time of an operation in the core of every system, side by side. [`qlab_cores`] says what it includes.
//!
//! `cargo bench --bench core -- raft paxos` measures only the systems whose names contain one of these words.

use std::time::Duration;

use qlab_cores::{Harness, systems};
use qlab_os::clock::monotonic_ns;

const KEYS: u32 = 10_000;
const OUTSTANDING: [u32; 3] = [1, 64, 4096];
/// The systems take turns, so that all meet the same machine.
const TURN: Duration = Duration::from_millis(100);
/// Cycles of the warm-up, and of the measurement.
const CYCLES: u32 = 10;

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() {
    let (flags, words): (Vec<_>, Vec<_>) = std::env::args().skip(1).partition(|it| it.starts_with('-'));
    let has = |flag| flags.iter().any(|it| it == flag);
    let cycles = if has("--bench") && !has("--test") { CYCLES } else { 1 };
    let is_chosen = |name: &&str| words.is_empty() || words.iter().any(|word| name.contains(word));
    let names = Vec::from_iter(systems().filter(is_chosen));
    println!("Mean µs per operation in all replicas together: values of 256 B, half reads, {KEYS} keys.\n");
    let titles = OUTSTANDING.map(|it| format!("{:>13}", format!("closed:{it}")));
    println!("{:<13}{}", "system", titles.concat());
    let columns = OUTSTANDING.map(|outstanding| times_us(&names, outstanding, cycles));
    for (row, name) in names.iter().enumerate() {
        println!("{name:<13}{}", columns.each_ref().map(|times| format!("{:>13.2}", times[row])).concat());
    }
}

fn times_us(names: &[&str], outstanding: u32, cycles: u32) -> Vec<f64> {
    let mut harnesses =
        Vec::from_iter(names.iter().map(|name| Harness::start(name, KEYS, outstanding, monotonic_ns)));
    let [_warmup, times] = [(); 2].map(|()| {
        for _ in 0..cycles {
            harnesses.iter_mut().for_each(|harness| take_turn(harness, outstanding));
        }
        harnesses.iter_mut().map(|harness| harness.take_cost().per_operation() / 1000.0).collect()
    });
    times
}

fn take_turn(harness: &mut Harness, outstanding: u32) {
    let end_ns = monotonic_ns() + TURN.as_nanos() as u64;
    while monotonic_ns() < end_ns {
        harness.run(outstanding.into());
    }
}

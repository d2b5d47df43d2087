//! The allocations per operation of every system stay near those in `allocations.txt`. With `QLAB_GOLDEN=write` in the environment, the test
//! writes that file. It has a process of its own, because the allocations of the whole process are counted.

#[path = "../../../../protocols/simulation/checker/tests/unsafe_counting_allocator/mod.rs"]
mod unsafe_counting_allocator;

use std::fs;

use qlab_cores::{Harness, systems};
use unsafe_counting_allocator::{Counting, allocations};

#[global_allocator]
static COUNTING: Counting = Counting;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/allocations.txt");
const KEYS: u32 = 1000;
/// Outstanding operations, and the operations of the warm-up and of the count.
const LOADS: [(u32, u64); 2] = [(1, 100), (256, 4000)];
/// A count may differ by this share and this number. Compilers and libraries differ a little, and hash tables have random keys.
const SLACK_SHARE: f64 = 0.03;
const SLACK: f64 = 0.02;

/// The name of a row, and its allocations per operation.
fn count(system: &str, (outstanding, operations): (u32, u64)) -> (String, f64) {
    let mut harness = Harness::start(system, KEYS, outstanding, || allocations() as u64);
    let [_warmup, cost] = [(); 2].map(|()| {
        harness.run(operations);
        harness.take_cost()
    });
    (format!("{system} closed:{outstanding}"), cost.per_operation())
}

fn fault(stored: &str, row: &str, count: f64) -> Option<String> {
    let Some(expected) = stored.lines().find_map(|line| line.strip_prefix(row)?.strip_prefix(' ')) else {
        return Some(format!("{row} has no stored count"));
    };
    let expected: f64 = expected.trim().parse().unwrap();
    let change = if count > expected { "rose" } else { "fell" };
    ((count - expected).abs() > SLACK_SHARE * expected + SLACK)
        .then(|| format!("{row}: allocations per operation {change} from {expected:.2} to {count:.2}"))
}

#[test]
fn every_system_allocates_as_often_as_is_stored() {
    let counts = Vec::from_iter(systems().flat_map(|system| LOADS.map(|load| count(system, load))));
    if std::env::var("QLAB_GOLDEN").is_ok_and(|mode| mode == "write") {
        let lines = counts.iter().map(|(row, count)| format!("{row:<24} {count:>7.2}\n"));
        fs::write(PATH, String::from_iter(lines)).unwrap();
    }
    let stored = fs::read_to_string(PATH).unwrap();
    let faults = Vec::from_iter(counts.iter().filter_map(|(row, count)| fault(&stored, row, *count)));
    assert!(
        faults.is_empty(),
        "\n{}\nStore a gain, or a loss that you intend, with QLAB_GOLDEN=write cargo test --workspace --test allocations",
        faults.join("\n")
    );
}

//! Writes or checks `results/costs.csv`, and what `docs/protocols.md` shows of the cores. `scripts/costs.sh` builds and starts this program, and has its usage.
//!
//! Each row is a closed loop of the [`Harness`]: a warm-up, and then as many operations that count.

#![expect(clippy::print_stdout, reason = "the program prints its results")]

mod diagram;
mod page;
#[path = "../../../../../protocols/simulation/checker/tests/unsafe_counting_allocator/mod.rs"]
mod unsafe_counting_allocator;
mod valgrind;

use std::process::{Command, ExitCode};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use qlab_cores::{Harness, Load, own_systems};
use qlab_report::analysis::costs::CostComparison;
use qlab_report::format::costs::{COSTS_PATH, CostRow};
use rayon::prelude::*;

use self::unsafe_counting_allocator::{Counting, allocations};

#[global_allocator]
static COUNTING: Counting = Counting;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
const KEYS: u32 = 1000;
/// Each load, with the operations of its warm-up and of its count. The second number is for systems with signatures, which are slow.
const LOADS: [(Load, [u64; 2]); 3] = [
    (Load { keys: KEYS, outstanding: 1, read_fraction: 0.0 }, [2000, 100]),
    (Load { keys: KEYS, outstanding: 1, read_fraction: 1.0 }, [2000, 100]),
    (Load { keys: KEYS, outstanding: 256, read_fraction: 0.5 }, [20_000, 4000]),
];
const ADVICE: &str = "If you intend these costs, store them with scripts/costs.sh.";

#[derive(Clone, Copy)]
struct Case {
    system: &'static str,
    load: Load,
    operations: u64,
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for system in own_systems() {
        let signs = qlab_node::systems::about(system).is_ok_and(|about| about.tolerates_byzantine);
        for (load, operations) in LOADS {
            cases.push(Case { system, load, operations: operations[usize::from(signs)] });
        }
    }
    cases
}

impl Case {
    /// The row without instructions, and the operations that it has counted. No other thread may allocate meanwhile.
    fn count(self) -> (CostRow, u64) {
        let mut harness = Harness::start(self.system, self.load, || allocations() as u64);
        harness.run(self.operations);
        harness.take_cost();
        let before = harness.counts();
        valgrind::begin_count();
        harness.run(self.operations);
        let (cost, after) = (harness.take_cost(), harness.counts());
        let per_op = |before: u64, after: u64| rounded((after - before) as f64 / cost.operations() as f64);
        let row = CostRow {
            system: self.system.to_owned(),
            load: format!("closed:{}", self.load.outstanding),
            read_fraction: self.load.read_fraction,
            messages_per_op: per_op(before.messages, after.messages),
            bytes_per_op: per_op(before.message_bytes, after.message_bytes),
            fsyncs_per_op: per_op(before.syncs, after.syncs),
            record_bytes_per_op: per_op(before.record_bytes, after.record_bytes),
            signatures_per_op: per_op(before.signatures, after.signatures),
            allocations_per_op: rounded(cost.per_operation()),
            ..CostRow::default()
        };
        (row, cost.operations())
    }
}

fn rounded(value: f64) -> f64 {
    (1000.0 * value).round() / 1000.0
}

/// All rows, with instructions.
fn table() -> anyhow::Result<Vec<CostRow>> {
    ensure!(option_env!("QLAB_COSTS_RUSTC").is_some(), "start this program with scripts/costs.sh");
    let c_library = Command::new("getconf").arg("GNU_LIBC_VERSION").output().map(|output| output.stdout);
    let c_library = String::from_utf8_lossy(&c_library.unwrap_or_default()).trim().to_owned();
    let counted = Vec::from_iter(cases().into_iter().map(Case::count));
    let complete = |(place, (row, operations)): (usize, (CostRow, u64))| {
        let instructions = valgrind::instructions(&["--case", &place.to_string()])?;
        Ok(CostRow {
            instructions_per_op: Some(instructions / operations),
            compiler: option_env!("QLAB_COSTS_RUSTC").unwrap_or_default().to_owned(),
            architecture: env::consts::ARCH.to_owned(),
            c_library: c_library.clone(),
            ..row
        })
    };
    counted.into_par_iter().with_max_len(1).enumerate().map(complete).collect()
}

fn stored() -> anyhow::Result<Vec<CostRow>> {
    let text = fs::read(format!("{ROOT}/{COSTS_PATH}")).context(COSTS_PATH)?;
    CostRow::parse(&text).context(COSTS_PATH)
}

fn write_page(costs: &[CostRow]) -> anyhow::Result<()> {
    for (path, text) in page::files(costs)? {
        fs::write(format!("{ROOT}/{path}"), text).context(path)?;
    }
    Ok(())
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Vec::from_iter(env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => {
            let rows = table()?;
            // A table that cannot be read, as after a conflict in a merge, is replaced too.
            if let Ok(stored) = stored() {
                print!("{}", CostComparison::of(&stored, &rows).text(None, false));
            }
            fs::write(format!("{ROOT}/{COSTS_PATH}"), CostRow::to_csv(&rows)).context(COSTS_PATH)?;
            write_page(&rows)?;
            println!("Wrote {COSTS_PATH}, docs/protocols.md and its diagrams.");
        }
        ["--check"] => {
            let (stored, rows) = (stored()?, table()?);
            let comparison = CostComparison::of(&stored, &rows);
            print!("{}", comparison.text(None, false));
            if !comparison.is_unchanged() {
                println!("{COSTS_PATH} is out of date. {ADVICE}");
                return Ok(ExitCode::FAILURE);
            }
        }
        ["--case", place] => {
            cases().get(place.parse::<usize>()?).context("there is no such case")?.count();
        }
        _ => bail!("the arguments are wrong: see scripts/costs.sh --help"),
    }
    Ok(ExitCode::SUCCESS)
}

/// It is the only test of its process, whose allocations are all counted.
#[test]
fn the_diagrams_and_all_counts_but_instructions_are_as_stored() {
    let mut stored = stored().unwrap();
    if env::var("QLAB_GOLDEN").is_ok_and(|mode| mode == "write") {
        write_page(&stored).unwrap();
    }
    for (path, text) in page::files(&stored).unwrap() {
        let is_current = fs::read_to_string(format!("{ROOT}/{path}")).is_ok_and(|found| found == text);
        assert!(is_current, "{path} is out of date: run scripts/costs.sh");
    }
    for row in &mut stored {
        row.instructions_per_op = None;
    }
    let rows = Vec::from_iter(cases().into_iter().map(|case| case.count().0));
    let comparison = CostComparison::of(&stored, &rows);
    assert!(comparison.is_unchanged(), "\n{}{ADVICE}", comparison.text(None, false));
}

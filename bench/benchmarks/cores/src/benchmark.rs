//! `cargo bench`: criterion measures one benchmark after the other, and a table then compares the systems.

mod arguments;
mod bursts;
mod closed_loop;
mod table;

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use criterion::Criterion;

use self::arguments::{Arguments, Mode};
use self::table::Table;

/// Runs the benchmarks that the command line selects.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub fn benchmark() {
    let arguments = Arguments::parse(std::env::args().skip(1));
    if arguments.filters.len() > 1 {
        // Criterion takes one filter, and only from the arguments of the process.
        let program = std::env::current_exe().expect("the benchmark has a file");
        let error = Command::new(program).args(arguments.with_one_filter()).exec();
        panic!("cannot start the benchmark with one filter: {error}");
    }

    // With these times, all benchmarks together take less than three minutes.
    let has_bursts = bursts::measure(&mut criterion(Duration::from_millis(600)));
    let mut criterion = criterion(Duration::from_millis(1_500));
    let selected = closed_loop::measure(&mut criterion);
    criterion.final_summary();

    let cycles = match arguments.mode() {
        Mode::Measure => table::CYCLES,
        Mode::Test => 1,
        Mode::List | Mode::Profile | Mode::Load => return,
    };
    if !selected.is_empty() {
        print!("{}", Table::measure(&selected, cycles));
    } else if !has_bursts {
        // This is no error, because `cargo bench --workspace` passes a filter to the benchmarks of all
        // crates.
        eprintln!("no benchmark of the cores is selected: `cargo bench -- --list` shows their ids");
    }
}

/// Options on the command line take precedence over these defaults.
fn criterion(measurement: Duration) -> Criterion {
    Criterion::default()
        .warm_up_time(measurement / 5)
        .measurement_time(measurement)
        .sample_size(20)
        .nresamples(20_000)
        .configure_from_args()
}

//! `qlab ab --turns`: deals out the turns of two versions.
//!
//! Each round gives each row two fresh runs with one cluster each, so the luck of a process averages out too. The clusters start side by side,
//! warm up one after the other, and take their turns. The version that begins alternates.
//!
//! Both versions get the same load: the old one alone searches for `saturate`, and its throughput is the base of loads in percent.

mod judgement;
mod means;
mod process;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::Args;
use qlab_report::analysis::rule::Widening;
use qlab_report::format::turn::{Noise, Turn};
use qlab_report::{Cell, Output};

use self::judgement::{Judgement, Pair, Row};
use self::process::Process;
use super::programs::Version;
use super::{AbArgs, ROUNDS_MIN, TURN_ROUNDS_MIN, rule};
use crate::cli::RunArgs;
use crate::common::clock::Stopwatch;
use crate::common::console;
use crate::common::interrupt::Interrupt;
use crate::common::witness::Witness;
use crate::measure::turns::Closing;
use crate::plan::Plan;
use crate::run::cycles::{Dealer, Table};
use crate::run::follower::{self, Answer, Offered, Request};

/// The versions, in the order of all pairs.
const NAMES: [&str; 2] = ["old", "new"];
/// By default, no round of all rows begins that would end later. Undecided rows then get as long again.
const TIME_MAX: Duration = Duration::from_secs(120);
/// Cycles of a round by default. More would not reduce the luck of its clusters.
const CYCLES: u32 = 8;
const WARMUP: &str = "300ms";

/// The flags of `qlab run` for both versions.
pub(super) fn flags(args: &AbArgs, turn: Duration) -> Vec<String> {
    let closed_loop = args.closed_loop();
    let has_plan = place_of_plan(&args.flags).is_some();
    let default = |flag, value| (!has_plan && !args.passes(flag)).then_some(value);
    let turn = qlab_input::written_duration(turn);
    let own = [
        ("--turns", Some(&turn[..])),
        ("--repeats", Some("1")),
        ("--system", args.system.as_deref().or(default("--system", args.system()))),
        ("--load", args.load.as_deref().or(default("--load", &closed_loop))),
        ("--measure", args.measure.as_deref()),
        ("--warmup", (!args.passes("--warmup")).then_some(WARMUP)),
    ];
    own.into_iter()
        .filter_map(|(flag, value)| Some(format!("{flag}={}", value?)))
        .chain(args.flags.clone())
        .collect()
}

/// Which of these arguments of `qlab run` names a plan.
fn place_of_plan(flags: &[String]) -> Option<usize> {
    let mut parser =
        RunArgs::augment_args(clap::Command::new("run")).no_binary_name(true).ignore_errors(true);
    (0..flags.len())
        .find(|last| parser.try_get_matches_from_mut(&flags[..=*last]).is_ok_and(|it| it.contains_id("plan")))
}

/// Replaces the name of a plan inside this program by a file in `dir`. A version may lack that plan, have other cells under its name,
/// or lack `--cells`.
fn with_plan_as_file(mut flags: Vec<String>, dir: &Path) -> anyhow::Result<Vec<String>> {
    if let Some(place) = place_of_plan(&flags)
        && let Some((name, _)) = Plan::embedded(&flags[place])
    {
        let (mut draft, path) = (Plan::draft(name)?, dir.join(format!("{name}.toml")));
        flags[place] = path.display().to_string();
        let cells = take_cells(&mut flags);
        if !cells.is_empty() {
            draft.keep_cells(&cells)?;
        }
        std::fs::write(&path, draft.into_uniform_toml())
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(flags)
}

/// Removes `--cells` from valid flags, and returns its names.
fn take_cells(flags: &mut Vec<String>) -> Vec<String> {
    let mut names = Vec::new();
    while let Some(place) = flags.iter().position(|it| it == "--cells" || it.starts_with("--cells=")) {
        let list = match flags.remove(place).split_once('=') {
            Some((_, list)) => list.to_owned(),
            None if place < flags.len() => flags.remove(place),
            None => String::new(),
        };
        names.extend(list.split(',').map(str::to_owned));
    }
    names
}

/// Measures both versions, and prints the answer.
pub(super) fn run(
    args: &AbArgs,
    turn: Duration,
    versions: [Version; 2],
    what: &str,
    interrupt: &Interrupt,
) -> anyhow::Result<ExitCode> {
    let programs = [versions[0].program()?, versions[1].program()?];
    for (program, version) in programs.iter().zip(&versions) {
        let asked = Command::new(program).args(["run", "--follow", follower::VERSION, "--help"]).output();
        ensure!(
            asked.with_context(|| format!("cannot start {}", program.display()))?.status.success(),
            "{} cannot take turns with another version: leave out --turns, or compare later versions",
            version.in_words()
        );
    }
    let results = tempfile::tempdir().context("cannot make a temporary folder")?;
    let common = with_plan_as_file(flags(args, turn), results.path())?;
    let comparison = Comparison {
        programs,
        flags: versions.map(|version| common.iter().cloned().chain(version.flags()).collect()),
        window_max: (args.measure.is_none() && !args.passes("--measure") && !args.passes("--duration"))
            .then_some(CYCLES * turn),
        results: results.path(),
        interrupt,
    };
    let since = Stopwatch::start();
    let mut dealer = Dealer::new(0);
    let mut rows = comparison.rows(args.max_time.map(|_| TURN_ROUNDS_MIN).or(args.rounds), &mut dealer)?;
    if args.rounds.is_none() {
        let time = args.max_time.map_or(TIME_MAX, |all| all.saturating_sub(since.elapsed()));
        comparison.narrow(&mut rows, time, args.widening(), &mut dealer)?;
    }
    let judgement = Judgement::of(&rows, args.widening());
    console::print(&if args.json { judgement.json(what, &rows) } else { judgement.report() })?;
    if judgement.answer == rule::Answer::Violated {
        console::note(format!("the run with the violation is in {}", results.keep().display()));
    }
    Ok(ExitCode::from(judgement.answer.code()))
}

struct Comparison<'a> {
    programs: [PathBuf; 2],
    flags: [Vec<String>; 2],
    /// `None` if the user has chosen the window.
    window_max: Option<Duration>,
    results: &'a Path,
    interrupt: &'a Interrupt,
}

impl Comparison<'_> {
    fn rows(&self, rounds: Option<u64>, dealer: &mut Dealer) -> anyhow::Result<Vec<Row>> {
        let since = Stopwatch::start();
        let mut rows = Row::all(self.open_both([0, 1], 0)?.map(|run| run.rows));
        for round in 1.. {
            let began = since.elapsed();
            for place in 0..rows.len() {
                let base_per_s = rows[place].base_per_s(&rows);
                let row = &mut rows[place];
                if row.offered.percent_of.is_some() && base_per_s.is_none() {
                    row.offered.obstacle.get_or_insert("the cell of percent_of has no throughput".into());
                }
                if row.offered.obstacle.is_none() {
                    console::note(format!("round {round}: {}", row.name()));
                    self.measure(row, round, base_per_s, dealer).with_context(|| row.name())?;
                }
                if row.is_violated() {
                    return Ok(rows);
                }
            }
            let is_late = round >= ROUNDS_MIN && 2 * since.elapsed() - began > TIME_MAX;
            if rounds.map_or(is_late, |rounds| round >= rounds)
                || rows.iter().all(|row| row.offered.obstacle.is_some())
            {
                break;
            }
        }
        Ok(rows)
    }

    /// Gives undecided rows further rounds, for as long as that fits into `time`.
    fn narrow(
        &self,
        rows: &mut [Row],
        time: Duration,
        chosen: Widening,
        dealer: &mut Dealer,
    ) -> anyhow::Result<()> {
        let (since, mut longest) = (Stopwatch::start(), Duration::ZERO);
        while since.elapsed() + longest < time
            && let Some(place) = judgement::least_known(rows, chosen)
        {
            let (began, base_per_s) = (since.elapsed(), rows[place].base_per_s(rows));
            let (name, round) = (rows[place].name(), rows[place].rounds.len() as u64 + 1);
            console::note(format!("round {round}: {name}"));
            self.measure(&mut rows[place], round, base_per_s, dealer).context(name)?;
            longest = longest.max(since.elapsed() - began);
        }
        Ok(())
    }

    /// Adds a round to a row, or an obstacle.
    fn measure(
        &self,
        row: &mut Row,
        round: u64,
        base_per_s: Option<f64>,
        dealer: &mut Dealer,
    ) -> anyhow::Result<()> {
        if row.offered.saturates && row.outstanding.is_none() {
            let mut run = Run::of(self.start(0, 0)?)?;
            run.start(row, None)?;
            run.answer()?;
            run.ask(Request::WarmUp)?;
            run.process.send(Request::End);
            // A run without turns has a row only if its guarantee was violated.
            if let old @ Some(_) = run.result()? {
                row.rounds.push(Pair { old, ..Pair::default() });
                return Ok(());
            }
            row.outstanding = Some(run.outstanding.context("the search of the old version has ended early")?);
        }
        let order = if round.is_multiple_of(2) { [1, 0] } else { [0, 1] };
        let mut runs = self.open_both(order, round)?;
        runs.iter().try_for_each(|run| run.start(row, base_per_s))?;
        runs.iter_mut().try_for_each(|run| run.answer().map(drop))?;
        let mut lengths = Vec::new();
        for run in &mut runs {
            if let Answer::Warm { turn_ms } = run.ask(Request::WarmUp)? {
                lengths.push(Duration::from_millis(turn_ms));
            }
        }
        let window = self.window_max.into_iter().fold(runs[0].window.min(runs[1].window), Duration::min);
        let mut table = Seated {
            runs,
            witness: Witness::begin(self.results)?,
            last: Default::default(),
            cycles: Vec::new(),
        };
        if lengths.len() < 2 || !dealer.deal(&mut table, &lengths, window)? {
            row.offered.obstacle = Some("a load has ended early, so choose a shorter --measure".into());
        }
        // The runs of other systems end with a continuous window, and so one after the other.
        let is_built_in = crate::registry::is_builtin(&row.offered.system);
        if is_built_in {
            table.runs.iter().for_each(|run| run.process.send(Request::End));
        }
        let [old, new] = order.map(|place| {
            if !is_built_in {
                table.runs[place].process.send(Request::End);
            }
            table.runs[place].result()
        });
        let cycles = table.cycles.iter().map(|turns| order.map(|place| turns[place])).collect();
        row.rounds.push(Pair { old: old?, new: new?, cycles });
        Ok(())
    }

    fn open_both(&self, versions: [usize; 2], seed: u64) -> anyhow::Result<[Run<'_>; 2]> {
        let [first, second] = [self.start(versions[0], seed)?, self.start(versions[1], seed)?];
        Ok([Run::of(first)?, Run::of(second)?])
    }

    fn start(&self, version: usize, seed: u64) -> anyhow::Result<Process<'_>> {
        let mut command = Command::new(&self.programs[version]);
        command.args(["run", "--follow", follower::VERSION, "--seed", &seed.to_string(), "--json", "--out"]);
        command.arg(self.results.join(NAMES[version])).args(&self.flags[version]);
        Process::start(NAMES[version], command, self.interrupt)
    }
}

/// A run that has made its offer.
struct Run<'a> {
    process: Process<'a>,
    rows: Vec<Offered>,
    window: Duration,
    has_ended: bool,
    /// The result of its search, once it has ended.
    outstanding: Option<u32>,
}

impl<'a> Run<'a> {
    fn of(process: Process<'a>) -> anyhow::Result<Self> {
        let Answer::Offer { rows, measure_ms } = process.read()? else {
            bail!("the {} version offers no rows", process.version)
        };
        Ok(Self {
            process,
            rows,
            window: Duration::from_millis(measure_ms),
            has_ended: false,
            outstanding: None,
        })
    }

    fn start(&self, row: &Row, base_per_s: Option<f64>) -> anyhow::Result<()> {
        let place = self.rows.iter().position(|it| row.is(it)).context("the plan has changed meanwhile")?;
        self.process.send(Request::Start { row: place, outstanding: row.outstanding, base_per_s });
        Ok(())
    }

    fn ask(&mut self, request: Request) -> anyhow::Result<Answer> {
        self.process.send(request);
        self.answer()
    }

    fn answer(&mut self) -> anyhow::Result<Answer> {
        if !self.has_ended {
            match self.process.read()? {
                Answer::Ended { outstanding } => (self.has_ended, self.outstanding) = (true, outstanding),
                answer => return Ok(answer),
            }
        }
        Ok(Answer::Ended { outstanding: self.outstanding })
    }

    /// The row that it prints after [`Request::End`].
    fn result(&mut self) -> anyhow::Result<Option<Cell>> {
        self.answer()?;
        Ok(self.process.read::<Output>()?.cells.pop())
    }
}

/// The two clusters of a row, in the order of their starts.
struct Seated<'a> {
    runs: [Run<'a>; 2],
    witness: Witness,
    last: [Turn; 2],
    cycles: Vec<[Turn; 2]>,
}

impl Table for Seated<'_> {
    fn cycle(&mut self, order: &[usize]) -> anyhow::Result<bool> {
        for &place in order {
            let Answer::Took { operations, length_ns, cpu_ns, p50_ns } =
                self.runs[place].ask(Request::Turn)?
            else {
                return Ok(false);
            };
            self.last[place] = Turn { operations, length_ns, cpu_ns, p50_ns, ..Turn::default() };
        }
        Ok(true)
    }

    fn noise(&mut self) -> anyhow::Result<Option<Noise>> {
        self.witness.noise()
    }

    fn close(&mut self, closing: Closing) -> anyhow::Result<()> {
        let Closing { cycle, noise, is_replaced } = closing;
        self.cycles.push(self.last.map(|turn| Turn { cycle, noise, is_replaced, ..turn }));
        // Earlier versions cannot read the others.
        let noise = noise.filter(|it| matches!(it, Noise::Programs | Noise::Hypervisor | Noise::Disk));
        self.runs
            .iter_mut()
            .try_for_each(|run| run.ask(Request::Close(Closing { noise, ..closing })).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chosen_cells_of_a_built_in_plan_reach_both_versions_in_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let flags = ["workloads", "--cells", "usual,zipfian", "--seed=1", "--cells=80-ms"].map(String::from);
        let passed = with_plan_as_file(flags.into(), dir.path()).unwrap();
        assert_eq!(passed[1..], ["--seed=1"]);
        let text = std::fs::read_to_string(&passed[0]).unwrap();
        assert!(text.matches("[[cell]]").count() == 3 && !text.contains("_length"), "{text}");
    }
}

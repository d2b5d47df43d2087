//! `qlab ab`: whether a version is slower than another, on one noisy host machine.
//!
//! Each round measures the old version twice and the new one once. The new version is compared with the old one in the same round, and
//! the old one with itself, which shows the noise. A difference counts only if it exceeds both chance and noise. There are three stages:
//!
//! - **idle** counts the messages and syncs of an operation.
//! - **together** measures the processor time of an operation. The versions and the floor run at once on one processor, so every
//!   change of its speed affects all alike. The loop is closed, which limits the size of batches. At a fixed high rate, a slower
//!   version would make larger batches, and their savings would hide most of its additional work.
//! - **alone** measures latency and processor time at a low rate, with one version at a time.
//!
//! In the stage `together`, a round counts only if the windows of the versions overlap. Their rows are
//! `MACHINE_BUSY`, and only their ratios have a meaning.
//!
//! | module | what it holds |
//! |---|---|
//! | [`programs`] | the two programs, which are built first if they are given as git revisions |
//! | `overlap` | how versions that run at once get the same window |
//! | [`round`] | the measured rows |
//! | [`figure`] | the statistics of each figure |
//! | [`decision`] | the answer of the stages |
//! | [`rule`] | the answers, with and without turns |
//! | `turns` | `--turns`, which replaces the stages |

pub mod decision;
pub mod figure;
mod overlap;
pub mod programs;
pub mod round;
pub mod rule;
mod turns;
mod worktree;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context, bail, ensure};
use clap::Args;
use indicatif::ProgressBar;
use qlab_report::analysis::quantity::Quantity;
use qlab_report::analysis::ratios::floor_of;
use qlab_report::analysis::rule::Widening;
use qlab_report::spread::Spread;
use qlab_report::statistics::DIFFERENCES_MAX;
use qlab_report::{Cell, Output};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_pcg::Pcg32;
use tempfile::TempDir;

use self::decision::{Decision, OVERLOADS_MIN};
use self::figure::Figure;
use self::overlap::{Leads, Overlap};
use self::programs::Version;
use self::round::{Round, Rounds};
use self::rule::Answer;
use crate::cli::{Cli, Verb};
use crate::common::cores::Cores;
use crate::common::interrupt::Interrupt;
use crate::common::{console, flags};
use crate::model::DiskClusters;
use crate::plan::{Load, System};

const ROUNDS_MIN: u64 = 6;
/// The same if the user chooses the rounds or the time of turns.
const TURN_ROUNDS_MIN: u64 = 3;
const VERSIONS: &[Arm] = &[Arm::Old, Arm::OldAgain, Arm::New];
/// An operation ends before the next one begins, so they share no messages and syncs.
const IDLE: Stage<'_> = Stage {
    arms: VERSIONS,
    load: "open:100/constant",
    warmup: Duration::from_millis(200),
    measure: "2s",
    shares_processor: false,
};
/// With 128 clients, the largest values just fit into the limit of the load generator for unanswered requests.
const CLIENTS_MAX: u64 = 128;

const SHORT: &str = "\
Examples:
  qlab ab main --turns                 a git revision against this program
  qlab ab HEAD~1 HEAD --turns          two git revisions; both are built first
  qlab ab main --turns 100ms -- quick  the same for each row of a plan";

const EXAMPLES: &str = "\
The answer is FASTER, SLOWER, SAME or CANNOT TELL. A change counts if its
confidence interval excludes 0 and it exceeds the threshold. SAME and FASTER
need a loss as large as the margin to be ruled out in every row, and state the
worst change of each metric. A p99 that rises by half is SLOWER, and so is a
version that alone does not keep up.

With --turns, the versions take the load in short turns. Throughput, median
latency and CPU time of every row decide, and FLAGS may name a plan.
A row that cannot take turns gives CANNOT TELL, unless another is SLOWER.

Without it, the versions run together on one core, and the CPU time
of an operation decides. That also works with faults, and with version 0.3.0.
The new version is also SLOWER with half the throughput, or if at a low rate
it needs 5 % more syncs, messages or CPU time, or a 50 % higher p50.

Examples:
  qlab ab main --turns                 a git revision against this program
  qlab ab main --turns 100ms -- quick  the same for each row of a plan
  qlab ab HEAD~1 HEAD                  two git revisions; both are built first
  qlab ab scripts/raft-node.py scripts/raft-node.py --system maelstrom
  qlab ab main HEAD --system pbft --rounds 12
  qlab ab main HEAD -- --value-bytes 4096 --read-fraction 0.5

Exit code: 0 for FASTER and SAME, 1 for SLOWER or a violated verdict, 2 when the
command line is wrong or the comparison failed, such as by a failed build or an
interrupt, 3 for CANNOT TELL or an unknown verdict.";

/// Flags of `ab`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT, after_long_help = EXAMPLES)]
pub struct AbArgs {
    /// The old version: a git revision, or the path of a program qlab. With --system maelstrom, the command of a node.
    pub old: String,
    /// The new version [default: this program].
    pub new: Option<String>,
    /// System under test [default: raft].
    #[arg(long, hide_possible_values = true, value_name = "NAME", value_parser = System::parser())]
    pub system: Option<String>,
    /// The load of a version that runs alone, for its latency: an open loop below the capacity [default: open:1000/constant]. With --turns, any
    /// load, by default closed:128 or that of the plan.
    #[arg(long, value_parser = plain_load)]
    pub load: Option<String>,
    /// Requests in flight while the versions share a CPU, at most 128. Lower it if neither keeps up [default: 128].
    #[arg(long, hide_short_help = true, value_name = "N", conflicts_with = "turns", value_parser = flags::count_in(1..=CLIENTS_MAX))]
    pub(crate) clients: Option<u64>,
    /// Number of rounds, 6 to 20. Each takes about 12 seconds. Further ones replace rounds that cannot be compared [default: 8]. With --turns,
    /// 3 to 20; by default as many as fit into two minutes, and at least 6. Undecided rows then get two more minutes.
    #[arg(long, value_name = "N", value_parser = flags::count_in(TURN_ROUNDS_MIN..=DIFFERENCES_MAX as u64))]
    pub rounds: Option<u64>,
    /// Duration of each measurement with --load [default: 1s]. With --turns, by default 8 turns.
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = plain_time)]
    pub measure: Option<String>,
    /// Give the versions the load in turns of this length, 200ms if none is given, and judge throughput, median latency and CPU time.
    #[arg(long, value_name = "TIME", num_args = 0..=1, default_missing_value = "200ms", value_parser = turn)]
    pub(crate) turns: Option<Duration>,
    /// Time to spend, with --turns. Every row gets 3 rounds, and further ones go to the rows that are undecided.
    #[arg(long, value_name = "TIME", requires = "turns", conflicts_with = "rounds", value_parser = qlab_input::duration)]
    pub(crate) max_time: Option<Duration>,
    /// The loss that a metric must exceed to be SLOWER [default: 2%].
    #[arg(long, hide_short_help = true, value_name = "SHARE", value_parser = flags::loss)]
    pub(crate) threshold: Option<f64>,
    /// The loss that must be ruled out in each row for SAME; alias --resolution [default: 5%].
    #[arg(long, alias = "resolution", hide_short_help = true, value_name = "SHARE", value_parser = flags::loss)]
    pub(crate) margin: Option<f64>,
    /// Print one JSON object with the rows of all rounds instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Check the versions and the flags, and build and measure nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Further flags of qlab run, for both versions.
    #[arg(last = true, value_name = "FLAGS")]
    pub flags: Vec<String>,
}

impl AbArgs {
    const fn widening(&self) -> Widening {
        Widening { threshold: self.threshold, margin: self.margin }
    }

    fn system(&self) -> &str {
        self.system.as_deref().unwrap_or(System::DEFAULT.name())
    }

    /// The rounds of a stage.
    fn rounds(&self) -> u64 {
        self.rounds.unwrap_or(8)
    }

    fn closed_loop(&self) -> String {
        format!("closed:{}", self.clients.unwrap_or(CLIENTS_MAX))
    }

    fn alone(&self) -> Stage<'_> {
        Stage {
            load: self.load.as_deref().unwrap_or("open:1000/constant"),
            measure: self.measure.as_deref().unwrap_or("1s"),
            ..IDLE
        }
    }

    /// Whether this flag is among those for `qlab run`.
    fn passes(&self, flag: &str) -> bool {
        self.flags.iter().any(|given| given.split('=').next() == Some(flag))
    }

    /// The flags for `qlab run` in a stage with this load. `--gather-us` applies to the open loops, and a closed one would refuse it.
    fn flags_with(&self, load: &str) -> Vec<&String> {
        const GATHER: &str = "--gather-us";
        let (mut flags, is_closed) = (Vec::new(), load.parse().is_ok_and(Load::is_closed));
        let mut given = self.flags.iter();
        while let Some(flag) = given.next() {
            if !is_closed || flag.split('=').next() != Some(GATHER) {
                flags.push(flag);
            } else if flag == GATHER {
                given.next();
            }
        }
        flags
    }
}

fn turn(text: &str) -> Result<Duration, String> {
    qlab_input::duration(text)
        .map_err(|error| format!("{error}; without a time, write --turns after the versions"))
}

/// A load in the form that every version reads.
fn plain_load(text: &str) -> Result<String, String> {
    text.parse().map(|load: Load| load.to_string())
}

/// A time in the form that every version reads.
fn plain_time(text: &str) -> Result<String, qlab_input::ValueError> {
    qlab_input::duration(text).map(qlab_input::written_duration)
}

/// What is measured in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Arm {
    Old,
    OldAgain,
    New,
    Floor,
}

/// A row, and when its load has ended, if that was watched.
type Measured = (Cell, Option<Duration>);

/// How the rounds of a stage are measured.
#[derive(Clone, Copy, Debug)]
struct Stage<'a> {
    arms: &'a [Arm],
    load: &'a str,
    warmup: Duration,
    measure: &'a str,
    /// Whether the arms run at once on one processor, instead of one after the other on all.
    shares_processor: bool,
}

/// Measures both versions, and prints the answer. Fails if they cannot be measured.
pub fn run(args: &AbArgs) -> anyhow::Result<ExitCode> {
    anyhow::ensure!(
        args.turns.is_some() || args.rounds() >= ROUNDS_MIN,
        "--rounds: without --turns, choose {ROUNDS_MIN} to {DIFFERENCES_MAX}"
    );
    let (old, new) = if args.system() == System::PROGRAM.name() {
        let new =
            args.new.clone().context("name two programs: qlab ab ./old.py ./new.py --system maelstrom")?;
        (Version::Node(args.old.clone()), Version::Node(new))
    } else {
        (
            Version::find(&args.old)?,
            args.new.as_deref().map_or_else(|| Ok(Version::running()), Version::find)?,
        )
    };
    let how = match args.turns {
        Some(turn) => format!("in turns of {turn:?}"),
        None => format!("{}, {} rounds", args.system(), args.rounds()),
    };
    let what = format!("{how}: {} (old) against {} (new)", old.in_words(), new.in_words());
    check_disks(args)?;
    if args.dry_run {
        check_flags(args, &new)?;
        let json = serde_json::json!({ "what": what });
        console::print(&if args.json {
            format!("{json}\n")
        } else {
            format!("this would compare {what}\n")
        })?;
        return Ok(ExitCode::SUCCESS);
    }
    let interrupt = Interrupt::listen()?;
    console::note(&what);
    if args.passes("--slo") {
        console::note(
            "--slo decides nothing here, because the versions share a host: check it with qlab run",
        );
    }
    if let Some(turn) = args.turns {
        return turns::run(args, turn, [old, new], &what, &interrupt);
    }
    let comparison = Comparison {
        args,
        old: old.program()?,
        new: new.program()?,
        flags: [old.flags(), new.flags()],
        results: tempfile::tempdir().context("cannot make a temporary folder")?,
        interrupt,
        progress: console::progress(2 * args.rounds() + 1, "steps{msg}"),
    };
    let rounds = comparison.stages()?;
    comparison.progress.finish_and_clear();
    let decision = Decision::of(&rounds, args.widening());
    console::print(&if args.json {
        json(&what, &decision, &rounds)
    } else {
        report(&decision, &rounds, args.widening())
    })?;
    if decision.answer == Answer::Violated {
        console::note(format!("the run with the violation is in {}", comparison.results.keep().display()));
    }
    Ok(ExitCode::from(decision.answer.code()))
}

/// Fails if each run would calibrate an emulated disk of its own. Other mistakes in the flags are for the runs to find.
fn check_disks(args: &AbArgs) -> anyhow::Result<()> {
    let words = ["qlab", "run"].into_iter().chain(args.flags.iter().map(String::as_str));
    if let Ok(Cli { verb: Some(Verb::Run(run)), .. }) = <Cli as clap::Parser>::try_parse_from(words)
        && let Ok(plan) = run.plan()
        && let Ok(disks) = DiskClusters::read(&plan)
    {
        disks.check_repeatable().map_err(anyhow::Error::msg)?;
    }
    Ok(())
}

/// Fails if this program would refuse the flags for `qlab run`.
fn check_flags(args: &AbArgs, version: &Version) -> anyhow::Result<()> {
    let mut command = dry_run()?;
    command.args(version.flags());
    match args.turns {
        Some(turn) => command.args(turns::flags(args, turn)),
        None => command.args(["--system", args.system(), "--load", args.alone().load]).args(&args.flags),
    };
    let output = command.output().context("cannot start this program")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", error.trim().trim_start_matches("qlab: "));
    Ok(())
}

/// The stage `together`. The floor only shows how the host machine's speed varies, so it is left out if it cannot take the flags for
/// `qlab run`, such as an option of the system or the fault of a follower.
fn together<'a>(args: &AbArgs, load: &'a str) -> anyhow::Result<Stage<'a>> {
    let mut floor = dry_run()?;
    floor.args(["--system", floor_of(args.system()), "--load", load]).args(args.flags_with(load));
    let is_accepted = floor.output().context("cannot start this program")?.status.success();
    let arms = if is_accepted { &[Arm::Old, Arm::OldAgain, Arm::New, Arm::Floor] } else { VERSIONS };
    Ok(Stage { arms, load, warmup: Duration::from_millis(500), measure: "2s", shares_processor: true })
}

fn dry_run() -> anyhow::Result<Command> {
    let mut command = Command::new(Version::running().program()?);
    command.args(["run", "--dry-run", "--out"]).arg(env::temp_dir());
    Ok(command)
}

/// The table, if the answer needs one, and the answer.
fn report(decision: &Decision, rounds: &Rounds, chosen: Widening) -> String {
    let answer = console::paragraph(&format!("{}: {}", decision.answer.name(), decision.reason));
    if decision.figures.is_empty() {
        return answer;
    }
    let floors = rounds.together.iter().filter_map(|round| Quantity::CPU.comparable(round.floor.as_ref()?));
    let drift = Spread::of(floors).map_or_else(String::new, |Spread { min, max, .. }| {
        format!(
            "The host's speed varied by {:.0} %, so ratios are formed in each round.\n",
            100.0 * (max / min - 1.0)
        )
    });
    format!(
        "{}\n{drift}The histories of all measurements are correct.\n{}\n{answer}",
        console::table(&figure::layout(&decision.figures)),
        rule::tolerance_in_words(chosen)
    )
}

/// The answer and all rows, as one line for programs.
fn json(what: &str, decision: &Decision, rounds: &Rounds) -> String {
    let object = serde_json::json!({
        "what": what,
        "answer": decision.answer.name(),
        "reason": decision.reason,
        "figures": decision.figures.iter().map(Figure::to_json).collect::<Vec<_>>(),
        "rounds": rounds,
    });
    format!("{object}\n")
}

/// The two programs, and what their measurement needs.
struct Comparison<'a> {
    args: &'a AbArgs,
    old: PathBuf,
    new: PathBuf,
    /// The flags of the old version and of the new one.
    flags: [Option<String>; 2],
    results: TempDir,
    interrupt: Interrupt,
    progress: ProgressBar,
}

impl Comparison<'_> {
    /// Measures one stage after the other, until further ones cannot change the answer.
    fn stages(&self) -> anyhow::Result<Rounds> {
        let mut all = Rounds::default();
        let closed_loop = self.args.closed_loop();
        let stages = [
            ("idle", IDLE, 1, &mut all.idle),
            ("alone", self.args.alone(), self.args.rounds(), &mut all.alone),
            ("together", together(self.args, &closed_loop)?, self.args.rounds(), &mut all.together),
        ];
        for (name, stage, wanted, rounds) in stages {
            if self.progress.is_hidden() {
                console::note(format!("stage {name}: measuring with {}", stage.load));
            }
            *rounds = self.rounds(stage, wanted, &mut all.apart)?;
            if Decision::of_stage(rounds).is_some() {
                break;
            }
        }
        Ok(all)
    }

    /// Measures until this number of rounds can be compared, or until further rounds cannot change the answer.
    /// Rounds whose only flaw is that their windows did not overlap go to `apart`, up to the same number. One more than that number may
    /// be spoiled.
    fn rounds(&self, stage: Stage<'_>, wanted: u64, apart: &mut Vec<Round>) -> anyhow::Result<Vec<Round>> {
        let mut rounds: Vec<Round> = Vec::new();
        let (mut comparable, mut leads) = (0, Leads::default());
        while comparable < wanted && (apart.len() as u64) < wanted && Decision::early(&rounds).is_none() {
            if rounds.iter().filter(|it| !it.is_comparable()).count()
                >= OVERLOADS_MIN.max(wanted as usize + 1)
            {
                break;
            }
            let (round, is_apart) = self.round(stage, (rounds.len() + apart.len()) as u64 + 1, &mut leads)?;
            if round.is_comparable() && !is_apart {
                comparable += 1;
            } else {
                self.progress.inc_length(1);
            }
            if is_apart && round.is_comparable() && round.rows().all(|(_, row)| row.verdict.holds()) {
                apart.push(round);
            } else {
                rounds.push(round);
            }
            self.progress.inc(1);
            let (done, all) = (self.progress.position(), self.progress.length().unwrap_or_default());
            let left = self.progress.elapsed() / done as u32 * (all - done) as u32;
            self.progress.set_message(format!(", {} s left", left.as_secs()));
        }
        Ok(rounds)
    }

    /// A round, and whether windows that should overlap did not.
    fn round(&self, stage: Stage<'_>, number: u64, leads: &mut Leads) -> anyhow::Result<(Round, bool)> {
        let mut arms = stage.arms.to_vec();
        arms.shuffle(&mut Pcg32::seed_from_u64(number));
        let rows: Vec<Measured> = if stage.shares_processor {
            // Processes of the same file share their code in the processor's caches, which would favour the old version.
            let copies = tempfile::tempdir().context("cannot make a temporary folder")?;
            let copy = |arm: &Arm| copies.path().join(format!("qlab-{}", *arm as u8));
            for arm in &arms {
                fs::copy(self.program(*arm), copy(arm))
                    .with_context(|| format!("cannot write {}", copy(arm).display()))?;
            }
            // A run routes the messages among the nodes of a program, which would take a stop for a partition.
            let overlap = Overlap::of(arms.len(), self.args.system() != System::PROGRAM.name());
            on_one_processor(&arms, |arm| {
                let stage = Stage { warmup: stage.warmup + leads.delays()[*arm as usize], ..stage };
                self.row(&copy(arm), *arm, stage, number, Some(&overlap))
            })
        } else {
            arms.iter().map(|arm| self.row(self.program(*arm), *arm, stage, number, None)).collect()
        }?;
        let (mut round, mut ends) = (Round::default(), [None; 4]);
        for (arm, (row, end)) in arms.into_iter().zip(rows) {
            ends[arm as usize] = end;
            match arm {
                Arm::Old => round.old = row,
                Arm::OldAgain => round.old_again = row,
                Arm::New => round.new = row,
                Arm::Floor => round.floor = Some(row),
            }
        }
        leads.note(ends);
        let is_pinned =
            stage.shares_processor && !self.args.passes("--hosts") && !self.args.passes("--endpoints");
        let is_apart = overlap::are_apart(&ends[..VERSIONS.len()])
            || is_pinned && overlap::exceed_one_processor(round.rows().map(|(_, row)| row));
        Ok((round, is_apart))
    }

    fn program(&self, arm: Arm) -> &Path {
        if arm == Arm::New { &self.new } else { &self.old }
    }

    /// The row that a program prints.
    fn row(
        &self,
        program: &Path,
        arm: Arm,
        stage: Stage<'_>,
        seed: u64,
        overlap: Option<&Overlap>,
    ) -> anyhow::Result<Measured> {
        let system = if arm == Arm::Floor { floor_of(self.args.system()) } else { self.args.system() };
        let mut command = Command::new(program);
        if overlap.is_some() {
            // A run that is stopped would otherwise stay forever if this program is killed.
            command = Command::new(Version::running().program()?);
            command.arg("die-with-parent").arg(program);
        }
        let warmup = format!("{}ms", stage.warmup.as_millis());
        command.args(["run", "--system", system, "--load", stage.load, "--warmup", &warmup]);
        command.args(["--measure", stage.measure, "--seed", &seed.to_string(), "--json", "--out"]);
        command.arg(self.results.path()).args(self.args.flags_with(stage.load));
        command.args(self.flags[usize::from(arm == Arm::New)].iter().filter(|_| arm != Arm::Floor));
        if !self.args.passes("--connections") {
            // Release 1c894132 has another default.
            command.args(["--connections", "16"]);
        }
        command.stdin(Stdio::null()).env(crate::run::rest::IS_RESTED, "1");
        let output = match overlap {
            Some(overlap) => overlap.run(&mut command),
            None => command.output().map(|output| (output, None)),
        };
        // Checked first: Ctrl-C also ends the program, whose row is then incomplete.
        ensure!(!self.interrupt.is_requested(), "interrupted");
        let (output, end) = output.with_context(|| format!("cannot start {command:?}"))?;
        let error = String::from_utf8_lossy(&output.stderr);
        let no_results = || format!("{command:?} printed no results: {}", error.trim());
        ensure!(!output.stdout.is_empty(), no_results());
        let printed: Output = serde_json::from_slice(&output.stdout).with_context(no_results)?;
        ensure!(
            printed
                .cells
                .windows(2)
                .all(|rows| rows[0].cell == rows[1].cell && rows[0].system == rows[1].system),
            "the flags after -- make several rows, but qlab ab compares one: give each flag one value, and leave out --load and --system there"
        );
        // Of several repeats, the first with the worst verdict counts.
        let Some(row) = printed.cells.into_iter().rev().max_by_key(|row| row.verdict) else {
            bail!("{command:?} measured nothing: {}", error.trim())
        };
        Ok((row, end))
    }
}

/// Measures all arms at once. The processes that `measure` starts share one processor.
fn on_one_processor(
    arms: &[Arm],
    measure: impl Fn(&Arm) -> anyhow::Result<Measured> + Sync,
) -> anyhow::Result<Vec<Measured>> {
    let processor = Cores::current();
    thread::scope(|scope| {
        let threads: Vec<_> =
            arms.iter().map(|arm| scope.spawn(|| processor.pin().and_then(|()| measure(arm)))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a measurement does not panic")).collect()
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::cli::{Cli, Verb};

    #[test]
    fn only_the_stages_with_an_open_loop_gather_arrivals() {
        for flag in ["--gather-us 100", "--gather-us=100"] {
            let line = format!("qlab ab old -- {flag} --keys 5");
            let Some(Verb::Ab(args)) = Cli::parse_from(line.split(' ')).verb else { panic!("{line}") };
            assert_eq!(args.flags_with("closed:128"), ["--keys", "5"]);
            assert_eq!(args.flags_with("open:1000").len(), args.flags.len());
        }
    }
}

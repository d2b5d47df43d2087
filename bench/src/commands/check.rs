//! Checks history files: the verdict, the number of operations behind it, and the contradiction if there is one.

mod output;

use std::{
    fmt,
    fs::{self, File, Metadata, OpenOptions},
    io::{self, BufRead, BufReader},
    os::{fd::AsFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
    str::FromStr,
};

use anyhow::{anyhow, ensure};
use clap::{Args, builder::TypedValueParser};
use qlab_checker::{Alias, Dialect, FailedCas, Finding, Model, Options, Section, Value, Verdict};
use qlab_report::format::files;

use crate::common::{console, flags};

/// The path that means standard input.
const STANDARD_INPUT: &str = "-";

const PAGE_TITLE: &str = "Is this history linearizable?";

const MIB: usize = 1 << 20;

const SHORT: &str = "\
Examples:
  qlab check docs/examples/history.jsonl --model kv
  qlab check docs/examples/history.edn --model cas-register --initial 0
  qlab check docs/examples/*.jsonl --html contradictions.html";

const FORMATS: &str = "\
Formats, detected automatically, in UTF-8 or UTF-16, plain or with gzip:
  JSON lines, or a JSON array
    {\"process\":3, \"type\":\"invoke\", \"f\":\"put\", \"key\":\"k\", \"value\":1, \"time\":17}
  EDN, as Jepsen writes it
    {:process 3, :type :invoke, :f :write, :value [\"k\" 1], :time 17}
  Jepsen's history.txt
    3  :invoke  :write  [\"k\" 1]

An event invokes an operation or completes it. Completions are ok, fail (the
operation had no effect) and info (its outcome is unknown). Without a field key,
values can be pairs [key, value]. Without times, the order of the events is
their real-time order. Events of the process nemesis are ignored. An unknown
field is an error if the event lacks a key, a time or a value.

A failed cas shows that the value differed, unless it has an error that names
no mismatch. The output says so if the verdict depends on what a failed cas
means. A history is never valid if no operation ended in ok, or if it only
writes.

Examples:
  qlab check docs/examples/history.jsonl --model kv
  qlab check docs/examples/history.edn --model cas-register --initial 0
  qlab check docs/examples/*.jsonl --html contradictions.html

Exit code: 0 when every history is valid. Otherwise the first that applies:
1 when one is invalid, 2 for wrong usage or a file that cannot be read, 3 when
a verdict is unknown.";

/// Flags of `check`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT, after_long_help = FORMATS)]
pub struct CheckArgs {
    /// Histories, each checked separately, in one of the formats below; - is standard input.
    #[arg(required = true, value_name = "FILE", value_parser = flags::path())]
    pub files: Vec<PathBuf>,
    /// Data type behind each key: kv, register, cas-register, append, set, mutex or write-once.
    #[arg(long, default_value_t = Model::Kv)]
    pub model: Model,
    /// Initial value of each key, written as in the files: 0, or '"a"'; for kv, register and cas-register.
    #[arg(long, value_name = "VALUE", default_value = "null", value_parser = Value::from_str)]
    pub initial: Value,
    /// Meaning of a cas that ended in fail: the value differed from the expected one, or only that the cas was not done.
    #[arg(long, value_name = "MEANING", default_value = DIFFERED, value_parser = failed_cas())]
    pub failed_cas: FailedCas,
    /// Text in the error of a failed cas that means that the value differed, besides the usual ones; '' matches every error.
    #[arg(long, hide_short_help = true, value_name = "TEXT")]
    pub mismatch_error: Vec<String>,
    /// Name of a field in the files, as in time=timestamp; the fields are process, type, f, key, value, time and error.
    #[arg(long, value_name = "FIELD=NAME", value_delimiter = ',')]
    pub field: Vec<Alias>,
    /// Field of the files that has no meaning for the check.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub ignore_field: Vec<String>,
    /// Number of operations that the search may try for one key; beyond it, the verdict is unknown.
    #[arg(long, hide_short_help = true, value_name = "STEPS", default_value_t = Options::default().search_steps_per_key_max, value_parser = qlab_input::count)]
    pub budget: u64,
    /// Memory that the search may use beside the history, in MiB or with a unit; with less memory it may need a larger budget.
    #[arg(long, hide_short_help = true, value_name = "MIB", default_value_t = Options::default().search_memory_bytes_max / MIB, value_parser = mebibytes)]
    pub memory: usize,
    /// Print one JSON object for each history: verdict, operations, witness.
    #[arg(long)]
    pub json: bool,
    /// Also write an HTML page with drawings of the contradictions; it replaces only an earlier page or an empty file.
    #[arg(long, value_name = "OUT.html", value_parser = flags::path())]
    pub html: Option<PathBuf>,
}

const DIFFERED: &str = "differed";

fn failed_cas() -> impl TypedValueParser<Value = FailedCas> {
    flags::names([DIFFERED, "not-done"])
        .map(|name| if name == DIFFERED { FailedCas::Differed } else { FailedCas::NotDone })
}

/// Reads a number of MiB, or a size with its unit, which is rounded up.
fn mebibytes(text: &str) -> Result<usize, qlab_input::ValueError> {
    let has_unit = text.trim().ends_with(char::is_alphabetic);
    let mebibytes =
        if has_unit { qlab_input::size(text)?.div_ceil(MIB as u64) } else { qlab_input::count(text)? };
    Ok(mebibytes.try_into().unwrap_or(usize::MAX))
}

/// The outcome of all checks, the worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// Every history is valid.
    Valid,
    /// A verdict is unknown.
    Unknown,
    /// A history could not be read, or the page not written.
    Refused,
    /// A history is invalid.
    Invalid,
}

impl Ending {
    /// The exit code.
    pub fn code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Refused => 2,
            Self::Unknown => 3,
        }
    }
}

impl From<Verdict> for Ending {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Valid => Self::Valid,
            Verdict::Invalid => Self::Invalid,
            Verdict::Unknown => Self::Unknown,
        }
    }
}

/// Checks each history and prints the results. Errors in files and flags are printed, too.
///
/// # Errors
///
/// Those of standard output.
pub fn check(args: &CheckArgs) -> io::Result<Ending> {
    let origins: Vec<Origin> = args.files.iter().map(|path| Origin::of(path)).collect();
    if let Err(error) = args.refuse_contradictions(&origins) {
        console::note(error);
        return Ok(Ending::Refused);
    }
    let mut ending = Ending::Valid;
    let mut sections = Vec::new();
    for origin in &origins {
        let section = match judge(origin, args) {
            Ok(finding) => {
                ending = ending.max(finding.report.verdict.into());
                let name = if origins.len() > 1 { format!("{origin}: ") } else { String::new() };
                let output = output::Output::new(finding, args.model, args.failed_cas);
                console::print(&if args.json { output.json(origin)? } else { name + &output.text() })?;
                output.section(origin)
            }
            Err(error) => {
                ending = ending.max(Ending::Refused);
                let verdict = format!("{origin}: {error}");
                console::note(&verdict);
                Section { heading: origin.to_string(), verdict, witness: None }
            }
        };
        sections.push(section);
    }
    if let Some(path) = &args.html
        && let Err(source) = fs::write(path, qlab_checker::page(PAGE_TITLE, &sections))
    {
        console::note(page_error(path, source));
        ending = ending.max(Ending::Refused);
    }
    Ok(ending)
}

impl CheckArgs {
    fn dialect(&self) -> Dialect {
        let mut dialect = Dialect::default();
        dialect.aliases.clone_from(&self.field);
        dialect.ignored.clone_from(&self.ignore_field);
        dialect.mismatch_errors.clone_from(&self.mismatch_error);
        dialect
    }

    /// Refuses contradictory flags before any time is spent on a check.
    fn refuse_contradictions(&self, origins: &[Origin]) -> anyhow::Result<()> {
        ensure!(
            self.initial.is_null() || self.model.has_initial_value(),
            "--initial: the model {} has no initial value; leave out --initial, or choose kv, register or cas-register",
            self.model
        );
        let Some(path) = &self.html else { return Ok(()) };
        let refuse = |source| page_error(path, source);
        // Not truncated: it may be a history.
        let page = OpenOptions::new().create(true).append(true).open(path).map_err(refuse)?;
        let page = page.metadata().map_err(refuse)?;
        let is_page =
            |file: &Metadata| file.is_file() && (file.dev(), file.ino()) == (page.dev(), page.ino());
        let reason = match origins.iter().find(|origin| origin.metadata().is_ok_and(|file| is_page(&file))) {
            Some(origin) => format!("this is the history {origin}, which the page would overwrite"),
            None if files::is_replaceable(path, is_earlier_page).map_err(refuse)? => return Ok(()),
            None => "this file exists and is not a page of qlab check".to_owned(),
        };
        Err(page_error(path, format!("{reason}; name another file")))
    }
}

fn page_error(path: &Path, reason: impl fmt::Display) -> anyhow::Error {
    anyhow!("--html {}: {reason}", path.display())
}

/// Whether a text begins like a page of this command, up to the end of the title.
fn is_earlier_page(text: &str) -> bool {
    let empty = qlab_checker::page(PAGE_TITLE, &[]);
    empty.split_inclusive("</title>").next().is_some_and(|head| text.starts_with(head))
}

/// Where a history comes from, for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Origin {
    /// Standard input.
    StandardInput,
    /// A file.
    File(PathBuf),
}

impl Origin {
    /// `-` is standard input, everything else a file.
    fn of(path: &Path) -> Self {
        if path == Path::new(STANDARD_INPUT) { Self::StandardInput } else { Self::File(path.to_owned()) }
    }

    fn open(&self) -> io::Result<Box<dyn BufRead>> {
        Ok(match self {
            Self::StandardInput => Box::new(io::stdin().lock()),
            Self::File(path) => Box::new(BufReader::new(File::open(path)?)),
        })
    }

    fn metadata(&self) -> io::Result<Metadata> {
        match self {
            Self::StandardInput => File::from(io::stdin().as_fd().try_clone_to_owned()?).metadata(),
            Self::File(path) => fs::metadata(path),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StandardInput => f.write_str("standard input"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

/// Reads a history and checks it.
fn judge(origin: &Origin, args: &CheckArgs) -> anyhow::Result<Finding> {
    let mut recording = qlab_workloads::histories::read(origin.open()?, &args.dialect())?;
    // An empty history would be valid whatever was done.
    ensure!(recording.invoked() > 0, "the history contains no operation; expected at least one");
    let options = Options {
        search_steps_per_key_max: args.budget,
        search_memory_bytes_max: args.memory.saturating_mul(MIB),
        initial: recording.values_mut().intern(&args.initial),
        ..Options::default()
    };
    Ok(recording.check(args.model, args.failed_cas, &options)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_ending_determines_the_exit_code() {
        use Ending::{Invalid, Refused, Unknown, Valid};
        let codes = |endings: &[Ending]| endings.iter().max().map(|ending| ending.code());
        assert_eq!(codes(&[Valid, Unknown]), Some(3));
        assert_eq!(codes(&[Unknown, Refused, Valid]), Some(2));
        assert_eq!(codes(&[Refused, Invalid, Unknown]), Some(1));
    }
}

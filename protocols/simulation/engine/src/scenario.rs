//! Scenarios: scripted runs, in which nothing happens without a command of the script.
//!
//! The [`world`](crate::world) is random; a scenario is its opposite. Replicas and journals are the real code. Messages wait in queues,
//! clocks stand still and disks do not sync until a command moves one of them. Every law is checked after every burst, as in a world.
//!
//! ```text
//! # What the scenario shows, and its source.
//! system raft
//! start 3
//! wait 150ms
//! timeout 0
//! settle
//! | 0 campaigns in term 1
//! | 0 leads in term 1
//! expect 0 role leader
//! ```
//!
//! Each line holds one command. `#` starts a comment. `|` starts a line that the command above must print, letter by letter.
//! [`run`] also returns the text with the actual output, so that one flag rewrites it; expectations are never rewritten.
//!
//! | command | effect |
//! |---|---|
//! | `system NAME` | comes first: selects the protocol |
//! | `log NODE: TERMS… [in term TERM]` | before the start: gives a replica a journal. Each entry writes its term under its index |
//! | `start N [with OPTION = VALUE, …]` | starts replicas 0 to N − 1 |
//! | `wait TIME`, `tick NODE TIME` | advances all clocks, or one; no timer fires by itself |
//! | `timeout NODE` | advances the clock to the replica's deadline, if it is not past it, and fires the timer |
//! | `propose NODE KEY VALUE`, `read NODE KEY` | a new client sends a request to a replica |
//! | `deliver [LINKS] [KIND]` | delivers messages in flight: in the order sent, one burst for each receiver |
//! | `drop`, `duplicate`, `hold`, `release` | same arguments: drops messages, copies them and holds the copies, holds or releases them |
//! | `sync NODE` | completes the writes of the disk |
//! | `crash NODE` | ends the process before its disk receives the pending records |
//! | `crash NODE writing` | ends it after the disk has received them, but before the replica knows |
//! | `crash NODE torn BYTES` | ends it with a loss of power, after this many bytes were written |
//! | `restart NODE [anyway]` | starts it from its disk. No host starts a replica that ran before from an empty disk; `anyway` does |
//! | `pause NODE`, `resume NODE` | stops the process for a while; only its clock goes on |
//! | `wipe NODE` | replaces the disk of a replica that is down by an empty one |
//! | `partition A,B \| C` | cuts the links between groups; replicas that are not named form one more group |
//! | `cut LINKS`, `mend LINKS`, `heal` | cuts links, mends them, mends all; a cut link loses all messages except held ones |
//! | `settle` | delivers and syncs until nothing is left to do |
//! | `yield NODE [TO]` | asks a replica to hand over leadership |
//! | `lie NODE BEHAVIOUR` | makes a replica Byzantine; no law checks it any more |
//! | `expect NODE role\|term\|commit\|applied\|log\|value\|lacks …` | fails unless this holds; a stopped replica has the role `down` |
//! | `expect refused\|written\|taken\|found VALUE\|absent\|unanswered` | checks the result of the last request or restart |
//! | `expect broken LAW` | the command before broke this law; the scenario ends here |
//! | `show NODE\|messages\|log` | prints it |
//!
//! LINKS are `0 -> 1` or `0 <-> 1`, with `*` for all replicas. BEHAVIOUR is `equivocates`, `votes-for-all`, `keeps-silent`,
//! `sends-wrong-state` or `lies-to-clients`. Places in a log are printed as `index@term`.
//!
//! Single-decree Paxos has registers instead of a log. Each entry of a given log was accepted by the register of its index, in a
//! ballot of its term; `in term` is what each of these registers has promised. A log is printed as all registers, by key. The term
//! is the highest round promised in any register, and the commit index is the number of registers known to be decided. The role is
//! the state of the first register that a client waits for: `asking`, `preparing`, `proposing` or `backing-off`; otherwise `idle`.
//!
//! | module | holds |
//! |---|---|
//! | [`command`], [`reader`], `script` | the commands, their parser, the text around them |
//! | [`protocol`] | the interface of a protocol to scenarios |
//! | `cluster`, `in_flight`, `clients` | replicas with clocks and disks; messages in flight; clients |
//! | `runner`, `outcome` | executes the commands; how that ends |
//!
//! A command prints what happened: elections, truncations, answers, and the messages that it delivered, unless it is `settle`. A
//! broken law ends the scenario. So does a replica that panics: this counts as a broken law named `panic`.

mod clients;
mod cluster;
pub mod command;
mod in_flight;
pub(crate) mod outcome;
pub mod protocol;
pub mod reader;
mod runner;
mod script;

pub use clients::{given_entry, given_session};
use command::Command;

pub use outcome::{Difference, ScenarioError, ScenarioOutput, Scenarios};
use protocol::ScenarioProtocol;

pub use script::TEXT_BYTES_MAX;

impl Scenarios {
    /// Those of this protocol.
    #[must_use]
    pub const fn of<S: ScenarioProtocol>() -> Self {
        Self { system: S::NAME, run: |text, steps| runner::run::<S>(&script::read(text)?, steps) }
    }
}

/// Runs a scenario of one of these systems to its end, or to the first error.
/// Also returns the steps up to there: each comment and command, and below a command what happened, also in `settle`.
pub fn run(systems: &[Scenarios], text: &str) -> (Result<ScenarioOutput, ScenarioError>, String) {
    let mut steps = String::new();
    (run_own_system(systems, text, &mut steps), steps)
}

fn run_own_system(
    systems: &[Scenarios],
    text: &str,
    steps: &mut String,
) -> Result<ScenarioOutput, ScenarioError> {
    let lines = script::read(text)?;
    let names = systems.iter().map(|scenarios| scenarios.system).collect::<Vec<_>>().join(", ");
    let first = lines.iter().find_map(|line| line.command.as_ref().map(|command| (line.number, command)));
    let Some((line, Command::System(name))) = first else {
        let what = format!("a scenario must begin with `system` and one of {names}");
        return Err(ScenarioError::Impossible { line: first.map_or(1, |(line, _)| line), what });
    };
    match systems.iter().find(|scenarios| scenarios.system == name) {
        Some(scenarios) => (scenarios.run)(text, steps),
        None => {
            let what = format!("unknown system {name:?}; the systems are {names}");
            Err(ScenarioError::Impossible { line, what })
        }
    }
}

//! Executes the commands of a scenario, one after the other.

use super::cluster::{Cluster, CommandError, Said};
use super::command::{Command, Expectation, GivenLog, Links, Shown};
use super::protocol::ScenarioProtocol;
use super::script::{self, Line};
use super::{Difference, ScenarioError, ScenarioOutput};
use crate::laws::Violation;
use crate::panics::catch;

const PANIC: &str = "panic";

/// Runs a scenario of this system, and appends what happens to `steps`.
pub(crate) fn run<S: ScenarioProtocol>(
    lines: &[Line<'_>],
    steps: &mut String,
) -> Result<ScenarioOutput, ScenarioError> {
    let mut runner = Runner::<S> { given: Vec::new(), cluster: None, broken: None, has_ended: false };
    let (mut rewritten, mut difference) = (String::new(), None);
    for line in lines {
        *steps += &format!("{}\n", line.text);
        let said = match &line.command {
            Some(command) => runner.run_command(line.number, command)?,
            None => Vec::new(),
        };
        let mut printed = Vec::new();
        for Said { text, is_traced_only } in said {
            *steps += &format!("    {text}\n");
            if !is_traced_only {
                printed.push(text);
            }
        }
        if printed != line.expected && difference.is_none() {
            let expected = line.expected.iter().map(|line| (*line).to_owned()).collect();
            difference = Some(Difference { line: line.number, expected, printed: printed.clone() });
        }
        script::write(&mut rewritten, line.text, &printed);
    }
    runner.finish()?;
    Ok(ScenarioOutput { rewritten, difference })
}

struct Runner<S: ScenarioProtocol> {
    given: Vec<GivenLog>,
    /// `None` before the start.
    cluster: Option<Cluster<S>>,
    /// The line that broke a law, and the violation.
    broken: Option<(usize, Violation)>,
    /// The broken law was expected: the scenario is over.
    has_ended: bool,
}

impl<S: ScenarioProtocol> Runner<S> {
    /// Executes a command and returns its output.
    fn run_command(&mut self, line: usize, command: &Command) -> Result<Vec<Said>, ScenarioError> {
        if self.has_ended {
            let what = "a scenario must end after a broken invariant".to_owned();
            return Err(ScenarioError::Impossible { line, what });
        }
        if let Some((_, violation)) = &self.broken {
            self.has_ended = is_expected(command, violation);
            self.finish()?;
            return Ok(Vec::new());
        }
        let result = self.execute_or_panic(command);
        let cluster = self.cluster.as_mut();
        let mut printed = cluster.map(|cluster| std::mem::take(&mut cluster.printed)).unwrap_or_default();
        match result {
            Ok(()) => {}
            Err(CommandError::Impossible(what)) => return Err(ScenarioError::Impossible { line, what }),
            Err(CommandError::Unexpected { expected, found }) => {
                return Err(ScenarioError::Unexpected { line, expected, found });
            }
            Err(CommandError::Broken(violation)) => {
                let what = violation.what.lines().next().unwrap_or_default();
                printed.push(Said::printed(format!("BROKEN {}: {what}", violation.law)));
                self.broken = Some((line, violation));
            }
        }
        Ok(printed)
    }

    /// Reports a panic as a broken law.
    fn execute_or_panic(&mut self, command: &Command) -> Result<(), CommandError> {
        catch(|| self.execute(command)).unwrap_or_else(|message| {
            // The first line of the message is a place in the code. Scenarios do not depend on it.
            let what = message.lines().nth(1).unwrap_or_default().to_owned();
            Err(CommandError::Broken(Violation { law: PANIC, what }))
        })
    }

    /// Fails if a law was broken unexpectedly.
    fn finish(&self) -> Result<(), ScenarioError> {
        match &self.broken {
            Some((line, Violation { law, what })) if !self.has_ended => {
                Err(ScenarioError::Broken { line: *line, law: (*law).to_owned(), what: what.clone() })
            }
            _ => Ok(()),
        }
    }

    fn execute(&mut self, command: &Command) -> Result<(), CommandError> {
        match command {
            Command::System(_) if self.given.is_empty() && self.cluster.is_none() => Ok(()),
            Command::System(_) => impossible("`system` must be the first command"),
            Command::Log(log) if self.cluster.is_none() => self.give(log),
            Command::Log(_) => impossible("`log` must come before `start`"),
            Command::Start { nodes, options } if self.cluster.is_none() => self.start(*nodes, options),
            Command::Start { .. } => {
                impossible("the replicas have already started; use `restart` for a replica that is down")
            }
            _ => match &mut self.cluster {
                Some(cluster) => execute_on(cluster, command),
                None => impossible("no replica has started yet; begin with `start 3`"),
            },
        }
    }

    fn give(&mut self, log: &GivenLog) -> Result<(), CommandError> {
        if self.given.iter().any(|given| given.node == log.node) {
            return impossible("this replica already has a log");
        }
        self.given.push(log.clone());
        Ok(())
    }

    fn start(&mut self, nodes: usize, options: &[(String, String)]) -> Result<(), CommandError> {
        if nodes != S::nodes(nodes) {
            return impossible(&format!("{} has {} replicas", S::NAME, S::nodes(nodes)));
        }
        let mut config = S::configuration();
        for (option, value) in options {
            S::configure(&mut config, option, value).map_err(CommandError::Impossible)?;
        }
        if let Some(log) = self.given.iter().find(|log| usize::from(log.node.0) >= nodes) {
            return impossible(&format!(
                "replica {} has a log, but the replicas are 0 to {}",
                log.node,
                nodes - 1
            ));
        }
        self.cluster = Some(Cluster::open(nodes, config, &self.given)?);
        Ok(())
    }
}

fn execute_on<S: ScenarioProtocol>(cluster: &mut Cluster<S>, command: &Command) -> Result<(), CommandError> {
    match command {
        Command::System(_) | Command::Log(_) | Command::Start { .. } => {
            unreachable!("these commands come before the replicas start")
        }
        Command::Wait(time) => cluster.wait(*time),
        Command::Tick(node, time) => return cluster.tick(*node, *time),
        Command::Timeout(node) => return cluster.timeout(*node),
        Command::Propose { node, key, value } => return cluster.ask(*node, key, Some(value)),
        Command::Read { node, key } => return cluster.ask(*node, key, None),
        Command::ChangeMessages { action, links, kind } => {
            return cluster.change_messages(*action, links, kind.as_deref());
        }
        Command::Sync(node) => return cluster.sync(*node),
        Command::Crash { node, crash } => return cluster.crash(*node, *crash),
        Command::Restart { node, anyway } => return cluster.restart(*node, *anyway),
        Command::Pause(node) => return cluster.pause(*node),
        Command::Resume(node) => return cluster.resume(*node),
        Command::Wipe(node) => return cluster.wipe(*node),
        Command::Partition(groups) => return cluster.partition(groups),
        Command::Cut(links) => cluster.cut(links),
        Command::Mend(links) => cluster.mend(links),
        Command::Heal => cluster.mend(&Links::ALL),
        Command::Settle => return cluster.settle(),
        Command::Byzantine { node, behaviour } => return cluster.make_byzantine(*node, behaviour),
        Command::Yield { node, to } => return cluster.yield_to(*node, *to),
        Command::Expect(expectation) => return expect(cluster, expectation),
        Command::Show(Shown::Node(node)) => return cluster.show(*node),
        Command::Show(Shown::Messages) => cluster.show_messages(),
        Command::Show(Shown::Log) => return cluster.show_logs(),
    }
    Ok(())
}

fn expect<S: ScenarioProtocol>(cluster: &Cluster<S>, expectation: &Expectation) -> Result<(), CommandError> {
    let found = match expectation {
        Expectation::Role(node, _) => {
            let role = cluster.state(*node)?.map_or("down", |(state, _)| state.role);
            Expectation::Role(*node, role.to_owned())
        }
        Expectation::Value(node, key, _) | Expectation::Lacks(node, key) => {
            match cluster.value(*node, key)? {
                Some(value) => Expectation::Value(*node, key.clone(), value),
                None => Expectation::Lacks(*node, key.clone()),
            }
        }
        Expectation::Answer(_) => Expectation::Answer(cluster.answered().clone()),
        Expectation::Broken(law) => {
            return compare(&format!("invariant {law} to be broken"), "every invariant holds");
        }
        Expectation::Term(node, _)
        | Expectation::Commit(node, _)
        | Expectation::Applied(node, _)
        | Expectation::Log(node, _) => {
            let Some((state, applied)) = cluster.state(*node)? else {
                return impossible(&format!("{node} is down"));
            };
            match expectation {
                Expectation::Term(..) => Expectation::Term(*node, state.term.0),
                Expectation::Commit(..) => Expectation::Commit(*node, state.commit.0),
                Expectation::Applied(..) => Expectation::Applied(*node, applied),
                _ => Expectation::Log(*node, state.log),
            }
        }
    };
    compare(&expectation.to_string(), &found.to_string())
}

fn compare(expected: &str, found: &str) -> Result<(), CommandError> {
    if expected == found {
        return Ok(());
    }
    Err(CommandError::Unexpected { expected: expected.to_owned(), found: found.to_owned() })
}

fn impossible(what: &str) -> Result<(), CommandError> {
    Err(CommandError::Impossible(what.to_owned()))
}

/// Whether the command expects this law to be broken.
fn is_expected(command: &Command, violation: &Violation) -> bool {
    let Command::Expect(Expectation::Broken(law)) = command else { return false };
    violation.law.split_whitespace().next() == Some(law)
}

//! The commands of a scenario.

use std::fmt;
use std::time::Duration;

use qlab_kernel::NodeId;

/// One command. Its `Display` form is its text in a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Selects the protocol.
    System(String),
    /// What a replica's journal holds before it starts.
    Log(GivenLog),
    /// Starts replicas, with these options of their configuration.
    Start {
        /// Number of replicas.
        nodes: usize,
        /// Options and their values.
        options: Vec<(String, String)>,
    },
    /// Advances all clocks.
    Wait(Duration),
    /// Advances one clock.
    Tick(NodeId, Duration),
    /// Advances a replica's clock to its deadline, and fires its timer.
    Timeout(NodeId),
    /// A client asks a replica to write a value under a key.
    Propose {
        /// The replica.
        node: NodeId,
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// A client asks a replica for a key's value.
    Read {
        /// The replica.
        node: NodeId,
        /// The key.
        key: String,
    },
    /// Changes what happens to messages in flight.
    ChangeMessages {
        /// What happens to them.
        action: Action,
        /// Selects the messages on these links.
        links: Links,
        /// Selects messages of this kind only.
        kind: Option<String>,
    },
    /// A replica's disk completes its writes, and the replica learns this.
    Sync(NodeId),
    /// A replica's process ends.
    Crash {
        /// The replica.
        node: NodeId,
        /// When it ends, and what its disk keeps.
        crash: Crash,
    },
    /// A replica starts from what its disk holds.
    Restart {
        /// The replica.
        node: NodeId,
        /// Starts a replica that has run before from an empty disk, too. No host does this.
        anyway: bool,
    },
    /// A process stops for a while.
    Pause(NodeId),
    /// A paused process continues.
    Resume(NodeId),
    /// The disk of a process that ended is replaced by an empty one.
    Wipe(NodeId),
    /// Messages arrive only within these groups.
    Partition(Vec<Vec<NodeId>>),
    /// Messages on these links are lost.
    Cut(Links),
    /// Messages on these links arrive again.
    Mend(Links),
    /// Mends all links.
    Heal,
    /// Delivers messages and completes writes until nothing is left to do.
    Settle,
    /// A replica is asked to hand over leadership.
    Yield {
        /// The replica.
        node: NodeId,
        /// Its successor; the replica chooses one if `None`.
        to: Option<NodeId>,
    },
    /// Makes a replica Byzantine.
    Byzantine {
        /// The replica.
        node: NodeId,
        /// Name of its behaviour.
        behaviour: String,
    },
    /// Fails the scenario unless this holds.
    Expect(Expectation),
    /// Prints a part of the state.
    Show(Shown),
}

/// A journal that a replica has before its first start, as if it had run before: entries by their terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenLog {
    /// The replica.
    pub node: NodeId,
    /// The terms of its entries, from the first; they never decrease.
    pub terms: Vec<u64>,
    /// The replica's own term, at least the last entry's.
    pub term: u64,
}

/// What happens to messages in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// They arrive. A replica takes everything that one command delivers to it as one burst.
    Deliver,
    /// They are lost.
    Drop,
    /// Each is copied, and the copy is held.
    Duplicate,
    /// They stay in flight until they are released; `deliver` skips them.
    Hold,
    /// They are no longer held.
    Release,
}

/// A set of links, by their ends. `None` stands for all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Links {
    /// The sender.
    pub from: Option<NodeId>,
    /// The receiver.
    pub to: Option<NodeId>,
    /// Whether the opposite direction is included.
    pub both_ways: bool,
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// Before its disk receives the pending records.
    Idle,
    /// After its disk has received the pending records, but before the replica learns this. The disk keeps them.
    Writing,
    /// Power fails during the write: the disk keeps only the first bytes of it.
    Torn {
        /// Number of bytes that the disk keeps.
        bytes: usize,
    },
}

/// A condition that must hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The role of a replica; `down` while its process does not run.
    Role(NodeId, String),
    /// Its term.
    Term(NodeId, u64),
    /// The last index that it knows to be committed.
    Commit(NodeId, u64),
    /// The last index that its state machine executed.
    Applied(NodeId, u64),
    /// Its log, as `show` prints it.
    Log(NodeId, String),
    /// The value that its state machine holds under a key.
    Value(NodeId, String, String),
    /// Its state machine holds nothing under a key.
    Lacks(NodeId, String),
    /// How the last request was answered, or that the last start was refused.
    Answer(Answered),
    /// The command before broke this law. The scenario ends here.
    Broken(String),
}

/// How a request was answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answered {
    /// Not answered yet.
    Not,
    /// The request was refused.
    Refused,
    /// The value is written.
    Written,
    /// The value is not written: the register holds another one for ever.
    Taken,
    /// This value was read.
    Found(String),
    /// There is no value under the key.
    Absent,
}

/// What `show` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// The state of a replica, in one line.
    Node(NodeId),
    /// The messages in flight.
    Messages,
    /// The logs of all replicas.
    Log,
}

impl Action {
    /// All actions, with their names in a scenario.
    pub(crate) const ALL: [(&'static str, Self); 5] = [
        ("deliver", Self::Deliver),
        ("drop", Self::Drop),
        ("duplicate", Self::Duplicate),
        ("hold", Self::Hold),
        ("release", Self::Release),
    ];

    fn text(self) -> &'static str {
        Self::ALL.into_iter().find(|(_, action)| *action == self).expect("every action has a name").0
    }
}

impl Links {
    /// Every link there is.
    pub const ALL: Self = Self { from: None, to: None, both_ways: false };

    /// Whether the link from one replica to another is in the set.
    #[must_use]
    pub fn contain(&self, from: NodeId, to: NodeId) -> bool {
        let fits =
            |from, to| self.from.is_none_or(|node| node == from) && self.to.is_none_or(|node| node == to);
        fits(from, to) || self.both_ways && fits(to, from)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::System(name) => write!(f, "system {name}"),
            Self::Log(log) => write!(f, "{log}"),
            Self::Start { nodes, options } => {
                write!(f, "start {nodes}")?;
                for (place, (option, value)) in options.iter().enumerate() {
                    write!(f, "{} {option} = {value}", if place == 0 { " with" } else { "," })?;
                }
                Ok(())
            }
            Self::Wait(time) => write!(f, "wait {}", written(*time)),
            Self::Tick(node, time) => write!(f, "tick {node} {}", written(*time)),
            Self::Timeout(node) => write!(f, "timeout {node}"),
            Self::Propose { node, key, value } => write!(f, "propose {node} {key} {value}"),
            Self::Read { node, key } => write!(f, "read {node} {key}"),
            Self::ChangeMessages { action, links, kind } => {
                write!(f, "{} {links}", action.text())?;
                kind.iter().try_for_each(|kind| write!(f, " {kind}"))
            }
            Self::Sync(node) => write!(f, "sync {node}"),
            Self::Crash { node, crash } => write!(f, "crash {node}{crash}"),
            Self::Restart { node, anyway } => {
                write!(f, "restart {node}{}", if *anyway { " anyway" } else { "" })
            }
            Self::Pause(node) => write!(f, "pause {node}"),
            Self::Resume(node) => write!(f, "resume {node}"),
            Self::Wipe(node) => write!(f, "wipe {node}"),
            Self::Partition(groups) => {
                let groups: Vec<String> = groups.iter().map(|group| list(group)).collect();
                write!(f, "partition {}", groups.join(" | "))
            }
            Self::Cut(links) => write!(f, "cut {links}"),
            Self::Mend(links) => write!(f, "mend {links}"),
            Self::Heal => f.write_str("heal"),
            Self::Settle => f.write_str("settle"),
            Self::Yield { node, to } => {
                write!(f, "yield {node}")?;
                to.iter().try_for_each(|to| write!(f, " {to}"))
            }
            Self::Byzantine { node, behaviour } => write!(f, "lie {node} {behaviour}"),
            Self::Expect(expectation) => write!(f, "expect {expectation}"),
            Self::Show(Shown::Node(node)) => write!(f, "show {node}"),
            Self::Show(Shown::Messages) => f.write_str("show messages"),
            Self::Show(Shown::Log) => f.write_str("show log"),
        }
    }
}

impl fmt::Display for GivenLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log {}:", self.node)?;
        self.terms.iter().try_for_each(|term| write!(f, " {term}"))?;
        write!(f, " in term {}", self.term)
    }
}

impl fmt::Display for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = |node: Option<NodeId>| node.map_or("*".to_owned(), |node| node.to_string());
        let arrow = if self.both_ways { "<->" } else { "->" };
        write!(f, "{} {arrow} {}", end(self.from), end(self.to))
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Idle => Ok(()),
            Self::Writing => f.write_str(" writing"),
            Self::Torn { bytes } => write!(f, " torn {bytes}"),
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Role(node, role) => write!(f, "{node} role {role}"),
            Self::Term(node, term) => write!(f, "{node} term {term}"),
            Self::Commit(node, index) => write!(f, "{node} commit {index}"),
            Self::Applied(node, index) => write!(f, "{node} applied {index}"),
            Self::Log(node, log) => write!(f, "{node} log {log}"),
            Self::Value(node, key, value) => write!(f, "{node} value {key} {value}"),
            Self::Lacks(node, key) => write!(f, "{node} lacks {key}"),
            Self::Answer(answered) => write!(f, "{answered}"),
            Self::Broken(law) => write!(f, "broken {law}"),
        }
    }
}

impl fmt::Display for Answered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Not => f.write_str("unanswered"),
            Self::Refused => f.write_str("refused"),
            Self::Written => f.write_str("written"),
            Self::Taken => f.write_str("taken"),
            Self::Found(value) => write!(f, "found {value}"),
            Self::Absent => f.write_str("absent"),
        }
    }
}

/// A time as text, in the largest unit that leaves no fraction.
fn written(time: Duration) -> String {
    qlab_input::written_duration(time - Duration::from_nanos(u64::from(time.subsec_nanos() % 1_000)))
}

fn list(nodes: &[NodeId]) -> String {
    let nodes: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    nodes.join(",")
}

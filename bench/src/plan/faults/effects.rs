//! What faults do, in the words that `--help`, `qlab list faults` and the reference show.

use qlab_system::Behaviour;

use super::kind::Kind;

/// The faults that do the same to different victims, or to a different degree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// Their names, and examples of their arguments.
    pub names: Vec<&'static str>,
    /// What they do, in Markdown. The first sentence is a summary.
    pub meaning: &'static str,
}

impl Effect {
    /// The first sentence of the meaning.
    pub fn summary(&self) -> &'static str {
        self.meaning.split_inclusive(". ").next().unwrap_or_default().trim_end()
    }
}

impl Kind {
    /// The effects of all faults that a schedule may name.
    pub fn effects() -> Vec<Effect> {
        let mut effects: Vec<Effect> = Vec::new();
        for (name, kind) in Self::NAMES {
            match effects.last_mut() {
                Some(last) if last.meaning == kind.meaning() => last.names.push(name),
                _ => effects.push(Effect { names: vec![name], meaning: kind.meaning() }),
            }
        }
        effects
    }

    const fn meaning(self) -> &'static str {
        match self {
            Self::Kill(_) => {
                "A replica's process is killed with SIGKILL, and started again with its journal. The fault is \
                 over when it serves."
            }
            Self::KillMajority => {
                "A majority of the replicas is killed. They are the leader and those after it, or without a \
                 leader the last ones."
            }
            Self::KillAll => "All replicas are killed. The kernel still writes what they gave it.",
            Self::PowerLoss => {
                "All replicas are killed, and each journal loses the commit whose sync has not finished. With \
                 `buffered`, it loses every commit since it last began or removed a segment."
            }
            Self::LoseSite(_) => {
                "The replicas at a site are killed, and its clients begin no operation. Without a duration, or \
                 with `forever`, the site is lost until the window ends. `lose-site:all` makes a row for each \
                 site."
            }
            Self::Pause(_) => {
                "A replica's process is stopped with SIGSTOP, and continued with SIGCONT when the fault ends."
            }
            Self::Partition(_) => {
                "A replica is cut off from the other replicas; clients reach all of them. `partition` strikes \
                 the leader."
            }
            Self::Cut(..) => {
                "The links between two ends lose everything. An end is a number, `leader`, `follower`, or \
                 `others`: all replicas but these two."
            }
            Self::CutOneWay(..) => "These links lose everything from the first end to the second.",
            Self::SlowDisk(..) => {
                "Every commit that a replica's journal begins takes longer, by default 50 ms and at most 5 s. \
                 An idle replica commits on its own thread while its disk is quick, so the first such commit \
                 can stop it. `slow-disk` strikes the leader, unless it names a replica."
            }
            Self::Transfer => {
                "The leader of `raft`, `multi-paxos` or a library is ordered to transfer leadership (Raft thesis §3.10). \
                 The fault ends when another replica leads, at its planned end at the latest. The transfer has \
                 failed unless the first election after it chooses another leader."
            }
            Self::Change(_) => {
                "The voters of `raft` change. A spare catches up and replaces a follower or the leader, or it \
                 is added, or a follower is removed. A follower that does not serve goes first. The fault is \
                 over when the change is complete, even after its planned end."
            }
            Self::Loss(_) => {
                "A share of the datagrams that any replica sends is lost at random, by default 5 %. That \
                 includes those to clients."
            }
            Self::Delay(_) => {
                "Datagrams that any replica sends take longer, by default 10 ms and at most 5 s. That includes \
                 those to clients."
            }
            Self::Overload(_) => {
                "A burst: an open loop offers a multiple of its rate, by default twice. The system has recovered \
                 when no backlog is left."
            }
            Self::Byzantine(_, Behaviour::Silent) => {
                "A Byzantine replica proposes nothing when it leads. Its votes are correct."
            }
            Self::Byzantine(_, Behaviour::Slow) => {
                "A Byzantine replica delays requests by almost the timeout after which a leader is replaced."
            }
            Self::Byzantine(_, Behaviour::Equivocating) => {
                "A Byzantine replica sends conflicting proposals when it leads. Half of the other replicas get \
                 one and the rest another, both valid. It votes for every proposal."
            }
            Self::Byzantine(_, Behaviour::Censoring) => {
                "A Byzantine replica ignores the first session from which it receives a request. It does so \
                 even if other replicas relay the requests."
            }
            Self::Byzantine(_, Behaviour::Forging) => {
                "A Byzantine replica forges signatures and proofs. Half of its signatures are invalid, and half \
                 of the requests that it passes on have a corrupted client proof."
            }
            Self::Crash { .. } | Self::Split | Self::Isolate { .. } => {
                panic!("an option causes this fault, and a schedule cannot name it")
            }
        }
    }
}

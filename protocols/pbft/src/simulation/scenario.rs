//! PBFT in scenarios.

use std::time::Duration;

use qlab_engine::kinds;
use qlab_engine::scenario::command::GivenLog;
use qlab_engine::scenario::protocol::{ReplicaState, ScenarioProtocol};
use qlab_kernel::{Index, NodeId, Term};
use qlab_keys::{Authentication, Digest};
use qlab_parts::Configuration;

use crate::byzantine::{Behaviour, Forger, behaviour_by_name};
use crate::message::{Message, PrePrepare, Proposal, ViewChange};
use crate::{Config, Pbft, Record};

const OPTIONS: &str = "authentication (macs, signatures), batching, checkpoint_entries, log_window, retained_log_bytes, view_timeout_ms";
/// Entries after the last checkpoint that are shown.
const SHOWN_ENTRIES: u64 = 32;

impl ScenarioProtocol for Pbft {
    kinds! {
        Message:
        Message::Relay(_) => "relay",
        Message::PrePrepare(_) => "pre-prepare",
        Message::Prepare { .. } => "prepare",
        Message::Commit { .. } => "commit",
        Message::Checkpoint { .. } => "checkpoint",
        Message::Stable(_) => "stable",
        Message::ViewChange(_) => "view-change",
        Message::NewView(_) => "new-view",
        Message::FetchVotes { .. } => "fetch-votes",
        Message::FetchBody { .. } => "fetch-body",
        Message::Body { .. } => "body",
        Message::FetchState { .. } => "fetch-state",
        Message::State { .. } => "state",
        Message::StateHashes { .. } => "state-hashes",
        Message::Status { .. } => "status",
        Message::Doubt { .. } => "doubt",
        Message::Vouch { .. } => "vouch",
        Message::Executed { .. } => "executed",
        Message::Certificate(_) => "certificate",
    }

    fn configuration() -> Config {
        Config {
            checkpoint_entries: 4,
            log_window: 8,
            window_entries: 2,
            batch_delay: Duration::ZERO,
            ..Config::new(super::keys(7))
        }
    }

    fn configure(config: &mut Config, option: &str, value: &str) -> Result<(), String> {
        let unknown = || format!("{option} = {value} is not an option of pbft; the options are {OPTIONS}");
        let number = || value.parse().map_err(|_| unknown());
        match (option, value) {
            ("authentication", "macs") => config.authentication = Authentication::Macs,
            ("authentication", "signatures") => config.authentication = Authentication::Signatures,
            ("batching", _) => config.batching = value.parse().map_err(|_| unknown())?,
            ("checkpoint_entries", _) => config.checkpoint_entries = number()?,
            ("log_window", _) => config.log_window = number()?,
            ("retained_log_bytes", _) => config.retained_log_bytes = number()?,
            ("view_timeout_ms", _) => config.view_timeout = Duration::from_millis(number()? as u64),
            _ => return Err(unknown()),
        }
        config.validate(4).map_err(|error| error.to_string())
    }

    fn records(_: &GivenLog) -> Result<Vec<Record>, String> {
        Err("a replica of pbft cannot start with a log, because its checkpoints must be signed by other replicas".to_owned())
    }

    fn state(&self) -> ReplicaState {
        let role = match (self.is_active(), self.is_primary()) {
            (false, _) => "changing",
            (true, true) => "primary",
            (true, false) => "backup",
        };
        ReplicaState { role, term: self.view(), commit: self.executed(), log: log(self) }
    }

    fn behaviour(name: &str, me: NodeId, nodes: usize, config: &Config) -> Option<Behaviour> {
        behaviour_by_name(name, Forger { me, nodes, config: config.clone() })
    }

    fn describe(message: &Message) -> String {
        let kind = Self::kind(message);
        match message {
            Message::Relay(request) => format!("{kind} of a request of client {}", request.client()),
            Message::PrePrepare(PrePrepare { view, seq, requests, .. }) => {
                format!("{kind} of {}: {} requests", place(*view, *seq), requests.len())
            }
            Message::Prepare { view, seq, .. } | Message::Commit { view, seq, .. } => {
                format!("{kind} of {}", place(*view, *seq))
            }
            Message::Checkpoint { seq, .. } => format!("{kind} at {seq}"),
            Message::Stable(stable) => format!("{kind} checkpoint at {}", stable.seq),
            Message::ViewChange(vote) => format!(
                "{kind} of {} to view {}: checkpoint at {}, prepared {}",
                vote.voter,
                vote.view,
                vote.stable.seq,
                prepared(vote)
            ),
            Message::NewView(new_view) => {
                let voters: Vec<String> = new_view.votes.iter().map(|(voter, _)| voter.to_string()).collect();
                format!("{kind} {} by votes of {}", new_view.view, voters.join(", "))
            }
            Message::FetchVotes { view } => format!("{kind} for view {view}"),
            Message::FetchBody { seq, .. } | Message::Body { seq, .. } => format!("{kind} of {seq}"),
            Message::FetchState { seq, have_bytes, hashes } => {
                let what = if *hashes { ", hashes" } else { "" };
                format!("{kind} at {seq} from byte {have_bytes}{what}")
            }
            Message::StateHashes { seq, offset, .. } => format!("{kind} at {seq} from byte {offset}"),
            Message::State { chunk, .. } => format!("{kind} at {} from byte {}", chunk.index, chunk.offset),
            Message::Status { view, active, stable, executed } => {
                let on_the_way = if *active { "" } else { "on the way to " };
                format!("{kind}: {on_the_way}view {view}, checkpoint at {stable}, executed up to {executed}")
            }
            Message::Doubt { .. } | Message::Vouch { .. } | Message::Certificate(_) => kind.to_owned(),
            Message::Executed { first, digests } => format!("{kind}: {} entries from {first}", digests.len()),
        }
    }
}

fn place(view: Term, seq: Index) -> String {
    format!("{seq} in view {view}")
}

fn prepared(vote: &ViewChange) -> String {
    let places: Vec<String> = vote.prepared().map(|(seq, it)| format!("{seq}@{}", it.view)).collect();
    if places.is_empty() { "nothing".to_owned() } else { places.join(", ") }
}

/// For each entry after the last checkpoint: `c` committed, `p1` prepared in view 1, `a` accepted, `.` nothing.
fn log(pbft: &Pbft) -> String {
    let base = pbft.stable().0;
    let text = |seq: u64| {
        let seq = Index(seq);
        let known: Option<Digest> = pbft.committed_at(seq);
        match (known, pbft.prepared_at(seq), pbft.accepted_at(seq)) {
            (Some(_), ..) => "c".to_owned(),
            (None, Some(Proposal { view, .. }), _) => format!("p{view}"),
            (None, None, Some(_)) => "a".to_owned(),
            (None, None, None) => ".".to_owned(),
        }
    };
    let mut texts: Vec<String> = (base + 1..=base + SHOWN_ENTRIES).map(text).collect();
    while texts.last().is_some_and(|text| text == ".") {
        texts.pop();
    }
    let replaced = (base > 0).then(|| format!("[1-{base}]"));
    replaced.into_iter().chain(texts).collect::<Vec<_>>().join(" ")
}

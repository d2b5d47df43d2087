//! Maelstrom's workloads without keys, for a program that speaks its protocol.
//!
//! The load generator only says when a read or a write is due. A workload's `Ledger` makes the request, and judges each answer as it
//! arrives. So no answer is kept, although a read may return a whole set. To add a workload, write a file like `echo.rs`, and list it below.
//!
//! Maelstrom reads once after the load. Here the check ends as soon as the sets are right, or the counters have stayed right for one of
//! `STABLE_TIMES`. So it misses an error that a node makes only later.

mod clients;

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::run::Outcome;
use qlab_products::maelstrom::internal::serve;
use qlab_report::Verdict;
use qlab_report::numbers::nanoseconds;
use serde_json::Value;

pub use self::clients::Clients;
use super::verdict::Judgement;
use super::{Check, Findings, LastReads, Replicas, Setting, Settling, Workload};
use crate::common::clock::wait;

/// Declares the modules, and lists the `KIND` of each.
macro_rules! kinds {
    ($($name:ident,)*) => {
        $(mod $name;)*
        static KINDS: &[&Kind] = &[$(&$name::KIND),*];
    };
}

kinds! {
    echo,
    unique_ids,
    g_set,
    broadcast,
    g_counter,
    pn_counter,
}

/// Time that nodes have to converge. Maelstrom waits 10 s, and its own examples send their state every 5 s.
const CONVERGENCE_TIME_MAX: Duration = Duration::from_secs(12);
/// Time for which they must stay so, if a late message can undo it: without faults, and with faults, after which nodes send much again.
const STABLE_TIMES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(5)];
/// Interval between comparisons.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(200);

/// One of the workloads.
#[derive(Debug)]
struct Kind {
    name: &'static str,
    /// What may follow the name and a colon. The first one is the default.
    variants: &'static [&'static str],
    /// The verdict on correct nodes. With [`Verdict::Converged`] they have a state, which the request `read` returns.
    verdict: Verdict,
    /// The ledger of a measurement.
    ledger: fn(&Program) -> Box<dyn Ledger>,
    /// A single node that only answers: the fields of its answer to a request. Its state begins as null.
    floor: fn(state: &mut Value, request: &Value) -> Value,
}

/// The requests of one measurement, and what their answers have shown. An error is a violation, as the rest of a sentence that begins with
/// the node which has answered.
trait Ledger: Send {
    /// The request that each node gets after `init`.
    fn greeting(&self) -> Option<Value> {
        None
    }

    /// The body of the next write. Writes are numbered from 0, and none is sent twice.
    fn write(&mut self, number: usize, sent_ns: u64) -> Value;

    /// A write was acknowledged with this body. One that is neither acknowledged nor refused may take effect at any time.
    fn acknowledged(&mut self, number: usize, call: Call, body: &Value) -> Result<(), String>;

    /// A node has said that a write has no effect.
    fn refused(&mut self, _number: usize) -> Result<(), String> {
        Ok(())
    }

    /// A read was answered with this body.
    fn read(&mut self, _call: Call, _body: &Value) -> Result<(), String> {
        Ok(())
    }

    /// A sentence on what is still wrong with the last read of each node; `None` if they have converged.
    fn difference(&self) -> Option<String> {
        None
    }

    /// Whether a message that arrives twice can make nodes wrong that were right.
    fn can_overshoot(&self) -> bool {
        false
    }

    /// For each acknowledged write whose way can be seen: when it was sent, and the last time at which it was not on all nodes.
    fn spread_ns(&self) -> Vec<(u64, u64)> {
        Vec::new()
    }
}

/// A request that was answered. The times count from the start of the nodes, and enclose its effect.
#[derive(Clone, Copy, Debug)]
struct Call {
    node: usize,
    sent_ns: u64,
    answered_ns: u64,
}

/// A workload and its variant, as a plan names them: `echo`, `broadcast:line`.
#[derive(Clone, Copy, Debug)]
pub struct Requests {
    kind: &'static Kind,
    variant: Option<&'static str>,
}

impl Requests {
    /// The names of all.
    pub fn names() -> impl Iterator<Item = &'static str> {
        KINDS.iter().map(|kind| kind.name)
    }

    /// `None` if no workload has this name. The error names its variants.
    pub fn find(text: &str) -> Result<Option<Self>, String> {
        let (name, variant) =
            text.split_once(':').map_or((text, None), |(name, variant)| (name, Some(variant)));
        let Some(kind) = KINDS.iter().find(|kind| kind.name == name) else { return Ok(None) };
        let known = |variant| {
            let advice = match kind.variants {
                [] => format!("write {name}"),
                variants => format!("choose one of {}", variants.join(", ")),
            };
            let found = kind.variants.iter().copied().find(|known| *known == variant);
            found.ok_or_else(|| format!("the workload {name} has no variant {variant:?}: {advice}"))
        };
        Ok(Some(Self { kind, variant: variant.map(known).transpose()? }))
    }

    /// Whether nodes have a state that can be read.
    pub fn has_reads(self) -> bool {
        self.kind.verdict == Verdict::Converged
    }

    /// Runs the node that only answers, until its input ends.
    pub fn serve_floor(self, input: &mut dyn Read, output: &mut dyn Write) -> io::Result<()> {
        let mut state = Value::Null;
        serve(input, output, &mut |request| (self.kind.floor)(&mut state, request))
    }

    fn variant(self) -> &'static str {
        self.variant.or(self.kind.variants.first().copied()).unwrap_or_default()
    }
}

impl PartialEq for Requests {
    fn eq(&self, other: &Self) -> bool {
        (self.kind.name, self.variant) == (other.kind.name, other.variant)
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.name)?;
        self.variant.map_or(Ok(()), |variant| write!(f, ":{variant}"))
    }
}

/// The workload.
#[derive(Clone, Debug)]
pub struct Program {
    /// Which one it is.
    pub requests: Requests,
    /// The names of the nodes.
    pub nodes: Vec<String>,
    /// Whether the cell has faults.
    pub has_faults: bool,
    /// Whether faults kill nodes. One that restarts may have to learn again what others had told it.
    pub has_restarts: bool,
}

impl Workload for Program {
    fn last_reads(&self) -> LastReads {
        if self.requests.has_reads() { LastReads::EveryNode } else { LastReads::Nothing }
    }

    fn check(&self, _: Setting) -> anyhow::Result<Box<dyn Check>> {
        let ledger = (self.requests.kind.ledger)(self);
        let stable_time =
            if ledger.can_overshoot() { STABLE_TIMES[usize::from(self.has_faults)] } else { Duration::ZERO };
        let clients = Arc::new(Clients::new(self, ledger));
        Ok(Box::new(Checked { program: self.clone(), clients, stable_time, drained_ns: None }))
    }
}

struct Checked {
    program: Program,
    clients: Arc<Clients>,
    stable_time: Duration,
    drained_ns: Option<u64>,
}

impl Checked {
    /// Reads all nodes until they have converged or have had their time. Returns the time that they took.
    fn converge(
        &self,
        replicas: &mut dyn Replicas,
        judgement: &mut Judgement,
    ) -> anyhow::Result<Option<u64>> {
        let drained_ns = self.drained_ns.unwrap_or_else(monotonic_ns);
        let (waited, mut equal_after) = (|| Duration::from_nanos(monotonic_ns() - drained_ns), None);
        while self.clients.violation().is_none() {
            let is_late = waited() > CONVERGENCE_TIME_MAX;
            let Some(reads) = replicas.read_all()? else {
                judgement.mark_incomplete("the nodes were not seen to be equal");
                break;
            };
            let unread =
                self.program.nodes.iter().zip(reads).find_map(|(node, read)| Some((node, read.err()?)));
            match (unread, self.clients.difference()) {
                (None, None) => {
                    let after = *equal_after.get_or_insert_with(waited);
                    if waited() >= after + self.stable_time {
                        return Ok(Some(after.as_nanos() as u64));
                    }
                }
                _ if !is_late => equal_after = None,
                (Some((node, failure)), _) => {
                    judgement
                        .mark_incomplete(&format!("node {node} has not answered its last read: {failure}"));
                    break;
                }
                (None, Some(how)) => {
                    judgement.violate(&format!("{CONVERGENCE_TIME_MAX:?} after the load, {how}"));
                    break;
                }
            }
            wait(COMPARISON_INTERVAL);
        }
        Ok(None)
    }
}

impl Check for Checked {
    fn clients(&self) -> Option<Arc<Clients>> {
        Some(self.clients.clone())
    }

    fn settle(&mut self, _: &mut dyn Replicas, drained_ns: u64) -> anyhow::Result<Settling> {
        self.drained_ns = Some(drained_ns);
        Ok(Settling::AskAfter(Duration::MAX))
    }

    fn finish(
        self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings> {
        let (requests, window) = (self.program.requests, outcome.recorder.window());
        let mut findings = Findings::from(Judgement::of(requests.kind.verdict, self.clients.answers()));
        let read_interval_ns = self.clients.read_interval_ns();
        if requests.has_reads() {
            findings.freshness.promise = Some("eventual".to_owned());
            findings.converged_after_ns = self.converge(replicas, &mut findings.judgement)?;
        }
        if let Some(how) = self.clients.violation() {
            findings.judgement.violate(&how);
        }
        if let Some(interval_ns) = read_interval_ns.filter(|_| findings.judgement.verdict.holds()) {
            findings.visible_ns = self.clients.visible_ns(window);
            findings.remark = findings.visible_ns.as_ref().filter(|_| self.program.nodes.len() > 1).map(|times| {
                let [median, longest, interval] =
                    [times.value_at_quantile(0.5), times.max(), interval_ns].map(|ns| nanoseconds(ns as f64));
                format!(
                    "a value was acknowledged and on all nodes after {median} at the median and {longest} at most. These are lower bounds: the load \
                     reads a node about every {interval}"
                )
            });
        }
        Ok(findings)
    }
}

#[cfg(test)]
mod testing {
    use qlab_loadgen::recorder::Recorder;
    use qlab_loadgen::window::Window;

    use super::*;

    /// The ledger of a workload for nodes `n0`, `n1`, …
    pub(super) fn ledger(name: &str, nodes: usize, has_restarts: bool) -> Box<dyn Ledger> {
        let requests = Requests::find(name).unwrap().unwrap();
        let nodes = (0..nodes).map(qlab_products::maelstrom::name).collect();
        (requests.kind.ledger)(&Program { requests, nodes, has_faults: has_restarts, has_restarts })
    }

    /// A call that takes 5 ns.
    pub(super) const fn call(node: usize, sent_ns: u64) -> Call {
        Call { node, sent_ns, answered_ns: sent_ns + 5 }
    }

    #[test]
    fn a_counter_that_is_right_for_a_moment_has_not_converged() {
        /// A node whose counter is right at the first read, and too high at the next.
        struct Overshooting(Arc<Clients>, i64);

        impl Replicas for Overshooting {
            fn statuses(&mut self) -> anyhow::Result<Vec<qlab_host::control::Status>> {
                Ok(Vec::new())
            }

            fn read_all(
                &mut self,
            ) -> anyhow::Result<Option<Vec<Result<(), qlab_products::client::Failure>>>> {
                self.0.enter_read(0, 0, &Ok(serde_json::json!({ "value": self.1 })));
                self.1 += 1;
                Ok(Some(vec![Ok(())]))
            }
        }

        let requests = Requests::find("g-counter").unwrap().unwrap();
        let program = Program { requests, nodes: vec!["n0".into()], has_faults: false, has_restarts: false };
        let check = program.check(Setting { generators: 1, is_one_host: true }).unwrap();
        let (mut node, recorder) =
            (Overshooting(check.clients().unwrap(), 0), Recorder::new(Window::NONE, 1));
        let judgement = check.finish(&mut Outcome::empty(recorder), &mut node).unwrap().judgement;
        assert_eq!(judgement.verdict, Verdict::Violated);
        assert!(judgement.explanation.contains("node n0 has returned 1"), "{}", judgement.explanation);
    }

    #[test]
    fn every_workload_passes_its_own_floor() {
        for kind in KINDS {
            let (mut ledger, mut state) = (ledger(kind.name, 1, false), Value::Null);
            for number in 0..100 {
                let (now_ns, read) = (20 * number as u64, serde_json::json!({ "type": "read" }));
                let answer = (kind.floor)(&mut state, &ledger.write(number, now_ns));
                assert_eq!(ledger.acknowledged(number, call(0, now_ns), &answer), Ok(()), "{}", kind.name);
                if kind.verdict == Verdict::Converged {
                    assert_ne!(ledger.difference(), None, "{}: the last read lacks a write", kind.name);
                    assert_eq!(ledger.read(call(0, now_ns + 10), &(kind.floor)(&mut state, &read)), Ok(()));
                }
                assert_eq!(ledger.difference(), None, "{}", kind.name);
            }
        }
    }
}

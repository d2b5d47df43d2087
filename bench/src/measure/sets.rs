//! The verdict on a grow-only set, by the sets that all replicas return after the load.
//!
//! It has converged if these are equal, have every element whose add was acknowledged, and have none that no client added. The reads during
//! the load are timed, but not judged: they may be stale.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use qlab_loadgen::history::{End, History, Kind};
use qlab_products::client::Failure;
use qlab_report::Verdict;
use serde_json::Value;

use super::verdict::Judgement;
use crate::cluster::Cluster;
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;

/// Time that replicas have to converge. Maelstrom's own example sends its set every 5 s.
const CONVERGENCE_TIME_MAX: Duration = Duration::from_secs(12);
/// Interval between comparisons.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until the replicas have converged, or have had their time.
pub fn judge(
    history: &History,
    cluster: &mut dyn Cluster,
    interrupt: &Interrupt,
) -> anyhow::Result<Judgement> {
    let adds = history.iter().filter(|it| it.kind == Kind::Put && it.end != End::Failed);
    let added: BTreeMap<u64, End> = adds.map(|add| (add.value, add.end)).collect();
    let (mut judgement, waited) = (Judgement::of(Verdict::Converged, added.len() as u64), Stopwatch::start());
    loop {
        cluster.expect_alive()?;
        let is_late = waited.elapsed() > CONVERGENCE_TIME_MAX;
        match compare(&added, cluster.sets(), |node| cluster.name(node)) {
            Ok(()) => {}
            Err(Flaw::Invented(how)) => judgement.violate(&how),
            Err(Flaw::Missing(how)) if is_late => {
                judgement.violate(&format!("{CONVERGENCE_TIME_MAX:?} after the load, {how}"))
            }
            Err(Flaw::Unread(why)) if is_late => judgement.mark_incomplete(&why),
            Err(_) if interrupt.is_requested() => {
                judgement.mark_incomplete("the nodes were not seen to be equal")
            }
            Err(_) => {
                wait(COMPARISON_INTERVAL);
                continue;
            }
        }
        return Ok(judgement);
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Flaw {
    /// A node has not returned its set.
    Unread(String),
    /// A node lacks an element, which may still arrive.
    Missing(String),
    /// A node has an element that no client has added.
    Invented(String),
}

fn compare(
    added: &BTreeMap<u64, End>,
    answers: Vec<Result<Vec<Value>, Failure>>,
    name: impl Fn(usize) -> String,
) -> Result<(), Flaw> {
    let mut sets: Vec<BTreeSet<u64>> = Vec::new();
    for (node, answer) in answers.into_iter().enumerate() {
        let node = name(node);
        let elements = answer
            .map_err(|failure| Flaw::Unread(format!("node {node} has not returned its set: {failure}")))?;
        let number = |element: &Value| {
            let known = element.as_u64().filter(|number| added.contains_key(number));
            known.ok_or_else(|| {
                Flaw::Invented(format!("node {node} has the element {element}, which no client has added"))
            })
        };
        sets.push(elements.iter().map(number).collect::<Result<_, _>>()?);
    }
    let is_due =
        |(element, end): &(&u64, &End)| **end == End::Ok || sets.iter().any(|set| set.contains(element));
    for (node, set) in sets.iter().enumerate() {
        let mut missing = added.iter().filter(is_due).filter(|(element, _)| !set.contains(element));
        if let Some((first, end)) = missing.next() {
            let why = if *end == End::Ok { "whose add was acknowledged" } else { "which another node has" };
            let count = 1 + missing.count();
            return Err(Flaw::Missing(format!(
                "node {} lacks {count} elements, such as {first}, {why}",
                name(node)
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use qlab_products::maelstrom::name;

    use super::*;

    #[test]
    fn all_nodes_must_have_the_acknowledged_elements_and_agree_on_the_others() {
        let added = BTreeMap::from([(1, End::Ok), (2, End::Unknown)]);
        let compared = |sets: [&[u64]; 2]| {
            compare(&added, sets.map(|set| Ok(set.iter().copied().map(Value::from).collect())).into(), name)
        };
        let missing = |how: &str| Err(Flaw::Missing(format!("node n1 lacks 1 elements, such as {how}")));
        assert_eq!((compared([&[1], &[1]]), compared([&[2, 1], &[1, 2]])), (Ok(()), Ok(())));
        assert_eq!(compared([&[1], &[]]), missing("1, whose add was acknowledged"));
        assert_eq!(compared([&[1, 2], &[1]]), missing("2, which another node has"));
        assert!(matches!(compared([&[1, 3], &[1, 3]]), Err(Flaw::Invented(_))));
        assert!(matches!(
            compare(&added, vec![Err(Failure::Busy(String::new()))], name),
            Err(Flaw::Unread(_))
        ));
    }
}

//! Laws of gossip: in the end, nodes know which nodes run, and nodes with equal digests hold equal entries and objects.
//!
//! S3 (known versions never decrease) and S4 (limits) are assertions in every node. C1, C3, C4 and C5 (properties of single
//! objects) are property tests in the crates `qlab-gossip` and `qlab-studies`. In a simulation, their violation leads to
//! objects that differ (C2).

use qlab_engine::laws::{Verdict, Violation, broken};
use qlab_kernel::NodeId;

use crate::delta::Entry;
use crate::member_state::{Health, Incarnation};
use crate::{Actor, Node};

const INCARNATION: &str = "S1 only a node itself raises its incarnation";
const OBJECTS: &str = "C2 nodes with the same knowledge hold the same objects";
const ENTRIES: &str = "C6 nodes with the same knowledge hold the same entries";

/// All laws of gossip.
#[derive(Debug)]
pub struct GossipLaws {
    /// The highest incarnation that each node ever had.
    incarnations: Vec<Incarnation>,
}

impl GossipLaws {
    pub(crate) fn of(nodes: usize) -> Self {
        Self { incarnations: vec![Incarnation::FIRST; nodes] }
    }

    /// Checks a node after a burst.
    pub(crate) fn check_incarnations(&mut self, node: NodeId, core: &Node) -> Verdict {
        let membership = core.membership();
        let highest = &mut self.incarnations[usize::from(node.0)];
        *highest = membership.incarnation().max(*highest);
        for (other, highest) in (0..).map(NodeId).zip(&self.incarnations) {
            let incarnation = membership.state(other).incarnation;
            if incarnation > *highest {
                broken(
                    INCARNATION,
                    format!("{node} has {incarnation:?} for {other}, whose highest one is {highest:?}"),
                )?;
            }
        }
        Ok(())
    }

    /// Why the running nodes have not converged yet; `None` if they have.
    pub(crate) fn compare(&self, replicas: &[(NodeId, &Node)]) -> Result<Option<String>, Violation> {
        let [(first, reference), others @ ..] = replicas else { return Ok(None) };
        for (node, other) in others {
            if summaries(other) != summaries(reference) {
                return Ok(Some(format!("the digests of {first} and {node} differ")));
            }
            if entries(other) != entries(reference) {
                let what = format!("{first} and {node} have equal digests, but different entries");
                broken(ENTRIES, what)?;
            }
            if objects(other) != objects(reference) {
                let what = format!("{first} and {node} have equal digests, but different objects");
                broken(OBJECTS, what)?;
            }
        }
        Ok(self.wrong_health(replicas))
    }

    /// Finds a running node that is not considered alive, or a stopped one that is not considered dead.
    fn wrong_health(&self, replicas: &[(NodeId, &Node)]) -> Option<String> {
        for (node, core) in replicas {
            for other in (0..self.incarnations.len()).map(|other| NodeId(other as u16)) {
                let runs = replicas.iter().any(|(running, _)| *running == other);
                let expected = if runs { Health::Alive } else { Health::Dead };
                let state = core.membership().state(other);
                if state.health != expected {
                    return Some(format!("{node} has {state:?} for {other}, which is {expected:?}"));
                }
            }
        }
        None
    }
}

fn summaries(core: &Node) -> Vec<crate::digest::Summary> {
    core.store().digest(Actor::MIN, usize::MAX).summaries
}

fn entries(core: &Node) -> Vec<(Actor, &Entry)> {
    core.store().entries().collect()
}

fn objects(core: &Node) -> Vec<u8> {
    let mut bytes = Vec::new();
    core.encode_objects(&mut bytes);
    bytes
}

//! A Byzantine replica: a process like any other, with its own keys, journal and connections, around the correct core of PBFT.
//!
//! It is correct until an order names a [`Behaviour`]. From then on its inputs and outputs are changed. It cannot sign for other
//! replicas, and it cannot forge the requests of clients. Only cells with such faults start it, by the verb `byzantine-replica`.
//! A process started as `replica` never becomes Byzantine.
//!
//! | module | holds |
//! |---|---|
//! | `behaviours` | the behaviour of each kind |

mod behaviours;

use std::path::Path;
use std::sync::{Arc, Mutex};

use qlab_byzantine::pbft::Forger;
use qlab_kernel::{Effects, Input, NodeId, Time};
use qlab_node::{Tamper, process};
use qlab_pbft::{Message, Pbft};
use rand::SeedableRng;
use rand_pcg::Pcg32;

use self::behaviours::ActiveBehaviour;

/// Prefix of the lines on standard input that control the behaviour. The name of a behaviour follows, or nothing to end it.
const ORDER: &str = "lie ";

/// A kind of Byzantine behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// As primary, it proposes nothing and begins no view; its votes are correct.
    Silent,
    /// It delays every request by the view timeout minus one status interval.
    Slow,
    /// As primary, it sends one proposal to half of the other replicas and another to the rest, both with valid signatures. It votes for
    /// every proposal.
    Equivocating,
    /// It ignores the first session from which it receives a request, even if other replicas relay the requests.
    Censoring,
    /// Half of its signatures are invalid, and half of the requests that it passes on have a corrupted client proof.
    Forging,
}

impl Behaviour {
    /// Every kind.
    pub const ALL: [Self; 5] = [Self::Silent, Self::Slow, Self::Equivocating, Self::Censoring, Self::Forging];

    /// The name in orders.
    pub fn name(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::Slow => "slow",
            Self::Equivocating => "equivocating",
            Self::Censoring => "censoring",
            Self::Forging => "forging",
        }
    }
}

/// The line that starts a behaviour, or ends it.
pub fn order(behaviour: Option<Behaviour>) -> String {
    format!("{ORDER}{}", behaviour.map_or("", Behaviour::name))
}

/// Runs the replica that `config` describes like [`process::run`], and makes it Byzantine on order.
pub fn run(config: &Path) -> anyhow::Result<()> {
    let ordered = OrderedBehaviour::default();
    let orders = ordered.clone();
    let replica = |config: &qlab_node::config::Config| {
        let (me, nodes) = (NodeId(config.node), config.replicas.len());
        let forger = Forger { me, nodes, config: process::options::<Pbft>(config)? };
        Ok(ByzantineReplica { ordered, forger, behaviour: None, chance: Pcg32::seed_from_u64(config.seed) })
    };
    process::run_byzantine(config, replica, move |line| orders.take(line))
}

/// The behaviour that was ordered last.
#[derive(Clone, Debug, Default)]
struct OrderedBehaviour(Arc<Mutex<Option<Behaviour>>>);

impl OrderedBehaviour {
    /// Takes a line if it is an order, which holds from now on. Returns whether it was one.
    fn take(&self, line: &str) -> bool {
        let Some(name) = line.strip_prefix(ORDER) else { return false };
        *self.0.lock().expect(LOCK_IS_VALID) =
            Behaviour::ALL.into_iter().find(|behaviour| behaviour.name() == name);
        true
    }

    fn now(&self) -> Option<Behaviour> {
        *self.0.lock().expect(LOCK_IS_VALID)
    }
}

const LOCK_IS_VALID: &str = "no thread panics while it holds the lock";

/// Changes the inputs and outputs of a correct replica.
struct ByzantineReplica {
    ordered: OrderedBehaviour,
    forger: Forger,
    behaviour: Option<(Behaviour, Box<dyn ActiveBehaviour>)>,
    chance: Pcg32,
}

impl Tamper<Pbft> for ByzantineReplica {
    fn hear(&mut self, now: Time, inputs: &mut Vec<Input<Message>>) {
        let (ordered, mut released) = (self.ordered.now(), Vec::new());
        if ordered != self.behaviour.as_ref().map(|(behaviour, _)| *behaviour) {
            // Delivers the inputs that the last behaviour has held back.
            released.extend(
                self.behaviour.take().into_iter().flat_map(|(_, mut before)| before.release(Time(u64::MAX))),
            );
            self.behaviour = ordered.map(|behaviour| (behaviour, behaviours::begin(behaviour, &self.forger)));
        }
        if let Some((_, behaviour)) = &mut self.behaviour {
            *inputs = std::mem::take(inputs)
                .into_iter()
                .filter_map(|input| behaviour.receive(now, input))
                .collect();
            released.extend(behaviour.release(now));
        }
        inputs.append(&mut released);
    }

    fn speak(&mut self, now: Time, effects: &mut Effects<Pbft>) {
        if let Some((_, behaviour)) = &mut self.behaviour {
            behaviour.rewrite(now, effects, &mut self.chance);
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.behaviour.as_ref().and_then(|(_, behaviour)| behaviour.next_release())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_orders_change_the_behaviour() {
        let ordered = OrderedBehaviour::default();
        for behaviour in Behaviour::ALL {
            assert!(ordered.take(&order(Some(behaviour))));
            assert_eq!(ordered.now(), Some(behaviour));
        }
        assert!(!ordered.take("\"status\""));
        assert_eq!(ordered.now(), Some(Behaviour::Forging), "other lines change nothing");
        assert!(ordered.take(&order(None)));
        assert_eq!(ordered.now(), None);
    }
}

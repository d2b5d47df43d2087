//! A Byzantine replica: a process like any other, with its own keys, journal and connections, around a correct core.
//!
//! It is correct until an order names a [`Behaviour`]. From then on its inputs and outputs are changed. It cannot sign for other
//! replicas, and it cannot forge the requests of clients. Only cells with such faults start it, by the verb `byzantine-replica`.
//! A process started as `replica` never becomes Byzantine.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use qlab_host::Tamper;
use qlab_kernel::{Effects, Input, Seat, Time};
use qlab_system::{Behaviour, Byzantine, System};
use rand::SeedableRng;
use rand_pcg::Pcg32;
use strum::IntoEnumIterator;

/// Prefix of the lines on standard input that control the behaviour. The name of a behaviour follows, or nothing to end it.
const ORDER: &str = "lie ";

/// The line that starts a behaviour, or ends it.
#[must_use]
pub fn order(behaviour: Option<Behaviour>) -> String {
    format!("{ORDER}{}", behaviour.map_or("", Behaviour::name))
}

/// The behaviour that was ordered last.
#[derive(Clone, Debug, Default)]
pub(crate) struct OrderedBehaviour(Arc<Mutex<Option<Behaviour>>>);

impl OrderedBehaviour {
    /// Takes a line if it is an order, which holds from now on. Returns whether it was one.
    pub(crate) fn take(&self, line: &str) -> bool {
        let Some(name) = line.strip_prefix(ORDER) else { return false };
        *self.0.lock().expect(LOCK_IS_VALID) = Behaviour::iter().find(|behaviour| behaviour.name() == name);
        true
    }

    fn now(&self) -> Option<Behaviour> {
        *self.0.lock().expect(LOCK_IS_VALID)
    }
}

const LOCK_IS_VALID: &str = "no thread panics while it holds the lock";

/// Changes the inputs and outputs of a correct replica.
pub(crate) struct ByzantineReplica<S: System> {
    ordered: OrderedBehaviour,
    seat: Seat,
    config: S::Config,
    behaviour: Option<(Behaviour, Box<dyn Byzantine<S>>)>,
    /// Inputs that the behaviour delays, each with the time when it is due.
    held: VecDeque<(Time, Input<S::Message>)>,
    chance: Pcg32,
}

impl<S: System> ByzantineReplica<S> {
    pub(crate) fn new(ordered: OrderedBehaviour, seat: Seat, config: S::Config) -> Self {
        let chance = Pcg32::seed_from_u64(seat.seed);
        Self { ordered, seat, config, behaviour: None, held: VecDeque::new(), chance }
    }
}

impl<S: System> Tamper<S> for ByzantineReplica<S> {
    fn hear(&mut self, now: Time, inputs: &mut Vec<Input<S::Message>>) {
        let (ordered, arrived) = (self.ordered.now(), std::mem::take(inputs));
        if ordered != self.behaviour.as_ref().map(|(kind, _)| *kind) {
            inputs.extend(self.held.drain(..).map(|(_, input)| input));
            self.behaviour =
                ordered.and_then(|kind| Some((kind, S::misbehave(kind, self.seat, &self.config)?)));
        }
        let Some((_, behaviour)) = &mut self.behaviour else { return inputs.extend(arrived) };
        for input in arrived {
            match behaviour.delay(&input) {
                delay if delay.is_zero() => inputs.extend(behaviour.receive(input)),
                delay => self.held.push_back((now + delay, input)),
            }
        }
        while let Some((_, input)) = self.held.pop_front_if(|(due, _)| *due <= now) {
            inputs.extend(behaviour.receive(input));
        }
    }

    fn speak(&mut self, now: Time, effects: &mut Effects<S>) {
        if let Some((_, behaviour)) = &mut self.behaviour {
            behaviour.rewrite(now, effects, &mut self.chance);
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.held.front().map(|(due, _)| *due)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use qlab_kernel::{Batch, NodeId, NodeSet, Request, Sequence, SessionId, Ticket};
    use qlab_pbft::{Config, Pbft};

    use super::*;

    #[test]
    fn delayed_inputs_arrive_in_order_when_they_are_due_or_when_the_behaviour_ends() {
        let ordered = OrderedBehaviour::default();
        let seat = Seat { me: NodeId(0), members: NodeSet::first(4), seed: 1 };
        let mut replica = ByzantineReplica::<Pbft>::new(ordered.clone(), seat, Config::default());
        let mut hear = |ms: u64, tickets: &[u64]| {
            let request = Request::Write(Batch::of(SessionId::owned(0, 1), Sequence(1), &[b"x"]));
            let input = |ticket: &u64| Input::Request {
                ticket: Ticket(*ticket),
                request: request.clone(),
                proof: Bytes::new(),
            };
            let mut inputs = tickets.iter().map(input).collect();
            replica.hear(Time(ms * 1_000_000), &mut inputs);
            let ticket = |input| if let Input::Request { ticket, .. } = input { ticket.0 } else { 0 };
            (
                inputs.into_iter().map(ticket).collect::<Vec<_>>(),
                replica.deadline().map(|due| due.0 / 1_000_000),
            )
        };
        ordered.take(&order(Some(Behaviour::Slow)));
        assert_eq!(hear(0, &[1]), (vec![], Some(400)));
        assert_eq!(hear(399, &[2]), (vec![], Some(400)));
        assert_eq!(hear(400, &[]), (vec![1], Some(799)));
        ordered.take(&order(None));
        assert_eq!(hear(401, &[3]), (vec![2, 3], None));
    }

    #[test]
    fn only_orders_change_the_behaviour() {
        let ordered = OrderedBehaviour::default();
        for behaviour in Behaviour::iter() {
            assert!(ordered.take(&order(Some(behaviour))));
            assert_eq!(ordered.now(), Some(behaviour));
        }
        assert!(!ordered.take("\"status\""));
        assert_eq!(ordered.now(), Some(Behaviour::Forging), "other lines change nothing");
        assert!(ordered.take(&order(None)));
        assert_eq!(ordered.now(), None);
    }
}

//! The coordinator's decisions: which turn runs, and which of its steps have passed. It has no I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::{Answer, Arrival, Passed, State, Step};

/// A running turn is broken off if none of its parties has sent anything for so long, which means that their hosts are lost.
/// It is longer than the wait for replicas to rest.
const SILENCE_NS_MAX: u64 = 45_000_000_000;
/// A party that asks for a step so long after it has passed is late.
const LATE_NS_MIN: u64 = 10_000_000;
/// The turns that are kept, so that a party whose answer was lost gets it again.
const TURNS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Queue {
    turns: BTreeMap<u64, Turn>,
    running: Option<u64>,
}

#[derive(Default)]
struct Turn {
    passed: Vec<Passed>,
    /// The parties at the next step.
    waiting: BTreeMap<usize, (SocketAddr, Arrival)>,
    is_over: bool,
    heard_ns: u64,
}

impl Queue {
    /// Returns the answers to send.
    pub(super) fn arrive(
        &mut self,
        arrival: Arrival,
        from: SocketAddr,
        now_ns: u64,
    ) -> Vec<(SocketAddr, Answer)> {
        let (ticket, number) = (arrival.ticket, arrival.number);
        let answer = |state| (from, Answer { ticket, number, state });
        let turn = self.turns.entry(ticket.turn).or_default();
        turn.heard_ns = now_ns;
        if let Some(passed) = turn.passed.get(number) {
            let is_late = now_ns > passed.at_ns + LATE_NS_MIN;
            return vec![answer(State::Passed(Passed { is_late, ..*passed }))];
        }
        if turn.is_over {
            return vec![answer(State::Broken)];
        }
        let (mut answers, is_leaving) = (Vec::new(), arrival.step.is_none());
        turn.waiting.insert(ticket.party, (from, arrival));
        if is_leaving {
            turn.break_off(&mut answers);
        }
        self.advance(now_ns, &mut answers);
        if self.turns[&ticket.turn].waiting.contains_key(&ticket.party) {
            answers.push(answer(State::Waiting));
        }
        if self.turns.len() > TURNS_MAX {
            self.turns.extract_if(.., |_, turn| turn.is_over).next();
        }
        answers
    }

    fn advance(&mut self, now_ns: u64, answers: &mut Vec<(SocketAddr, Answer)>) {
        if let Some(turn) = self.running.and_then(|number| self.turns.get_mut(&number)) {
            if turn.is_complete() {
                turn.pass(now_ns, answers);
            } else if now_ns > turn.heard_ns + SILENCE_NS_MAX {
                turn.break_off(answers);
            }
            if !turn.is_over {
                return;
            }
        }
        self.running = None;
        if let Some((number, turn)) = self.turns.iter_mut().find(|(_, turn)| turn.is_complete()) {
            turn.pass(now_ns, answers);
            self.running = Some(*number);
        }
    }
}

impl Turn {
    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.waiting.values().filter_map(|(_, arrival)| arrival.step.as_ref())
    }

    /// Whether all parties of its next step wait.
    fn is_complete(&self) -> bool {
        let Some(((_, arrival), step)) = self.waiting.values().zip(self.steps()).next() else { return false };
        self.waiting.len() == arrival.ticket.parties(step)
    }

    fn pass(&mut self, now_ns: u64, answers: &mut Vec<(SocketAddr, Answer)>) {
        let passed = Passed::of(self.steps(), now_ns);
        let is_last = self.steps().any(|step| matches!(step, Step::End));
        self.is_over = is_last;
        self.passed.push(passed);
        self.answer_all(State::Passed(passed), answers);
    }

    fn break_off(&mut self, answers: &mut Vec<(SocketAddr, Answer)>) {
        self.is_over = true;
        self.answer_all(State::Broken, answers);
    }

    fn answer_all(&mut self, state: State, answers: &mut Vec<(SocketAddr, Answer)>) {
        for (to, Arrival { ticket, number, .. }) in std::mem::take(&mut self.waiting).into_values() {
            answers.push((to, Answer { ticket, number, state }));
        }
    }
}

#[cfg(test)]
mod tests {
    use qlab_host::control::ContentStatus;

    use super::super::{Coordinator, Ticket};
    use super::*;

    const PASSED: State = State::Passed(Passed { at_ns: 0, are_equal: false, is_late: false });

    /// The turn, the party and the state of each answer. A turn has two hosts of replicas.
    fn arrive(
        queue: &mut Queue,
        (turn, party, number): (u64, usize, usize),
        step: Option<Step>,
        now_ns: u64,
    ) -> Vec<(u64, usize, State)> {
        let coordinator = Coordinator { address: ([127, 0, 0, 1], 1).into(), secret: 0 };
        let ticket = Ticket { coordinator, turn, party, replica_hosts: 2, generators: 0 };
        let answers = queue.arrive(Arrival { ticket, number, step }, coordinator.address, now_ns);
        answers.iter().map(|(_, it)| (it.ticket.turn, it.ticket.party, it.state)).collect()
    }

    /// Turn 5 runs, and all parties of the turns 6 and 7 wait.
    fn busy() -> Queue {
        let mut queue = Queue::default();
        assert_eq!(arrive(&mut queue, (5, 0, 0), Some(Step::Begin), 0), [(5, 0, State::Waiting)]);
        assert_eq!(arrive(&mut queue, (5, 1, 0), Some(Step::Begin), 0), [(5, 0, PASSED), (5, 1, PASSED)]);
        for (turn, party) in [(7, 0), (7, 1), (6, 0), (6, 1), (4, 0), (4, 0)] {
            let answers = arrive(&mut queue, (turn, party, 0), Some(Step::Begin), 0);
            assert_eq!(answers, [(turn, party, State::Waiting)]);
        }
        queue
    }

    #[test]
    fn the_next_turn_begins_when_all_parties_have_ended_the_one_before() {
        let mut queue = busy();
        assert_eq!(arrive(&mut queue, (5, 0, 1), Some(Step::End), 0), [(5, 0, State::Waiting)]);
        let answers = arrive(&mut queue, (5, 1, 1), Some(Step::End), 0);
        assert_eq!(answers, [(5, 0, PASSED), (5, 1, PASSED), (6, 0, PASSED), (6, 1, PASSED)]);
    }

    #[test]
    fn a_party_that_leaves_breaks_off_only_a_step_that_has_not_passed() {
        let mut queue = busy();
        assert_eq!(arrive(&mut queue, (5, 0, 0), None, 9), [(5, 0, PASSED)]);
        let answers = arrive(&mut queue, (5, 0, 1), None, 0);
        assert_eq!(answers, [(5, 0, State::Broken), (6, 0, PASSED), (6, 1, PASSED)]);
        assert_eq!(arrive(&mut queue, (5, 1, 1), Some(Step::Resumed), 0), [(5, 1, State::Broken)]);
    }

    #[test]
    fn a_party_whose_answer_was_lost_learns_that_it_is_late() {
        let state = arrive(&mut busy(), (5, 0, 0), Some(Step::Begin), LATE_NS_MIN + 1)[0].2;
        assert_eq!(state, State::Passed(Passed { at_ns: 0, are_equal: false, is_late: true }));
    }

    #[test]
    fn a_turn_whose_hosts_are_lost_does_not_block_the_others() {
        let mut queue = busy();
        let mut ask = |now_ns| arrive(&mut queue, (6, 0, 0), Some(Step::Begin), now_ns)[0].2;
        assert_eq!(ask(SILENCE_NS_MAX), State::Waiting);
        assert!(matches!(ask(SILENCE_NS_MAX + 1), State::Passed(_)));
    }

    #[test]
    fn contents_are_compared_across_the_hosts() {
        let mut queue = busy();
        let compared =
            |hash| Some(Step::Compared(vec![ContentStatus { ranges: vec![(0, hash)], in_transit: 0 }]));
        for (number, hash, are_equal) in [(1, 8, false), (2, 7, true)] {
            arrive(&mut queue, (5, 0, number), compared(7), 0);
            let state = arrive(&mut queue, (5, 1, number), compared(hash), 0)[0].2;
            assert_eq!(state, State::Passed(Passed { at_ns: 0, are_equal, is_late: false }));
        }
    }
}

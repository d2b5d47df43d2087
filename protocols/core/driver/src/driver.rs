//! Runs the core of a replica burst by burst, and holds back the outputs that wait for the journal.
//!
//! ```text
//! begin   set the wall clock; report durable records to the core, and release the messages that waited for them
//! step    pass one input to the core
//! end     flush once; then take the outputs: records, messages, commits, replies, refusals, events
//! ```

use std::collections::VecDeque;
use std::vec::Drain;

use qlab_kernel::eventual::Holding;
use qlab_kernel::knob::Knob;
use qlab_kernel::path::Path;
use qlab_kernel::{
    Batch, Commit, Effects, Event, Input, Lsn, Outgoing, Protocol, Refused, Reply, Seat, SessionId, Time,
    WallTime,
};

/// Messages that wait for the journal. Those of further bursts are lost, as on a full link. Otherwise they would pile up behind a stalled
/// disk. A burst is kept whole: if it were cut, each copy of a large broadcast would miss the same peers, however fast the disk is.
const WAITING_MESSAGES_MAX: Knob = Knob { usual: 1 << 16, tiny: 32 };
/// The same for replies.
const WAITING_REPLIES_MAX: Knob = Knob { usual: 1 << 18, tiny: 4 };

/// The core, which is the protocol's part of a replica, and its outputs.
#[derive(Clone, Debug)]
pub struct Driver<P: Protocol> {
    core: P,
    effects: Effects<P>,
    /// The last record that was reported to the core as durable.
    durable: Lsn,
    /// Messages that wait for a record to become durable.
    gated: VecDeque<Outgoing<P::Message>>,
    /// Messages that may be sent now.
    ready: Vec<Outgoing<P::Message>>,
    /// Replies, including those that wait for a record to become durable.
    replies: Vec<Reply>,
}

impl<P: Protocol> Driver<P> {
    /// Starts a replica from `records`, the durable ones in order. `durable` is the last record that its journal has ever held.
    pub fn recover(
        seat: Seat,
        config: &P::Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, P::Record)>,
        durable: Lsn,
    ) -> Self {
        let mut effects = Effects::new(durable);
        let core = P::recover(seat, config, now, records, &mut effects);
        let mut driver =
            Self { core, effects, durable, gated: VecDeque::new(), ready: Vec::new(), replies: Vec::new() };
        driver.separate_messages();
        driver
    }

    /// Runs a whole burst, with a timeout if one is due.
    pub fn burst(
        &mut self,
        now: Time,
        wall: WallTime,
        durable: Lsn,
        inputs: impl IntoIterator<Item = Input<P::Message>>,
    ) {
        self.begin(now, wall, durable);
        inputs.into_iter().for_each(|input| self.step(now, input));
        self.ring(now);
        self.end(now, |_| {});
    }

    /// Begins a burst. The journal is durable up to `durable`. Of the last burst's outputs, only messages and replies are kept.
    pub fn begin(&mut self, now: Time, wall: WallTime, durable: Lsn) {
        self.effects.clear();
        self.core.set_wall_clock(wall);
        if durable > self.durable {
            self.durable = durable;
            while let Some(outgoing) = self.gated.pop_front_if(|outgoing| outgoing.after <= durable) {
                self.ready.push(outgoing);
            }
            self.core.step(now, Input::Durable(durable), &mut self.effects);
        }
    }

    /// Passes one input to the core.
    pub fn step(&mut self, now: Time, input: Input<P::Message>) {
        self.core.step(now, input, &mut self.effects);
    }

    /// Passes a timeout to the core if its deadline has passed.
    pub fn ring(&mut self, now: Time) {
        if self.core.deadline().is_some_and(|deadline| deadline <= now) {
            self.core.step(now, Input::Timeout, &mut self.effects);
        }
    }

    /// Ends a burst. `tamper` may change the core's outputs, which makes the replica Byzantine.
    pub fn end(&mut self, now: Time, tamper: impl FnOnce(&mut Effects<P>)) {
        self.core.flush(now, &mut self.effects);
        self.core.check();
        tamper(&mut self.effects);
        self.separate_messages();
    }

    /// Separates the messages that may be sent now from those that wait.
    fn separate_messages(&mut self) {
        let has_room = self.gated.len() < WAITING_MESSAGES_MAX.get();
        for outgoing in self.effects.take_sends() {
            if outgoing.after <= self.durable {
                self.ready.push(outgoing);
            } else if has_room {
                self.gated.push_back(outgoing);
            }
        }
        let has_room = self.replies.len() < WAITING_REPLIES_MAX.get();
        self.replies
            .extend(self.effects.take_replies().filter(|reply| has_room || reply.after <= self.durable));
    }

    /// The core.
    pub const fn core(&self) -> &P {
        &self.core
    }

    /// The core, for calls that only its own protocol has, beside [`Input`]s.
    pub const fn core_mut(&mut self) -> &mut P {
        &mut self.core
    }

    /// Tells the core what became of its messages: see [`Effects::set_paths`].
    pub fn set_paths(&mut self, paths: &[Path]) {
        self.effects.set_paths(paths);
    }

    /// Tells the core whose connections are full: see [`Effects::is_backed_up`].
    pub fn set_backed_up(&mut self, sessions: Vec<SessionId>) {
        self.effects.set_backed_up(sessions);
    }

    /// The last record that was reported to the core as durable.
    pub const fn durable(&self) -> Lsn {
        self.durable
    }

    /// The records of this burst with their numbers, for the journal.
    pub fn records(&self) -> impl ExactSizeIterator<Item = (Lsn, &P::Record)> {
        self.effects.records()
    }

    /// The last record that must become durable without delay: see [`Effects::awaited`].
    pub const fn awaited(&self) -> Lsn {
        self.effects.awaited()
    }

    /// The last record.
    pub const fn last(&self) -> Lsn {
        self.effects.last()
    }

    /// The first record that the journal must keep: see [`Effects::needed_from`].
    pub const fn needed_from(&self) -> Lsn {
        self.effects.needed_from()
    }

    /// Messages that may be sent now, in order.
    pub fn take_sends(&mut self) -> Drain<'_, Outgoing<P::Message>> {
        self.ready.drain(..)
    }

    /// Messages that wait for the journal, in order.
    pub fn waiting(&self) -> impl Iterator<Item = &Outgoing<P::Message>> {
        self.gated.iter()
    }

    /// Work for the state machine, in order.
    pub fn take_commits(&mut self) -> Drain<'_, Commit> {
        self.effects.take_commits()
    }

    /// Replies that may be sent now. A reply that did not have to wait overtakes those that do.
    pub fn take_replies(&mut self) -> impl Iterator<Item = Reply> {
        let durable = self.durable;
        self.replies.extract_if(.., move |reply| reply.after <= durable)
    }

    /// Refused requests.
    pub fn take_refusals(&mut self) -> Drain<'_, Refused> {
        self.effects.take_refusals()
    }

    /// Events for observers.
    pub fn take_events(&mut self) -> Drain<'_, Event> {
        self.effects.take_events()
    }

    /// The commands that have entered an entry in this burst, for observers.
    pub fn batched(&self) -> &[Batch] {
        self.effects.batched()
    }

    /// The versions that an eventually consistent replica has stored, for observers.
    pub fn take_holdings(&mut self) -> impl Iterator<Item = Holding> {
        self.effects.take_holdings()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::{Lane, Message, NodeId, NodeSet, Reader, Sink, Wire, WireError};

    /// Persists every message and sends it back, odd ones early.
    struct Relay;

    #[derive(Clone, Debug)]
    struct Number(u64);

    impl Wire for Number {
        fn encode(&self, sink: &mut impl Sink) {
            self.0.encode(sink);
        }

        fn decode(reader: &mut Reader) -> Result<Self, WireError> {
            reader.u64().map(Self)
        }
    }

    impl Message for Number {
        fn lane(&self) -> Lane {
            Lane::Control
        }
    }

    impl Protocol for Relay {
        const NAME: &'static str = "relay";
        type Config = ();
        type Message = Number;
        type Record = Number;

        fn recover(
            _: Seat,
            (): &(),
            _: Time,
            _: impl Iterator<Item = (Lsn, Number)>,
            _: &mut Effects<Self>,
        ) -> Self {
            Self
        }

        fn step(&mut self, _: Time, input: Input<Number>, effects: &mut Effects<Self>) {
            if let Input::Message { from, message } = input {
                effects.persist(message.clone());
                if message.0 % 2 == 1 {
                    effects.send_early(from, message)
                } else {
                    effects.send(from, message)
                }
            }
        }

        fn flush(&mut self, _: Time, _: &mut Effects<Self>) {}

        fn deadline(&self) -> Option<Time> {
            None
        }

        fn check(&self) {}
    }

    #[test]
    fn messages_behind_a_stalled_disk_are_limited() {
        let seat = Seat { me: NodeId(0), members: NodeSet::first(2), seed: 1 };
        let mut driver = Driver::<Relay>::recover(seat, &(), Time(0), std::iter::empty(), Lsn::ZERO);
        for _ in 0..=WAITING_MESSAGES_MAX.get() {
            driver.burst(
                Time(0),
                WallTime(0),
                Lsn::ZERO,
                [Input::Message { from: NodeId(1), message: Number(2) }],
            );
        }
        assert_eq!(driver.waiting().count(), WAITING_MESSAGES_MAX.get());
    }

    #[test]
    fn a_large_burst_loses_no_message_while_the_disk_keeps_up() {
        let seat = Seat { me: NodeId(0), members: NodeSet::first(2), seed: 1 };
        let mut driver = Driver::<Relay>::recover(seat, &(), Time(0), std::iter::empty(), Lsn::ZERO);
        let inputs =
            vec![Input::Message { from: NodeId(1), message: Number(2) }; WAITING_MESSAGES_MAX.get() + 1];
        driver.burst(Time(0), WallTime(0), Lsn::ZERO, inputs);
        driver.burst(Time(0), WallTime(0), driver.last(), []);
        assert_eq!(driver.take_sends().len(), WAITING_MESSAGES_MAX.get() + 1);
    }

    #[test]
    fn messages_wait_until_earlier_records_are_durable_but_early_messages_do_not() {
        let seat = Seat { me: NodeId(0), members: NodeSet::first(2), seed: 1 };
        let mut driver = Driver::<Relay>::recover(seat, &(), Time(0), std::iter::empty(), Lsn::ZERO);
        let mut burst = |durable, numbers: &[u64]| -> Vec<u64> {
            let to_input = |number: &u64| Input::Message { from: NodeId(1), message: Number(*number) };
            driver.burst(Time(0), WallTime(0), Lsn(durable), numbers.iter().map(to_input));
            assert_eq!(driver.records().len(), numbers.len(), "only the records of this burst are returned");
            driver.take_sends().map(|outgoing| outgoing.message.0).collect()
        };
        assert_eq!(burst(0, &[2, 3, 4]), [3]);
        assert_eq!(burst(0, &[6]), [0; 0]);
        assert_eq!(burst(3, &[7]), [2, 4, 7], "messages that waited are sent first");
        assert_eq!(burst(5, &[]), [6]);
    }
}

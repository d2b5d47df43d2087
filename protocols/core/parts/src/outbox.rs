//! The outgoing steps of one burst, packed into few messages for each peer.

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, NodeSet, Protocol};

use crate::steps::{STEPS_MAX, Step, Steps};

/// Maximum size of a message in bytes. A larger step is sent alone.
const MESSAGE_BYTES: Knob = Knob { usual: 256 << 10, tiny: 200 };

/// Steps that are sent at the end of the burst.
#[derive(Clone, Debug)]
pub struct Outbox<S> {
    peers: Vec<ToPeer<S>>,
}

#[derive(Clone, Debug)]
struct ToPeer<S> {
    peer: NodeId,
    /// Steps that may be sent at once.
    early: Packer<S>,
    /// Steps that wait until the records of this burst are durable.
    gated: Packer<S>,
}

impl<S: Step> Outbox<S> {
    /// An outbox without steps.
    #[must_use]
    pub fn new(peers: NodeSet) -> Self {
        let to_peer = |peer| ToPeer { peer, early: Packer::new(), gated: Packer::new() };
        Self { peers: peers.iter().map(to_peer).collect() }
    }

    /// Queues a step that does not wait for the records of this burst. A comment at each call states why that is safe.
    pub fn early(&mut self, to: NodeId, step: S) {
        self.to(to).early.push(step);
    }

    /// Queues a step that waits for the records of this burst.
    pub fn gated(&mut self, to: NodeId, step: S) {
        self.to(to).gated.push(step);
    }

    /// Passes all steps to `effects`. Until the record of this incarnation is durable, early steps wait for it, too.
    pub fn emit<P: Protocol<Message = Steps<S>>>(
        &mut self,
        is_incarnation_durable: bool,
        effects: &mut Effects<P>,
    ) {
        for ToPeer { peer, early, gated } in &mut self.peers {
            for message in early.take() {
                if is_incarnation_durable {
                    effects.send_early(*peer, message);
                } else {
                    effects.send(*peer, message);
                }
            }
            gated.take().for_each(|message| effects.send(*peer, message));
        }
    }

    fn to(&mut self, to: NodeId) -> &mut ToPeer<S> {
        self.peers.iter_mut().find(|to_peer| to_peer.peer == to).expect("steps are sent only to peers")
    }
}

/// Packs steps into messages, in order.
#[derive(Clone, Debug)]
struct Packer<S> {
    messages: Vec<Steps<S>>,
    /// Upper bound of the size of the last message.
    bytes: usize,
    /// Steps in the first message of the last burst. The next message probably has as many.
    expected_steps: usize,
}

impl<S: Step> Packer<S> {
    const fn new() -> Self {
        Self { messages: Vec::new(), bytes: 0, expected_steps: 1 }
    }

    fn push(&mut self, step: S) {
        let bytes = step.bytes_max();
        self.bytes += bytes;
        match self.messages.last_mut() {
            Some(last) if self.bytes <= MESSAGE_BYTES.get() && last.steps.len() < STEPS_MAX => {
                last.steps.push(step)
            }
            _ => {
                let mut steps = Vec::with_capacity(self.expected_steps.next_power_of_two());
                steps.push(step);
                self.messages.push(Steps { steps });
                self.bytes = bytes;
            }
        }
    }

    fn take(&mut self) -> impl Iterator<Item = Steps<S>> {
        if let Some(first) = self.messages.first() {
            self.expected_steps = first.steps.len();
        }
        self.messages.drain(..)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use qlab_kernel::fields::Value;
    use qlab_kernel::{Wire, wire};

    #[derive(Clone, Debug, PartialEq)]
    struct Write {
        number: u64,
        value: Bytes,
    }

    wire!(struct Write { number, value: Value });

    impl Step for Write {
        fn bytes_max(&self) -> usize {
            16 + self.value.len()
        }
        fn is_bulk(&self) -> bool {
            true
        }
    }

    fn messages(steps: Vec<Write>) -> Vec<Steps<Write>> {
        let mut packer = Packer::new();
        steps.into_iter().for_each(|step| packer.push(step));
        packer.take().collect()
    }

    #[test]
    fn steps_are_packed_in_order_into_messages_of_limited_size() {
        let write = |number, bytes| Write { number, value: vec![0; bytes].into() };
        let (big, small) = (100 << 10, 1);
        let packed =
            messages(vec![write(1, big), write(2, small), write(3, big), write(4, big), write(5, small)]);
        let numbers: Vec<Vec<u64>> =
            packed.iter().map(|message| message.steps.iter().map(|step| step.number).collect()).collect();
        assert_eq!(numbers, [vec![1, 2, 3], vec![4, 5]]);
        let many = messages(vec![write(0, small); STEPS_MAX + 1]);
        assert!(many.iter().all(|message| message.steps.len() <= STEPS_MAX));
        assert_eq!(many.iter().map(|message| message.steps.len()).sum::<usize>(), STEPS_MAX + 1);
    }

    #[test]
    fn messages_are_decoded_as_encoded_and_wrong_counts_are_refused() {
        let message = Steps { steps: vec![Write { number: 1, value: vec![7].into() }; 2] };
        let mut bytes = message.to_bytes();
        assert_eq!(Steps::decode_all(bytes.clone().into()), Ok(message));
        for count in [0, 1, 3, u32::MAX] {
            bytes[..4].copy_from_slice(&count.to_le_bytes());
            assert!(Steps::<Write>::decode_all(bytes.clone().into()).is_err(), "{count}");
        }
    }
}

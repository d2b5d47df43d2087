//! Messages between replicas that synchronise their clocks.

use qlab_kernel::{Lane, Message, Reader, Sink, Wire, WireError, wire};

/// Largest error that an answer may state: an hour. A replica with a larger error does not answer.
pub const ERROR_NS_MAX: u64 = 3_600_000_000_000;

/// A request for the time, or its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClockMessage {
    /// A request for the time.
    Ask {
        /// Drawn at random for this request. It stands for T1, which the follower remembers. An answer with another nonce belongs
        /// to another request or is a replay.
        nonce: u64,
    },
    /// The time at the source.
    Answer {
        /// Nonce of the request.
        nonce: u64,
        /// T2: when the request was received, in nanoseconds on the common scale.
        received_ns: u64,
        /// T3: when the answer was written, in nanoseconds on the common scale.
        answered_ns: u64,
        /// Maximum distance of both from the true time, in nanoseconds; at most [`ERROR_NS_MAX`].
        error_ns: u64,
    },
}

wire!(enum ClockMessage {
    0 => Ask { nonce },
    1 => Answer { nonce, received_ns, answered_ns, error_ns: StatedError },
});

/// An error of at most [`ERROR_NS_MAX`].
struct StatedError;

impl StatedError {
    fn encode(error_ns: &u64, sink: &mut impl Sink) {
        error_ns.encode(sink);
    }

    fn decode(reader: &mut Reader) -> Result<u64, WireError> {
        let value = reader.u64()?;
        if value <= ERROR_NS_MAX { Ok(value) } else { Err(WireError::Invalid { what: "clock error", value }) }
    }
}

impl Message for ClockMessage {
    /// Messages are small and urgent, and a late message is useless.
    fn lane(&self) -> Lane {
        Lane::Datagram
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn encoded_messages_are_decoded_unchanged(
            nonce in any::<u64>(),
            times in any::<(u64, u64)>(),
            error_ns in 0..=ERROR_NS_MAX,
        ) {
            let answer = ClockMessage::Answer { nonce, received_ns: times.0, answered_ns: times.1, error_ns };
            for message in [ClockMessage::Ask { nonce }, answer] {
                prop_assert_eq!(ClockMessage::decode_all(message.to_bytes().into()), Ok(message));
            }
        }

        #[test]
        fn only_the_canonical_encoding_is_accepted(bytes in prop::collection::vec(0_u8..3, 0..36)) {
            if let Ok(message) = ClockMessage::decode_all(bytes.clone().into()) {
                prop_assert_eq!(message.to_bytes(), bytes);
            }
        }
    }

    #[test]
    fn an_answer_with_an_error_above_the_limit_is_refused() {
        let answer = |error_ns| ClockMessage::Answer { nonce: 1, received_ns: 2, answered_ns: 3, error_ns };
        assert!(ClockMessage::decode_all(answer(ERROR_NS_MAX).to_bytes().into()).is_ok());
        assert!(ClockMessage::decode_all(answer(ERROR_NS_MAX + 1).to_bytes().into()).is_err());
    }
}

//! The answer to a get, in the encoding of [`qlab_causality::context`].

use bytes::Bytes;
use qlab_kernel::Wire;
use qlab_parts::copies::Scratch;

use super::content::{Content, State};

/// Encodes a state as the result of a get command.
pub(crate) fn reading(state: &State, scratch: &mut Scratch) -> Bytes {
    scratch.write(super::content::state_bytes(state), |bytes| {
        state.context().encode(bytes);
        for value in state.values().filter_map(|content: &Content| content.value.as_ref()) {
            qlab_kernel::wire::put_bytes(bytes, value);
        }
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use qlab_causality::context::{Put, Reading};

    use super::super::content::tests::any_state;
    use super::*;

    proptest! {
        #[test]
        fn a_reading_contains_all_current_values_and_their_context(state in any_state()) {
            let reading = Reading::decode(reading(&state, &mut Scratch::default())).unwrap();
            let current: Vec<Bytes> = state.values().filter_map(|content| content.value.clone()).collect();
            prop_assert_eq!(reading.values, current);
            prop_assert_eq!(&reading.context, state.context());
            let update = Put { context: reading.context.into(), value: None };
            prop_assert!(update.has_valid_context(4));
            prop_assert_eq!(Put::decode(update.encoded().into()), Ok(update));
        }
    }
}

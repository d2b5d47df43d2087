//! Encoding by field: [`wire!`](crate::wire!) implements [`Wire`] from a list of fields.
//!
//! Most fields use the encoding of their type. The types here are encodings for the others: byte strings and lists.

use bytes::Bytes;

use crate::command::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::wire::put_bytes;
use crate::{Reader, Sink, Wire, WireError};

/// Implements [`Wire`](crate::Wire) for a struct or an enum. The fields follow each other in the given order; an enum begins with
/// the number of its variant. `field: Encoding` selects one of the [encodings](crate::fields) for a field. The type may have one
/// generic parameter, which must implement [`Wire`](crate::Wire), too.
///
/// ```
/// use bytes::Bytes;
/// use qlab_kernel::fields::Key;
/// use qlab_kernel::{Index, NodeId, wire};
///
/// struct Place { node: NodeId, index: Index }
/// enum Message { Ask { key: Bytes }, Answer(Place), Stop }
///
/// wire!(struct Place { node, index });
/// wire!(enum Message {
///     0 => Ask { key: Key },
///     1 => Answer(place),
///     2 => Stop,
/// });
/// ```
#[macro_export]
macro_rules! wire {
    (struct $name:ident $(<$generic:ident>)? { $($field:tt $(: $encoding:ty)?),* $(,)? }) => {
        impl $(<$generic: $crate::Wire>)? $crate::Wire for $name $(<$generic>)? {
            fn encode(&self, sink: &mut impl $crate::Sink) {
                $($crate::wire!(@encode &self.$field, sink $(, $encoding)?);)*
            }
            #[inline]
            fn decode(reader: &mut $crate::Reader) -> Result<Self, $crate::WireError> {
                Ok(Self { $($field: $crate::wire!(@decode reader $(, $encoding)?)),* })
            }
            fn kind_name(&self) -> &'static str {
                stringify!($name)
            }
        }
    };
    (enum $name:ident $(<$generic:ident>)? { $(
        $number:literal => $variant:ident $(($inner:ident $(: $inner_encoding:ty)?))? $({ $($field:ident $(: $encoding:ty)?),* $(,)? })?
    ),* $(,)? }) => {
        const _: () = $crate::fields::assert_ascending(&[$($number),*]);
        impl $(<$generic: $crate::Wire>)? $crate::Wire for $name $(<$generic>)? {
            fn encode(&self, sink: &mut impl $crate::Sink) {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field),* })? => {
                        let number: u8 = $number;
                        $crate::Wire::encode(&number, sink);
                        $($crate::wire!(@encode $inner, sink $(, $inner_encoding)?);)?
                        $($($crate::wire!(@encode $field, sink $(, $encoding)?);)*)?
                    })*
                }
            }
            fn decode(reader: &mut $crate::Reader) -> Result<Self, $crate::WireError> {
                Ok(match reader.u8()? {
                    $($number => Self::$variant
                        $(($crate::wire!(@decode_inner $inner, reader $(, $inner_encoding)?)))?
                        $({ $($field: $crate::wire!(@decode reader $(, $encoding)?)),* })?,)*
                    number => return Err($crate::WireError::Invalid {
                        what: concat!("variant of ", stringify!($name)),
                        value: number.into(),
                    }),
                })
            }
            fn kind_name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => stringify!($variant),)*
                }
            }
        }
    };
    (@encode $value:expr, $sink:ident) => { $crate::Wire::encode($value, $sink) };
    (@encode $value:expr, $sink:ident, $encoding:ty) => { <$encoding>::encode($value, $sink) };
    (@decode_inner $inner:ident, $($how:tt)*) => { $crate::wire!(@decode $($how)*) };
    (@decode $reader:ident) => { $crate::Wire::decode($reader)? };
    (@decode $reader:ident, $encoding:ty) => { <$encoding>::decode($reader)? };
}

/// Fails to compile unless the numbers of an enum's variants ascend: no number may be used twice.
#[doc(hidden)]
pub const fn assert_ascending(numbers: &[u8]) {
    let mut at = 1;
    while at < numbers.len() {
        assert!(numbers[at - 1] < numbers[at], "the numbers of variants must ascend");
        at += 1;
    }
}

/// A key: its length in two bytes, then at most [`KEY_BYTES_MAX`] bytes.
#[derive(Debug)]
pub struct Key;

impl Key {
    /// Appends a key.
    pub fn encode(key: &[u8], sink: &mut impl Sink) {
        u16::try_from(key.len()).expect("keys have at most KEY_BYTES_MAX bytes").encode(sink);
        sink.put(key);
    }

    /// Decodes a key, without copying it.
    #[inline]
    pub fn decode(reader: &mut Reader) -> Result<Bytes, WireError> {
        let bytes = usize::from(reader.u16()?);
        if bytes > KEY_BYTES_MAX {
            return Err(WireError::TooLong { what: "key", bytes, limit_bytes: KEY_BYTES_MAX });
        }
        reader.take(bytes)
    }
}

/// A value of at most [`VALUE_BYTES_MAX`] bytes, after its length in four bytes.
#[derive(Debug)]
pub struct Value;

impl Value {
    /// Appends a value.
    pub fn encode(value: &Bytes, sink: &mut impl Sink) {
        put_bytes(sink, value);
    }

    /// Decodes a value, without copying it.
    #[inline]
    pub fn decode(reader: &mut Reader) -> Result<Bytes, WireError> {
        reader.take_bytes("value", VALUE_BYTES_MAX)
    }
}

/// A value that may be missing.
#[derive(Debug)]
pub struct OptionalValue;

impl OptionalValue {
    /// Appends whether there is a value, and the value.
    pub fn encode(value: &Option<Bytes>, sink: &mut impl Sink) {
        value.is_some().encode(sink);
        if let Some(value) = value {
            put_bytes(sink, value);
        }
    }

    /// Decodes a value that may be missing, without copying it.
    #[inline]
    pub fn decode(reader: &mut Reader) -> Result<Option<Bytes>, WireError> {
        if reader.bool("presence of a value")? { Value::decode(reader).map(Some) } else { Ok(None) }
    }
}

/// A list of at most `MAX` items, after its length in four bytes.
#[derive(Debug)]
pub struct List<const MAX: usize>;

impl<const MAX: usize> List<MAX> {
    /// Appends a list.
    pub fn encode<T: Wire>(list: &[T], sink: &mut impl Sink) {
        u32::try_from(list.len()).expect("lists have fewer than 2^32 items").encode(sink);
        list.iter().for_each(|item| item.encode(sink));
    }

    /// Decodes a list.
    pub fn decode<T: Wire>(reader: &mut Reader) -> Result<Vec<T>, WireError> {
        let len = reader.u32()?;
        items(len, MAX, || T::decode(reader))
    }
}

/// A list of at most `MAX` items, after its length in two bytes.
#[derive(Debug)]
pub struct ShortList<const MAX: usize>;

impl<const MAX: usize> ShortList<MAX> {
    /// Appends a list.
    pub fn encode<T: Wire>(list: &[T], sink: &mut impl Sink) {
        assert!(list.len() <= MAX, "{} items in a list of at most {MAX}", list.len());
        u16::try_from(list.len()).expect("short lists have fewer than 2^16 items").encode(sink);
        list.iter().for_each(|item| item.encode(sink));
    }

    /// Decodes a list.
    pub fn decode<T: Wire>(reader: &mut Reader) -> Result<Vec<T>, WireError> {
        let len = reader.u16()?;
        items(len.into(), MAX, || T::decode(reader))
    }
}

/// A list of items with their keys, after its length in four bytes.
#[derive(Debug)]
pub struct KeyedList;

impl KeyedList {
    /// Appends a list.
    pub fn encode<T: Wire>(list: &[(Bytes, T)], sink: &mut impl Sink) {
        u32::try_from(list.len()).expect("lists have fewer than 2^32 items").encode(sink);
        for (key, item) in list {
            Key::encode(key, sink);
            item.encode(sink);
        }
    }

    /// Decodes a list.
    pub fn decode<T: Wire>(reader: &mut Reader) -> Result<Vec<(Bytes, T)>, WireError> {
        let len = reader.u32()?;
        items(len, usize::MAX, || Ok((Key::decode(reader)?, T::decode(reader)?)))
    }
}

/// Decodes `len` items. The list grows as they are decoded: a large length alone does not cause a large allocation.
fn items<T>(
    len: u32,
    max: usize,
    mut item: impl FnMut() -> Result<T, WireError>,
) -> Result<Vec<T>, WireError> {
    if len as usize > max {
        return Err(WireError::Invalid { what: "length of a list", value: len.into() });
    }
    (0..len).map(|_| item()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Index, NodeId};
    use proptest::prelude::*;

    #[derive(Clone, Debug, PartialEq)]
    struct Place {
        node: NodeId,
        indices: Vec<Index>,
    }

    #[derive(Clone, Debug, PartialEq)]
    enum Message {
        Stop,
        At(Place),
        Write { key: Bytes, value: Option<Bytes>, places: Vec<(Bytes, bool)> },
    }

    crate::wire!(struct Place { node, indices: ShortList<3> });
    crate::wire!(enum Message {
        0 => Stop,
        1 => At(place),
        4 => Write { key: Key, value: OptionalValue, places: KeyedList },
    });

    fn message() -> impl Strategy<Value = Message> {
        let bytes = || prop::collection::vec(any::<u8>(), 0..9).prop_map(Bytes::from);
        let indices = prop::collection::vec(any::<u64>().prop_map(Index), 0..=3);
        let places = prop::collection::vec((bytes(), any::<bool>()), 0..5);
        prop_oneof![
            Just(Message::Stop),
            (any::<u16>(), indices)
                .prop_map(|(node, indices)| Message::At(Place { node: NodeId(node), indices })),
            (bytes(), prop::option::of(bytes()), places).prop_map(|(key, value, places)| Message::Write {
                key,
                value,
                places
            }),
        ]
    }

    proptest! {
        #[test]
        fn encoded_messages_are_decoded_and_truncated_ones_are_refused(message in message(), cut in any::<prop::sample::Index>()) {
            let bytes = message.to_bytes();
            prop_assert!(Message::decode_all(bytes[..cut.index(bytes.len())].to_vec().into()).is_err());
            prop_assert_eq!(Message::decode_all(bytes.into()), Ok(message));
        }

        #[test]
        fn each_message_has_only_one_valid_encoding(bytes in prop::collection::vec(0_u8..6, 0..60)) {
            if let Ok(message) = Message::decode_all(bytes.clone().into()) {
                prop_assert_eq!(message.to_bytes(), bytes);
            }
        }
    }

    #[test]
    fn a_kind_is_the_name_of_the_variant_or_of_the_struct() {
        let place = Place { node: NodeId(0), indices: Vec::new() };
        assert_eq!(place.kind_name(), "Place");
        let write = Message::Write { key: Bytes::new(), value: None, places: Vec::new() };
        let kinds = [Message::Stop, Message::At(place), write].map(|message| message.kind_name());
        assert_eq!(kinds, ["Stop", "At", "Write"]);
    }

    #[test]
    fn unknown_variants_and_long_lists_are_refused() {
        let decode = |bytes: &'static [u8]| Message::decode_all(Bytes::from_static(bytes));
        assert_eq!(decode(&[7]), Err(WireError::Invalid { what: "variant of Message", value: 7 }));
        assert_eq!(decode(&[1, 0, 0, 4, 0]), Err(WireError::Invalid { what: "length of a list", value: 4 }));
    }
}

//! The codec: little-endian integers, lengths checked before memory is allocated, byte strings shared instead of copied.
//!
//! The same encoding serves the wire and the journal. `decode` must consume exactly what `encode` wrote, must reject what
//! `encode` cannot write, and must never panic: its input may come from an untrusted sender.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};

use crate::{Index, Lsn, NodeId, Sequence, SessionId, Term, wire};

/// Why bytes cannot be decoded. The sender is at fault: the receiver closes the connection, counts the error, and continues.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The input ends before the value does.
    #[error("the input is too short: the next field needs {wanted} bytes, but only {left} are left")]
    Short {
        /// Bytes the next field needs.
        wanted: usize,
        /// Bytes that are left.
        left: usize,
    },
    /// The value ends before the input does.
    #[error("the input is too long: {0} bytes follow the value")]
    Trailing(usize),
    /// A tag or flag has a value that `encode` never writes.
    #[error("invalid {what}: {value}")]
    Invalid {
        /// The field.
        what: &'static str,
        /// The value found.
        value: u64,
    },
    /// A length exceeds its limit.
    #[error("{what} has {bytes} bytes, but at most {limit_bytes} are allowed")]
    TooLong {
        /// The field.
        what: &'static str,
        /// The length found.
        bytes: usize,
        /// The limit.
        limit_bytes: usize,
    },
    /// A batch is malformed.
    #[error("batch: {0}")]
    Batch(#[from] crate::BatchError),
}

/// A destination for encoded bytes.
pub trait Sink {
    /// Appends a copy of `bytes`.
    fn put(&mut self, bytes: &[u8]);

    /// Appends bytes that the sink may keep by reference count instead of copying.
    fn put_shared(&mut self, bytes: &Bytes) {
        self.put(bytes);
    }
}

impl Sink for Vec<u8> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl Sink for BytesMut {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// The length of a value's encoding, without a copy of its bytes.
pub fn encoded_len(value: &impl Wire) -> usize {
    struct Length(usize);

    impl Sink for Length {
        fn put(&mut self, bytes: &[u8]) {
            self.0 += bytes.len();
        }
    }

    let mut length = Length(0);
    value.encode(&mut length);
    length.0
}

/// A value with an encoding.
pub trait Wire: Sized {
    /// Appends this value's encoding.
    fn encode(&self, sink: &mut impl Sink);

    /// The encoding.
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }

    /// Decodes a value from the front of `reader`.
    fn decode(reader: &mut Reader) -> Result<Self, WireError>;

    /// Decodes a value that must fill `bytes` to the end.
    fn decode_all(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let value = Self::decode(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }

    /// The name under which simulations and diagrams show a message. [`wire!`](crate::wire!) supplies the name of the
    /// variant, or of the struct.
    fn kind_name(&self) -> &'static str {
        "Message"
    }
}

/// Decodes values from the front of shared bytes. Byte strings that it returns share the same memory.
#[derive(Clone, Debug)]
pub struct Reader {
    bytes: Bytes,
}

impl Reader {
    /// A reader at the start of `bytes`.
    #[must_use]
    pub const fn new(bytes: Bytes) -> Self {
        Self { bytes }
    }

    /// Bytes not yet taken.
    #[must_use]
    pub fn left(&self) -> usize {
        self.bytes.len()
    }

    /// The next `len` bytes, without copying them.
    #[inline]
    pub fn take(&mut self, len: usize) -> Result<Bytes, WireError> {
        self.need(len)?;
        Ok(self.bytes.split_to(len))
    }

    /// Takes all remaining bytes.
    pub fn take_rest(&mut self) -> Bytes {
        std::mem::take(&mut self.bytes)
    }

    /// A length of at most `limit_bytes`, then that many bytes: the counterpart of [`put_bytes`].
    #[inline]
    pub fn take_bytes(&mut self, what: &'static str, limit_bytes: usize) -> Result<Bytes, WireError> {
        let bytes = self.u32()? as usize;
        if bytes > limit_bytes {
            return Err(WireError::TooLong { what, bytes, limit_bytes });
        }
        self.take(bytes)
    }

    /// One byte.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, WireError> {
        self.need(1)?;
        Ok(self.bytes.get_u8())
    }

    /// Two bytes.
    #[inline]
    pub fn u16(&mut self) -> Result<u16, WireError> {
        self.need(2)?;
        Ok(self.bytes.get_u16_le())
    }

    /// Four bytes.
    #[inline]
    pub fn u32(&mut self) -> Result<u32, WireError> {
        self.need(4)?;
        Ok(self.bytes.get_u32_le())
    }

    /// Eight bytes.
    #[inline]
    pub fn u64(&mut self) -> Result<u64, WireError> {
        self.need(8)?;
        Ok(self.bytes.get_u64_le())
    }

    /// One byte that must be 0 or 1.
    #[inline]
    pub fn bool(&mut self, what: &'static str) -> Result<bool, WireError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(WireError::Invalid { what, value: other.into() }),
        }
    }

    /// Ends decoding. Fails if any bytes are left.
    pub fn finish(self) -> Result<(), WireError> {
        if self.bytes.is_empty() { Ok(()) } else { Err(WireError::Trailing(self.bytes.len())) }
    }

    #[inline]
    fn need(&self, wanted: usize) -> Result<(), WireError> {
        let left = self.bytes.len();
        if left < wanted { Err(WireError::Short { wanted, left }) } else { Ok(()) }
    }
}

/// Writes a length and then the bytes, shared if the sink supports that: the counterpart of [`Reader::take_bytes`].
pub fn put_bytes(sink: &mut impl Sink, bytes: &Bytes) {
    let len = u32::try_from(bytes.len()).expect("encoded byte strings are far below 4 GiB");
    sink.put(&len.to_le_bytes());
    sink.put_shared(bytes);
}

/// The four-byte integer at offset `at`. Callers have checked that `bytes` are long enough.
pub(crate) fn le_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

/// The same for an integer of eight bytes.
pub(crate) fn le_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

macro_rules! wire_integer {
    ($($type:ty => $read:ident),*) => {$(
        impl Wire for $type {
            fn encode(&self, sink: &mut impl Sink) {
                sink.put(&self.to_le_bytes());
            }
            #[inline]
            fn decode(reader: &mut Reader) -> Result<Self, WireError> {
                reader.$read()
            }
        }
    )*};
}

wire_integer!(u8 => u8, u16 => u16, u32 => u32, u64 => u64);
wire!(struct Index { 0 });
wire!(struct Lsn { 0 });
wire!(struct NodeId { 0 });
wire!(struct Sequence { 0 });
wire!(struct SessionId { 0 });
wire!(struct Term { 0 });

impl Wire for bool {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put(&[u8::from(*self)]);
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        reader.bool("flag")
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn encode(&self, sink: &mut impl Sink) {
        self.0.encode(sink);
        self.1.encode(sink);
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Ok((A::decode(reader)?, B::decode(reader)?))
    }
}

impl<T: Wire> Wire for Arc<T> {
    fn encode(&self, sink: &mut impl Sink) {
        T::encode(self, sink);
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        T::decode(reader).map(Self::new)
    }
}

/// No bytes decode to it: the message type of a protocol without messages, and the record type of one without records.
impl Wire for Infallible {
    fn encode(&self, _: &mut impl Sink) {
        match *self {}
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Err(WireError::Trailing(reader.left()))
    }
}

impl<T: Wire> Wire for Option<T> {
    fn encode(&self, sink: &mut impl Sink) {
        self.is_some().encode(sink);
        if let Some(value) = self {
            value.encode(sink);
        }
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Ok(if reader.bool("presence")? { Some(T::decode(reader)?) } else { None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn decoding_returns_the_encoded_value(number in any::<Option<u64>>(), flag in any::<bool>(), node in any::<u16>()) {
            prop_assert_eq!(Option::<u64>::decode_all(number.to_bytes().into()), Ok(number));
            prop_assert_eq!(bool::decode_all(flag.to_bytes().into()), Ok(flag));
            prop_assert_eq!(NodeId::decode_all(NodeId(node).to_bytes().into()), Ok(NodeId(node)));
        }
    }

    #[test]
    fn short_trailing_and_overlong_inputs_are_refused() {
        assert_eq!(
            u32::decode_all(Bytes::from_static(&[1, 2])),
            Err(WireError::Short { wanted: 4, left: 2 })
        );
        assert_eq!(u16::decode_all(Bytes::from_static(&[1, 2, 3])), Err(WireError::Trailing(1)));
        assert_eq!(
            bool::decode_all(Bytes::from_static(&[7])),
            Err(WireError::Invalid { what: "flag", value: 7 })
        );
        let mut reader = Reader::new(Bytes::from_static(&[255, 255, 255, 255, 0]));
        assert_eq!(
            reader.take_bytes("value", 10),
            Err(WireError::TooLong { what: "value", bytes: u32::MAX as usize, limit_bytes: 10 })
        );
    }
}

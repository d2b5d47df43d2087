//! Digests, signatures, and the statements that are signed.

use std::fmt;

use qlab_kernel::{Reader, Request, Sink, Wire, WireError};

/// Bytes of a signature.
pub const SIGNATURE_BYTES: usize = 64;

/// A BLAKE3 hash.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub [u8; 32]);

/// The content that is signed: a hash of a message's kind and fields.
pub type Statement = Digest;

/// A signature by a replica or a client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub [u8; SIGNATURE_BYTES]);

/// The statement that a client proves for a request: `BLAKE3(kind ‖ bytes of the batch)`.
#[must_use]
pub fn request_statement(request: &Request) -> Statement {
    let (kind, batch) = match request {
        Request::Write(batch) => (0_u8, batch),
        Request::Read(batch) => (1, batch),
    };
    // The copy costs less than the prefix would: BLAKE3 hashes up to 16 chunks in parallel, but only if it gets them at once.
    Digest(blake3::hash(&[&[kind], &batch.bytes()[..]].concat()).into())
}

/// Hashes the fields of a statement.
#[derive(Debug)]
pub struct Hasher(blake3::Hasher);

impl Hasher {
    /// Begins a statement of the kind `domain`.
    #[inline]
    #[must_use]
    pub fn new(domain: &'static str) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(&[u8::try_from(domain.len()).expect("domain names have at most 255 bytes")])
            .update(domain.as_bytes());
        Self(hasher)
    }

    /// Adds the next field. Takes and returns a reference, because moving a hasher copies two kilobytes.
    pub fn field(&mut self, value: &impl Wire) -> &mut Self {
        value.encode(self);
        self
    }

    /// The statement.
    #[inline]
    #[must_use]
    pub fn finish(&self) -> Digest {
        Digest(self.0.finalize().into())
    }
}

impl Sink for Hasher {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Wire for Digest {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put(&self.0);
    }
    #[inline]
    fn decode(r: &mut Reader) -> Result<Self, WireError> {
        Ok(Self(r.take(32)?[..].try_into().expect("`take` returns the requested number of bytes")))
    }
}

impl Wire for Signature {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put(&self.0);
    }
    #[inline]
    fn decode(r: &mut Reader) -> Result<Self, WireError> {
        Ok(Self(
            r.take(SIGNATURE_BYTES)?[..].try_into().expect("`take` returns the requested number of bytes"),
        ))
    }
}

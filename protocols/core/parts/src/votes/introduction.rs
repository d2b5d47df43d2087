//! Tells a backup which connection awaits the answers of a session.
//!
//! A copy of a request says that too, but a backup relays each request that it gets to all its peers.

use qlab_kernel::SessionId;

/// No kind of [request](qlab_kernel::client), and no [`Delivery`](super::withholding::Delivery).
const KIND: u8 = 4;

/// Its frame is the kind and the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Introduction(pub SessionId);

impl Introduction {
    /// The frame that a client sends.
    pub fn frame(self) -> [u8; 9] {
        let mut frame = [KIND; 9];
        frame[1..].copy_from_slice(&self.0.0.to_le_bytes());
        frame
    }

    /// Decodes a frame; `None` if it is of another kind.
    #[inline]
    pub fn of_frame(frame: &[u8]) -> Option<Self> {
        let session = frame.strip_prefix(&[KIND])?.try_into().ok()?;
        Some(Self(SessionId(u64::from_le_bytes(session))))
    }
}

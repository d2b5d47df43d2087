//! Keys of entries.

use bytes::Bytes;
use qlab_kernel::wire::put_bytes;
use qlab_kernel::{Reader, Sink, Wire, WireError, wire};

/// Maximum bytes of a name.
pub const NAME_BYTES_MAX: usize = 256;

/// Type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Bytes that only their writer may write and delete.
    Own,
    /// A writer's share of a [`GrowSet`](crate::crdt::GrowSet).
    GrowSet,
    /// A writer's share of a [`GCounter`](crate::crdt::GCounter).
    GCounter,
    /// A writer's share of a [`PnCounter`](crate::crdt::PnCounter).
    PnCounter,
    /// A writer's share of an [`LwwRegister`](crate::crdt::LwwRegister).
    LwwRegister,
    /// A writer's share of an [`MvRegister`](crate::crdt::MvRegister).
    MvRegister,
    /// A writer's share of an [`OrSet`](crate::crdt::OrSet).
    OrSet,
}

impl Kind {
    /// All kinds, in the order of their numbers on the wire.
    pub const ALL: [Self; 7] = [
        Self::Own,
        Self::GrowSet,
        Self::GCounter,
        Self::PnCounter,
        Self::LwwRegister,
        Self::MvRegister,
        Self::OrSet,
    ];
}

/// The name of an entry. It includes the kind, so nodes cannot disagree on the type of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// Type of the value.
    pub kind: Kind,
    /// The name, at most [`NAME_BYTES_MAX`] bytes.
    pub name: Bytes,
    /// Part of the writer's share. A share that outgrows a message is split into several parts.
    pub part: u32,
}

impl Key {
    /// The key of bytes that belong to their writer alone.
    #[must_use]
    pub const fn own(name: Bytes) -> Self {
        Self { kind: Kind::Own, name, part: 0 }
    }
}

wire!(enum Kind {
    0 => Own,
    1 => GrowSet,
    2 => GCounter,
    3 => PnCounter,
    4 => LwwRegister,
    5 => MvRegister,
    6 => OrSet,
});

impl Wire for Key {
    fn encode(&self, sink: &mut impl Sink) {
        self.kind.encode(sink);
        put_bytes(sink, &self.name);
        self.part.encode(sink);
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Ok(Self {
            kind: Kind::decode(reader)?,
            name: reader.take_bytes("name", NAME_BYTES_MAX)?,
            part: reader.u32()?,
        })
    }
}

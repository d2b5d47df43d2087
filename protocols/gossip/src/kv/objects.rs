//! Sets and counters that clients use through keys of the store.
//!
//! A put of an object's [key](ObjectKind::key) adds its value, a number of eight bytes. A get returns a [`Reading`].
//! The delta of an add is stored in a register of its own, its *share*. So it is as durable as any write, and
//! spreads in the same exchanges. An object is the join of its shares (Almeida et al., 2018).
//!
//! # Why it is safe
//!
//! 1. Only one replica writes a share. That of a set is named by the dot of its add, and written once. That of a
//!    counter is named by a life of its replica, and each version includes the earlier ones.
//! 2. The last version wins, because a replica's timestamps grow. So replicas with equal registers have equal
//!    objects, and an acknowledged add is in them.
//! 3. Sessions execute an add once, and no client can write a share or delete it.

use std::collections::BTreeMap;
use std::hash::Hasher;

use bytes::{BufMut, Bytes};
use qlab_causality::context::dot_number;
use qlab_causality::{Dot, VectorClock};
use qlab_kernel::command::{FOUND, TOO_LARGE};
use qlab_kernel::eventual::{Holding, KeyTag, Version};
use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::{NodeId, Outcome, ReplyBody, mutant};
use siphasher::sip::SipHasher13;

use super::Write;
use crate::Actor;
use crate::key::{Kind, NAME_BYTES_MAX};
use crate::objects::{Object, Operation};

/// The keys of objects and of their shares begin so.
const PREFIX: &[u8] = b"\xffobj";
const NUMBER_BYTES: usize = size_of::<u64>();
/// The largest set that a read can return in one frame.
pub const ELEMENTS_MAX: usize = BATCH_BYTES_MAX / NUMBER_BYTES;

/// The data types that clients can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ObjectKind {
    /// A [`GrowSet`](crate::crdt::GrowSet) of numbers.
    GrowSet,
    /// A [`GCounter`](crate::crdt::GCounter).
    GCounter,
}

impl ObjectKind {
    /// The key of the object with this name.
    #[must_use]
    pub fn key(self, name: &[u8]) -> Vec<u8> {
        [PREFIX, &[self.kind() as u8], name].concat()
    }

    /// The kind and the name in the key of an object.
    fn parse(key: &[u8]) -> Option<(Self, &[u8])> {
        let (tag, name) = key.strip_prefix(PREFIX)?.split_first()?;
        let kind = [Self::GrowSet, Self::GCounter].into_iter().find(|it| it.kind() as u8 == *tag)?;
        (name.len() <= NAME_BYTES_MAX).then_some((kind, name))
    }

    const fn kind(self) -> Kind {
        match self {
            Self::GrowSet => Kind::GrowSet,
            Self::GCounter => Kind::GCounter,
        }
    }

    fn empty(self) -> Object {
        Object::bottom(self.kind()).expect("both kinds are objects")
    }
}

/// The result of a get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The replica that has answered.
    pub replica: NodeId,
    /// The elements of a set, or the value of a counter.
    pub numbers: Vec<u64>,
}

impl Reading {
    /// Decodes the replica's number and the other numbers, all big-endian.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (replica, rest) = bytes.split_first_chunk()?;
        let (numbers, []) = rest.as_chunks() else { return None };
        let numbers = numbers.iter().copied().map(u64::from_be_bytes).collect();
        Some(Self { replica: NodeId(u16::from_be_bytes(*replica)), numbers })
    }
}

/// Whether a key is that of an object or of a share, and so of no register of clients.
pub(crate) fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(PREFIX)
}

/// The register that an add writes.
pub(super) struct Share {
    pub(super) key: Vec<u8>,
    pub(super) value: Bytes,
}

/// The objects of a replica. They follow from its registers.
#[derive(Debug, Default)]
pub(super) struct Objects {
    by_key: BTreeMap<Vec<u8>, Object>,
    /// The count of the latest add of each object and origin that observers have not been told of.
    unreported: BTreeMap<(KeyTag, NodeId), u64>,
}

impl Objects {
    /// The share that a put writes, if its write gets this dot. `None` if it is no add.
    pub(super) fn share(&self, key: &[u8], value: &[u8], actor: Actor, dot: Dot) -> Option<Share> {
        let (kind, _) = ObjectKind::parse(key)?;
        let number = u64::from_be_bytes(value.try_into().ok()?);
        let (operation, suffix) = match kind {
            ObjectKind::GrowSet => (Operation::Grow(Bytes::copy_from_slice(value)), dot_number(dot)),
            ObjectKind::GCounter => {
                (Operation::Count(number), dot_number(Dot { node: actor.node, count: actor.life.0.into() }))
            }
        };
        let object = mutant!(self.by_key.get(key), "gossip: a counter's share lacks its earlier adds", None);
        let delta = object.unwrap_or(&kind.empty()).operate(actor, operation);
        Some(Share { key: [key, &suffix.to_be_bytes()].concat(), value: delta.encode() })
    }

    /// Joins a write that has won in its register. Returns whether that is a share.
    pub(super) fn join(&mut self, key: &[u8], write: &Write) -> bool {
        let Some((key, _)) = key.split_last_chunk::<NUMBER_BYTES>() else { return false };
        let (Some((kind, name)), Some(value)) = (ObjectKind::parse(key), &write.value) else { return false };
        // Copied, because the elements would keep their whole message in memory.
        let Ok(share) = Object::decode(kind.kind(), Bytes::copy_from_slice(value)) else { return false };
        if mutant!(false, DROPPED_ELEMENT, crate::mutants::drops_element(kind, write)) {
            return true;
        }
        match self.by_key.get_mut(key) {
            Some(object) => object.merge(&share),
            None => _ = self.by_key.insert(key.to_vec(), share),
        }
        let count = self.unreported.entry((KeyTag::of(name), write.origin)).or_default();
        *count = write.count.max(*count);
        true
    }

    /// The adds that are here together with all earlier ones of their origins, each once.
    pub(super) fn take_holdings(&mut self, knowledge: &VectorClock) -> impl Iterator<Item = Holding> {
        let covered = self.unreported.extract_if(.., |(_, origin), count| *count <= knowledge.get(*origin));
        covered.map(|((key, writer), count)| Holding { key, version: Version { writer, count } })
    }

    /// The answer of the replica `me` to a get.
    pub(super) fn read(&self, key: &[u8], me: NodeId) -> ReplyBody {
        let refusal = |status| ReplyBody::Found { status, value: Bytes::new() };
        let Some((kind, _)) = ObjectKind::parse(key) else { return refusal(Outcome::MALFORMED) };
        let mut bytes = me.0.to_be_bytes().to_vec();
        match self.by_key.get(key).unwrap_or(&kind.empty()) {
            Object::GrowSet(set) if set.elements().len() <= ELEMENTS_MAX => {
                bytes.reserve(set.elements().len() * NUMBER_BYTES);
                set.elements().for_each(|element| bytes.put_slice(element));
            }
            Object::GCounter(counter) if let Ok(value) = counter.value().try_into() => bytes.put_u64(value),
            _ => return refusal(TOO_LARGE),
        }
        ReplyBody::Found { status: FOUND, value: bytes.into() }
    }

    /// A hash of all objects. Equal registers would not show a wrong join.
    pub(super) fn content(&self) -> u64 {
        let mut content = 0;
        for (key, object) in &self.by_key {
            let mut hasher = SipHasher13::new_with_keys(0, key.len() as u64);
            hasher.write(key);
            hasher.write(&object.encode());
            content ^= hasher.finish();
        }
        content
    }
}

//! The registers of a replica.

use qlab_kernel::{Lsn, mutant};
use qlab_parts::copies::{ShortKey, keep};
use qlab_parts::prefetch::prefetch_value;
use qlab_parts::{Keyed, Table};

use super::tag::{Tag, Version};

/// Estimated memory of a register besides its key and value, in bytes.
const REGISTER_BYTES: usize = 160;

#[derive(Clone, Debug)]
pub(crate) struct Register {
    pub(crate) key: ShortKey,
    pub(crate) version: Version,
    /// Journal record of the version; zero if recovery found the version.
    pub(crate) lsn: Lsn,
}

impl Keyed for Register {
    fn key(&self) -> &[u8] {
        &self.key
    }
}

impl Register {
    fn weight_bytes(&self) -> usize {
        REGISTER_BYTES + self.key.len() + self.version.value_bytes()
    }
}

/// Registers by key, and by place in order of creation. A deleted register stays: without its tag, an older value that another
/// replica still holds would come back.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registers {
    all: Table<Register>,
    weight_bytes: usize,
}

impl Registers {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Register> {
        self.all.find(key)
    }

    /// The tag of the version held; zero without one.
    pub(crate) fn tag(&self, key: &[u8]) -> Tag {
        self.get(key).map_or(Tag::ZERO, |register| register.version.tag)
    }

    /// Stores a version unless the same or a later one is held. Returns whether it was stored, and the register's journal
    /// record, which the caller then sets.
    pub(crate) fn hold(&mut self, key: &[u8], version: &Version) -> (bool, &mut Lsn) {
        let place = self.all.place(key).unwrap_or_else(|| self.add(key));
        let register = self.all.get_mut(place);
        let is_later = version.tag > register.version.tag;
        mutant!(OLDER_REPLACES, is_later = version.tag != register.version.tag);
        if is_later {
            self.weight_bytes -= register.weight_bytes();
            let value = version.value.as_ref().map(|value| keep(value, register.version.value.take()));
            register.version = Version { tag: version.tag, value };
            self.weight_bytes += register.weight_bytes();
        }
        (is_later, &mut register.lsn)
    }

    /// Prefetches the registers of a group of keys. The flag of a key says whether its value is needed, too.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = (&'a [u8], bool)>) {
        for (register, needs_value) in self.all.prefetch(keys) {
            prefetch_value(register.version.value.as_ref().filter(|_| needs_value));
        }
    }

    /// Estimated memory of all registers, in bytes.
    pub(crate) const fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.all.places()
    }

    /// The registers from `place` on, in order of creation, each with its place.
    pub(crate) fn from(&self, place: usize) -> impl Iterator<Item = (usize, &Register)> {
        self.all.from(place)
    }

    fn add(&mut self, key: &[u8]) -> usize {
        let key = ShortKey::from_slice(key);
        let register = Register { key, version: Version::default(), lsn: Lsn::ZERO };
        self.weight_bytes += register.weight_bytes();
        self.all.insert(register)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::NodeId;

    #[test]
    fn only_later_versions_replace_a_version_and_the_weight_is_updated() {
        let mut registers = Registers::default();
        let version = |timestamp, bytes| Version {
            tag: Tag { timestamp, writer: NodeId(1), incarnation: 1 },
            value: Some(vec![7; bytes].into()),
        };
        assert!(registers.hold(b"key", &version(2, 10)).0);
        assert!(!registers.hold(b"key", &version(1, 99)).0 && !registers.hold(b"key", &version(2, 10)).0);
        assert_eq!((registers.weight_bytes(), registers.len()), (REGISTER_BYTES + 13, 1));
        assert!(registers.hold(b"key", &Version { value: None, ..version(3, 0) }).0);
        assert_eq!((registers.weight_bytes(), registers.tag(b"key").timestamp), (REGISTER_BYTES + 3, 3));
    }
}

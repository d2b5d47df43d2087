//! The values: the effect of each write, copies of registers, and the memory of all.

use qlab_kernel::command::{
    ABSENT, APPENDED, DELETED, MISMATCH, STORED, SWAPPED, TOO_LARGE, VALUE_BYTES_MAX,
};
use qlab_kernel::{Command, Outcome};

use crate::record::RegisterCopy;
use crate::register::Register;
use crate::registers::{Hashed, Registers};

#[derive(Debug, Default)]
pub(crate) struct Store {
    pub(crate) registers: Registers,
    bytes: usize,
}

impl Store {
    /// Memory of all registers.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The place of a key's register, which is created if necessary.
    pub(crate) fn place(&mut self, hashed: Hashed<'_>) -> usize {
        self.registers.place(hashed).unwrap_or_else(|| {
            self.bytes += size_of::<Register>() + hashed.key.len();
            self.registers.insert(hashed)
        })
    }

    /// Executes a write. The outcome depends only on the register.
    pub(crate) fn apply(&mut self, place: usize, command: Command<'_>) -> Outcome {
        let old = self.registers.get(place).value.as_deref();
        let (status, value) = match command {
            Command::Put { value, .. } => (STORED, Some(value)),
            Command::Delete { .. } => (if old.is_some() { DELETED } else { ABSENT }, None),
            Command::CompareAndSet { expected, value, .. } if old == expected => (SWAPPED, Some(value)),
            Command::CompareAndSet { .. } => return Outcome::of(MISMATCH),
            Command::Append { value, .. } => return self.append(place, value),
            Command::Get { .. } => return Outcome::of(Outcome::MALFORMED),
        };
        self.set(place, value);
        Outcome::of(status)
    }

    fn append(&mut self, place: usize, tail: &[u8]) -> Outcome {
        let value = &mut self.registers.get_mut(place).value;
        let bytes = value.as_deref().map_or(0, <[u8]>::len) + tail.len();
        if bytes > VALUE_BYTES_MAX {
            return Outcome::of(TOO_LARGE);
        }
        // The allocator can mostly grow the value in place.
        let mut grown = Vec::from(value.take().unwrap_or_default());
        grown.reserve_exact(tail.len());
        grown.extend_from_slice(tail);
        *value = Some(grown.into());
        self.bytes += tail.len();
        Outcome { status: APPENDED, number: bytes as u64 }
    }

    fn set(&mut self, place: usize, value: Option<&[u8]>) {
        match (&mut self.registers.get_mut(place).value, value) {
            (Some(old), Some(new)) if old.len() == new.len() => old.copy_from_slice(new),
            (old, new) => {
                self.bytes += new.map_or(0, <[u8]>::len);
                self.bytes -= old.as_deref().map_or(0, <[u8]>::len);
                *old = new.map(Box::from);
            }
        }
    }

    /// Copies the registers from `place` on, until they have `bytes` or more.
    pub(crate) fn copies(&self, place: usize, bytes: usize) -> Vec<RegisterCopy> {
        let (mut copies, mut copied) = (Vec::new(), 0);
        for (_, register) in self.registers.from(place) {
            let copy = register.copy();
            copied += copy.bytes();
            copies.push(copy);
            if copied >= bytes {
                break;
            }
        }
        copies
    }

    /// Keeps the later of two states of a register, and returns its place. A key has one order, so one version covers the other.
    pub(crate) fn merge(&mut self, copy: &RegisterCopy) -> usize {
        let place = self.place(self.registers.hash(&copy.key));
        let register = self.registers.get_mut(place);
        register.discarded.join(&copy.discarded);
        if !register.executed.covers(&copy.executed) {
            register.executed.join(&copy.executed);
            self.set(place, copy.value.as_deref());
        }
        place
    }
}

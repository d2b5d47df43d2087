//! The protected resource: registers that accept a write only with the latest fencing token that they know, or a later one.
//!
//! A register has no access to the locks. It stores the largest token that wrote it and refuses smaller ones. This alone
//! guarantees mutual exclusion at the resource, whatever clocks, pauses and networks do to clients that still rely on an old
//! grant.

use std::collections::BTreeMap;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Outcome, mutant};

use super::ids::{LockId, Token};
use super::{FENCED, FULL, Refused, TOO_LARGE, WRITTEN};

/// Registers that are kept.
pub const REGISTERS_MAX: usize = 1 << 16;
const REGISTERS_KNOB: Knob = Knob { usual: REGISTERS_MAX, tiny: 2 };
/// Bytes of a register's value.
pub const REGISTER_BYTES_MAX: usize = 1024;

/// One register.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Register {
    /// The largest token that wrote it; 0 if none did.
    pub token: Token,
    /// The value that was written last.
    pub value: Vec<u8>,
}

/// All registers that were ever written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Registers {
    pub(super) registers: BTreeMap<LockId, Register>,
}

impl Registers {
    pub(super) fn get(&self, id: LockId) -> Option<&Register> {
        self.registers.get(&id)
    }

    pub(super) fn write(&mut self, id: LockId, token: Token, value: &[u8]) -> Result<Outcome, Refused> {
        let register = self.room(id, value)?;
        let stale = mutant!(token < register.token, "locks: a write with an old token is accepted", false);
        if stale {
            return Ok(Outcome { status: FENCED, number: register.token.0 });
        }
        register.token = token;
        register.value = value.to_vec();
        Ok(Outcome { status: WRITTEN, number: token.0 })
    }

    pub(super) fn write_unfenced(&mut self, id: LockId, value: &[u8]) -> Result<Outcome, Refused> {
        let register = self.room(id, value)?;
        register.value = value.to_vec();
        Ok(Outcome { status: WRITTEN, number: register.token.0 })
    }

    fn room(&mut self, id: LockId, value: &[u8]) -> Result<&mut Register, Refused> {
        if value.len() > REGISTER_BYTES_MAX {
            return Err(Refused(TOO_LARGE));
        }
        if self.registers.len() >= REGISTERS_KNOB.get() && !self.registers.contains_key(&id) {
            return Err(Refused(FULL));
        }
        Ok(self.registers.entry(id).or_default())
    }
}

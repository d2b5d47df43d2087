//! One further key, which clients only read and append to. Its value shows every write that was lost, moved or executed twice.

use std::time::Duration;

use qlab_checker::{ABSENT, History, Operation, Value};
use qlab_kernel::Time;
use rand_pcg::Pcg32;

use crate::draw::percent;

/// Appends are spread over the world and limited, because each read returns all of them.
const INTERVAL: Duration = Duration::from_millis(25);
const APPENDS_MAX: u64 = 200;
/// Each append adds the three digits of its number.
const FIRST_NUMBER: u64 = 100;

#[derive(Debug)]
pub(crate) struct Appends {
    pub(super) key: u64,
    count: u64,
}

impl Appends {
    pub(super) const fn to(key: u64) -> Self {
        Self { key, count: 0 }
    }

    /// Bytes of all appends.
    pub(super) const fn bytes(&self) -> usize {
        3 * self.count as usize
    }

    /// An operation on the key; `None` if the client is to use another key.
    pub(super) fn draw(
        &mut self,
        process: u32,
        reads: bool,
        now: Time,
        chance: &mut Pcg32,
    ) -> Option<Operation> {
        if self.count >= APPENDS_MAX.min(now.0 / INTERVAL.as_nanos() as u64) || !percent(chance, 25) {
            return None;
        }
        if reads {
            return Some(Operation::get(process, self.key, ABSENT));
        }
        self.count += 1;
        Some(Operation::append(process, self.key, FIRST_NUMBER + self.count))
    }
}

/// The id in the history of a value that was read.
pub(super) fn id_of(value: &[u8], history: &mut History) -> u64 {
    history.values_mut().intern(&Value::Text(String::from_utf8_lossy(value).into()))
}

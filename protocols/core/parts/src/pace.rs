//! Rate limit for writing a copy of the whole state to the journal, by the growth of the log.

/// Bytes of the surplus that are released each time the log grows.
const SURPLUS_STEP_BYTES: u64 = 16 << 10;

/// Tracks how much of a copy may be written so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pace {
    due_bytes: u64,
    /// How much the log had grown beyond the size at which this copy was due, when the copy was begun. The surplus may be written
    /// in addition. Otherwise a replica that restarts often would never finish a copy.
    surplus_bytes: u64,
}

impl Pace {
    /// The pace of a copy that begins now.
    pub(crate) const fn new(surplus_bytes: u64) -> Self {
        Self { due_bytes: 0, surplus_bytes }
    }

    /// Notes that `bytes` more of log were written.
    pub(crate) fn log_grew(&mut self, bytes: u64) {
        let step_bytes = self.surplus_bytes.min(SURPLUS_STEP_BYTES);
        self.surplus_bytes -= step_bytes;
        self.due_bytes += bytes + step_bytes;
    }

    /// Whether the log has grown by `wait_bytes`, the surplus included.
    pub(crate) const fn allows(&self, wait_bytes: u64) -> bool {
        wait_bytes <= self.due_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surplus_is_released_in_steps() {
        let mut pace = Pace::new(SURPLUS_STEP_BYTES + 3);
        let mut allowed = |bytes| {
            pace.log_grew(bytes);
            (0..).find(|written| !pace.allows(*written)).map(|end| end - 1)
        };
        assert_eq!(allowed(1), Some(SURPLUS_STEP_BYTES + 1));
        assert_eq!(allowed(1), Some(SURPLUS_STEP_BYTES + 5));
        assert_eq!(allowed(1), Some(SURPLUS_STEP_BYTES + 6));
    }
}

//! The commands of the lock service, as clients and replicas encode them.
//!
//! ```text
//! command              := op u8, arguments
//! policy (0)           := policy u8 (0 detect, 1 wait-die, 2 wound-wait)
//! open (1)             := ttl_ns u64
//! renew (2), restart (3), close (4)  := owner u64
//! acquire (5), try (6) := owner u64, lock u64, mode u8 (0 shared, 1 exclusive)
//! release (7)          := owner u64, lock u64, token u64
//! withdraw (8), wait (9)             := owner u64, lock u64
//! tick (10)            := after u64, elapsed_ns u64
//! write (11)           := register u64, token u64, value
//! write unfenced (12)  := register u64, value
//! read (13)            := register u64
//! ```
//!
//! A value is the rest of the command.

use qlab_kernel::{Cursor, Sink, WireError};

use super::deadlock::Policy;
use super::holding::Mode;
use super::ids::{LockId, OwnerId, Token};
use super::lease::{TTL_NS_MAX, TTL_NS_MIN};

const POLICY: u8 = 0;
const OPEN: u8 = 1;
const RENEW: u8 = 2;
const RESTART: u8 = 3;
const CLOSE: u8 = 4;
const ACQUIRE: u8 = 5;
const TRY: u8 = 6;
const RELEASE: u8 = 7;
const WITHDRAW: u8 = 8;
const WAIT: u8 = 9;
const TICK: u8 = 10;
const WRITE: u8 = 11;
const WRITE_UNFENCED: u8 = 12;
const READ: u8 = 13;

/// A command to the lock service. [`lock`](crate::lock) describes what each one does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command<'a> {
    /// Sets the policy against deadlocks.
    Policy(Policy),
    /// Opens an owner with a lease.
    Open {
        /// How long the lease lasts without a renewal, from [`TTL_NS_MIN`] to [`TTL_NS_MAX`].
        ttl_ns: u64,
    },
    /// Renews an owner's lease.
    Renew {
        /// The owner of the lease.
        owner: OwnerId,
    },
    /// Drops all claims of an owner, and allows a victim to make new ones.
    Restart {
        /// The owner to restart.
        owner: OwnerId,
    },
    /// Removes an owner and its claims.
    Close {
        /// The owner to remove.
        owner: OwnerId,
    },
    /// Acquires a lock, or a place in its queue.
    Acquire {
        /// The owner of the claim.
        owner: OwnerId,
        /// The lock to acquire.
        lock: LockId,
        /// The requested mode.
        mode: Mode,
    },
    /// Acquires a lock if that is possible at once.
    Try {
        /// The owner of the claim.
        owner: OwnerId,
        /// The lock to acquire.
        lock: LockId,
        /// The requested mode.
        mode: Mode,
    },
    /// Releases a lock.
    Release {
        /// The owner that holds the lock.
        owner: OwnerId,
        /// The lock to release.
        lock: LockId,
        /// The token of the grant.
        token: Token,
    },
    /// Removes a claim from the queue of a lock.
    Withdraw {
        /// The owner of the claim.
        owner: OwnerId,
        /// The lock that the owner waits for.
        lock: LockId,
    },
    /// Returns the state of an acquisition: a query.
    Wait {
        /// The owner of the claim.
        owner: OwnerId,
        /// The lock to acquire.
        lock: LockId,
    },
    /// Advances service time. Only a leader sends this, never a client.
    Tick {
        /// The number of the tick that the time was measured from.
        after: u64,
        /// Nanoseconds that have passed since then, at least.
        elapsed_ns: u64,
    },
    /// Writes a register with the token of a grant.
    Write {
        /// The register to write.
        register: LockId,
        /// The token of the grant.
        token: Token,
        /// The new value.
        value: &'a [u8],
    },
    /// Writes a register without a token. This is the control experiment that shows the effect of tokens.
    WriteUnfenced {
        /// The register to write.
        register: LockId,
        /// The new value.
        value: &'a [u8],
    },
    /// Reads a register: a query.
    Read {
        /// The register to read.
        register: LockId,
    },
}

impl<'a> Command<'a> {
    /// Appends the encoding.
    pub fn encode(&self, sink: &mut impl Sink) {
        match *self {
            Self::Policy(policy) => sink.put(&[POLICY, policy as u8]),
            Self::Open { ttl_ns } => put(sink, OPEN, [ttl_ns]),
            Self::Renew { owner } => put(sink, RENEW, [owner.0]),
            Self::Restart { owner } => put(sink, RESTART, [owner.0]),
            Self::Close { owner } => put(sink, CLOSE, [owner.0]),
            Self::Acquire { owner, lock, mode } => {
                put(sink, ACQUIRE, [owner.0, lock.0]);
                sink.put(&[mode as u8]);
            }
            Self::Try { owner, lock, mode } => {
                put(sink, TRY, [owner.0, lock.0]);
                sink.put(&[mode as u8]);
            }
            Self::Release { owner, lock, token } => put(sink, RELEASE, [owner.0, lock.0, token.0]),
            Self::Withdraw { owner, lock } => put(sink, WITHDRAW, [owner.0, lock.0]),
            Self::Wait { owner, lock } => put(sink, WAIT, [owner.0, lock.0]),
            Self::Tick { after, elapsed_ns } => put(sink, TICK, [after, elapsed_ns]),
            Self::Write { register, token, value } => {
                put(sink, WRITE, [register.0, token.0]);
                sink.put(value);
            }
            Self::WriteUnfenced { register, value } => {
                put(sink, WRITE_UNFENCED, [register.0]);
                sink.put(value);
            }
            Self::Read { register } => put(sink, READ, [register.0]),
        }
    }

    /// The encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes
    }

    /// Reads a command that must fill `bytes` to the end.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, WireError> {
        let mut cursor = Cursor::new(bytes);
        let from = &mut cursor;
        let command = match from.u8()? {
            POLICY => Self::Policy(Policy::of_code(from.u8()?)?),
            OPEN => Self::Open { ttl_ns: ttl(from)? },
            RENEW => Self::Renew { owner: owner(from)? },
            RESTART => Self::Restart { owner: owner(from)? },
            CLOSE => Self::Close { owner: owner(from)? },
            ACQUIRE => Self::Acquire { owner: owner(from)?, lock: lock(from)?, mode: mode(from)? },
            TRY => Self::Try { owner: owner(from)?, lock: lock(from)?, mode: mode(from)? },
            RELEASE => Self::Release { owner: owner(from)?, lock: lock(from)?, token: token(from)? },
            WITHDRAW => Self::Withdraw { owner: owner(from)?, lock: lock(from)? },
            WAIT => Self::Wait { owner: owner(from)?, lock: lock(from)? },
            TICK => Self::Tick { after: from.u64()?, elapsed_ns: from.u64()? },
            WRITE => Self::Write { register: lock(from)?, token: token(from)?, value: from.take_rest() },
            WRITE_UNFENCED => Self::WriteUnfenced { register: lock(from)?, value: from.take_rest() },
            READ => Self::Read { register: lock(from)? },
            other => return Err(WireError::Invalid { what: "lock command", value: other.into() }),
        };
        cursor.finish()?;
        Ok(command)
    }
}

fn put<const N: usize>(sink: &mut impl Sink, op: u8, arguments: [u64; N]) {
    sink.put(&[op]);
    for argument in arguments {
        sink.put(&argument.to_le_bytes());
    }
}

fn ttl(from: &mut Cursor<'_>) -> Result<u64, WireError> {
    let value = from.u64()?;
    if (TTL_NS_MIN..=TTL_NS_MAX).contains(&value) {
        Ok(value)
    } else {
        Err(WireError::Invalid { what: "time to live in nanoseconds", value })
    }
}

fn owner(from: &mut Cursor<'_>) -> Result<OwnerId, WireError> {
    from.u64().map(OwnerId)
}

fn lock(from: &mut Cursor<'_>) -> Result<LockId, WireError> {
    from.u64().map(LockId)
}

fn token(from: &mut Cursor<'_>) -> Result<Token, WireError> {
    from.u64().map(Token)
}

fn mode(from: &mut Cursor<'_>) -> Result<Mode, WireError> {
    Mode::of_code(from.u8()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn commands_have_the_documented_encoding() {
        let (owner, lock) = (OwnerId(2), LockId(3));
        let acquire = Command::Acquire { owner, lock, mode: Mode::Exclusive };
        assert_eq!(acquire.to_bytes(), b"\x05\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01");
        let write = Command::Write { register: lock, token: Token(7), value: b"v" };
        assert_eq!(write.to_bytes(), b"\x0b\x03\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0v");
        assert_eq!(Command::Policy(Policy::WoundWait).to_bytes(), b"\x00\x02");
    }

    #[test]
    fn incomplete_commands_trailing_bytes_and_values_out_of_range_are_refused() {
        let whole = Command::Release { owner: OwnerId(1), lock: LockId(2), token: Token(3) }.to_bytes();
        for len in 0..whole.len() {
            assert!(matches!(Command::parse(&whole[..len]), Err(WireError::Short { .. })), "{len} bytes");
        }
        let longer = [&whole[..], b"!"].concat();
        assert_eq!(Command::parse(&longer), Err(WireError::Trailing(1)));
        for ttl_ns in [0, TTL_NS_MIN - 1, TTL_NS_MAX + 1, u64::MAX] {
            let open = Command::Open { ttl_ns }.to_bytes();
            assert!(matches!(Command::parse(&open), Err(WireError::Invalid { .. })), "{ttl_ns}");
        }
        for bytes in [&b"\x0e"[..], b"\x00\x03", &[&[ACQUIRE][..], &[0; 16], &[2]].concat()] {
            assert!(matches!(Command::parse(bytes), Err(WireError::Invalid { .. })), "{bytes:?}");
        }
    }

    proptest! {
        #[test]
        fn parsed_commands_encode_to_the_same_bytes(op in 0_u8..14, numbers in any::<[u32; 3]>(), rest: Vec<u8>) {
            let mut bytes = vec![op];
            for number in numbers {
                // Small enough for a valid time to live.
                bytes.extend_from_slice(&u64::from(number).to_le_bytes());
            }
            bytes.extend_from_slice(&rest);
            // For every operation, some prefix has the right length.
            for len in 1..=bytes.len() {
                if let Ok(command) = Command::parse(&bytes[..len]) {
                    prop_assert_eq!(command.to_bytes(), &bytes[..len]);
                }
            }
        }
    }
}

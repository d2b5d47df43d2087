//! The statuses of the lock service. Those from 32 on are refusals: nothing changed, except if an acquisition made a victim of
//! its owner.

/// Status: the policy is set.
pub const SET: u8 = 0;
/// Status: the owner is open.
pub const OPENED: u8 = 1;
/// Status: the lease was renewed.
pub const RENEWED: u8 = 2;
/// Status: the owner has no claims any more and may make new ones. It keeps its age.
pub const RESTARTED: u8 = 3;
/// Status: the owner and all its claims were removed.
pub const CLOSED: u8 = 4;
/// Status: the owner holds the lock.
pub const GRANTED: u8 = 5;
/// Status: the claim waits in the queue.
pub const QUEUED: u8 = 6;
/// Status: the lock was released.
pub const RELEASED: u8 = 7;
/// Status: the claim was removed from the queue.
pub const WITHDRAWN: u8 = 8;
/// Status: service time has advanced.
pub const TICKED: u8 = 9;
/// Status: the register is written.
pub const WRITTEN: u8 = 10;
/// Status: the register was found.
pub const FOUND: u8 = 11;
/// Status: the lock cannot be granted at once; nothing changed.
pub const TAKEN: u8 = 32;
/// Status: the owner does not hold this lock, or does not wait for it; nothing changed.
pub const NOT_HELD: u8 = 33;
/// Status: the owner does not exist or was removed, with all its claims: open another one.
pub const NO_OWNER: u8 = 34;
/// Status: the owner is a victim, and its claims are gone: restart it.
pub const ABORTED: u8 = 35;
/// Status: the owner already has a shared claim on the lock: release or withdraw it first.
pub const OTHER_MODE: u8 = 36;
/// Status: a later grant has written the register; nothing changed.
pub const FENCED: u8 = 37;
/// Status: no grant ever had that token; nothing changed.
pub const FORGED: u8 = 38;
/// Status: another tick has followed the named one; service time has not advanced.
pub const LATE: u8 = 39;
/// Status: the policy cannot change while owners rely on it; nothing changed.
pub const IN_USE: u8 = 40;
/// Status: the register was never written.
pub const NOT_FOUND: u8 = 41;
/// Status: a limit is reached; nothing changed. Close, release or withdraw something first.
pub const FULL: u8 = 42;
/// Status: the value exceeds its limit; nothing changed.
pub const TOO_LARGE: u8 = 43;

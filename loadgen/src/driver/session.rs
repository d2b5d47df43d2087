//! A client's session: its two lanes, whether it is open, and its pauses.

use std::time::Duration;

use qlab_kernel::SessionId;
use qlab_kernel::ids::Generation;
use rand::Rng;
use rand_pcg::Pcg64Mcg;

use super::lane::Lane;
use super::nanoseconds;

/// The first pause after a refusal.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
/// The longest pause: far shorter than an election.
const BACKOFF_MAX: Duration = Duration::from_millis(64);

/// Progress of opening a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    /// Not requested yet.
    Wanted,
    /// Requested at this time.
    Asked { at_ns: u64 },
    /// To be requested again. Its timeout still counts from this time.
    Repeated { at_ns: u64 },
    /// Done: commands may be sent.
    Open,
}

#[derive(Debug)]
pub(crate) struct Session {
    /// The connection that it uses.
    pub(crate) link: usize,
    pub(crate) opening: Opening,
    /// Changes only together with the id of `writes`.
    pub(crate) generation: Generation,
    pub(crate) writes: Lane,
    pub(crate) reads: Lane,
    /// When parked commands may be sent again, if there are any.
    pub(crate) again_at_ns: Option<u64>,
    /// Whether it is in its connection's list of sessions with something to send.
    pub(crate) dirty: bool,
    /// Whether it is in the driver's list of sessions that may wait for something.
    pub(crate) is_watched: bool,
    /// Pauses since the last answer.
    pub(crate) pauses: u32,
}

impl Session {
    pub(crate) fn new(client: u16, link: usize, number: usize, rng: &mut Pcg64Mcg) -> Self {
        Self {
            link,
            opening: Opening::Wanted,
            generation: Generation::ZERO,
            writes: Lane::new(draw_id(client, number, LaneKind::Writes, rng)),
            reads: Lane::new(draw_id(client, number, LaneKind::Reads, rng)),
            again_at_ns: None,
            dirty: false,
            is_watched: false,
            pauses: 0,
        }
    }

    /// The lane with this id; `None` if the session has another id by now.
    pub(crate) fn lane(&mut self, id: SessionId) -> Option<&mut Lane> {
        Some(self.lane_of(kind_of(id))).filter(|lane| lane.id() == id)
    }

    pub(crate) const fn lane_of(&mut self, kind: LaneKind) -> &mut Lane {
        match kind {
            LaneKind::Writes => &mut self.writes,
            LaneKind::Reads => &mut self.reads,
        }
    }

    /// Whether both lanes have fewer than `window` slots in use.
    pub(crate) fn has_room(&self, window: usize) -> bool {
        self.writes.len() < window && self.reads.len() < window
    }

    /// Whether it waits for an answer or for the end of a pause.
    pub(crate) fn waits(&self) -> bool {
        self.has_commands() || self.again_at_ns.is_some()
    }

    /// Whether a command or the opening is unanswered.
    pub(crate) fn has_commands(&self) -> bool {
        self.opening != Opening::Open || self.writes.len() + self.reads.len() > 0
    }

    /// Whether an answer to a command is awaited.
    pub(crate) fn has_sent(&self) -> bool {
        self.writes.has_sent() || self.reads.has_sent()
    }

    /// Delays parked commands, for longer with each refusal in a row. Returns when the pause ends.
    pub(crate) fn pause(&mut self, now_ns: u64) -> u64 {
        *self.again_at_ns.get_or_insert_with(|| {
            self.pauses += 1;
            now_ns + backoff_ns(self.pauses - 1)
        })
    }

    /// Starts over under a new id. Either the replicas no longer know the old one, or a replica that is not asked again may know
    /// it. Commands that were sent must have been given up before.
    pub(crate) fn renew(&mut self, number: usize, rng: &mut Pcg64Mcg) {
        let client = self.writes.id().owner();
        self.writes.renumber(draw_id(client, number, LaneKind::Writes, rng));
        self.opening = Opening::Wanted;
    }
}

/// The length of a pause after `pauses` others in a row.
pub(crate) fn backoff_ns(pauses: u32) -> u64 {
    nanoseconds(BACKOFF_MIN.saturating_mul(1 << pauses.min(16)).min(BACKOFF_MAX))
}

/// What a lane's commands do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaneKind {
    Writes,
    Reads,
}

impl LaneKind {
    pub(crate) const BOTH: [Self; 2] = [Self::Writes, Self::Reads];
}

const NUMBER_BITS: u32 = 13;

/// A random id whose lowest bits identify the session and its lane, so that an answer finds its lane without a table.
fn draw_id(client: u16, number: usize, kind: LaneKind, rng: &mut Pcg64Mcg) -> SessionId {
    let lane = (number as u64) << 1 | u64::from(kind == LaneKind::Reads);
    SessionId::owned(client, rng.next_u64() << (NUMBER_BITS + 1) | lane)
}

/// The number of the session that an id names.
pub(crate) fn number_of(id: SessionId) -> usize {
    (id.0 >> 1) as usize & ((1 << NUMBER_BITS) - 1)
}

pub(crate) fn kind_of(id: SessionId) -> LaneKind {
    if id.0 & 1 == 0 { LaneKind::Writes } else { LaneKind::Reads }
}

const _: () = assert!(qlab_kernel::limits::SESSIONS_CEILING <= 1 << NUMBER_BITS);

//! Messages of any length, in frames.
//!
//! A library puts a whole snapshot, or any number of entries, into one message. Such a *letter* travels in parts, no faster than the peer's
//! connection takes them. Letters of the bulk lane keep their order. One that has lost a part is lost, and the library repeats it.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::time::Duration;

use qlab_kernel::fields::List;
use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::wire::encoded_len;
use qlab_kernel::{Effects, Lane, Lsn, NodeId, Protocol, Seat, Time, Wire, wire};
use qlab_parts::Snapshot;
use qlab_parts::snapshot::{Assembly, Chunk};

use crate::Config;
use crate::store::Entry;

/// Bytes of entries that may wait for a peer behind the first letter. Beyond them, further letters are lost.
const QUEUE_BYTES_MAX: usize = 256 << 20;
/// How often a full window is looked at. An acknowledgement of the transport does not wake the core.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A library's message.
#[derive(Clone, Debug)]
pub struct Letter<H> {
    /// Its other fields.
    pub head: H,
    /// Its entries.
    pub entries: Vec<Entry>,
    /// Its snapshot.
    pub snapshot: Option<Snapshot>,
}

impl<H> Letter<H> {
    /// One without entries and without a snapshot.
    pub const fn of(head: H) -> Self {
        Self { head, entries: Vec::new(), snapshot: None }
    }
}

/// A letter to be sent.
#[derive(Debug)]
pub struct Post<H> {
    /// The receiver.
    pub to: NodeId,
    /// Only the bulk lane takes entries and snapshots.
    pub lane: Lane,
    /// Whether it may leave before the store is durable.
    pub is_early: bool,
    /// The letter.
    pub letter: Letter<H>,
}

/// A frame between two replicas.
#[derive(Clone, Debug)]
pub enum Message<H> {
    /// A letter of the control lane.
    Control(H),
    /// A letter of the bulk lane that fits one frame.
    Bulk {
        /// Its head.
        head: H,
        /// Its entries.
        entries: Vec<Entry>,
    },
    /// A part of a longer one.
    Part {
        /// Distinguishes the letter from the sender's others.
        letter: u64,
        /// Parts are numbered from 0.
        number: u32,
        /// Its content.
        part: Part<H>,
    },
}

wire!(enum Message<H> {
    0 => Control(head),
    1 => Bulk { head, entries: List<BATCH_BYTES_MAX> },
    2 => Part { letter, number, part },
});

impl<H: Wire + Clone + Debug> qlab_kernel::Message for Message<H> {
    fn lane(&self) -> Lane {
        if matches!(self, Self::Control(_)) { Lane::Control } else { Lane::Bulk }
    }
}

/// The parts of a letter, in this order.
#[derive(Clone, Debug)]
pub enum Part<H> {
    /// A chunk of its snapshot.
    Chunk(Chunk),
    /// Some of its entries.
    Entries(Vec<Entry>),
    /// Its head, which ends it.
    Head(H),
}

wire!(enum Part<H> {
    0 => Chunk(chunk),
    1 => Entries(entries: List<BATCH_BYTES_MAX>),
    2 => Head(head),
});

/// The letters to and from all peers.
#[derive(Debug)]
pub struct Links<H> {
    by_peer: Vec<Link<H>>,
    /// That of the last letter with parts.
    letter: u64,
    poll_at: Option<Time>,
    config: Config,
}

#[derive(Debug)]
struct Link<H> {
    waiting: VecDeque<Waiting<H>>,
    waiting_bytes: usize,
    arriving: Option<Arriving>,
    part_arrived_at: Option<Time>,
}

/// What is left to send of a letter.
#[derive(Debug)]
struct Waiting<H> {
    after: Lsn,
    head: H,
    entries: VecDeque<Entry>,
    /// Those of all its entries.
    bytes: usize,
    /// With the offset of its next chunk.
    snapshot: Option<(Snapshot, u64)>,
    parts: u32,
    letter: u64,
}

#[derive(Debug, Default)]
struct Arriving {
    letter: u64,
    parts: u32,
    entries: Vec<Entry>,
    assembly: Assembly,
    snapshot: Option<Snapshot>,
}

impl<H: Clone> Waiting<H> {
    /// The next frame, and whether it is the last.
    fn next(&mut self, chunk_bytes: usize) -> (Message<H>, bool) {
        if self.parts == 0
            && self.snapshot.is_none()
            && (self.bytes <= BATCH_BYTES_MAX || self.entries.len() == 1)
        {
            let entries = std::mem::take(&mut self.entries).into();
            return (Message::Bulk { head: self.head.clone(), entries }, true);
        }
        let part = if let Some((snapshot, offset)) = self.snapshot.take() {
            let chunk = snapshot.chunk(offset, chunk_bytes);
            self.snapshot = (!chunk.is_last()).then(|| (snapshot, chunk.end()));
            Part::Chunk(chunk)
        } else if let Some(first) = self.entries.pop_front() {
            let (mut bytes, mut entries) = (encoded_len(&first), vec![first]);
            while let Some(next) =
                self.entries.pop_front_if(|next| bytes + encoded_len(next) <= BATCH_BYTES_MAX)
            {
                bytes += encoded_len(&next);
                entries.push(next);
            }
            Part::Entries(entries)
        } else {
            Part::Head(self.head.clone())
        };
        self.parts += 1;
        let is_last = matches!(part, Part::Head(_));
        (Message::Part { letter: self.letter, number: self.parts - 1, part }, is_last)
    }
}

impl<H: Wire + Clone> Links<H> {
    pub(crate) fn new(seat: Seat, config: &Config, now: Time) -> Self {
        let link =
            |_| Link { waiting: VecDeque::new(), waiting_bytes: 0, arriving: None, part_arrived_at: None };
        // No replica sends a letter in every nanosecond, so a restart repeats no number.
        let letter = seat.seed.wrapping_add(now.0);
        Self {
            by_peer: seat.members.iter().map(link).collect(),
            letter,
            poll_at: None,
            config: config.clone(),
        }
    }

    /// Whether letters to this peer wait for its connection or for the journal.
    pub fn is_sending(&self, to: NodeId) -> bool {
        !self.by_peer[usize::from(to.0)].waiting.is_empty()
    }

    /// When the last part of a long letter arrived from this peer.
    pub fn part_arrived_at(&self, from: NodeId) -> Option<Time> {
        self.by_peer[usize::from(from.0)].part_arrived_at
    }

    pub(crate) const fn deadline(&self) -> Option<Time> {
        self.poll_at
    }

    /// Takes a frame. Returns the letter that it completes.
    pub(crate) fn receive(&mut self, now: Time, from: NodeId, message: Message<H>) -> Option<Letter<H>> {
        let (letter, number, part) = match message {
            Message::Control(head) => return Some(Letter::of(head)),
            Message::Bulk { head, entries } => return Some(Letter { head, entries, snapshot: None }),
            Message::Part { letter, number, part } => (letter, number, part),
        };
        let link = &mut self.by_peer[usize::from(from.0)];
        link.part_arrived_at = Some(now);
        if number == 0 && link.arriving.as_ref().is_none_or(|it| it.letter != letter) {
            link.arriving = Some(Arriving { letter, ..Arriving::default() });
        }
        let arriving = link.arriving.as_mut().filter(|it| (it.letter, it.parts) == (letter, number))?;
        arriving.parts += 1;
        match part {
            Part::Chunk(chunk) => arriving.snapshot = arriving.assembly.add(&chunk),
            Part::Entries(entries) => arriving.entries.extend(entries),
            Part::Head(head) => {
                let Arriving { entries, snapshot, .. } = link.arriving.take()?;
                return Some(Letter { head, entries, snapshot });
            }
        }
        None
    }

    /// Queues a letter of the bulk lane, which waits until this record is durable.
    pub(crate) fn push(&mut self, to: NodeId, after: Lsn, Letter { head, entries, snapshot }: Letter<H>) {
        let link = &mut self.by_peer[usize::from(to.0)];
        if link.waiting_bytes - link.waiting.front().map_or(0, |first| first.bytes) > QUEUE_BYTES_MAX {
            return;
        }
        let bytes = entries.iter().map(encoded_len).sum();
        link.waiting_bytes += bytes;
        self.letter = self.letter.wrapping_add(1);
        let (entries, snapshot) = (entries.into(), snapshot.map(|snapshot| (snapshot, 0)));
        link.waiting.push_back(Waiting {
            after,
            head,
            entries,
            bytes,
            snapshot,
            parts: 0,
            letter: self.letter,
        });
    }

    /// Sends what the journal and the connections allow.
    pub(crate) fn send<P: Protocol<Message = Message<H>>>(
        &mut self,
        now: Time,
        is_durable: impl Fn(Lsn) -> bool,
        effects: &mut Effects<P>,
    ) {
        self.poll_at = None;
        for (to, link) in (0..).map(NodeId).zip(&mut self.by_peer) {
            let path = effects.path(to);
            if !path.is_connected {
                link.waiting.clear();
                link.waiting_bytes = 0;
            }
            let mut bytes = path.unacknowledged_bytes;
            while let Some(first) = link.waiting.front_mut().filter(|first| is_durable(first.after)) {
                if bytes >= self.config.window_bytes {
                    self.poll_at = Some(now + POLL_INTERVAL);
                    break;
                }
                let (message, is_last) = first.next(self.config.snapshot_chunk_bytes);
                bytes += encoded_len(&message);
                // Early: it has waited here.
                effects.send_early(to, message);
                if is_last {
                    link.waiting_bytes -= first.bytes;
                    link.waiting.pop_front();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use qlab_kernel::limits::FRAME_BYTES_MAX;
    use qlab_kernel::{Batch, Index, NodeSet, Sequence, SessionId, Term};

    use super::*;

    const PEER: NodeId = NodeId(1);

    fn links() -> Links<u8> {
        let config = Config { snapshot_chunk_bytes: 8, ..Config::default() };
        Links::new(Seat { me: NodeId(0), members: NodeSet::first(2), seed: 0 }, &config, Time(0))
    }

    fn long_letter(head: u8) -> Letter<u8> {
        let batch = Batch::of(SessionId(1), Sequence(1), &[&vec![head; 400 << 10]]);
        let snapshot = Snapshot { index: Index(3), term: Term(1), image: Bytes::from(vec![head; 20]).into() };
        Letter { head, entries: vec![Entry { term: Term(2), batch }; 5], snapshot: Some(snapshot) }
    }

    fn frames(sender: &mut Links<u8>, letter: Letter<u8>) -> Vec<Message<u8>> {
        sender.push(PEER, Lsn::ZERO, letter);
        let mut waiting = sender.by_peer[1].waiting.pop_front().unwrap();
        sender.by_peer[1].waiting_bytes = 0;
        let mut frames = Vec::new();
        loop {
            let (frame, is_last) = waiting.next(8);
            assert!(encoded_len(&frame) <= FRAME_BYTES_MAX);
            frames.push(Message::decode_all(frame.to_bytes().into()).unwrap());
            if is_last {
                return frames;
            }
        }
    }

    fn received(receiver: &mut Links<u8>, frames: impl IntoIterator<Item = Message<u8>>) -> Vec<Letter<u8>> {
        frames.into_iter().filter_map(|frame| receiver.receive(Time(0), PEER, frame)).collect()
    }

    #[test]
    fn a_long_letter_arrives_whole_although_parts_are_repeated() {
        let frames = frames(&mut links(), long_letter(7));
        assert_eq!(frames.len(), 3 + 3 + 1);
        let letters = received(&mut links(), frames.into_iter().flat_map(|frame| [frame.clone(), frame]));
        let [Letter { head: 7, entries, snapshot }] = &letters[..] else { panic!("{letters:?}") };
        assert_eq!((entries, snapshot), (&long_letter(7).entries, &long_letter(7).snapshot));
    }

    #[test]
    fn a_letter_that_lacks_a_part_is_not_completed_by_another() {
        let mut sender = links();
        let [first, second, third] = [1, 2, 3].map(|head| frames(&mut sender, long_letter(head)));
        let arrived = [&first[..4], &second[4..], &first[5..], &third].concat();
        assert_eq!(Vec::from_iter(received(&mut links(), arrived).iter().map(|letter| letter.head)), [3]);
    }
}

//! One QUIC connection with its streams: frames go in and come out, and nothing waits.
//!
//! A connection between replicas has one stream for each lane and direction, and carries datagrams beside them. The first byte of a
//! stream names its lane. A connection between a client and a replica has one stream, with frames in both directions.

use std::time::Instant;

use bytes::{Buf, Bytes};
use qlab_kernel::Lane;
use qlab_kernel::client::commands_of_request;
use quinn_proto::{Dir, ReadError, ReadableError, SendDatagramError, StreamId, VarInt};

use crate::counters::Refused;
use crate::framing::{FrameDecoder, OversizedFrame};
use crate::options::Options;
use crate::queue::{Dropped, FrameSink, Queue, encode_alone};
use crate::receipts::{Receipts, UnderWay};
use crate::tls::Plane;
use crate::tuning::{FRAMES_PER_READ, HANDSHAKE_DEADLINE};
use crate::unread::Unread;

/// The lanes that are streams, and the byte with which each begins.
const LANES: [(Lane, &[u8; 1]); 2] = [(Lane::Control, b"c"), (Lane::Bulk, b"b")];
const CACHE_LINE_BYTES: usize = 64;

/// Why one side closed a connection. The other side receives the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    Done,
    WrongPlane,
    Overload,
    BadStream,
    BadFrame,
    OversizedFrame,
    SlowClient,
    Superseded,
    Timeout,
}

impl CloseReason {
    fn text(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::WrongPlane => "this key is not allowed to use this protocol",
            Self::Overload => "too many clients",
            Self::BadStream => "unexpected stream",
            Self::BadFrame => "invalid frame",
            Self::OversizedFrame => "frame above the size limit",
            Self::SlowClient => "the client did not read its answers",
            Self::Superseded => "replaced by a newer connection",
            Self::Timeout => "the handshake took too long",
        }
    }
}

/// How much may be read. The last frame may exceed the bytes and the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Frames.
    pub frames: usize,
    /// Their bytes.
    pub bytes: usize,
    /// The commands in those that are requests; `None` for any number.
    pub commands: Option<usize>,
}

impl Room {
    /// Nothing.
    pub const NONE: Self = Self::for_frames(0);

    /// So many frames of any size.
    #[must_use]
    pub const fn for_frames(frames: usize) -> Self {
        Self { frames, bytes: usize::MAX, commands: None }
    }

    /// Whether another frame may be read.
    #[must_use]
    pub const fn is_open(self) -> bool {
        self.frames > 0 && self.bytes > 0 && !matches!(self.commands, Some(0))
    }

    pub(crate) fn take(&mut self, frame: &[u8]) {
        self.frames -= 1;
        self.bytes = self.bytes.saturating_sub(frame.len());
        self.commands = self.commands.map(|commands| commands.saturating_sub(commands_of_request(frame)));
    }
}

/// A connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) quic: quinn_proto::Connection,
    /// When the handshake must be finished; `None` once it is.
    pub(crate) handshake_until: Option<Instant>,
    /// Whether this side has closed it, or it was lost.
    pub(crate) is_closed: bool,
    /// Whether it is in the list of connections with something to do.
    pub(crate) is_active: bool,
    /// Whether it is in the list of connections that wait for the link.
    pub(crate) is_waiting: bool,
    /// Whether it is in the list of connections with something to read.
    pub(crate) is_readable: bool,
    /// Whether datagrams may wait to be read.
    pub(crate) has_datagrams: bool,
    /// The earliest time at which a timer of the endpoint looks at it.
    pub(crate) wake_at: Option<Instant>,
    /// When the pacer stopped its last turn; `None` if it did not.
    pub(crate) paced_at: Option<Instant>,
    /// When its last datagram arrived.
    pub(crate) heard_at: Instant,
    /// The size of its datagrams when that was last looked at.
    pub(crate) mtu_bytes: u16,
    plane: Plane,
    /// Whether it has ever carried a datagram beside its streams.
    sends_datagrams: bool,
    writers: Vec<Writer>,
    readers: Vec<Reader>,
    unread: Unread,
}

/// The frames of a lane that wait to be sent.
#[derive(Debug)]
struct Writer {
    lane: Lane,
    /// The stream, once it is open.
    stream: Option<StreamId>,
    queue: Queue,
    /// Contents of the queue that QUIC has not taken completely.
    pieces: Vec<Bytes>,
    /// `None` between a client and a replica.
    receipts: Option<Receipts>,
}

/// A stream that this side reads.
#[derive(Debug)]
struct Reader {
    stream: StreamId,
    /// The lane; `None` before the byte that names it.
    lane: Option<Lane>,
    decoder: FrameDecoder,
    is_readable: bool,
}

/// Why a connection is closed while it is read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Violation {
    #[error(transparent)]
    Oversized(#[from] OversizedFrame),
    #[error("a stream without a valid lane")]
    BadStream,
    /// A connection needs all of its streams: when one ends, the connection is closed.
    #[error("the other side ended a stream")]
    Finished,
}

impl Violation {
    /// What the other side is told, and under which reason it is counted, if it is an error.
    pub(crate) fn reasons(&self) -> (CloseReason, Option<Refused>) {
        match self {
            Self::Oversized(_) => (CloseReason::OversizedFrame, Some(Refused::OversizedFrame)),
            Self::BadStream => (CloseReason::BadStream, Some(Refused::BadStream)),
            Self::Finished => (CloseReason::Done, None),
        }
    }
}

impl Connection {
    pub(crate) fn new(quic: quinn_proto::Connection, now: Instant) -> Self {
        Self {
            mtu_bytes: quic.current_mtu(),
            quic,
            handshake_until: Some(now + HANDSHAKE_DEADLINE),
            is_closed: false,
            is_active: false,
            is_waiting: false,
            is_readable: false,
            has_datagrams: false,
            wake_at: None,
            paced_at: None,
            heard_at: now,
            plane: Plane::Client,
            sends_datagrams: false,
            writers: Vec::new(),
            readers: Vec::new(),
            unread: Unread::default(),
        }
    }

    /// Opens this side's streams. The connection is established, and both sides agree on its plane.
    pub(crate) fn open(&mut self, plane: Plane, options: &Options) {
        self.plane = plane;
        let mut writer = |lane, stream, tag: &[u8], limit_bytes| {
            self.writers.push(Writer {
                lane,
                stream,
                queue: Queue::new(tag, limit_bytes),
                pieces: Vec::new(),
                receipts: (plane == Plane::Peer).then(Receipts::default),
            });
        };
        match plane {
            Plane::Peer => {
                let limits = [options.control_queue_bytes_max, options.bulk_queue_bytes_max];
                for ((lane, tag), limit_bytes) in LANES.into_iter().zip(limits) {
                    let stream = self.quic.streams().open(Dir::Uni);
                    writer(lane, stream, tag, limit_bytes);
                }
                if let Some(control) = self.writers[0].stream {
                    // This fails only if the stream is closed.
                    let _ = self.quic.send_stream(control).set_priority(1);
                }
            }
            Plane::Client => {
                if self.quic.side().is_client() {
                    self.readers.extend(self.quic.streams().open(Dir::Bi).map(Reader::of_client));
                }
                // The first request may have come with the end of the handshake. Otherwise the replica has no stream yet.
                let stream = self.readers.first().map(|reader| reader.stream);
                writer(Lane::Control, stream, b"", options.client_queue_bytes_max);
            }
        }
    }

    /// When its next timer expires.
    pub(crate) fn deadline(&mut self) -> Option<Instant> {
        self.quic.poll_timeout().into_iter().chain(self.handshake_until).min()
    }

    /// Asks the processor for the connection's memory all at once. Hundreds of connections do not fit into its cache, and QUIC would
    /// wait for one line after the other.
    pub(crate) fn prefetch(&self) {
        let start = std::ptr::from_ref(self).cast::<u8>();
        for offset in (0..size_of::<Self>()).step_by(CACHE_LINE_BYTES) {
            branches::prefetch_read_data::<_, 0>(start.wrapping_add(offset));
        }
    }

    /// The kind of the connection, once it is open.
    pub(crate) fn plane(&self) -> Plane {
        self.plane
    }

    /// Whether its datagrams may be put off. A handshake has a deadline, and after the end of a connection there
    /// may be no further turn.
    pub(crate) const fn may_wait(&self) -> bool {
        !self.is_closed && self.handshake_until.is_none()
    }

    /// The other side has opened streams.
    pub(crate) fn accept_streams(&mut self, direction: Dir) {
        while let Some(stream) = self.quic.streams().accept(direction) {
            match direction {
                Dir::Uni => {
                    let decoder = FrameDecoder::default();
                    self.readers.push(Reader { stream, lane: None, decoder, is_readable: true });
                }
                Dir::Bi => {
                    self.readers.push(Reader::of_client(stream));
                    self.writers.iter_mut().for_each(|writer| writer.stream = Some(stream));
                }
            }
        }
    }

    /// A stream has something to read.
    pub(crate) fn stream_is_readable(&mut self, stream: StreamId) {
        let reader = self.readers.iter_mut().find(|reader| reader.stream == stream);
        reader.into_iter().for_each(|reader| reader.is_readable = true);
    }

    /// QUIC has taken a datagram of this size. Each side may hold so many bytes of the connection unread.
    pub(crate) fn note_datagram(&mut self, bytes: usize, window_bytes: u32) {
        if let (Plane::Client, [reader]) = (self.plane, &self.readers[..])
            && self.unread.note_datagram(bytes)
        {
            self.unread.gather(&mut self.quic, reader.stream, window_bytes);
        }
    }

    /// Queues a frame and returns its size.
    pub(crate) fn push(
        &mut self,
        lane: Lane,
        encode: impl FnOnce(&mut FrameSink<'_>),
    ) -> Result<usize, Dropped> {
        if self.is_closed {
            return Err(Dropped::NotConnected);
        }
        if lane == Lane::Datagram {
            return self.push_datagram(encode);
        }
        let writer = self.writers.iter_mut().find(|writer| writer.lane == lane);
        writer.ok_or(Dropped::NotConnected)?.queue.push(encode)
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.writers.iter().map(|writer| writer.queue.bytes()).sum()
    }

    /// What was passed to [`write`](Self::write) and is not acknowledged.
    pub(crate) fn under_way(&mut self) -> UnderWay {
        let receipts = self.writers.iter_mut().filter_map(|writer| writer.receipts.as_mut());
        receipts.map(Receipts::under_way).fold(UnderWay::default(), UnderWay::and)
    }

    /// Passes a frame to QUIC as one datagram. The only queue is QUIC's.
    fn push_datagram(&mut self, encode: impl FnOnce(&mut FrameSink<'_>)) -> Result<usize, Dropped> {
        let frame = encode_alone(encode)?;
        let bytes = frame.len();
        self.sends_datagrams = true;
        self.quic.datagrams().send(frame, false).map_err(|error| match error {
            SendDatagramError::TooLarge => Dropped::Oversized,
            SendDatagramError::Blocked(_) => Dropped::QueueFull,
            _ => Dropped::NotConnected,
        })?;
        Ok(bytes)
    }

    /// Passes to QUIC what waits, as far as its windows allow.
    pub(crate) fn write(&mut self, queued_after: Instant) {
        for writer in &mut self.writers {
            let Some(stream) = writer.stream else { continue };
            let earlier = writer.pieces.len();
            writer.queue.take(&mut writer.pieces);
            if let Some(receipts) = &mut writer.receipts {
                receipts.attach(&mut writer.pieces[earlier..], queued_after);
            }
            if writer.pieces.is_empty() {
                continue;
            }
            // This fails if a window is full, or if the connection ends.
            if let Ok(written) = self.quic.send_stream(stream).write_chunks(&mut writer.pieces) {
                writer.queue.written(written.bytes);
                writer.pieces.drain(..written.chunks);
            }
        }
    }

    /// Takes frames that have arrived, up to `room` and a fixed number. Returns whether there may be more.
    pub(crate) fn read(&mut self, room: Room, mut take: impl FnMut(Lane, Bytes)) -> Result<bool, Violation> {
        let mut room = Room { frames: room.frames.min(FRAMES_PER_READ), ..room };
        while room.is_open() && self.has_datagrams {
            match self.quic.datagrams().recv() {
                Some(frame) => {
                    room.take(&frame);
                    take(Lane::Datagram, frame);
                }
                None => self.has_datagrams = false,
            }
        }
        for at in 0..self.readers.len() {
            while room.is_open() && self.readers[at].is_readable {
                match self.next_frame(at)? {
                    Some((lane, frame)) => {
                        room.take(&frame);
                        take(lane, frame);
                    }
                    None => self.readers[at].is_readable = false,
                }
            }
        }
        Ok(self.has_frames())
    }

    /// Whether frames may wait to be read.
    pub(crate) fn has_frames(&self) -> bool {
        self.has_datagrams || self.readers.iter().any(|reader| reader.is_readable)
    }

    fn next_frame(&mut self, at: usize) -> Result<Option<(Lane, Bytes)>, Violation> {
        loop {
            let reader = &mut self.readers[at];
            if let Some(lane) = reader.lane
                && let Some(frame) = reader.decoder.next()?
            {
                return Ok(Some((lane, frame)));
            }
            if let Some(piece) = self.unread.take(&mut self.quic) {
                reader.decoder.feed(piece);
                continue;
            }
            let mut stream = self.quic.recv_stream(reader.stream);
            let mut chunks = match stream.read(true) {
                Ok(chunks) => chunks,
                Err(ReadableError::ClosedStream) => return Err(Violation::Finished),
                Err(ReadableError::IllegalOrderedRead) => return Ok(None),
            };
            let mut piece = match chunks.next(usize::MAX) {
                Ok(Some(chunk)) => chunk.bytes,
                Ok(None) | Err(ReadError::Reset(_)) => return Err(Violation::Finished),
                Err(ReadError::Blocked) => {
                    self.unread.note_drained();
                    return Ok(None);
                }
            };
            // The connection is active, so a larger window is announced with the next packet.
            let _ = chunks.finalize();
            if reader.lane.is_none() {
                let tag = piece.get_u8();
                let lane = LANES.into_iter().find(|(_, other)| other[0] == tag).map(|(lane, _)| lane);
                let taken = self.readers.iter().any(|other| other.lane == lane);
                if lane.is_none() || taken {
                    return Err(Violation::BadStream);
                }
                self.readers[at].lane = lane;
            }
            self.readers[at].decoder.feed(piece);
        }
    }

    /// Whether a packet of this size was certainly the last one for now. This spares a call that would find nothing, which is about a
    /// tenth of the cost of an echo. QUIC fills its packets, so nothing follows a short one, except in a handshake and after
    /// datagrams. A probe for larger packets waits until the connection has sent a long one.
    pub(crate) fn has_sent_all(&self, packet_bytes: usize) -> bool {
        let is_steady = self.handshake_until.is_none() && !self.is_closed && !self.sends_datagrams;
        is_steady && packet_bytes < usize::from(self.quic.current_mtu()) / 2
    }

    /// Tells the other side why this one ends the connection.
    pub(crate) fn close(&mut self, reason: CloseReason, now: Instant) {
        self.quic.close(now, VarInt::from_u32(reason as u32), Bytes::from_static(reason.text().as_bytes()));
        self.end();
    }

    /// The connection is lost or closed. What waits is dropped.
    pub(crate) fn end(&mut self) {
        self.is_closed = true;
        self.handshake_until = None;
        self.writers = Vec::new();
        self.readers = Vec::new();
        self.unread = Unread::default();
    }
}

impl Reader {
    fn of_client(stream: StreamId) -> Self {
        Self { stream, lane: Some(Lane::Control), decoder: FrameDecoder::default(), is_readable: true }
    }
}

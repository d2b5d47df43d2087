//! A session with one member, in ZooKeeper's own encoding (`zookeeper.jute`).
//!
//! Every frame begins with its length. Numbers are big-endian, and bytes follow their length. A member answers the requests of a session
//! in their order. The crate `zookeeper-client` is not used, because its TLS needs a second library for cryptography, AWS-LC, whose
//! C code every first build of the laboratory would have to compile.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::client::{CLOSE_TIME_MAX, Failure, Lifetime, in_time};
use crate::contact::Contact;
use crate::stream::{self, Outbox, lock};

/// The timeout of the session that the client asks for.
const SESSION_TIMEOUT_MS: i32 = 6_000;
/// A member that sends nothing for two thirds of that time is left, as by ZooKeeper's own client.
const SILENCE_MAX: Duration = Duration::from_secs(4);
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// The longest frame: a list of some millions of children. What begins with a higher number is not a frame.
const FRAME_BYTES_MAX: u32 = 128 << 20;

/// The id and the type of a ping, and of an authentication. Their answers may overtake others.
const PING: (i32, i32) = (-2, 11);
const AUTHENTICATION: (i32, i32) = (-4, 100);

/// The type of the request that ends a session.
const CLOSE: i32 = -11;

/// The error of a request that succeeded.
const NO_ERROR: i32 = 0;

/// The body of an answer, or its error.
pub(super) type Answer = Result<Bytes, i32>;

/// A field of a request.
#[derive(Clone, Copy)]
pub(super) enum Field<'a> {
    Bool(bool),
    Int(i32),
    Long(i64),
    Buffer(&'a [u8]),
}

pub(super) struct Session {
    shared: Arc<Shared>,
    pub(super) lifetime: Arc<Lifetime>,
}

#[derive(Default)]
struct Shared {
    outbox: Outbox,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    last_id: i32,
    callers: VecDeque<(i32, oneshot::Sender<Answer>)>,
}

impl Session {
    pub(super) async fn open(contact: &Contact, member: usize) -> Result<Self, Failure> {
        use Field::{Bool, Buffer, Int, Long};
        let mut stream = stream::open(contact, member, &[]).await?;
        let mut request = Vec::new();
        // The protocol's version, the last transaction seen, the timeout, a session with its password, and whether it only reads.
        put_frame(
            &mut request,
            [Int(0), Long(0), Int(SESSION_TIMEOUT_MS), Long(0), Buffer(&[0; 16]), Bool(false)],
        );
        stream.write_all(&request).await?;
        stream.flush().await?;
        frame(&mut stream).await?;
        let shared = Arc::new(Shared::default());
        if let Some(password) = &contact.access.password {
            let user = contact
                .access
                .user
                .as_ref()
                .ok_or_else(|| Failure::Refused("a password needs --user".into()))?;
            let secret = format!("{user}:{password}");
            shared.send(AUTHENTICATION, &[Int(0), Buffer(b"digest"), Buffer(secret.as_bytes())]);
        }
        let (answers, requests) = tokio::io::split(stream);
        let (mut lifetime, serving) = (Lifetime::default(), shared.clone());
        lifetime.spawn(async move {
            tokio::select! {
                failure = serving.outbox.drain(requests) => failure,
                Err(failure) = serving.receive(BufReader::with_capacity(64 << 10, answers)) => failure,
                never = serving.ping() => match never {},
            }
        });
        Ok(Self { shared, lifetime: Arc::new(lifetime) })
    }

    /// Sends a request at once. Its answer never comes if the session ends.
    pub(super) fn request(
        &self,
        kind: i32,
        fields: &[Field<'_>],
    ) -> impl Future<Output = Result<Answer, Failure>> + use<> {
        let (caller, answer) = oneshot::channel();
        let mut waiting = lock(&self.shared.waiting);
        let id = waiting.last_id.checked_add(1).unwrap_or(1);
        waiting.last_id = id;
        waiting.callers.push_back((id, caller));
        self.shared.send((id, kind), fields);
        async { answer.await.map_err(|_| Failure::closed()) }
    }
}

/// Closes the session, which the cluster would otherwise keep until it expires.
impl Drop for Session {
    fn drop(&mut self) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let (closed, lifetime) = (self.request(CLOSE, &[]), self.lifetime.clone());
            runtime.spawn(async move { in_time(CLOSE_TIME_MAX, lifetime.within(closed)).await });
        }
    }
}

impl Shared {
    fn send(&self, (id, kind): (i32, i32), fields: &[Field<'_>]) {
        let header = [Field::Int(id), Field::Int(kind)];
        self.outbox.push(|bytes| put_frame(bytes, header.into_iter().chain(fields.iter().copied())));
    }

    async fn ping(&self) -> Infallible {
        loop {
            sleep(PING_INTERVAL).await;
            self.send(PING, &[]);
        }
    }

    async fn receive(&self, mut stream: impl AsyncRead + Unpin) -> Result<Infallible, Failure> {
        loop {
            let mut frame = in_time(SILENCE_MAX, frame(&mut stream)).await?;
            // Between them is the last transaction of the member.
            let (Ok(id), Ok(_), Ok(error)) = (frame.try_get_i32(), frame.try_get_i64(), frame.try_get_i32())
            else {
                return Err(Failure::malformed());
            };
            if id == AUTHENTICATION.0 && error != NO_ERROR {
                return Err(Failure::Refused("authentication failed".into()));
            }
            if id > 0 {
                let next = lock(&self.waiting).callers.pop_front().filter(|(wanted, _)| *wanted == id);
                let (_, caller) = next.ok_or_else(Failure::malformed)?;
                let _ = caller.send(if error == NO_ERROR { Ok(frame) } else { Err(error) });
            }
        }
    }
}

fn put_frame<'a>(bytes: &mut Vec<u8>, fields: impl IntoIterator<Item = Field<'a>>) {
    let length = |len: usize| u32::try_from(len).expect("requests are far below 4 GiB");
    let start = bytes.len();
    bytes.put_u32(0);
    for field in fields {
        match field {
            Field::Bool(flag) => bytes.put_u8(flag.into()),
            Field::Int(number) => bytes.put_i32(number),
            Field::Long(number) => bytes.put_i64(number),
            Field::Buffer(buffer) => {
                bytes.put_u32(length(buffer.len()));
                bytes.put_slice(buffer);
            }
        }
    }
    let len = length(bytes.len() - start - 4);
    bytes[start..][..4].copy_from_slice(&len.to_be_bytes());
}

async fn frame(stream: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, Failure> {
    let len = stream.read_u32().await?;
    if len > FRAME_BYTES_MAX {
        return Err(Failure::malformed());
    }
    let mut frame = vec![0; len as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame.into())
}

/// Takes bytes that follow their length. A negative length means none.
pub(super) fn take_buffer(body: &mut Bytes) -> Result<Bytes, Failure> {
    let len = body.try_get_i32().map_err(|_| Failure::malformed())?;
    let len = usize::try_from(len).unwrap_or(0);
    if len <= body.len() { Ok(body.split_to(len)) } else { Err(Failure::malformed()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_has_its_length_and_each_buffer_its_own() {
        let mut bytes = vec![9];
        put_frame(&mut bytes, [Field::Int(-2), Field::Buffer(b"/a"), Field::Bool(true)]);
        assert_eq!(bytes, b"\x09\0\0\0\x0b\xff\xff\xff\xfe\0\0\0\x02/a\x01");
        let take = |bytes: &'static [u8]| take_buffer(&mut bytes.into()).ok();
        assert_eq!(take(b"\0\0\0\x02/ab"), Some("/a".into()));
        assert_eq!(
            (take(b"\xff\xff\xff\xff"), take(b"\0\0\0\x02/"), take(b"\0")),
            (Some("".into()), None, None)
        );
    }
}

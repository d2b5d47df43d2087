//! Valkey's protocol, RESP2: commands are lists of byte strings, and each has one reply.

use bytes::Bytes;

use crate::client::Failure;

/// Longest line of a reply. A longer one is not from Valkey.
const LINE_BYTES_MAX: usize = 64 << 10;
/// Longest string of a reply: Valkey's default limit.
const BULK_BYTES_MAX: usize = 512 << 20;
/// Lists within lists. The reply to `HELLO` has three levels.
const DEPTH_MAX: usize = 8;

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The status `OK`.
    Okay,
    Nil,
    Integer(i64),
    /// A string, or another status.
    Text(Bytes),
    Error(String),
    List(Vec<Reply>),
}

impl Reply {
    /// Reads a reply from the start of `bytes` and removes it there. If only its beginning has arrived, nothing is removed.
    pub(super) fn take(bytes: &mut &[u8]) -> Result<Option<Self>, Failure> {
        let mut rest = *bytes;
        let reply = Self::read(&mut rest, DEPTH_MAX)?;
        if reply.is_some() {
            *bytes = rest;
        }
        Ok(reply)
    }

    fn read(rest: &mut &[u8], depth_max: usize) -> Result<Option<Self>, Failure> {
        let Some((kind, line)) = line(rest)? else { return Ok(None) };
        Ok(Some(match (kind, line) {
            (b'+', b"OK") => Self::Okay,
            (b'+', _) => Self::Text(Bytes::copy_from_slice(line)),
            (b'-', _) => Self::Error(String::from_utf8_lossy(line).into_owned()),
            (b':', _) => Self::Integer(number(line)?),
            (b'$' | b'*', b"-1") => Self::Nil,
            (b'$', _) => {
                let length = number::<usize>(line).ok().filter(|length| *length <= BULK_BYTES_MAX);
                let Some(framed) = rest.split_off(..length.ok_or_else(Failure::malformed)? + 2) else {
                    return Ok(None);
                };
                Self::Text(Bytes::copy_from_slice(
                    framed.strip_suffix(b"\r\n").ok_or_else(Failure::malformed)?,
                ))
            }
            _ => {
                let depth_max = depth_max.checked_sub(1).ok_or_else(Failure::malformed)?;
                let items = (0..number::<usize>(line)?).map(|_| Self::read(rest, depth_max));
                return Ok(items.collect::<Result<Option<_>, _>>()?.map(Self::List));
            }
        }))
    }

    /// A string or a number as text.
    pub(super) fn text(&self) -> Option<String> {
        match self {
            Self::Text(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            Self::Integer(number) => Some(number.to_string()),
            _ => None,
        }
    }

    /// The items of a list; none of any other reply.
    pub(super) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }
}

/// Takes a line: the kind of its reply, and the rest without the line break.
fn line<'a>(rest: &mut &'a [u8]) -> Result<Option<(u8, &'a [u8])>, Failure> {
    match (rest.first(), rest.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n')) {
        (Some(kind), _) if !b"+-:$*".contains(kind) => Err(Failure::malformed()),
        (Some(kind), Some(end)) => {
            let line = rest[1..end].strip_suffix(b"\r").ok_or_else(Failure::malformed)?;
            *rest = &rest[end + 1..];
            Ok(Some((*kind, line)))
        }
        _ if rest.len() < LINE_BYTES_MAX => Ok(None),
        _ => Err(Failure::malformed()),
    }
}

fn number<T: std::str::FromStr>(line: &[u8]) -> Result<T, Failure> {
    str::from_utf8(line).ok().and_then(|text| text.parse().ok()).ok_or_else(Failure::malformed)
}

/// Encoded commands, which are sent together.
#[derive(Debug, Default)]
pub(super) struct Commands {
    pub(super) bytes: Vec<u8>,
    pub(super) count: usize,
}

impl Commands {
    /// One command without a key.
    pub(super) fn of(words: &[&str]) -> Self {
        let mut commands = Self::default();
        commands.push(words);
        commands
    }

    /// Appends a command without a key.
    pub(super) fn push(&mut self, words: &[&str]) {
        self.begin(words.len());
        words.iter().for_each(|word| self.word(&[word.as_bytes()]));
    }

    /// Appends a command on a key, which is given as its prefix and the rest.
    pub(super) fn push_on(&mut self, name: &str, key: [&[u8]; 2], words: &[&[u8]]) {
        self.begin(2 + words.len());
        self.word(&[name.as_bytes()]);
        self.word(&key);
        words.iter().for_each(|word| self.word(&[word]));
    }

    /// Appends other commands.
    pub(super) fn append(&mut self, other: &Self) {
        self.bytes.extend_from_slice(&other.bytes);
        self.count += other.count;
    }

    /// Removes all commands.
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.count = 0;
    }

    fn begin(&mut self, words: usize) {
        self.count += 1;
        self.header(b'*', words);
    }

    fn word(&mut self, parts: &[&[u8]]) {
        self.header(b'$', parts.iter().map(|part| part.len()).sum());
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.bytes.extend_from_slice(b"\r\n");
    }

    fn header(&mut self, kind: u8, number: usize) {
        self.bytes.push(kind);
        self.bytes.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
        self.bytes.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SAMPLE: &[u8] = b"*7\r\n+OK\r\n+PONG\r\n-ERR no\r\n:-3\r\n$-1\r\n$4\r\na\r\nb\r\n*1\r\n*0\r\n";

    #[test]
    fn a_reply_is_taken_only_when_all_of_it_has_arrived() {
        for end in 0..SAMPLE.len() {
            let mut bytes = &SAMPLE[..end];
            assert_eq!((Reply::take(&mut bytes), bytes.len()), (Ok(None), end));
        }
        let (text, more) = (|text: &'static str| Reply::Text(text.into()), [SAMPLE, b"+O"].concat());
        let items = vec![
            Reply::Okay,
            text("PONG"),
            Reply::Error("ERR no".into()),
            Reply::Integer(-3),
            Reply::Nil,
            text("a\r\nb"),
            Reply::List(vec![Reply::List(Vec::new())]),
        ];
        let mut bytes = &more[..];
        assert_eq!((Reply::take(&mut bytes), bytes), (Ok(Some(Reply::List(items))), &b"+O"[..]));
    }

    #[test]
    fn what_is_not_a_reply_is_refused_without_waiting_for_more() {
        let (deep, long) = ("*1\r\n".repeat(DEPTH_MAX + 1), "+".repeat(LINE_BYTES_MAX));
        for wrong in [
            "HTTP/1.1 400",
            "\n",
            "+\n",
            ":x\r\n",
            "$-2\r\n",
            "$999999999999\r\n",
            "$1\r\nabc",
            "*-2\r\n",
            &deep,
            &long,
        ] {
            assert_eq!(Reply::take(&mut wrong.as_bytes()), Err(Failure::malformed()), "{wrong:.20}");
        }
    }

    #[test]
    fn commands_are_lists_of_strings() {
        let mut commands = Commands::of(&["PING"]);
        commands.push_on("SET", [b"p/", b"key"], &[b""]);
        assert_eq!(commands.bytes, b"*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET\r\n$5\r\np/key\r\n$0\r\n\r\n");
        assert_eq!(commands.count, 2);
    }

    proptest! {
        #[test]
        fn a_damaged_reply_is_taken_whole_or_not_at_all(at in 0..SAMPLE.len(), byte: u8) {
            let mut damaged = SAMPLE.to_vec();
            damaged[at] = byte;
            let mut bytes = &damaged[..];
            let is_taken = matches!(Reply::take(&mut bytes), Ok(Some(_)));
            prop_assert_eq!(is_taken, bytes.len() < damaged.len());
        }
    }
}

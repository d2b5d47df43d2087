//! Hand-written protobuf messages: the few of etcd's services that the generator uses.
//!
//! Field numbers are those of `rpc.proto` and `kv.proto` of etcd 3. A gRPC message is a zero byte (not compressed), the length in
//! four bytes, big-endian, and the protobuf message.

use bytes::{BufMut, Bytes, BytesMut};

use crate::steward::State;

/// Bytes before a gRPC message.
const PREFIX_BYTES: usize = 5;
const VARINT: u32 = 0;
const LENGTH_DELIMITED: u32 = 2;
/// `Compare.CompareTarget`.
const TARGET_VERSION: u64 = 0;
const TARGET_VALUE: u64 = 3;

/// A method of etcd's services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Range,
    Put,
    Txn,
    DeleteRange,
    Status,
    Authenticate,
    MemberList,
}

impl Method {
    /// Every method, in the order of its number.
    pub(super) const ALL: [Self; 7] = [
        Self::Range,
        Self::Put,
        Self::Txn,
        Self::DeleteRange,
        Self::Status,
        Self::Authenticate,
        Self::MemberList,
    ];

    /// Its name on the wire.
    pub(super) const fn path(self) -> &'static str {
        match self {
            Self::Range => "/etcdserverpb.KV/Range",
            Self::Put => "/etcdserverpb.KV/Put",
            Self::Txn => "/etcdserverpb.KV/Txn",
            Self::DeleteRange => "/etcdserverpb.KV/DeleteRange",
            Self::Status => "/etcdserverpb.Maintenance/Status",
            Self::Authenticate => "/etcdserverpb.Auth/Authenticate",
            Self::MemberList => "/etcdserverpb.Cluster/MemberList",
        }
    }
}

/// A request whose fields are these bytes, numbered from 1. `Range` has the key, and is linearizable by default. `Put` has key and value,
/// `DeleteRange` key and end, `Authenticate` name and password, and `Status` and `MemberList` nothing.
pub(super) fn request(fields: &[&[u8]]) -> Bytes {
    let mut message = BytesMut::zeroed(PREFIX_BYTES);
    (1..).zip(fields).for_each(|(number, bytes)| put_bytes(&mut message, number, bytes));
    prefixed(message)
}

/// The request for the first keys of a range, without their values. RangeRequest: key 1, range_end 2, limit 3, keys_only 8.
pub(super) fn first_keys(start: &[u8], end: &[u8], limit: u64) -> Bytes {
    let mut message = BytesMut::from(request(&[start, end]));
    put_varint_field(&mut message, 3, limit);
    put_varint_field(&mut message, 8, 1);
    prefixed(message)
}

/// The request for a key that a member answers from its own state. RangeRequest: serializable 7.
pub(super) fn local_read(key: &[u8]) -> Bytes {
    let mut message = BytesMut::from(request(&[key]));
    put_varint_field(&mut message, 7, 1);
    prefixed(message)
}

/// The keys in a RangeResponse (kvs 2; KeyValue: key 1).
pub(super) fn keys(message: &[u8]) -> Option<Vec<&[u8]>> {
    all_of(unprefixed(message)?, 2)?.into_iter().map(|pair| bytes_of(pair, 1)).collect()
}

/// The number of members in a MemberListResponse (members 2).
pub(super) fn members(message: &[u8]) -> Option<usize> {
    Some(all_of(unprefixed(message)?, 2)?.len())
}

/// The id of the cluster and the term in any response (header 1; ResponseHeader: cluster_id 1, raft_term 4).
pub(super) fn cluster_and_term(message: &[u8]) -> Option<(u64, u64)> {
    let header = bytes_of(unprefixed(message)?, 1)?;
    Some((varint_of(header, 1)?, varint_of(header, 4)?))
}

/// The request of a transaction that puts several keys, each of them once.
pub(super) fn puts<'a>(puts: impl Iterator<Item = (Vec<u8>, &'a [u8])>) -> Bytes {
    let mut message = BytesMut::zeroed(PREFIX_BYTES);
    puts.for_each(|(key, value)| put_operation(&mut message, &key, value));
    prefixed(message)
}

/// Fills in the length before a message.
fn prefixed(mut message: BytesMut) -> Bytes {
    let len = u32::try_from(message.len() - PREFIX_BYTES).expect("requests are far below 4 GiB");
    message[1..PREFIX_BYTES].copy_from_slice(&len.to_be_bytes());
    message.freeze()
}

/// TxnRequest: compare 1, success 2. Compare: result 1 (0, equal), target 2, key 3, version 4 or value 7; an absent key has
/// version 0.
pub(super) fn cas(key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Bytes {
    let (mut message, mut compare) = (BytesMut::zeroed(PREFIX_BYTES), BytesMut::new());
    put_varint_field(&mut compare, 2, if expected.is_some() { TARGET_VALUE } else { TARGET_VERSION });
    put_bytes(&mut compare, 3, key);
    match expected {
        Some(expected) => put_bytes(&mut compare, 7, expected),
        None => put_varint_field(&mut compare, 4, 0),
    }
    put_bytes(&mut message, 1, &compare);
    put_operation(&mut message, key, value);
    prefixed(message)
}

/// A put among the operations of a TxnRequest. RequestOp: request_put 2.
fn put_operation(message: &mut BytesMut, key: &[u8], value: &[u8]) {
    let (mut put, mut operation) = (BytesMut::new(), BytesMut::new());
    put_bytes(&mut put, 1, key);
    put_bytes(&mut put, 2, value);
    put_bytes(&mut operation, 2, &put);
    put_bytes(message, 2, &operation);
}

/// The value in a RangeResponse (kvs 2; KeyValue: value 5): `Some(None)` if the key is absent, `None` if the message is
/// malformed.
pub(super) fn range_response(message: &[u8]) -> Option<Option<&[u8]>> {
    let pair = bytes_of(unprefixed(message)?, 2)?;
    if pair.is_empty() { Some(None) } else { bytes_of(pair, 5).map(Some) }
}

/// The number after the header of a response: whether the comparison of a transaction held, or how many keys were deleted.
pub(super) fn number(message: &[u8]) -> Option<u64> {
    varint_of(unprefixed(message)?, 2)
}

/// The token in an AuthenticateResponse (token 2).
pub(super) fn token(message: &[u8]) -> Option<&[u8]> {
    bytes_of(unprefixed(message)?, 2)
}

/// A StatusResponse (header 1, version 2, leader 4, raftTerm 6; ResponseHeader: member_id 2). Without a leader, that field is 0.
pub(super) fn state(message: &[u8]) -> Option<State> {
    let status = unprefixed(message)?;
    let (member, leader) = (varint_of(bytes_of(status, 1)?, 2)?, varint_of(status, 4)?);
    Some(State {
        leads: leader != 0 && leader == member,
        has_leader: leader != 0,
        term: varint_of(status, 6)?,
        version: String::from_utf8_lossy(bytes_of(status, 2)?).into_owned(),
    })
}

/// What a StatusResponse says about the member's database.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Database {
    /// The size of its file, to which the quota applies.
    pub(super) bytes: u64,
    /// 0 before etcd 3.6.
    pub(super) quota_bytes: u64,
    /// Whether any member has raised the alarm `NOSPACE`.
    pub(super) is_full: bool,
}

/// StatusResponse: dbSize 3, errors 8, dbSizeQuota 12.
pub(super) fn database(message: &[u8]) -> Option<Database> {
    let status = unprefixed(message)?;
    Some(Database {
        bytes: varint_of(status, 3)?,
        // A negative quota means none.
        quota_bytes: varint_of(status, 12)?.cast_signed().max(0).cast_unsigned(),
        is_full: all_of(status, 8)?.iter().any(|error| String::from_utf8_lossy(error).contains("NOSPACE")),
    })
}

/// The bytes in all fields of this number; `None` if the message is malformed.
fn all_of(message: &[u8], wanted: u64) -> Option<Vec<&[u8]>> {
    let mut found = Vec::new();
    each_of(message, wanted, |bytes| found.push(bytes))?;
    Some(found)
}

/// The bytes in the last field of this number, empty if it is absent; `None` if the message is malformed.
fn bytes_of(message: &[u8], wanted: u64) -> Option<&[u8]> {
    let mut found = &[][..];
    each_of(message, wanted, |bytes| found = bytes)?;
    Some(found)
}

fn each_of<'a>(message: &'a [u8], wanted: u64, mut take: impl FnMut(&'a [u8])) -> Option<()> {
    let mut fields = Fields(message);
    while let Some((number, field)) = fields.next()? {
        if let (true, Field::Bytes(bytes)) = (number == wanted, field) {
            take(bytes);
        }
    }
    Some(())
}

/// The number in a field, 0 if it is absent; `None` if the message is malformed.
fn varint_of(message: &[u8], wanted: u64) -> Option<u64> {
    let mut found = 0;
    let mut fields = Fields(message);
    while let Some((number, field)) = fields.next()? {
        if let (true, Field::Varint(value)) = (number == wanted, field) {
            found = value;
        }
    }
    Some(found)
}

fn unprefixed(message: &[u8]) -> Option<&[u8]> {
    let (prefix, body) = message.split_at_checked(PREFIX_BYTES)?;
    let len = u32::from_be_bytes(prefix[1..].try_into().ok()?) as usize;
    (prefix[0] == 0 && len == body.len()).then_some(body)
}

enum Field<'a> {
    Varint(u64),
    Bytes(&'a [u8]),
    Fixed,
}

/// The fields of a message, one after the other.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// `Some(None)` at the end, `None` if the message is malformed.
    #[expect(clippy::option_option, reason = "the cases are: malformed, no more fields, a field")]
    fn next(&mut self) -> Option<Option<(u64, Field<'a>)>> {
        if self.0.is_empty() {
            return Some(None);
        }
        let tag = self.varint()?;
        let field = match tag & 7 {
            0 => Field::Varint(self.varint()?),
            2 => {
                let len = usize::try_from(self.varint()?).ok()?;
                Field::Bytes(self.take(len)?)
            }
            1 => self.take(8).map(|_| Field::Fixed)?,
            5 => self.take(4).map(|_| Field::Fixed)?,
            _ => return None,
        };
        Some(Some((tag >> 3, field)))
    }

    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            value |= u64::from(byte & 127) << shift;
            if byte < 128 {
                return Some(value);
            }
        }
        None
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(bytes)
    }
}

fn put_bytes(message: &mut BytesMut, number: u32, bytes: &[u8]) {
    put_varint(message, (number << 3 | LENGTH_DELIMITED).into());
    put_varint(message, bytes.len() as u64);
    message.put_slice(bytes);
}

fn put_varint_field(message: &mut BytesMut, number: u32, value: u64) {
    put_varint(message, (number << 3 | VARINT).into());
    put_varint(message, value);
}

fn put_varint(message: &mut BytesMut, mut value: u64) {
    while value >= 128 {
        message.put_u8(value as u8 | 128);
        value >>= 7;
    }
    message.put_u8(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn requests_match_the_protobuf_encoding() {
        assert_eq!(&request(&[b"k", b"vw"])[..], b"\0\0\0\0\x07\x0a\x01k\x12\x02vw");
        assert_eq!(&request(&[b"k"])[..], b"\0\0\0\0\x03\x0a\x01k");
        let swap = cas(b"k", Some(b"v"), b"w");
        assert_eq!(
            &swap[..],
            b"\0\0\0\0\x14\x0a\x08\x10\x03\x1a\x01k\x3a\x01v\x12\x08\x12\x06\x0a\x01k\x12\x01w"
        );
        let puts = puts([("k".into(), &b"w"[..]), ("l".into(), b"w")].into_iter());
        assert_eq!(
            &puts[..],
            b"\0\0\0\0\x14\x12\x08\x12\x06\x0a\x01k\x12\x01w\x12\x08\x12\x06\x0a\x01l\x12\x01w"
        );
    }

    #[test]
    fn unknown_fields_of_responses_are_skipped() {
        // A header (1), a pair (2) with key 1, create 2, value 5, and a count (4).
        let response = b"\0\0\0\0\x12\x0a\x02\x08\x01\x12\x08\x0a\x01k\x10\x02\x2a\x01v\x20\x80\x01";
        let response = [&response[..4], &[(response.len() - 5) as u8], &response[5..]].concat();
        assert_eq!(range_response(&response), Some(Some(&b"v"[..])));
        assert_eq!(range_response(b"\0\0\0\0\x04\x0a\x02\x08\x01"), Some(None));
        assert_eq!(number(b"\0\0\0\0\x06\x0a\x02\x08\x01\x10\x01"), Some(1));
        assert_eq!(number(b"\0\0\0\0\x00"), Some(0));
        assert_eq!(number(b"\0\0\0\0\x01"), None);
    }

    #[test]
    fn a_member_leads_if_it_names_itself_as_the_leader() {
        // A header (1) with member_id 2, leader 4, and raftTerm 6.
        let status = |member, leader| state(&[0, 0, 0, 0, 8, 0x0a, 2, 0x10, member, 0x20, leader, 0x30, 9]);
        assert_eq!(status(7, 7), Some(State { leads: true, has_leader: true, term: 9, ..State::default() }));
        assert_eq!(status(7, 8), Some(State { has_leader: true, term: 9, ..State::default() }));
        assert_eq!(state(&request(&[])), Some(State::default()), "neither a member nor a leader is named");
    }

    #[test]
    fn a_status_has_the_size_the_alarms_and_from_version_3_6_the_quota() {
        let status = b"\0\0\0\0\x15\x18\x80\x01\x42\x0dalarm:NOSPACE\x60\x80\x02";
        assert_eq!(database(status), Some(Database { bytes: 128, quota_bytes: 256, is_full: true }));
        assert_eq!(database(&request(&[])), Some(Database { bytes: 0, quota_bytes: 0, is_full: false }));
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let len = u32::try_from(bytes.len()).unwrap().to_be_bytes();
            let message = [&[0][..], &len, &bytes].concat();
            let _ = (range_response(&message), number(&message), state(&message), range_response(&bytes));
            let _ = (keys(&message), members(&message), cluster_and_term(&message), database(&message));
        }
    }
}

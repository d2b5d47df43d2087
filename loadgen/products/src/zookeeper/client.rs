//! Keys as nodes of ZooKeeper.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::Config;
use super::session::Field::{Bool, Buffer, Int};
use super::session::{Answer, Session, take_buffer};
use crate::client::{Client, Failure, Lifetime, Pending, Read};
use crate::contact::Contact;
use crate::outsider::Settings;

// Types of requests.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;

// Errors.
const NO_NODE: i32 = -101;
const NO_AUTH: i32 = -102;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;
const NOT_EMPTY: i32 = -111;
const INVALID_ACL: i32 = -114;
const QUOTA_EXCEEDED: i32 = -125;
const THROTTLED: i32 = -127;

const ANY_VERSION: i32 = -1;
/// No run writes a node so often.
const UNREACHED_VERSION: i32 = i32::MAX;
const ALL_PERMISSIONS: i32 = 31;
/// The scheme and id of an ACL. The server replaces `auth` by the identities that the session has proven.
const CREATOR: [&[u8]; 2] = [b"auth", b""];
const ANYONE: [&[u8]; 2] = [b"world", b"anyone"];
const PERSISTENT: i32 = 0;
/// Bytes of a node's `Stat` before its version: two transactions and two times.
const BEFORE_VERSION_BYTES: usize = 32;

pub(super) struct Connection {
    session: Session,
    /// The node above all keys; empty for the root.
    pub(super) parent: String,
    syncs_reads: bool,
    has_password: bool,
    has_certificate: bool,
}

impl Connection {
    pub(super) async fn open(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        let config: Config = crate::outsider::read(&contact.options).map_err(Failure::Refused)?;
        let parent = format!("/{}", contact.prefix.trim_matches('/')).trim_end_matches('/').to_owned();
        let session = Session::open(&contact, member).await?;
        Ok(Arc::new(Self {
            session,
            parent,
            syncs_reads: config.settings == Settings::Comparable,
            has_password: contact.access.password.is_some(),
            has_certificate: contact.access.identity.is_some(),
        }))
    }

    pub(super) fn path(&self, key: &[u8]) -> Vec<u8> {
        [self.parent.as_bytes(), b"/", key].concat()
    }

    /// The value of a node, with its version.
    pub(super) async fn read(&self, path: &[u8], read: Read) -> Result<Option<(Bytes, i32)>, Failure> {
        // The member holds the read back until the sync is done.
        let synced =
            (self.syncs_reads || read == Read::Latest).then(|| self.session.request(SYNC, &[Buffer(path)]));
        let answer = self.session.request(GET_DATA, &[Buffer(path), Bool(false)]).await?;
        if let Some(synced) = synced {
            synced.await?.map_err(failure)?;
        }
        let Some(mut body) = unless(answer, &[NO_NODE])? else { return Ok(None) };
        let value = take_buffer(&mut body)?;
        let version = body.get(BEFORE_VERSION_BYTES..).and_then(|mut rest| rest.try_get_i32().ok());
        Ok(Some((value, version.ok_or_else(Failure::malformed)?)))
    }

    /// Returns whether the node was created; false if it exists.
    ///
    /// A node does not inherit the ACL of its parent. So with credentials, every node admits only these credentials.
    async fn create(&self, path: &[u8], value: &[u8]) -> Result<bool, Failure> {
        let create = |[scheme, id]: [&[u8]; 2]| {
            let (scheme, id) = (Buffer(scheme), Buffer(id));
            let fields =
                [Buffer(path), Buffer(value), Int(1), Int(ALL_PERMISSIONS), scheme, id, Int(PERSISTENT)];
            self.session.request(CREATE, &fields)
        };
        let mut answer =
            create(if self.has_password || self.has_certificate { CREATOR } else { ANYONE }).await?;
        // A server that does not ask for the certificate knows no identity of this session.
        if answer == Err(INVALID_ACL) && !self.has_password {
            answer = create(ANYONE).await?;
        }
        Ok(unless(answer, &[NODE_EXISTS])?.is_some())
    }

    /// Returns whether the node exists and had this version.
    async fn set(&self, path: &[u8], value: &[u8], version: i32) -> Result<bool, Failure> {
        let answer = self.session.request(SET_DATA, &[Buffer(path), Buffer(value), Int(version)]).await?;
        Ok(unless(answer, &[NO_NODE, BAD_VERSION])?.is_some())
    }

    /// The names of the children of a node; none if it does not exist.
    pub(super) async fn children(&self, path: &[u8]) -> Result<Vec<Bytes>, Failure> {
        let synced = self.session.request(SYNC, &[Buffer(path)]);
        let listed = self.session.request(GET_CHILDREN, &[Buffer(path), Bool(false)]).await?;
        synced.await?.map_err(failure)?;
        let Some(mut body) = unless(listed, &[NO_NODE])? else { return Ok(Vec::new()) };
        (0..body.try_get_i32().map_err(|_| Failure::malformed())?).map(|_| take_buffer(&mut body)).collect()
    }

    /// Deletes nodes, except those that have children. Returns how many were deleted.
    pub(super) async fn delete(&self, paths: impl Iterator<Item = Vec<u8>>) -> Result<u64, Failure> {
        let delete = |path: Vec<u8>| self.session.request(DELETE, &[Buffer(&path), Int(ANY_VERSION)]);
        let mut count = 0;
        for deletion in Vec::from_iter(paths.map(delete)) {
            count += u64::from(unless(deletion.await?, &[NO_NODE, NOT_EMPTY])?.is_some());
        }
        Ok(count)
    }

    /// Stores a value in a node, which need not exist.
    pub(super) async fn store(&self, path: &[u8], value: &[u8]) -> Result<(), Failure> {
        // A request that fails has no effect, so exactly one writes the value.
        while !self.set(path, value, ANY_VERSION).await? && !self.create(path, value).await? {}
        Ok(())
    }
}

/// The body of an answer; `None` if it has one of the expected errors.
fn unless(answer: Answer, expected: &[i32]) -> Result<Option<Bytes>, Failure> {
    match answer {
        Err(error) if expected.contains(&error) => Ok(None),
        other => other.map(Some).map_err(failure),
    }
}

fn failure(error: i32) -> Failure {
    match error {
        THROTTLED => Failure::Busy("throttled".into()),
        NO_AUTH => Failure::Refused("permission denied".into()),
        NO_NODE => Failure::Refused("the node above the prefix does not exist".into()),
        QUOTA_EXCEEDED => Failure::Refused("quota exceeded".into()),
        _ => Failure::unknown(format!("code {error}")),
    }
}

impl Client for Connection {
    fn get(self: Arc<Self>, key: &[u8], read: Read) -> Pending<Option<Bytes>> {
        let path = self.path(key);
        Box::pin(async move { Ok(self.read(&path, read).await?.map(|(value, _)| value)) })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (path, value) = (self.path(pairs[0].0), pairs[0].1.to_vec());
        Box::pin(async move { self.store(&path, &value).await })
    }

    /// ZooKeeper compares versions, not values. No value returns, so another version has another value. If the value is not the expected
    /// one, the member is asked all the same, with a wrong version. Otherwise the verdict would judge this comparison instead of ZooKeeper's.
    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let (path, expected, value) = (self.path(key), expected.map(<[u8]>::to_vec), value.to_vec());
        Box::pin(async move {
            let Some(expected) = expected else { return self.create(&path, &value).await };
            let found = self.read(&path, Read::Usual).await?.filter(|(present, _)| *present == expected);
            self.set(&path, &value, found.map_or(UNREACHED_VERSION, |(_, version)| version)).await
        })
    }

    fn lifetime(&self) -> &Lifetime {
        &self.session.lifetime
    }
}

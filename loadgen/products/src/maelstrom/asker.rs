//! A client for requests of any workload.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::calls::{Calls, Reply, body};
use super::canonical::{canonical, may_be_rounded};
use super::client::Body;
use crate::client::{Failure, Lifetime};
use crate::contact::Contact;

/// A connection to the router.
pub struct Asker {
    calls: Arc<Calls<Value>>,
    lifetime: Lifetime,
}

impl Reply for Value {
    fn in_reply_to(&self) -> Option<u64> {
        self["in_reply_to"].as_u64()
    }

    /// A field with a number beyond 64 bits becomes a string with its text, so that no digit is lost.
    fn read(line: &[u8]) -> serde_json::Result<Self> {
        let mut read: Self = body(line)?;
        if may_be_rounded(&read) {
            for (name, text) in body::<BTreeMap<String, &RawValue>>(line)? {
                if may_be_rounded(&read[&name]) {
                    read[&name] = canonical(text.get())?.into();
                }
            }
        }
        Ok(read)
    }
}

impl Asker {
    /// Connects to the router.
    pub async fn open(contact: &Contact) -> Result<Self, Failure> {
        Calls::open(contact, 0).await.map(|(calls, lifetime)| Self { calls, lifetime })
    }

    /// Sends a request with this body to a node. Returns the body of an answer whose type is that of the request with `_ok`.
    pub async fn ask(&self, node: usize, request: &Value) -> Result<Value, Failure> {
        let fields = request.as_object().into_iter().flatten();
        let answer = self
            .calls
            .send(node, |line| fields.for_each(|(name, value)| _ = write!(line, r#","{name}":{value}"#)));
        let (body, kind) =
            (answer.await.map_err(|_| Failure::closed())?, request["type"].as_str().unwrap_or_default());
        if body["type"].as_str().and_then(|kind| kind.strip_suffix("_ok")) == Some(kind) {
            return Ok(body);
        }
        Err(Body::deserialize(body).map_or_else(Failure::unknown, |body| body.failure(kind)))
    }

    /// The end of the connection.
    #[must_use]
    pub const fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_beyond_64_bits_stay_different() {
        let id = |id: u128| {
            Value::read(format!(r#"{{"body": {{"id": {id}, "in_reply_to": 7}}}}"#).as_bytes()).unwrap()
        };
        assert_ne!(id((1 << 70) + 1), id((1 << 70) + 2));
        assert_eq!((id(1 << 70).in_reply_to(), &id(5)["id"]), (Some(7), &5.into()));
    }
}

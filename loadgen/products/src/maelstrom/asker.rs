//! A client for requests of any workload.

use std::io::Write;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use super::calls::{Calls, Reply};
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

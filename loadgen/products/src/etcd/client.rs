//! gRPC calls to etcd. Each is a stream of its own on an HTTP/2 connection, as in etcd's own clients.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderValue, Uri, header};

use super::message::{self, Method};
use crate::client::{Client, Failure, Lifetime, Pending, Read, in_time};
use crate::contact::Contact;
use crate::product::{Administrator, REMOVAL_STEP_MAX, State};
use crate::stream;

/// Flow-control window of a connection.
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Flow-control window of a stream: larger than any value.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Most operations in one transaction: etcd's default limit.
const TRANSACTION_PUTS_MAX: usize = 128;
/// Most keys of one deletion. etcd serves no other write until it has stored all of it.
const DELETED_KEYS_MAX: u64 = 2000;

// Statuses of gRPC.
const OK: &[u8] = b"0";
const INVALID_ARGUMENT: &[u8] = b"3";
const PERMISSION_DENIED: &[u8] = b"7";
/// Of etcd's queue, its disk, or the transport, which may report it after the request was executed.
const RESOURCE_EXHAUSTED: &[u8] = b"8";
const UNAUTHENTICATED: &[u8] = b"16";
/// The message with which etcd says that its queue did not accept a request.
const TOO_MANY_REQUESTS: &str = "etcdserver: too many requests";
/// The answer to a password that the cluster does not need.
const NO_AUTHENTICATION: &str = "etcdserver: authentication is not enabled";

pub(super) struct Connection {
    contact: Arc<Contact>,
    http: SendRequest<Bytes>,
    /// By method.
    uris: Vec<Uri>,
    token: Option<HeaderValue>,
    lifetime: Lifetime,
}

impl Connection {
    pub(super) async fn open(contact: Arc<Contact>, member: usize) -> Result<Arc<Self>, Failure> {
        let (http, serving) = h2::client::Builder::new()
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .initial_window_size(STREAM_WINDOW_BYTES)
            .enable_push(false)
            .handshake(stream::open(&contact, member, &["h2"]).await?)
            .await
            .map_err(Failure::unknown)?;
        let mut lifetime = Lifetime::default();
        lifetime.spawn(async { serving.await.err().map_or_else(Failure::closed, Failure::unknown) });
        let endpoint = &contact.endpoints[member];
        let scheme = if endpoint.is_tls { "https" } else { "http" };
        let uris = Method::ALL.iter().map(|method| format!("{scheme}://{endpoint}{}", method.path()).parse());
        let uris = uris.collect::<Result<_, _>>().map_err(Failure::unknown)?;
        let mut connection = Self { contact, http, uris, token: None, lifetime };
        connection.token = connection.authenticate().await?;
        Ok(Arc::new(connection))
    }

    async fn authenticate(&self) -> Result<Option<HeaderValue>, Failure> {
        let access = &self.contact.access;
        let Some(password) = &access.password else { return Ok(None) };
        let user = access.user.as_ref().ok_or_else(|| Failure::Refused("a password needs --user".into()))?;
        let request = message::request(&[user.as_bytes(), password.as_bytes()]);
        match self.call(Method::Authenticate, request).await {
            Ok(reply) => {
                let token = message::token(&reply).and_then(|token| HeaderValue::from_bytes(token).ok());
                token.map(Some).ok_or_else(Failure::malformed)
            }
            Err(failure) if failure.to_string() == NO_AUTHENTICATION => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    async fn call(&self, method: Method, message: Bytes) -> Result<Bytes, Failure> {
        let (trailers, message) = self.exchange(method, message).await.map_err(Failure::unknown)?;
        let trailer = |name| trailers.get(name).map_or(&[][..], HeaderValue::as_bytes);
        if trailer("grpc-status") == OK {
            return Ok(message);
        }
        let failure = failure(trailer("grpc-status"), &String::from_utf8_lossy(trailer("grpc-message")));
        if trailer("grpc-status") == UNAUTHENTICATED {
            // The token has expired. The next connection gets a new one.
            self.lifetime.end(failure.clone());
        }
        Err(failure)
    }

    async fn exchange(&self, method: Method, message: Bytes) -> Result<(http::HeaderMap, Bytes), h2::Error> {
        let mut http = self.http.clone().ready().await?;
        let mut request = http::Request::new(());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = self.uris[method as usize].clone();
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        if let Some(token) = &self.token {
            headers.insert("token", token.clone());
        }
        let (response, mut stream) = http.send_request(request, false)?;
        stream.send_data(message, true)?;
        let (head, mut body) = response.await?.into_parts();
        let mut message = BytesMut::new();
        while let Some(piece) = body.data().await.transpose()? {
            body.flow_control().release_capacity(piece.len())?;
            message.extend_from_slice(&piece);
        }
        // An error reply without a body has its status in its headers.
        Ok((body.trailers().await?.unwrap_or(head.headers), message.freeze()))
    }

    async fn number(&self, method: Method, message: Bytes) -> Result<u64, Failure> {
        message::number(&self.call(method, message).await?).ok_or_else(Failure::malformed)
    }
}

/// What an error says about the effect of a call.
fn failure(status: &[u8], reason: &str) -> Failure {
    match status {
        _ if reason.is_empty() => Failure::malformed(),
        RESOURCE_EXHAUSTED if reason == TOO_MANY_REQUESTS => Failure::Busy(reason.to_owned()),
        INVALID_ARGUMENT | PERMISSION_DENIED => Failure::Refused(reason.to_owned()),
        _ => Failure::unknown(reason),
    }
}

impl Client for Connection {
    fn get(self: Arc<Self>, key: &[u8], _: Read) -> Pending<Option<Bytes>> {
        let request = message::request(&[&self.contact.key(key)]);
        Box::pin(async move {
            let reply = self.call(Method::Range, request).await?;
            let value = message::range_response(&reply).ok_or_else(Failure::malformed)?;
            Ok(value.map(|value| reply.slice_ref(value)))
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (method, request) = match pairs {
            [(key, value)] => (Method::Put, message::request(&[&self.contact.key(key), value])),
            _ => {
                (Method::Txn, message::puts(pairs.iter().map(|(key, value)| (self.contact.key(key), *value))))
            }
        };
        Box::pin(async move { self.call(method, request).await.map(drop) })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let request = message::cas(&self.contact.key(key), expected, value);
        Box::pin(async move { Ok(self.number(Method::Txn, request).await? != 0) })
    }

    fn puts_max(&self) -> usize {
        TRANSACTION_PUTS_MAX
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}

impl Administrator for Connection {
    fn state(self: Arc<Self>) -> Pending<State> {
        Box::pin(async move {
            let reply = self.lifetime.within(self.call(Method::Status, message::request(&[]))).await?;
            message::state(&reply).ok_or_else(Failure::malformed)
        })
    }

    fn claim_prefix(self: Arc<Self>) -> Pending<()> {
        Box::pin(async move { self.lifetime.within(self.clone().put(&[(b"claim", b"")])).await })
    }

    fn remove_keys(self: Arc<Self>) -> Pending<u64> {
        Box::pin(async move {
            // The keys of the laboratory consist of ASCII characters, which all come before this byte.
            let (start, end, mut count) = (self.contact.key(b""), self.contact.key(&[0x80]), 0);
            loop {
                let listed = self.call(Method::Range, message::first_keys(&start, &end, DELETED_KEYS_MAX));
                let listed = in_time(REMOVAL_STEP_MAX, listed).await?;
                let last = message::last_key(&listed).ok_or_else(Failure::malformed)?;
                if !last.starts_with(&start) {
                    return Ok(count);
                }
                let request = message::request(&[&start, &[last, b"\0"].concat()]);
                count += in_time(REMOVAL_STEP_MAX, self.number(Method::DeleteRange, request)).await?;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_exhausted_resources_only_a_full_queue_proves_that_a_request_had_no_effect() {
        assert!(matches!(failure(b"8", "etcdserver: too many requests"), Failure::Busy(_)));
        assert!(matches!(failure(b"7", "etcdserver: permission denied"), Failure::Refused(_)));
        for (status, reason) in [
            ("8", "etcdserver: mvcc: database space exceeded"),
            ("8", "grpc: received message larger than max"),
            ("8", ""),
            ("14", "etcdserver: too many requests"),
            ("14", "etcdserver: request timed out"),
        ] {
            assert!(matches!(failure(status.as_bytes(), reason), Failure::Unknown(_)), "{status} {reason}");
        }
    }
}

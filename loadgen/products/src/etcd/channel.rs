//! gRPC calls to etcd. Each is a stream of its own on an HTTP/2 connection, as in etcd's own clients.

use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderValue, Uri, header};

use super::message::Method;
use crate::client::{Failure, Lifetime};
use crate::contact::Contact;
use crate::stream;

/// Flow-control window of a connection.
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Flow-control window of a stream: larger than any value.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;

// Statuses of gRPC.
const OK: &[u8] = b"0";
const INVALID_ARGUMENT: &[u8] = b"3";
const PERMISSION_DENIED: &[u8] = b"7";
/// Of etcd's queue, its disk, or the transport, which may report it after the request was executed.
const RESOURCE_EXHAUSTED: &[u8] = b"8";
const UNAUTHENTICATED: &[u8] = b"16";
/// The message with which etcd says that its queue did not accept a request.
const TOO_MANY_REQUESTS: &str = "etcdserver: too many requests";
/// The end of the message for a transaction that is too long.
const TOO_MANY_OPERATIONS: &str = "too many operations in txn request";

pub(super) struct Channel {
    http: SendRequest<Bytes>,
    /// By method.
    uris: Vec<Uri>,
}

impl Channel {
    /// Connects to a member. The connection lasts as long as `lifetime`.
    pub(super) async fn open(
        contact: &Contact,
        member: usize,
        lifetime: &mut Lifetime,
    ) -> Result<Self, Failure> {
        let (http, serving) = h2::client::Builder::new()
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .initial_window_size(STREAM_WINDOW_BYTES)
            .enable_push(false)
            .handshake(stream::open(contact, member, &["h2"]).await?)
            .await
            .map_err(Failure::unknown)?;
        lifetime.spawn(async { serving.await.err().map_or_else(Failure::closed, Failure::unknown) });
        let endpoint = &contact.endpoints[member];
        let scheme = if endpoint.is_tls { "https" } else { "http" };
        let uris = Method::ALL.iter().map(|method| format!("{scheme}://{endpoint}{}", method.path()).parse());
        let uris = uris.collect::<Result<_, _>>().map_err(Failure::unknown)?;
        Ok(Self { http, uris })
    }

    pub(super) async fn call(
        &self,
        method: Method,
        message: Bytes,
        token: Option<&HeaderValue>,
    ) -> Result<Bytes, Failure> {
        let (trailers, message) = self.exchange(method, message, token).await.map_err(Failure::unknown)?;
        let trailer = |name| trailers.get(name).map_or(&[][..], HeaderValue::as_bytes);
        match trailer("grpc-status") {
            OK => Ok(message),
            status => Err(failure(status, &String::from_utf8_lossy(trailer("grpc-message")))),
        }
    }

    async fn exchange(
        &self,
        method: Method,
        message: Bytes,
        token: Option<&HeaderValue>,
    ) -> Result<(http::HeaderMap, Bytes), h2::Error> {
        let mut http = self.http.clone().ready().await?;
        let mut request = http::Request::new(());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = self.uris[method as usize].clone();
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        if let Some(token) = token {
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
}

/// What an error says about the effect of a call.
fn failure(status: &[u8], reason: &str) -> Failure {
    match status {
        _ if reason.is_empty() => Failure::malformed(),
        RESOURCE_EXHAUSTED if reason == TOO_MANY_REQUESTS => Failure::Busy(reason.to_owned()),
        INVALID_ARGUMENT if reason.ends_with(TOO_MANY_OPERATIONS) => {
            Failure::Refused(format!("{reason}; lower --pack to the --max-txn-ops of etcd"))
        }
        INVALID_ARGUMENT | PERMISSION_DENIED | UNAUTHENTICATED => Failure::Refused(reason.to_owned()),
        _ => Failure::unknown(reason),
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

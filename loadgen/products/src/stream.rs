//! Byte streams to members, with or without TLS.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::TlsConnector;

use crate::client::Failure;
use crate::contact::Contact;

/// A stream in both directions.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Connects to an endpoint. `protocols` are offered in the handshake of TLS.
pub(crate) async fn open(
    contact: &Contact,
    member: usize,
    protocols: &[&str],
) -> Result<Box<dyn Stream>, Failure> {
    let endpoint = &contact.endpoints[member];
    let socket = TcpStream::connect((&endpoint.host[..], endpoint.port)).await?;
    socket.set_nodelay(true)?;
    if !endpoint.is_tls {
        return Ok(Box::new(socket));
    }
    let mut config = contact.access.tls().map_err(Failure::Refused)?;
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    let name = ServerName::try_from(endpoint.host.clone()).map_err(Failure::unknown)?;
    Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, socket).await?))
}

/// Requests that wait to be written. Those that come together share a system call.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    bytes: Mutex<Vec<u8>>,
    filled: Notify,
}

impl Outbox {
    /// Appends a request.
    pub(crate) fn push(&self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut lock(&self.bytes));
        self.filled.notify_one();
    }

    /// Drops the requests that wait.
    pub(crate) fn clear(&self) {
        lock(&self.bytes).clear();
    }

    /// Writes all requests until the stream fails.
    pub(crate) async fn drain(&self, mut stream: impl AsyncWrite + Unpin) -> Failure {
        let mut taken = Vec::new();
        loop {
            self.filled.notified().await;
            std::mem::swap(&mut taken, &mut lock(&self.bytes));
            if let Err(error) = async { stream.write_all(&taken).await.and(stream.flush().await) }.await {
                return error.into();
            }
            taken.clear();
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

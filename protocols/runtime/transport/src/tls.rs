//! TLS for both sides of a connection: raw public keys (RFC 7250) pinned by fingerprint, TLS 1.3, no resumption, no early data.
//!
//! There are no certificates, and so no expiry dates, names or chains. Each side sends its public key, and proves with a
//! signature that it has the private key. The other side accepts the key only if the roster contains its hash.

use std::sync::Arc;

use quinn_proto::crypto::rustls::{HandshakeData, NoInitialCipherSuite, QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible, SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};

use crate::{Fingerprint, Identity, Role, Roster};

/// The kind of a connection, negotiated as the application protocol of the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plane {
    Peer,
    Client,
}

impl Plane {
    pub(crate) fn alpn(self, cluster: &str) -> Vec<u8> {
        let plane = match self {
            Self::Peer => "qlab-peer/1",
            Self::Client => "qlab-client/1",
        };
        format!("{plane} {cluster}").into_bytes()
    }
}

/// Why TLS cannot be set up. This does not happen in practice, because it depends on no external input.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// rustls refuses the configuration.
    #[error("TLS configuration: {0}")]
    Rustls(#[from] Error),
    /// The cipher suite for QUIC's first packets is missing.
    #[error("TLS configuration: {0}")]
    Suite(#[from] NoInitialCipherSuite),
}

/// The configuration for dialling: only the key `expected` is accepted.
pub(crate) fn dialing(
    identity: &Identity,
    roster: &Roster,
    plane: Plane,
    expected: Fingerprint,
) -> Result<QuicClientConfig, TlsError> {
    let pin = Arc::new(Pin::new(Accepted::Exactly(expected)));
    let mut config = rustls::ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(pin)
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
            identity.certified_key(),
        )));
    config.alpn_protocols = vec![plane.alpn(roster.cluster())];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    config.enable_sni = false;
    Ok(QuicClientConfig::try_from(config)?)
}

/// The configuration for serving: every key in the roster is accepted. The caller checks with [`proven`] that the key may use the
/// negotiated plane.
pub(crate) fn serving(identity: &Identity, roster: &Arc<Roster>) -> Result<QuicServerConfig, TlsError> {
    let pin = Arc::new(Pin::new(Accepted::Listed(Arc::clone(roster))));
    let mut config = rustls::ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(pin)
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(identity.certified_key())));
    config.alpn_protocols = [Plane::Peer, Plane::Client].map(|plane| plane.alpn(roster.cluster())).into();
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.max_early_data_size = 0;
    Ok(QuicServerConfig::try_from(config)?)
}

/// The role of the key and the negotiated plane, as proven by a finished handshake.
pub(crate) fn proven(connection: &quinn_proto::Connection, roster: &Roster) -> Option<(Role, Plane)> {
    let session = connection.crypto_session();
    let keys = session.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    let role = roster.role(Fingerprint::of(keys.first()?))?;
    let protocol = session.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol?;
    let planes = [Plane::Peer, Plane::Client];
    let plane = planes.into_iter().find(|plane| plane.alpn(roster.cluster()) == protocol)?;
    Some((role, plane))
}

/// One cipher suite and one key exchange, so that a handshake cannot be downgraded.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        // The fastest of the three suites that were measured: see `tuning`. QUIC's first packets need it in any case.
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![ring::kx_group::X25519],
        ..ring::default_provider()
    })
}

#[derive(Debug)]
enum Accepted {
    Exactly(Fingerprint),
    Listed(Arc<Roster>),
}

#[derive(Debug)]
struct Pin {
    accepted: Accepted,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Pin {
    fn new(accepted: Accepted) -> Self {
        Self { accepted, algorithms: ring::default_provider().signature_verification_algorithms }
    }

    fn check_key(&self, key: &CertificateDer<'_>, chain: &[CertificateDer<'_>]) -> Result<(), Error> {
        let fingerprint = Fingerprint::of(key);
        let known = match &self.accepted {
            Accepted::Exactly(expected) => *expected == fingerprint,
            Accepted::Listed(roster) => roster.role(fingerprint).is_some(),
        };
        // The other side receives the alert `access_denied`.
        let refused = Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure);
        if known && chain.is_empty() { Ok(()) } else { Err(refused) }
    }
}

/// How a handshake proves that the peer has the private key, in both directions: with TLS 1.3 and a raw Ed25519 key.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _key: &CertificateDer<'_>,
            _signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(key.as_ref());
            verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Pin {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_key(key, chain).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Pin {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_key(key, chain).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}

//! The configuration of QUIC: settings for each remote address, reset keys that survive a restart, and reasons of failed handshakes.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quinn_proto::crypto::{CryptoError, HmacKey};
use quinn_proto::{
    ConnectionError, ConnectionId, ConnectionIdGenerator, EndpointConfig, TransportConfig, TransportErrorCode,
};
use quinn_udp::EcnCodepoint;

use crate::congestion::CongestionMeter;
use crate::counters::Refused;
use crate::tls::{self, Plane, TlsError};
use crate::tuning::{
    HANDSHAKES_MAX, INCOMING_BUFFER_BYTES, INCOMING_BUFFER_TOTAL_BYTES, INITIAL_MTU_BYTES, JUMBO_MTU_BYTES,
    Side, Tuning, transport,
};
use crate::{Identity, ReplicaEntry, Roster};

/// The TLS alert with which this side refuses a key that it does not know: `access_denied`.
const ALERT_UNKNOWN_KEY: u8 = 49;
/// The TLS alert `no_application_protocol`.
const ALERT_NO_PROTOCOL: u8 = 120;
/// Length of connection identifiers. They distinguish the connections on one port and only have to be free of collisions.
pub(crate) const CONNECTION_ID_BYTES: usize = 8;
/// Length of the identifier in the first packet of a client, which must be unpredictable (RFC 9000 §7.2).
const FIRST_ID_BYTES: usize = 20;
/// A server name is required. It is neither sent nor checked.
pub(crate) const SERVER_NAME: &str = "qlab";

/// The configuration for connections that are accepted.
pub(crate) fn server_config(
    crypto: Arc<dyn quinn_proto::crypto::ServerConfig>,
    transport: Arc<TransportConfig>,
) -> quinn_proto::ServerConfig {
    let secret = crate::random::bytes::<32>().expect("the system's random generator works");
    let token_key = ring::hkdf::Salt::new(ring::hkdf::HKDF_SHA256, &[]).extract(&secret);
    let mut config = quinn_proto::ServerConfig::new(crypto, Arc::new(token_key));
    config
        .transport_config(transport)
        .migration(false)
        .time_source(Arc::new(WallClock))
        .max_incoming(HANDSHAKES_MAX)
        .incoming_buffer_size(INCOMING_BUFFER_BYTES)
        .incoming_buffer_size_total(INCOMING_BUFFER_TOTAL_BYTES);
    config.validation_token.sent(0);
    config
}

/// Dates retry tokens, so that they expire in the virtual time of a model.
struct WallClock;

impl quinn_proto::TimeSource for WallClock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(qlab_os::clock::wall_ns())
    }
}

/// The configuration for dialling `replica`. The network that dials adds the transport parameters.
pub(crate) fn client_config(
    identity: &Identity,
    roster: &Roster,
    plane: Plane,
    replica: &ReplicaEntry,
) -> Result<quinn_proto::ClientConfig, TlsError> {
    let crypto = tls::dialing(identity, roster, plane, replica.fingerprint)?;
    let mut config = quinn_proto::ClientConfig::new(Arc::new(crypto));
    // The keys of the first packets follow from this identifier. They decide how a late one is misread.
    config.initial_dst_cid_provider(Arc::new(random_id::<FIRST_ID_BYTES>));
    Ok(config)
}

/// The settings of this transport for [quinn](https://docs.rs/quinn), so that measurements can compare the two.
#[derive(Clone, Debug)]
pub struct Reference {
    /// For both sides.
    pub endpoint: EndpointConfig,
    /// For the replica.
    pub server: quinn_proto::ServerConfig,
    /// For the client.
    pub client: quinn_proto::ClientConfig,
}

impl Reference {
    /// Settings for a client and the only replica in the roster.
    pub fn new(replica: &Identity, client: &Identity, roster: &Roster) -> Result<Self, TlsError> {
        let entry = &roster.replicas()[0];
        let crypto = tls::serving(replica, &Arc::new(roster.clone()))?;
        let transport = transport(
            (entry.address, INITIAL_MTU_BYTES),
            Side::DiallingReplica,
            Tuning::default(),
            &CongestionMeter::default(),
        );
        let mut client = client_config(client, roster, Plane::Client, entry)?;
        client.transport_config(Arc::clone(&transport));
        Ok(Self {
            endpoint: endpoint_config(replica, JUMBO_MTU_BYTES),
            server: server_config(Arc::new(crypto), transport),
            client,
        })
    }
}

/// Under which reason a failed handshake is counted.
pub(crate) fn refusal(error: &ConnectionError) -> Refused {
    let (unknown_key, no_protocol) =
        (TransportErrorCode::crypto(ALERT_UNKNOWN_KEY), TransportErrorCode::crypto(ALERT_NO_PROTOCOL));
    match error {
        ConnectionError::TransportError(error) if error.code == unknown_key => Refused::UnknownKey,
        ConnectionError::TransportError(error) if error.code == no_protocol => Refused::WrongPlane,
        ConnectionError::ConnectionClosed(close) if close.error_code == no_protocol => Refused::WrongPlane,
        ConnectionError::TimedOut => Refused::HandshakeTimeout,
        _ => Refused::Handshake,
    }
}

/// A transmit of QUIC as one of the socket.
pub(crate) fn udp_transmit<'a>(
    transmit: &quinn_proto::Transmit,
    contents: &'a [u8],
) -> quinn_udp::Transmit<'a> {
    quinn_udp::Transmit {
        destination: transmit.destination,
        ecn: transmit.ecn.and_then(|ecn| EcnCodepoint::from_bits(ecn as u8)),
        contents: &contents[..transmit.size],
        segment_size: transmit.segment_size,
        src_ip: transmit.src_ip,
    }
}

/// A restarted node must be able to notify its peers at once that their old connections are void. Therefore its reset tokens are
/// derived from its key instead of drawn at random, and it accepts every connection identifier as one that it may have issued
/// before.
pub(crate) fn endpoint_config(identity: &Identity, datagram_bytes_max: u16) -> EndpointConfig {
    let mut config = EndpointConfig::new(Arc::new(ResetKey(identity.derive("qlab 2026 stateless reset"))));
    config.cid_generator(|| Box::new(RandomIds));
    config.max_udp_payload_size(datagram_bytes_max).expect("the limit lies within QUIC's range");
    config
}

fn random_id<const BYTES: usize>() -> ConnectionId {
    ConnectionId::new(&crate::random::bytes::<BYTES>().expect("the system's random generator works"))
}

struct RandomIds;

impl ConnectionIdGenerator for RandomIds {
    fn generate_cid(&mut self) -> ConnectionId {
        random_id::<CONNECTION_ID_BYTES>()
    }

    fn cid_len(&self) -> usize {
        CONNECTION_ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

struct ResetKey([u8; 32]);

impl ResetKey {
    fn tag(&self, data: &[u8]) -> blake3::Hash {
        blake3::keyed_hash(&self.0, data)
    }
}

impl HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature: &mut [u8]) {
        signature.copy_from_slice(self.tag(data).as_bytes());
    }

    fn signature_len(&self) -> usize {
        blake3::OUT_LEN
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let signature: [u8; blake3::OUT_LEN] = signature.try_into().map_err(|_| CryptoError)?;
        // Hashes are compared in constant time.
        if self.tag(data) == blake3::Hash::from_bytes(signature) { Ok(()) } else { Err(CryptoError) }
    }
}

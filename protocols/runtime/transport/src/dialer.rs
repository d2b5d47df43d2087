//! Keeps up the connection to a replica: dials again, with growing pauses while connections fail or do not last.

use std::time::{Duration, Instant};

use qlab_kernel::NodeId;
use rand::RngExt;
use rand_pcg::Pcg64Mcg;

use crate::link_id::LinkId;
use crate::network::{Network, clock};
use crate::tls::{Plane, TlsError};
use crate::tuning::{REDIAL_PAUSE_MAX, REDIAL_PAUSE_MIN};
use crate::{Identity, ReplicaEntry, Roster, quic};

/// Dials one replica.
#[derive(Debug)]
pub(crate) struct Dialer {
    replica: ReplicaEntry,
    config: quinn_proto::ClientConfig,
    state: State,
    /// Bound of the next pause. Pauses are random, so that replicas do not dial in step.
    pause_max: Duration,
    rng: Pcg64Mcg,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// Dials at this time.
    Pausing { until: Instant },
    /// Has dialled. The connection may be established by now.
    Dialed { link: LinkId, at: Instant },
}

impl Dialer {
    pub(crate) fn new(
        identity: &Identity,
        roster: &Roster,
        me: NodeId,
        replica: &ReplicaEntry,
    ) -> Result<Self, TlsError> {
        Ok(Self {
            replica: *replica,
            config: quic::client_config(identity, roster, Plane::Peer, replica)?,
            state: State::Pausing { until: clock() },
            pause_max: REDIAL_PAUSE_MIN,
            rng: Pcg64Mcg::new(u128::from(me.0) << 16 | u128::from(replica.node.0)),
        })
    }

    /// When the next attempt is due; `None` while there is a connection.
    pub(crate) fn due(&self) -> Option<Instant> {
        match self.state {
            State::Pausing { until } => Some(until),
            State::Dialed { .. } => None,
        }
    }

    /// Dials if there is no connection and the pause is over.
    pub(crate) fn dial_if_due(&mut self, network: &mut Network, now: Instant) {
        if self.due().is_none_or(|until| until > now) {
            return;
        }
        match network.dial(self.config.clone(), self.replica.address) {
            Ok(link) => self.state = State::Dialed { link, at: now },
            Err(error) => {
                tracing::warn!(peer = %self.replica.node, %error, "cannot dial");
                self.pause(now);
            }
        }
    }

    /// A connection has ended. If it was this one, the next attempt follows after a pause.
    pub(crate) fn ended(&mut self, link: LinkId, now: Instant) {
        if let State::Dialed { link: dialed, at } = self.state
            && dialed == link
        {
            if now - at > REDIAL_PAUSE_MAX {
                self.pause_max = REDIAL_PAUSE_MIN;
            }
            self.pause(now);
        }
    }

    fn pause(&mut self, now: Instant) {
        let pause = self.rng.random_range(self.pause_max / 2..=self.pause_max);
        self.pause_max = (self.pause_max * 2).min(REDIAL_PAUSE_MAX);
        self.state = State::Pausing { until: now + pause };
    }
}

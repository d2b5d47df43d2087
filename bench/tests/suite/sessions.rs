//! Real replicas accept requests in a session only from the client that owns it.

use std::time::Duration;

use bytes::Bytes;
use laboratory::cluster::fleet::{CLIENT, Fleet};
use laboratory::common::interrupt::Interrupt;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Batch, NodeId, Outcome, Request, Sequence, SessionId, Wire};
use qlab_transport::{ClientEndpoint, ClientEvent, Options, Socket};

use crate::{cluster, temp_dir};

/// The endpoint of the fleet's client.
pub(crate) fn endpoint(fleet: &Fleet) -> ClientEndpoint {
    let socket = Socket::bind(([127, 0, 0, 1], 0).into()).unwrap();
    ClientEndpoint::start(socket, fleet.client().clone(), fleet.roster().unwrap(), Options::default())
        .unwrap()
}

/// Opens a session on a new connection. Returns the answers, or why the connection ended.
fn open(client: &mut ClientEndpoint, session: SessionId) -> Result<Bytes, String> {
    let request = Request::Write(Batch::of(session, Sequence::ZERO, &[]));
    let link = client.dial(0, NodeId(0)).unwrap();
    let mut events = Vec::new();
    loop {
        client.flush();
        client.wait(None, Duration::from_secs(1));
        client.receive(&mut events);
        for event in events.drain(..) {
            match event {
                ClientEvent::Up(_) => client.send(link, |sink| request.encode(sink)).unwrap(),
                ClientEvent::Down { reason, .. } => return Err(reason),
                ClientEvent::Frame { frame, .. } => return Ok(frame),
            }
        }
    }
}

#[test]
fn requests_in_the_session_of_another_client_end_the_connection() {
    let dir = temp_dir();
    let fleet = Fleet::start(cluster("unreplicated", 1, &dir), &Interrupt::default()).unwrap();
    let mut client = endpoint(&fleet);
    for other_client in [1, 7, u16::MAX] {
        assert!(open(&mut client, SessionId::owned(other_client, 5)).is_err());
    }
    let frame = open(&mut client, SessionId::owned(CLIENT, 5)).unwrap();
    let answer = answers(&frame).next().unwrap().unwrap();
    let AnswerBody::Written(outcomes) = answer.body else { panic!("{answer:?}") };
    assert_eq!(outcomes.iter().next(), Some(Outcome::of(Outcome::OPENED)));
    fleet.stop().unwrap();
}

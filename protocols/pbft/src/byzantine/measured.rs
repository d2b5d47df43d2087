//! The behaviours of a Byzantine replica in a measured run. Where the simulator has the same one, its code is used.

use qlab_bft::byzantine::{Censoring, Silent, Slow};
use qlab_kernel::{Batch, Effects, Time};
use qlab_system::{Behaviour, Byzantine};
use rand_pcg::Pcg32;

use super::{BadSignatures, Equivocating, Forger, WrongBodies};
use crate::{Message, Pbft};

/// Starts a behaviour of a replica that holds these keys.
pub(crate) fn begin(behaviour: Behaviour, forger: &Forger) -> Box<dyn Byzantine<Pbft>> {
    match behaviour {
        Behaviour::Silent => {
            Box::new(Silent(|message| matches!(message, Message::PrePrepare(_) | Message::NewView(_))))
        }
        Behaviour::Slow => {
            Box::new(Slow::within(forger.config.view_timeout, forger.config.status_interval, relayed))
        }
        Behaviour::Equivocating => {
            let peers = forger.peers();
            let half = peers.iter().take(peers.len() / 2).collect();
            Box::new(Equivocating::with_alternative_for(forger.clone(), half))
        }
        Behaviour::Censoring => Box::new(Censoring::new(relayed)),
        Behaviour::Forging => Box::new(Forging { proofs: WrongBodies::new(forger.clone()) }),
    }
}

/// Sends invalid signatures, and corrupts the proofs of clients.
struct Forging {
    proofs: WrongBodies,
}

impl Byzantine<Pbft> for Forging {
    fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        self.proofs.rewrite(now, effects, chance);
        BadSignatures.rewrite(now, effects, chance);
    }
}

/// The commands of a request that another replica passes on.
pub(super) fn relayed(message: &Message) -> Option<&Batch> {
    match message {
        Message::Relay(request) => Some(request.batch()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::Config;
    use crate::message::PrePrepare;
    use bytes::Bytes;
    use qlab_bft::request::{ClientRequest, Requests};
    use qlab_kernel::{Index, Input, Lsn, NodeId, Request, Sequence, SessionId, Term, Ticket};
    use qlab_keys::{Digest, Keyring};

    use super::*;

    fn forger() -> Forger {
        Forger { me: NodeId(0), nodes: 4, config: Config::new(Keyring::simulated(4, 1, 1)) }
    }

    fn request(session: u64) -> Input<Message> {
        let request = Request::Write(Batch::of(SessionId::owned(0, session), Sequence(1), &[b"x"]));
        Input::Request { ticket: Ticket(1), request, proof: Bytes::new() }
    }

    /// Rewrites a proposal and a vote to each of three other replicas.
    fn rewritten(behaviour: &mut dyn Byzantine<Pbft>, seed: u64) -> Vec<(NodeId, Message)> {
        let mut effects = Effects::new(Lsn::ZERO);
        let (view, seq) = (Term(0), Index(1));
        for to in (1..4).map(NodeId) {
            let pre_prepare = PrePrepare { view, seq, requests: Requests::new(vec![client_request()]) };
            effects.send_early(to, Message::PrePrepare(pre_prepare));
            effects.send(to, Message::Commit { view, seq, digest: Digest::default() });
        }
        behaviour.rewrite(Time(1), &mut effects, &mut rand::SeedableRng::seed_from_u64(seed));
        effects.take_sends().map(|outgoing| (outgoing.to, outgoing.message)).collect()
    }

    fn client_request() -> ClientRequest {
        let Input::Request { request, .. } = request(7) else { unreachable!("request() returns a request") };
        ClientRequest::new(request, vec![0; 64].into()).unwrap()
    }

    #[test]
    fn a_silent_primary_votes_but_does_not_propose() {
        let sent = rewritten(&mut *begin(Behaviour::Silent, &forger()), 1);
        assert_eq!(sent.len(), 3);
        assert!(sent.iter().all(|(_, message)| matches!(message, Message::Commit { .. })));
    }

    #[test]
    fn a_slow_replica_delays_only_requests() {
        let behaviour = begin(Behaviour::Slow, &forger());
        assert_eq!(behaviour.delay(&Input::Timeout), Duration::ZERO);
        assert_eq!(behaviour.delay(&request(1)), Duration::from_millis(400));
    }

    #[test]
    fn an_equivocating_primary_sends_different_proposals_to_two_groups_of_backups() {
        let sent = rewritten(&mut *begin(Behaviour::Equivocating, &forger()), 1);
        let proposed = |to: u16| {
            let to_backup = sent.iter().filter(|(receiver, _)| *receiver == NodeId(to));
            let digests = to_backup.filter_map(|(_, message)| match message {
                Message::PrePrepare(pre_prepare) => Some(*pre_prepare.requests.digest()),
                _ => None,
            });
            digests.collect::<Vec<_>>()
        };
        assert_eq!(proposed(2), proposed(3));
        assert_eq!((proposed(1).len(), proposed(2).len()), (1, 1));
        assert_ne!(proposed(1), proposed(2));
    }

    #[test]
    fn a_censoring_replica_ignores_the_requests_of_one_session() {
        let mut behaviour = begin(Behaviour::Censoring, &forger());
        assert!(behaviour.receive(request(5)).is_none());
        assert!(behaviour.receive(request(6)).is_some());
        assert!(behaviour.receive(request(5)).is_none());
        let relay = |request| Input::Message { from: NodeId(2), message: Message::Relay(request) };
        assert!(behaviour.receive(relay(client_request())).is_some());
    }

    #[test]
    fn a_forging_replica_sends_every_message_and_corrupts_some() {
        let mut behaviour = begin(Behaviour::Forging, &forger());
        let correct = rewritten(&mut Correct, 1);
        let sent: Vec<_> = (0..20).flat_map(|seed| rewritten(&mut *behaviour, seed)).collect();
        assert_eq!(sent.len(), 20 * correct.len());
        assert!(sent.iter().any(|message| !correct.contains(message)));
    }

    struct Correct;

    impl Byzantine<Pbft> for Correct {
        fn rewrite(&mut self, _: Time, _: &mut Effects<Pbft>, _: &mut Pcg32) {}
    }
}

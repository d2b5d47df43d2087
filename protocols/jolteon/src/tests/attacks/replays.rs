//! Old requests that are ordered again after their sessions were evicted.

use super::*;

/// A client opens so many sessions, and writes twice in the last one. A backup then relays the openings and the first write.
fn value_after_replay(sessions: u64) -> String {
    let (mut cluster, mut store) = (pbft(), Service::<Kv>::new(0, 4));
    let mut seen: Vec<Request> = (1..=sessions).map(open).collect();
    seen.push(put(sessions, 1, b"old"));
    for requests in seen.chunks(256).chain([&[put(sessions, 2, b"new")][..]]) {
        requests.iter().for_each(|request| cluster.members[0].give(input(request)));
        cluster.pass(10 * MILLISECOND);
    }
    cluster.pass(2 * TIMEOUT);
    let mut value = |cluster: &mut Cluster<Pbft>| {
        execute(&mut cluster.members[1], &mut store, &mut NoClients);
        let get = Command::Get { key: b"k" }.to_bytes();
        String::from_utf8_lossy(&store.machine().query(&get).bytes).into_owned()
    };
    assert_eq!(value(&mut cluster), "new");
    for request in &seen {
        let copy = ClientRequest::new(request.clone(), proof(request)).unwrap();
        let relay = Input::Message { from: BYZANTINE, message: qlab_pbft::Message::Relay(copy) };
        cluster.members[..2].iter_mut().for_each(|member| member.give(relay.clone()));
        cluster.settle();
    }
    assert!(cluster.members[0].core().is_primary());
    value(&mut cluster)
}

#[test]
fn a_backup_of_pbft_cannot_undo_the_latest_write_of_an_open_session() {
    // One more than the table and a list of 4,096 evicted sessions hold.
    assert_eq!(value_after_replay(4_101), "new");
}

#[test]
fn a_session_stays_closed_for_the_next_4096_evictions() {
    let mut sessions = qlab_parts::Sessions::default();
    for number in 0..128 {
        for client in 0..64 {
            open_session(&mut sessions, SessionId::owned(client, number));
        }
    }
    // The first of these openings evicts it.
    let evicted = SessionId::owned(0, 64);
    assert!(sessions.clone().enter(evicted, Sequence(1)).is_some());
    let reopens_after = (0..4_096).find(|later| {
        open_session(&mut sessions, SessionId::owned(0, 128 + later));
        open_session(&mut sessions, evicted).status == qlab_kernel::Outcome::OPENED
    });
    assert_eq!(reopens_after, None);
}

fn open_session(sessions: &mut qlab_parts::Sessions, id: SessionId) -> qlab_kernel::Outcome {
    sessions.open(id, id.counted_generation())
}

//! A leader that orders the same request in every entry.

use super::*;

/// Leader 0 gives no answers, and orders one write again in each of the first `repeats` milliseconds. The answers of the correct replicas
/// take 2, 4 and 6 ms to the client, which retries at all replicas. Returns the millisecond in which it accepts one.
fn answered_after<P: Protocol>(mut cluster: Cluster<P>, repeats: u64) -> Result<u64, String> {
    let (request, mut stores) = (put(1, 1, b"v"), vec![Service::<Kv>::default(); 4]);
    let (mut votes, mut accepted, mut received) = (Votes::new(4, 2), Vec::new(), 0);
    let mut on_the_way: BTreeMap<u64, Vec<(NodeId, Bytes)>> = BTreeMap::new();
    cluster.members[0].give(input(&open(1)));
    cluster.settle();
    for ms in 0..10_000 {
        if ms % 250 == 0 {
            votes.asked(&request);
            cluster.members.iter_mut().for_each(|member| member.give(input(&request)));
        } else if ms < repeats {
            cluster.members[0].give(input(&request));
        }
        cluster.pass(MILLISECOND);
        for node in 1..4_u16 {
            let (place, mut frames) = (usize::from(node), Frames::default());
            execute(&mut cluster.members[place], &mut stores[place], &mut frames);
            let arrivals = on_the_way.entry(ms + 2 * u64::from(node)).or_default();
            arrivals.extend(frames.take().map(|frame| (NodeId(node), frame)));
        }
        for (from, frame) in on_the_way.remove(&ms).unwrap_or_default() {
            received += 1;
            votes.take(from, &frame, &mut accepted).unwrap();
        }
        if !accepted.is_empty() {
            return Ok(ms);
        }
    }
    let events = cluster.members.iter().flat_map(|member| &member.events);
    let blames = events.filter(|event| matches!(event, Event::Campaigned(_) | Event::Misbehaved(_))).count();
    Err(format!("{received} correct answers in 10 s, none accepted; {blames} complaints about the leader"))
}

#[test]
fn a_primary_of_pbft_that_repeats_a_request_cannot_keep_its_client_from_an_answer() {
    assert_eq!(answered_after(pbft(), 0), Ok(4), "without repeats");
    assert_eq!(answered_after(pbft(), u64::MAX), Ok(4));
}

#[test]
fn a_stable_leader_that_repeats_a_request_cannot_keep_its_client_from_an_answer() {
    let cluster = || Cluster::<Jolteon>::new(4, &Config { keys: keys(), ..stable() });
    assert_eq!(answered_after(cluster(), 0), Ok(4), "without repeats");
    assert_eq!(answered_after(cluster(), u64::MAX), Ok(4));
}

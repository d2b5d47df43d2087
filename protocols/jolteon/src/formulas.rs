//! What a write takes without disks, processors and queues.

use std::time::Duration;

use qlab_bft::quorum::Quorum;
use qlab_kernel::NodeSet;
use qlab_system::formulas::{Cost, Places, nth_smallest};
use qlab_system::{About, Formulas};

/// Moments in a rotation at which the latency of a request is computed.
const MOMENTS: u32 = 1001;

/// The formulas if a commit needs `CHAIN` certified blocks.
pub(crate) const fn formulas<const CHAIN: usize, const ROTATES: bool>() -> Formulas {
    Formulas {
        cost: cost::<CHAIN, ROTATES>,
        latency: |_, places, leader| {
            let in_turn = (0..places.between.len()).flat_map(|leader| std::iter::repeat_n(leader, CHAIN - 1));
            Some(latency(places, &if ROTATES { in_turn.collect() } else { vec![leader?] }, CHAIN))
        },
        awaited_peers: |_, replicas| 2 * ((replicas - 1) / 3),
    }
}

/// A single write takes the blocks of its chain, and one that announces the commit. For each block, every replica syncs, signs, and
/// verifies the signatures of the QC except for its own.
fn cost<const CHAIN: usize, const ROTATES: bool>(_: &About, replicas: u32) -> Option<Cost> {
    let (blocks, peers) = (CHAIN as u32 + 1, replicas - 1);
    let requests = if ROTATES { replicas } else { 1 };
    let signatures = blocks * (replicas + peers * (2 * (peers / 3) + 1));
    let messages = requests + blocks * 2 * peers + replicas;
    Some(Cost {
        messages: messages.into(),
        syncs: (blocks * replicas).into(),
        signatures: Some(signatures.into()),
    })
}

/// The median under a load that keeps rounds going, with these `leaders` again and again. A request waits for the next proposal. `chain`
/// rounds later a proposal announces its commit, and the client waits for f + 1 answers.
fn latency(places: &Places, leaders: &[usize], chain: usize) -> Duration {
    let replicas = 0..places.between.len();
    let quorum = Quorum::of(NodeSet::first(replicas.len()));
    let leader = |round: usize| leaders[round % leaders.len()];
    let one_way = |from: usize, to: usize| places.between[from][to] / 2;
    let length = |round: usize| {
        let (from, to) = (leader(round), leader(round + 1));
        let votes = replicas.clone().map(|voter| one_way(from, voter) + one_way(voter, to));
        // Rounds within one site take no time here, but must advance it.
        nth_smallest(votes, quorum.certificate()).max(one_way(from, to)).max(Duration::from_micros(10))
    };
    let lengths: Vec<Duration> = (0..leaders.len()).map(length).collect();
    let rotation: Duration = lengths.iter().sum();
    let proposed = |round: usize| {
        rotation * (round / leaders.len()) as u32 + lengths[..round % leaders.len()].iter().sum()
    };
    let of_request = |sent: Duration| {
        let mut round = 0;
        while proposed(round) < sent + places.from_clients[leader(round)] / 2 {
            round += 1;
        }
        let answers =
            replicas.clone().map(|it| one_way(leader(round + chain), it) + places.from_clients[it] / 2);
        proposed(round + chain) + nth_smallest(answers, quorum.weak()) - sent
    };
    nth_smallest(
        (0..MOMENTS).map(|moment| of_request(rotation * moment / MOMENTS)),
        MOMENTS.div_ceil(2) as usize,
    )
}

//! Commits bursts of commands with each system. Without the feature `peers`, these are only the cores of this workspace. The
//! documentation of the crate says what is comparable.

use std::cell::RefCell;

use criterion::measurement::WallTime;
use criterion::{BatchSize, BenchmarkGroup, Criterion, Throughput, criterion_group, criterion_main};
use qlab_engine::Pump;
use qlab_paxos::MultiPaxos;
use qlab_peers::Cluster;
#[cfg(feature = "peers")]
use qlab_peers::{omnipaxos::OmniPaxos, openraft::Openraft, raft_rs::RaftRs};
use qlab_raft::Raft;

/// After this many commands, a new cluster replaces the old one, so that its log stays in memory without compaction.
const COMMANDS_MAX: u64 = 1 << 18;

fn commits<C: Cluster>(group: &mut BenchmarkGroup<'_, WallTime>, burst: u64) {
    // Neither the start of a cluster nor the encoding of commands is measured.
    let cluster = RefCell::new(C::start());
    let mut next = 1;
    let encode = || {
        if cluster.borrow().applied() > COMMANDS_MAX {
            cluster.replace(C::start());
        }
        next += burst;
        C::encode(next - burst..next)
    };
    let commit = |commands| {
        let mut cluster = cluster.borrow_mut();
        let before = cluster.applied();
        cluster.commit(commands);
        assert_eq!(cluster.applied(), before + burst, "{} did not apply the whole burst", C::name());
    };
    let (mut encode, mut commit) = (encode, commit);
    group.bench_function(C::name(), |bencher| {
        bencher.iter_batched(&mut encode, &mut commit, BatchSize::LargeInput);
    });
}

fn peers(criterion: &mut Criterion) {
    for burst in [1, 1024] {
        let mut group = criterion.benchmark_group(format!("peers/{burst}"));
        group.throughput(Throughput::Elements(burst));
        commits::<Pump<Raft>>(&mut group, burst);
        commits::<Pump<MultiPaxos>>(&mut group, burst);
        #[cfg(feature = "peers")]
        {
            commits::<Openraft>(&mut group, burst);
            commits::<RaftRs>(&mut group, burst);
            commits::<OmniPaxos>(&mut group, burst);
        }
        group.finish();
    }
}

criterion_group!(benches, peers);
criterion_main!(benches);

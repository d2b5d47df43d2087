//! The parts of Dynamo by themselves: joining what two replicas hold, digests of it, and its encoding.

use std::hint::black_box;

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use qlab_causality::HybridTime;
use qlab_causality::context::ClientContext;
use qlab_causality::dotted::Context;
use qlab_kernel::{NodeId, Wire};
use qlab_quorum::dynamo::{Content, Digest, State};

const VALUE_BYTES: usize = 256;
const REPLICAS: u16 = 3;

/// The state after `count` concurrent writes.
fn siblings(count: u64) -> State {
    let mut state = State::default();
    for number in 0..count {
        let content = Content {
            written_at: HybridTime { physical_ns: number, counter: 0 },
            value: Some(Bytes::from(vec![7; VALUE_BYTES])),
        };
        let node = NodeId((number % u64::from(REPLICAS)) as u16);
        state.write(node, &Context::default(), content).expect("fewer siblings than the maximum");
    }
    state
}

fn states(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("dynamo");
    for count in [1, 4, 16] {
        let state = siblings(count);
        let mut further = state.clone();
        let content = Content {
            written_at: HybridTime { physical_ns: 99, counter: 0 },
            value: Some(Bytes::from(vec![8; VALUE_BYTES])),
        };
        further
            .write(NodeId(0), &state.context().clone().into(), content)
            .expect("fewer siblings than the maximum");
        group.bench_function(BenchmarkId::new("join", count), |bencher| {
            bencher.iter(|| {
                let mut joined = state.clone();
                joined.join(black_box(&further));
                joined
            });
        });
        group.bench_function(BenchmarkId::new("digest", count), |bencher| {
            bencher.iter(|| Digest::of(black_box(b"00000001"), black_box(&state)));
        });
        group.bench_function(BenchmarkId::new("codec", count), |bencher| {
            bencher.iter(|| {
                let mut bytes = Vec::new();
                black_box(&state).encode(&mut bytes);
                State::decode_all(bytes.into()).expect("an encoded state can be decoded")
            });
        });
    }
    group.finish();
}

fn envelopes(criterion: &mut Criterion) {
    let mut context = ClientContext::<()>::default();
    context.add_read(siblings(3).context());
    let value = [7; VALUE_BYTES];
    criterion.bench_function("dynamo/update", |bencher| {
        let mut bytes = Vec::new();
        bencher.iter(|| {
            bytes.clear();
            black_box(&context).put(&mut bytes, Some(black_box(&value)));
            bytes.len()
        });
    });
}

criterion_group!(benches, states, envelopes);
criterion_main!(benches);

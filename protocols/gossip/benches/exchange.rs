//! Cost of a round by the number of known writers: building and comparing digests, selecting the missing entries, and encoding and
//! decoding the messages.

use std::hint::black_box;

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use qlab_gossip::key::Key;
use qlab_gossip::member_state::Incarnation;
use qlab_gossip::message::Body;
use qlab_gossip::store::Store;
use qlab_gossip::{Actor, Config, Life, Message};
use qlab_kernel::{NodeId, Wire};

const WRITERS: [u16; 3] = [8, 32, 1_000];
const STORE_BYTES: usize = 1 << 24;

/// A store with `entries` entries of each writer.
fn store(writers: u16, entries: u32) -> Store {
    let mut store = Store::new(STORE_BYTES);
    for node in 0..writers {
        let writer = Actor { node: NodeId(node), life: Life::FIRST };
        for entry in 0..entries {
            let key = Key::own(Bytes::copy_from_slice(&entry.to_be_bytes()));
            store
                .write(writer, key, Some(Bytes::from_static(&[7; 32])))
                .expect("the store has space for all entries");
        }
    }
    store
}

fn message(body: Body) -> Message {
    Message { incarnation: Incarnation::FIRST, rumours: Vec::new(), body }
}

fn exchange(criterion: &mut Criterion) {
    let config = Config::default();
    let mut group = criterion.benchmark_group("exchange");
    for writers in WRITERS {
        // One store lacks the last entry of each writer.
        let (ahead, behind) = (store(writers, 11), store(writers, 10));
        let digest = || behind.digest(Actor::MIN, config.digest_writers_max);
        group.bench_function(BenchmarkId::new("digest", writers), |bencher| bencher.iter(digest));
        let theirs = digest();
        group.bench_function(BenchmarkId::new("compare", writers), |bencher| {
            bencher.iter(|| ahead.updates_for(black_box(&theirs)));
        });
        let missing = ahead.updates_for(&theirs);
        group.bench_function(BenchmarkId::new("deltas", writers), |bencher| {
            bencher.iter(|| ahead.deltas(black_box(&missing), 0, config.deltas_bytes_max()));
        });
        let deltas = ahead.deltas(&missing, 0, config.deltas_bytes_max());
        for (name, message) in
            [("digest", message(Body::Digest(theirs.clone()))), ("deltas", message(Body::Deltas(deltas)))]
        {
            let mut bytes = Vec::new();
            group.bench_function(BenchmarkId::new(format!("encode {name}"), writers), |bencher| {
                bencher.iter(|| {
                    bytes.clear();
                    black_box(&message).encode(&mut bytes);
                });
            });
            let encoded = Bytes::from(bytes.clone());
            group.bench_function(BenchmarkId::new(format!("decode {name}"), writers), |bencher| {
                bencher.iter(|| {
                    Message::decode_all(black_box(encoded.clone())).expect("encoded messages can be decoded")
                });
            });
        }
    }
    group.finish();
}

criterion_group!(benches, exchange);
criterion_main!(benches);

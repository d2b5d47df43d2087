//! Measures the messages that a simulated world delivers per second on one core, between replicas and with clients. This includes the laws,
//! the journals, the clients and the check of their history.

use std::time::Duration;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use qlab_engine::campaign::schedule;
use qlab_engine::faults::FaultSet;
use qlab_engine::schedule::{Conditions, Traffic};
use qlab_engine::{Choice, Schedule, Setup, attempt};
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_raft::{Config, Raft};

/// A world without faults, in which clients send the next request as soon as the last one is answered.
fn calm() -> Schedule {
    Schedule {
        seed: 1,
        variant: None,
        nodes: 3,
        clients: 16,
        keys: 64,
        traffic: Traffic::LEAST,
        sessions_max: SESSIONS_MAX,
        fault_phase: Duration::from_secs(1),
        faults: FaultSet::default(),
        conditions: Conditions {
            partitions_by_view: false,
            loss_percent: 0,
            duplicate_percent: 0,
            replay_percent: 0,
            reorder: false,
            late_percent: 0,
            late_max: Duration::ZERO,
            latency_max: Duration::from_micros(100),
            burst_wait_max: Duration::from_micros(10),
            burst_inputs_max: 64,
            sync_max: Duration::from_micros(200),
            think_max: Duration::from_micros(1),
        },
        paths: None,
        injections: Vec::new(),
    }
}

fn setup() -> Setup<Raft> {
    Setup { config: Some(Config::default()), ..Setup::default() }
}

fn messages(schedules: &[Schedule], setup: &Setup<Raft>) -> u64 {
    let delivered = |schedule| {
        let outcome = attempt(schedule, setup);
        assert_eq!(outcome.violation, None, "seed {}", schedule.seed);
        outcome.messages
    };
    schedules.iter().map(delivered).sum()
}

fn worlds(criterion: &mut Criterion) {
    let swarm: Vec<Schedule> = (0..20).map(|seed| schedule::<Raft>(seed, Choice::Swarm)).collect();
    let mut group = criterion.benchmark_group("messages");
    group.sample_size(10);
    for (name, schedules, setup) in [("calm", vec![calm()], setup()), ("swarm", swarm, Setup::default())] {
        group.throughput(Throughput::Elements(messages(&schedules, &setup)));
        group.bench_function(name, |bencher| bencher.iter(|| messages(&schedules, &setup)));
    }
    group.finish();
}

criterion_group!(benches, worlds);
criterion_main!(benches);

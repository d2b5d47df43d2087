//! Whole runs of the load generator, in virtual time except with etcd.

mod etcd;
mod locks;
mod memory;
mod quic;
mod replicas;
#[path = "../../../protocols/runtime/os/tests/virtual_time/mod.rs"]
mod virtual_time;
mod voting;

use std::time::Duration;

use qlab_loadgen::run::Spec;

/// A short run with reads and writes.
fn spec(load: &str) -> Spec {
    Spec {
        load: load.parse().unwrap(),
        mix: "a".parse().unwrap(),
        keys: 200,
        sessions: 4,
        warmup: Duration::from_millis(50),
        measure: Duration::from_millis(500),
        cooldown: Duration::from_millis(50),
        slice: Duration::from_millis(100),
        ..Spec::default()
    }
}

fn virtually<T: Send + 'static>(test: impl AsyncFnOnce() -> T + Send + 'static) -> T {
    virtual_time::in_virtual_time(|| qlab_os::model::task::block_on(test()))
}

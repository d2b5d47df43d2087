//! A run on a runtime of its own, against any target over a network.
//!
//! Nothing here is generic. So the measured loop is compiled with this crate, however little its caller is optimised.

use std::pin::Pin;

use futures_util::stream::{FuturesUnordered, StreamExt};
use qlab_kernel::Request;
use tokio::runtime::{Builder, Runtime};

use crate::run::{Moment, Outcome, RunError, Spec, Turns, run};
use crate::targets::quic::Quic;
use crate::targets::typed::Typed;
use crate::targets::voting::Voting;

/// Makes the proof of a request.
pub type Prover = Box<dyn FnMut(&Request) -> bytes::Bytes>;

/// A target over a network.
pub enum Connections {
    /// Replicas of which each is trusted.
    Quic(Quic),
    /// Replicas whose answers are counted.
    Voting(Voting<Prover>),
    /// A system from outside.
    Typed(Typed),
}

/// A runtime with one thread. Connections are started while it is entered.
pub fn runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// [Runs](run()) a load, and returns when it has ended. A thread of a model has no runtime.
pub fn offer(
    runtime: Option<&Runtime>,
    connections: Connections,
    spec: &Spec,
    turns: Option<Turns>,
    observe: &mut dyn FnMut(Moment, u64),
    stop: Pin<&mut dyn Future<Output = ()>>,
) -> Result<Outcome, RunError> {
    // The loop polls `stop` in each turn. This runs the caller's code only when that was woken.
    let mut stop = FuturesUnordered::from_iter([stop]);
    let stop = async { _ = stop.next().await };
    let load = async {
        match connections {
            Connections::Quic(quic) => run(quic, spec, turns, observe, stop).await,
            Connections::Voting(voting) => run(voting, spec, turns, observe, stop).await,
            Connections::Typed(typed) => {
                let (errors, last_reads) = (typed.errors(), typed.last_reads());
                let observe = |moment, now_ns| {
                    if moment == Moment::Drained {
                        last_reads.begin();
                    }
                    observe(moment, now_ns);
                };
                let outcome = run(typed, spec, turns, observe, stop).await?;
                Ok(Outcome { errors: errors.answers(), ..outcome })
            }
        }
    };
    match runtime {
        Some(runtime) => runtime.block_on(load),
        None => qlab_os::model::task::block_on(load),
    }
}

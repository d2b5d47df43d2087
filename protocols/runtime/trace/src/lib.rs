//! What replicas and load generators record to explain a latency: the times of a sample of commands, and the stalls of their threads.
//!
//! Nothing is added to a message. Each process records by its own clock, and the records are joined after the load. They take a
//! bounded amount of memory, however long and fast the load is.
//!
//! | module | holds |
//! |---|---|
//! | `sample` | the same commands in every process, without an agreement on the sampling rate |
//! | `stalls` | times in which a process could not serve requests, and why |
//! | `waits` | the time for which a thread was ready and had no processor |

#![forbid(unsafe_code)]

mod sample;
mod stalls;
mod waits;

pub use sample::{CommandId, SAMPLES_MAX, Sample};
pub use stalls::{STALL_NS_MIN, STALLS_MAX, Stall, StallKind, Stalls};
pub use waits::ProcessorWaits;

//! Any program that speaks the protocol of [Maelstrom](https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md).
//!
//! A node reads messages from its standard input and writes them to its standard output, one JSON object on each line. Nodes are named
//! `n0`, `n1`, …, and clients `c1`, `c2`, … Clients reach the [`router`] over TCP, with the same lines.

mod asker;
mod calls;
mod canonical;
pub mod client;
mod envelope;
pub mod floor;
mod names;
mod port;
pub mod router;
mod services;

use std::time::{Duration, Instant};

use qlab_system::{About, Keys, Leader, Options};
use schemars::JsonSchema;

pub use self::asker::Asker;
use self::client::Connection;
pub use self::names::{Config, Names};
use crate::outsider::{Guarantee, Members, Outsider, Setup};

/// The variable that names the folder of a node.
pub const DATA_DIR: &str = "QLAB_DATA_DIR";

const ABOUT: About = About {
    name: "maelstrom",
    tolerates: "what its program does",
    replicas: 3,
    leader: Leader::Elected,
    quorum_round_trips: 1,
    keys: Keys::Registers,
    tolerates_byzantine: false,
    no_locks: Some("no workload of Maelstrom has them"),
};

/// The system `maelstrom`.
pub static PROGRAM: Outsider = Outsider {
    about: ABOUT,
    packs: false,
    members: Members::Program,
    schema: Some(Config::json_schema),
    setup,
    connect: Connection::connect,
};

/// The system `maelstrom-floor`: a node that only answers, behind the same router.
pub static FLOOR: Outsider = Outsider {
    about: About {
        name: "maelstrom-floor",
        tolerates: "nothing",
        replicas: 1,
        leader: Leader::None,
        ..ABOUT
    },
    packs: false,
    members: Members::Floor,
    schema: None,
    setup: |options| if options.is_empty() { setup(options) } else { Err("it has none".into()) },
    connect: Connection::connect,
};

fn setup(options: &Options) -> Result<Setup, String> {
    Names::chosen(options).map_err(|reason| format!("{reason}; arguments belong into --program"))?;
    Ok(Setup { guarantee: Guarantee::Linearizable, is_synced: false, warmup: Duration::ZERO })
}

#[expect(
    clippy::disallowed_methods,
    reason = "the router and its clients read their clock here and nowhere else"
)]
fn now() -> Instant {
    Instant::now()
}

//! What the laboratory and the simulator must know about a library.

use std::time::Duration;

use qlab_engine::laws::NoLaws;
use qlab_engine::{Description, Schedule, Subject, pick};
use qlab_system::distance::{byte_window, elections, millis};
use qlab_system::{About, Formulas, Keys, Leader, Options, System};
use rand_pcg::Pcg32;

use crate::{Adapter, Config, Library};

impl<L: Library> System for Adapter<L> {
    const ABOUT: About = About {
        name: L::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Transferable,
        quorum_round_trips: 1,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const VERSION: Option<&'static str> = Some(L::VERSION);
    const FORMULAS: Formulas = Formulas { awaited_peers: Formulas::MAJORITY.awaited_peers, ..Formulas::NONE };

    /// Openraft expects the answer to a heartbeat before the next one is due.
    fn options_for_distance(round_trip: Duration) -> Options {
        let heartbeat = millis(&[("heartbeat_interval_ms", round_trip * 3 / 2)]);
        let window = byte_window(round_trip, Config::default().window_bytes);
        elections(round_trip).into_iter().chain(heartbeat).chain(window).collect()
    }
}

impl<L: Library> Subject for Adapter<L> {
    type Laws = NoLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        let election_timeout_min = Duration::from_millis(pick(chance, &[100, 150]));
        Config {
            election_timeout_min,
            election_timeout_max: election_timeout_min + Duration::from_millis(pick(chance, &[50, 150])),
            heartbeat_interval: Duration::from_millis(pick(chance, &[10, 30, 45])),
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            window_entries: pick(chance, &[1, 2, 8, 64]),
            window_bytes: pick(chance, &[1000, 1 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            retained_log_bytes: pick(chance, &[0, 500, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, &[500, 64 << 10]),
        }
    }

    fn adapt(schedule: &mut Schedule) {
        if L::NEEDS_ORDER {
            let it = &mut schedule.conditions;
            (it.reorder, it.duplicate_percent, it.replay_percent, it.late_percent) = (false, 0, 0, 0);
        }
    }

    fn nodes(drawn: usize) -> usize {
        drawn.max(2)
    }
}

//! Restart from the journal. The highest incarnation and the latest version of each key are kept, so neither the order of these
//! records nor their repetition matters.

use std::collections::VecDeque;

use qlab_kernel::{Effects, Lsn, Seat, mutant};
use qlab_parts::copies::Scratch;
use qlab_parts::rounds::Rounds;

use super::record::{Record, item_bytes};
use super::registers::Registers;
use super::{Abd, Config};
use qlab_parts::rewriting::Rewriting;
use qlab_parts::{Alarms, Incarnation, Outbox, OwnSessions};

pub(crate) fn recover(
    seat: Seat,
    config: &Config,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &Effects<Abd>,
) -> Abd {
    let (mut registers, mut sessions) = (Registers::default(), OwnSessions::new(config.limits.sessions_max));
    let (mut incarnation, mut rewriting) = (Incarnation::default(), Rewriting::default());
    for (_, record) in records {
        match record {
            Record::Life { incarnation: earlier } => {
                mutant!(incarnation.follow(earlier), SAME_INCARNATION, ());
            }
            Record::Opened { sessions: opened } => sessions.expire(opened),
            Record::Stored { key, version } => {
                rewriting.grew(item_bytes(&key, &version));
                registers.hold(&key, &version);
            }
            Record::Images { images } => {
                images.iter().for_each(|(key, version)| _ = registers.hold(&key, &version));
            }
        }
    }
    mutant!(REOPENED_SESSION, { sessions = OwnSessions::new(config.limits.sessions_max) });
    Abd {
        seat,
        config: config.clone(),
        quorums: config.quorums(seat.members.len()),
        incarnation,
        registers,
        settled: Default::default(),
        storing: Default::default(),
        shared_reads: Default::default(),
        durable: effects.last(),
        own: VecDeque::new(),
        outbox: Outbox::new(seat.peers()),
        rewriting,
        sessions,
        operations: Rounds::default(),
        scratch: Scratch::default(),
        alarms: Alarms::new(config.retry_interval),
        round_trips: 0,
        write_backs: 0,
    }
}

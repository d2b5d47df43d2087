//! Restart from the journal.
//!
//! Early records may be released, so the first entry can have any index. The newest complete snapshot and every entry after it are
//! always present, and replace whatever was rebuilt before.

use qlab_kernel::{Effects, Index, Lsn, Protocol, Seat, Term};
use qlab_parts::copies::LogMemory;
use qlab_parts::snapshot::Assembly;
use qlab_parts::{Images, Snapshot};

use super::{Change, Log, Record, Store};
use crate::Config;

#[derive(Default)]
struct Found {
    log: Log,
    assembly: Assembly,
    snapshot: Option<Snapshot>,
}

impl Found {
    fn replay(&mut self, lsn: Lsn, change: Change) {
        match change {
            Change::Put { index, entry } => {
                self.end_at(Index(index.0 - 1));
                self.log.push(lsn, entry);
            }
            Change::Truncate { last } => self.end_at(last),
            Change::Chunk { chunk, replaces_log } => {
                let Some(snapshot) = self.assembly.add(&chunk) else { return };
                self.log.forget(snapshot.index);
                let base = (snapshot.index, snapshot.term);
                if replaces_log || self.log.base.0 < snapshot.index {
                    self.log = Log { base, ..Log::default() };
                } else if self.log.base.0 == snapshot.index {
                    self.log.base = base;
                }
                self.snapshot = Some(snapshot);
            }
        }
    }

    fn end_at(&mut self, last: Index) {
        if (self.log.base.0..=self.log.last()).contains(&last) {
            self.log.truncate(last);
        } else {
            // A later snapshot gives the term.
            self.log = Log { base: (last, Term::ZERO), ..Log::default() };
        }
    }
}

impl<S: Copy + Default + PartialEq> Store<S> {
    /// Also has the state machine restored.
    pub(crate) fn recover<P: Protocol>(
        seat: Seat,
        config: &Config,
        records: impl Iterator<Item = (Lsn, Record<S>)>,
        effects: &mut Effects<P>,
    ) -> Self {
        let (mut found, mut state, mut staged) = (Found::default(), S::default(), Vec::new());
        for (lsn, record) in records {
            match record {
                Record::Change(change) => found.replay(lsn, change),
                Record::State(newer) => state = newer,
                Record::Begin => staged.clear(),
                Record::Staged(change) => staged.push((lsn, change)),
                Record::End(newer) => {
                    staged.drain(..).for_each(|(lsn, change)| found.replay(lsn, change));
                    state = newer;
                }
            }
        }
        let Found { log, snapshot, .. } = found;
        let applied = snapshot.as_ref().map_or(Index::ZERO, |snapshot| snapshot.index);
        assert!(log.base.0 == applied, "the journal lacks entries {} to {}", applied.next(), log.base.0);
        let last = effects.last();
        Self {
            log,
            memory: LogMemory::default(),
            state,
            state_lsn: Lsn::ZERO,
            images: Images::recover(seat, snapshot.clone(), config.snapshot_log_bytes as u64, effects),
            snapshot,
            applied,
            records: Vec::new(),
            last_record: last,
            written: last,
            durable: last,
            is_staging: false,
            installed_from: None,
            config: config.clone(),
        }
    }
}

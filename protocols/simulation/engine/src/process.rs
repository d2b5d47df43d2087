//! One simulated process: the same replica as in a real process, its journal on a simulated disk, and the answers to its clients.
//!
//! The world decides when the process has a burst, when its journal is committed and when it ends.

use bytes::Bytes;
use qlab_driver::{News, Replica};
use qlab_journal::{FaultDisk, Identity, Journal, JournalError, JournalOptions, MemoryDisk};
use qlab_kernel::{
    Chain, Command, Effects, Event, Index, Input, Lsn, NodeId, Outgoing, Protocol, Seat, SessionId, Time,
    WallTime, Wire,
};
use qlab_machines::{Application, Machine as _, kv};

use crate::client_answers::{ClientAnswers, ClientNumber};

/// Hash key of the stores of all simulated replicas.
pub(crate) const HASH_KEY: u64 = 7;

/// Small, so that segments are started, recycled and removed within seconds, but large enough for a snapshot of a simulated state.
pub(crate) const SEGMENT_BYTES: u64 = 128 << 10;
/// Cluster identity in the journals.
const CLUSTER: u64 = 0x51;

/// A replica that runs.
#[derive(Debug)]
pub(crate) struct Running<P: Protocol> {
    pub(crate) replica: Replica<P>,
    pub(crate) journal: Journal<FaultDisk>,
    client_answers: ClientAnswers,
    /// Whether records wait for the next commit.
    pub(crate) uncommitted: bool,
    /// Whether a commit is in progress. It contains only the records that were there when it began.
    pub(crate) is_committing: bool,
    /// Records for the commit after it.
    later: Vec<(Lsn, P::Record)>,
    /// Bytes of the records from which it started.
    pub(crate) recovered_bytes: usize,
    /// Bytes of the last snapshot that it made.
    pub(crate) snapshot_bytes: usize,
}

/// Output of a burst.
#[derive(Debug)]
pub struct Output<P: Protocol> {
    /// Records added to the journal.
    pub records: Vec<(Lsn, P::Record)>,
    /// Messages that may leave: their records are durable, or they did not have to wait for any.
    pub released: Vec<Outgoing<P::Message>>,
    /// Operations of the state machine.
    pub done: Vec<Done>,
    /// Events for observers.
    pub events: Vec<Event>,
    /// Number of refused requests.
    pub refused: usize,
    /// Frames for clients.
    pub answers: Vec<(ClientNumber, Bytes)>,
}

impl<P: Protocol> Default for Output<P> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            released: Vec::new(),
            done: Vec::new(),
            events: Vec::new(),
            refused: 0,
            answers: Vec::new(),
        }
    }
}

impl<P: Protocol> Output<P> {
    /// Removes the content and keeps the capacity.
    pub(crate) fn clear(&mut self) {
        self.records.clear();
        self.released.clear();
        self.done.clear();
        self.events.clear();
        self.refused = 0;
        self.answers.clear();
    }
}

/// An operation of the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// It executed an entry.
    Applied {
        /// Index of the entry.
        index: Index,
        /// The hash of everything applied up to it.
        hash: [u8; 32],
    },
    /// It answered queries from the state after `index`.
    Queried {
        /// The last entry applied.
        index: Index,
        /// The session and the first sequence number of each group of queries.
        queries: Vec<(SessionId, u64)>,
    },
    /// It made a snapshot.
    Captured {
        /// The last entry in it.
        index: Index,
        /// The hash of its bytes.
        hash: [u8; 32],
    },
    /// It restored a snapshot.
    Restored {
        /// The last entry in it.
        index: Index,
        /// The hash of everything applied up to it, according to the snapshot.
        hash: [u8; 32],
    },
}

impl<P: Protocol> Running<P> {
    /// Starts from what the disk holds.
    pub(crate) fn start(
        seat: Seat,
        config: &P::Config,
        application: Application,
        (disk, segment_bytes): (FaultDisk, u64),
        now: Time,
        output: &mut Output<P>,
    ) -> Result<Self, JournalError> {
        let (journal, records) = Journal::open(disk, JournalOptions { segment_bytes, ..options(seat.me) })?;
        let recovered_bytes = records.iter().map(|(_, bytes)| bytes.len()).sum();
        let last = journal.durable();
        let records = records.into_iter().map(|(lsn, bytes)| {
            (lsn, P::Record::decode_all(bytes).expect("recovered records can be decoded"))
        });
        let replica = Replica::recover(seat, config, application, now, records, last);
        let client_answers = ClientAnswers::new(P::EVERY_REPLICA_ANSWERS);
        let mut running = Self {
            replica,
            journal,
            client_answers,
            uncommitted: false,
            is_committing: false,
            later: Vec::new(),
            recovered_bytes,
            snapshot_bytes: 0,
        };
        running.execute_effects(now, output)?;
        Ok(running)
    }

    /// Gives the replica a burst of inputs, and carries out its effects. An error comes from the journal and ends the process.
    pub(crate) fn burst(
        &mut self,
        (now, wall): (Time, WallTime),
        inputs: impl Iterator<Item = Input<P::Message>>,
        tamper: impl FnOnce(&mut Effects<P>),
        output: &mut Output<P>,
    ) -> Result<(), JournalError> {
        let (durable, client_answers) = (self.journal.durable(), &mut self.client_answers);
        self.replica.burst((now, wall), durable, inputs.filter(|input| client_answers.admits(input)), tamper);
        self.execute_effects(now, output)
    }

    /// Like `burst`, but adds no timeout: a timeout must be among the inputs.
    pub(crate) fn burst_without_timeout(
        &mut self,
        now: Time,
        inputs: impl Iterator<Item = Input<P::Message>>,
        tamper: impl FnOnce(&mut Effects<P>),
        output: &mut Output<P>,
    ) -> Result<(), JournalError> {
        let (durable, client_answers) = (self.journal.durable(), &mut self.client_answers);
        let inputs = inputs.filter(|input| client_answers.admits(input));
        self.replica.begin((now, WallTime(now.0)), durable, inputs);
        self.replica.driver_mut().end(now, tamper);
        self.execute_effects(now, output)
    }

    /// Makes the records durable that were there when the commit began; without a beginning, all of them.
    pub(crate) fn commit(&mut self) -> Result<(), JournalError> {
        self.journal.commit()?;
        (self.uncommitted, self.is_committing) = (false, false);
        let later = std::mem::take(&mut self.later);
        later.into_iter().try_for_each(|(lsn, record)| self.append(lsn, &record))?;
        self.note_uncommitted();
        Ok(())
    }

    /// The protocol's core.
    pub(crate) const fn core(&self) -> &P {
        self.replica.driver().core()
    }

    /// The protocol's core, for callers that use it directly.
    pub(crate) const fn core_mut(&mut self) -> &mut P {
        self.replica.driver_mut().core_mut()
    }

    /// The value that the state machine holds under a key.
    pub(crate) fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        let value = self.replica.application().kv()?.query(&Command::Get { key }.to_bytes());
        (value.status == kv::FOUND).then(|| value.bytes.into_owned())
    }

    fn execute_effects(&mut self, now: Time, output: &mut Output<P>) -> Result<(), JournalError> {
        self.write(output)?;
        output.released.extend(self.replica.driver_mut().take_sends());
        let Output { done, events, refused, .. } = output;
        let observe = |news: News<'_>, chain: &Chain| match news {
            News::Event(event) => events.push(event),
            News::Refused => *refused += 1,
            news => {
                if let News::Captured(image) = &news {
                    self.snapshot_bytes = image.len() as usize;
                }
                done.extend(Done::of(news, chain));
            }
        };
        let served = self.replica.serve(None, || now, &mut self.client_answers, observe);
        served.expect("the snapshot that a replica keeps is complete");
        self.client_answers.take_frames(&mut output.answers);
        Ok(())
    }

    fn write(&mut self, output: &mut Output<P>) -> Result<(), JournalError> {
        let first = output.records.len();
        output.records.extend(self.replica.driver().records().map(|(lsn, record)| (lsn, record.clone())));
        let records = &output.records[first..];
        if self.is_committing {
            self.later.extend_from_slice(records);
            return Ok(());
        }
        records.iter().try_for_each(|(lsn, record)| self.append(*lsn, record))?;
        self.note_uncommitted();
        Ok(())
    }

    fn append(&mut self, lsn: Lsn, record: &P::Record) -> Result<(), JournalError> {
        match self.journal.append(lsn, record) {
            Err(JournalError::Full { .. }) => {
                self.journal.commit()?;
                self.journal.append(lsn, record)
            }
            appended => appended,
        }
    }

    /// Notes what the next commit is for.
    fn note_uncommitted(&mut self) {
        let driver = self.replica.driver();
        // Records that nothing waits for become durable together with later ones.
        self.uncommitted |= driver.awaited() > self.journal.durable();
        self.journal.release_below(driver.needed_from());
    }
}

impl Done {
    fn of(news: News<'_>, chain: &Chain) -> Option<Self> {
        let Chain { index, hash } = *chain;
        Some(match news {
            News::Applied(_) => Self::Applied { index, hash },
            News::Queried(batch) => {
                let queries = batch.bursts().map(|burst| (burst.session, burst.first.0)).collect();
                Self::Queried { index, queries }
            }
            News::Captured(image) => Self::Captured { index, hash: image.hash() },
            News::Restored => Self::Restored { index, hash },
            News::Replied | News::Refused | News::Event(_) => return None,
        })
    }
}

/// A size of segments that holds the records of a world with such values, and such other records.
pub(crate) const fn segment_bytes(value_bytes: usize, has_long_records: bool) -> u64 {
    if value_bytes > 1 << 10 || has_long_records { 10 * SEGMENT_BYTES } else { SEGMENT_BYTES }
}

fn options(node: NodeId) -> JournalOptions {
    let identity = Identity { cluster: CLUSTER, node };
    JournalOptions { segment_bytes: SEGMENT_BYTES, ..JournalOptions::new(identity) }
}

/// Writes records to an empty disk, as if the replica had run before.
pub(crate) fn write_records<R: Wire>(
    node: NodeId,
    disk: FaultDisk,
    records: &[(Lsn, R)],
) -> Result<(), JournalError> {
    let (mut journal, _) = Journal::open(disk, options(node))?;
    for (lsn, record) in records {
        journal.append(*lsn, record)?;
    }
    journal.commit().map(drop)
}

/// Whether a replica would start from this disk.
pub(crate) fn can_start(node: NodeId, image: &MemoryDisk) -> bool {
    Journal::open(image.clone(), options(node)).is_ok()
}

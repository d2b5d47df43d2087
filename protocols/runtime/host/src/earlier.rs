//! Journals of format 1, which release 1c894132 wrote.
//!
//! Opening one converts it, after which that release cannot read it. But some of its records cannot be read here: snapshots, the
//! versions of Dynamo, and the certificates of PBFT, whose signatures cover other statements. So a replica first recovers from a copy in
//! memory.

use std::path::Path;

use anyhow::Context;
use bytes::Bytes;
use qlab_driver::Replica;
use qlab_journal::{Disk, FileDisk, Journal, JournalOptions, MemoryDisk};
use qlab_kernel::{Lsn, Protocol, Seat, Time};
use qlab_machines::Application;

use crate::clients::Clients;
use crate::disk::AnyDisk;
use crate::records::decode;

/// Fails if the journal in `dir` has format 1 and a replica cannot recover from its records. Changes nothing.
pub fn check_journal<P: Protocol>(
    dir: &Path,
    seat: Seat,
    config: &P::Config,
    application: Application,
) -> anyhow::Result<()> {
    let Some(Contents { records, last }) = read_format_1(dir)? else { return Ok(()) };
    let recovered = decode::<P>(records).and_then(|records| {
        let mut replica =
            Replica::<P>::recover(seat, config, application, Time(0), records.into_iter(), last);
        Ok(replica.serve(None, || Time(0), &mut Clients::new(P::EVERY_REPLICA_ANSWERS), |_, _| {})?)
    });
    recovered.with_context(|| {
        format!(
            "{}: release 1c894132 wrote records that this version cannot use; the journal is unchanged, so continue with that \
             release or start a new cluster",
            dir.display()
        )
    })
}

struct Contents {
    records: Vec<(Lsn, Bytes)>,
    last: Lsn,
}

/// Opens a copy of the journal. `None` unless it has format 1 and is undamaged.
fn read_format_1(dir: &Path) -> anyhow::Result<Option<Contents>> {
    let mut disk = FileDisk::open_to_read(dir)?;
    let segments = disk.list()?;
    // Later formats have their marks in segment 0.
    if segments.contains(&0) {
        return Ok(None);
    }
    let read = |number| Ok((number, disk.read(number)?.to_vec()));
    let mut copy = MemoryDisk { segments: segments.into_iter().map(read).collect::<std::io::Result<_>>()? };
    let found = qlab_journal::inspect(&mut copy)?;
    let header = found.segments.iter().find_map(|segment| segment.header.as_ref().ok());
    // The real opening reports damage, and writes nothing then.
    let Some(header) = header.filter(|_| found.verdict.is_ok()) else { return Ok(None) };
    let (journal, records) = Journal::open(AnyDisk(Box::new(copy)), JournalOptions::new(header.identity))?;
    Ok(Some(Contents { records, last: journal.durable() }))
}

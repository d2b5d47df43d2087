//! The records of a journal, as those of a protocol.

use anyhow::Context;
use bytes::Bytes;
use qlab_kernel::{Lsn, Protocol, Wire};

pub(crate) fn decode<P: Protocol>(records: Vec<(Lsn, Bytes)>) -> anyhow::Result<Vec<(Lsn, P::Record)>> {
    let decoded = records.into_iter().map(|(lsn, bytes)| {
        let record = P::Record::decode_all(bytes);
        record
            .map(|record| (lsn, record))
            .with_context(|| format!("journal record {lsn} is not a valid record of {}", P::NAME))
    });
    decoded.collect()
}

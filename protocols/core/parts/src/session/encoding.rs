//! The table of sessions in a snapshot.
//!
//! Format 1 appends the generations and floors to format 0. A table without any keeps format 0: replicas compare their snapshots, and one
//! of them may still hold the bytes that release a9cce771 wrote for the same entry.

use qlab_kernel::ids::Generation;
use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_CEILING};
use qlab_kernel::wire::{Reader, Sink, Wire, WireError};
use qlab_kernel::{Sequence, SessionId, mutant};

use super::{Session, Sessions};

const WITHOUT_GENERATIONS: u32 = 0;
const WITH_GENERATIONS: u32 = 1;

impl Wire for Sessions {
    fn encode(&self, sink: &mut impl Sink) {
        let format = if self.floors.is_empty() { WITHOUT_GENERATIONS } else { WITH_GENERATIONS };
        mutant!(NO_SESSIONS_IN_SNAPSHOT, format = WITHOUT_GENERATIONS);
        (self.table.weight_max() as u32).encode(sink);
        format.encode(sink);
        self.table.uses().encode(sink);
        mutant!(NO_SESSIONS_IN_SNAPSHOT, { return (0..3).for_each(|_| 0_u64.encode(sink)) });
        (self.table.len() as u64).encode(sink);
        for (id, used, session) in self.table.iter() {
            id.encode(sink);
            used.encode(sink);
            session.settled.encode(sink);
            (session.answers.len() as u64).encode(sink);
            for answer in &session.answers {
                answer.encode(sink);
            }
        }
        self.forgotten.uses().encode(sink);
        (self.forgotten.len() as u64).encode(sink);
        for (id, used, _) in self.forgotten.iter() {
            id.encode(sink);
            used.encode(sink);
        }
        if format == WITH_GENERATIONS {
            self.encode_generations(sink);
        }
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let sessions_max = u64::from(reader.u32()?);
        let format = reader.u32()?;
        if format > WITH_GENERATIONS {
            return Err(WireError::Invalid { what: "format of the sessions", value: format.into() });
        }
        if !(1..=SESSIONS_CEILING as u64).contains(&sessions_max) {
            return Err(WireError::Invalid { what: "room for sessions", value: sessions_max });
        }
        let Self { mut table, mut forgotten, floors } =
            Self::new(usize::try_from(sessions_max).expect("it is bounded"));
        table.restore_uses(reader.u64()?);
        for _ in 0..bounded(reader, "sessions", sessions_max)? {
            let id = SessionId::decode(reader)?;
            let (used, settled) = (reader.u64()?, Sequence::decode(reader)?);
            let answers = bounded(reader, "answers", SESSION_WINDOW)?;
            let answers = (0..answers).map(|_| Option::decode(reader)).collect::<Result<_, _>>()?;
            table.restore(id.owner(), id, 1, used, Session { generation: None, settled, answers });
        }
        forgotten.restore_uses(reader.u64()?);
        for _ in 0..bounded(reader, "forgotten sessions", forgotten.weight_max() as u64)? {
            let id = SessionId::decode(reader)?;
            forgotten.restore(id.owner(), id, 1, reader.u64()?, ());
        }
        let mut sessions = Self { table, forgotten, floors };
        if format == WITH_GENERATIONS {
            sessions.decode_generations(reader)?;
        }
        Ok(sessions)
    }
}

impl Sessions {
    fn encode_generations(&self, sink: &mut impl Sink) {
        for (_, _, session) in self.table.iter() {
            session.generation.map(|generation| generation.0).encode(sink);
        }
        (self.floors.len() as u64).encode(sink);
        for (client, floor) in &self.floors {
            client.encode(sink);
            floor.0.encode(sink);
        }
    }

    fn decode_generations(&mut self, reader: &mut Reader) -> Result<(), WireError> {
        for id in self.table.iter().map(|(id, ..)| *id).collect::<Vec<_>>() {
            if reader.bool("presence of a generation")? {
                let session = self.table.get_mut(&id).expect("the id is from this table");
                session.generation = Some(Generation(bounded(reader, "generation", u64::MAX / 2)?));
            }
        }
        for _ in 0..bounded(reader, "clients", 1 << u16::BITS)? {
            self.floors.insert(reader.u16()?, Generation(reader.u64()?));
        }
        Ok(())
    }
}

fn bounded(reader: &mut Reader, what: &'static str, limit: u64) -> Result<u64, WireError> {
    let value = reader.u64()?;
    if value > limit { Err(WireError::Invalid { what, value }) } else { Ok(value) }
}

//! A3 (writes), A4 (reads): before an operation is answered, its version is on the disks of a write quorum. A read that is requested
//! later returns the same tag or a higher one (A4). A write that is requested later gets a higher tag (A5). Reads return only written
//! values (A6).

use std::collections::HashMap;

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::command::{ABSENT, FOUND, STORED};
use qlab_kernel::{Command, Request};
use qlab_parts::own_sessions::Client;

use super::a1_tags::Tags;
use super::a2_disks::Disks;
use crate::abd::Tag;
use crate::simulation::laws::clients::{Reply, commands, replies};

const WRITTEN: &str = "A3 acknowledged writes are durable on a write quorum";
const READ: &str = "A4 values that reads return are durable on a write quorum";
const OUTDATED: &str = "A4 reads never return a value older than one in an earlier reply";
const ABOVE: &str = "A5 a write gets a higher tag than all earlier replies";
const UNWRITTEN: &str = "A6 reads return only values that a client wrote";

/// The requests, each with the highest tag that had been answered before it.
#[derive(Debug)]
pub(crate) struct Order {
    quorum: usize,
    asked: HashMap<Client, Asked>,
    /// The highest tag that was answered, by key.
    answered: HashMap<Bytes, Tag>,
}

#[derive(Clone, Debug)]
struct Asked {
    key: Bytes,
    /// The value to write, if it is a put.
    value: Option<Bytes>,
    /// The highest tag of the key that had been answered before the request.
    floor: Tag,
}

impl Order {
    /// `quorum` is the size of a write quorum.
    pub(crate) fn new(quorum: usize) -> Self {
        Self { quorum, asked: HashMap::new(), answered: HashMap::new() }
    }

    pub(crate) fn asked(&mut self, request: &Request) {
        for (place, command) in commands(request) {
            let key = Bytes::copy_from_slice(command.key());
            let value = match command {
                Command::Put { value, .. } => Some(Bytes::copy_from_slice(value)),
                _ => None,
            };
            let floor = self.answered.get(&key).copied().unwrap_or_default();
            self.asked.entry(place).or_insert(Asked { key, value, floor });
        }
    }

    /// Checks a frame of answers.
    pub(crate) fn check(&mut self, frame: &[u8], tags: &Tags, disks: &Disks) -> Verdict {
        for (client, reply) in replies(frame) {
            match reply {
                Reply::Written(outcome) if outcome.status == STORED => self.written(client, tags, disks)?,
                Reply::Read((status, value)) => self.read(client, status, value, tags, disks)?,
                Reply::Written(_) => {}
            }
        }
        Ok(())
    }

    fn written(&mut self, place: Client, tags: &Tags, disks: &Disks) -> Verdict {
        let Some(Asked { key, value: Some(value), floor }) = self.asked.get(&place).cloned() else {
            return Ok(());
        };
        let Some(tag) = tags.tag_of(&key, &value) else {
            return broken(WRITTEN, format!("a put of {key:?} was acknowledged without a tag"));
        };
        if tag <= floor {
            return broken(ABOVE, format!("a put of {key:?} gets {tag}, but an earlier reply had {floor}"));
        }
        self.check_durable(WRITTEN, &key, tag, disks)
    }

    fn read(&mut self, place: Client, status: u8, value: &[u8], tags: &Tags, disks: &Disks) -> Verdict {
        let Some(Asked { key, floor, .. }) = self.asked.get(&place).cloned() else { return Ok(()) };
        let tag = match status {
            FOUND => tags.tag_of(&key, &Bytes::copy_from_slice(value)),
            // It is unknown which deletion the read saw. The last one is assumed, if there was any.
            ABSENT => Some(tags.deleted(&key)),
            _ => return Ok(()),
        };
        let Some(tag) = tag else {
            return broken(UNWRITTEN, format!("a read of {key:?} returns a value that no client wrote"));
        };
        if tag < floor {
            return broken(
                OUTDATED,
                format!("a read of {key:?} returns {tag}, but an earlier reply had {floor}"),
            );
        }
        if status == FOUND { self.check_durable(READ, &key, tag, disks) } else { Ok(()) }
    }

    fn check_durable(&mut self, law: &'static str, key: &Bytes, tag: Tag, disks: &Disks) -> Verdict {
        let holders = disks.holders(key, tag);
        if holders.len() < self.quorum {
            return broken(
                law,
                format!("a reply for {key:?} has {tag}, which only {} disks hold", holders.len()),
            );
        }
        let answered = self.answered.entry(key.clone()).or_default();
        *answered = tag.max(*answered);
        Ok(())
    }
}

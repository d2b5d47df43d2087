//! A1: a tag belongs to one value, and only the writer that it names assigns it. A request has one tag, however often it is sent.
//! Therefore replicas report only written values, each with its tag (A6). Clients never write the same value twice, so that a value
//! identifies a request.

use std::collections::HashMap;

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use crate::abd::{Tag, Version};

const UNIQUE: &str = "A1 a tag has one value";
const ONCE: &str = "A1 a request has one tag";
const WRITER: &str = "A1 only the writer that a tag names assigns the tag";

/// Every tag that was ever assigned.
#[derive(Debug, Default)]
pub(crate) struct Tags {
    values: HashMap<(Bytes, Tag), Option<Bytes>>,
    tags: HashMap<(Bytes, Bytes), Tag>,
    /// The highest tag of a deletion, by key.
    deleted: HashMap<Bytes, Tag>,
}

impl Tags {
    /// The tag that a value was written with.
    pub(crate) fn tag_of(&self, key: &Bytes, value: &Bytes) -> Option<Tag> {
        self.tags.get(&(key.clone(), value.clone())).copied()
    }

    /// The highest tag of a deletion; zero if the key was never deleted.
    pub(crate) fn deleted(&self, key: &Bytes) -> Tag {
        self.deleted.get(key).copied().unwrap_or_default()
    }

    /// Checks a version that `node` persists or sends.
    pub(crate) fn check(&mut self, node: NodeId, key: &Bytes, version: &Version) -> Verdict {
        let Version { tag, value } = version;
        if *tag == Tag::ZERO {
            return Ok(());
        }
        let place = (key.clone(), *tag);
        match self.values.get(&place) {
            Some(known) if known == value => return Ok(()),
            Some(_) => return broken(UNIQUE, format!("{node} has another value for {key:?} with tag {tag}")),
            None if tag.writer != node => {
                return broken(
                    WRITER,
                    format!(
                        "{node} has a value for {key:?} with tag {tag}, which its writer has not assigned"
                    ),
                );
            }
            None => _ = self.values.insert(place, value.clone()),
        }
        match value {
            Some(value) => self.check_once(key, value, *tag),
            None => {
                let deleted = self.deleted.entry(key.clone()).or_default();
                *deleted = (*tag).max(*deleted);
                Ok(())
            }
        }
    }

    fn check_once(&mut self, key: &Bytes, value: &Bytes, tag: Tag) -> Verdict {
        let first = *self.tags.entry((key.clone(), value.clone())).or_insert(tag);
        if first == tag {
            return Ok(());
        }
        broken(ONCE, format!("a write of {key:?} has two tags, {first} and {tag}"))
    }
}

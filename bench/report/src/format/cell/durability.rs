//! The classes of durability.

use serde::{Deserialize, Serialize};

/// Stands in files and tables for a class that is not known.
pub(super) const UNKNOWN: &str = "unknown";

/// What a write survives once it is acknowledged.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::VariantNames,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Durability {
    /// Loss of power: the write is on stable storage.
    #[default]
    Fdatasync,
    /// The end of the process: the kernel has the write.
    Buffered,
    /// Nothing: the write is only in the memory of the process.
    Memory,
}

impl Durability {
    /// The name used in plans and tables.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The JSON form of a class that may be unknown.
pub(super) mod or_unknown {
    use serde::{Deserialize, Deserializer, Serializer, de::IntoDeserializer};

    use super::{Durability, UNKNOWN};

    pub(in crate::format) fn serialize<S: Serializer>(
        class: &Option<Durability>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.serialize_str(class.map_or(UNKNOWN, Durability::name))
    }

    pub(in crate::format) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Durability>, D::Error> {
        match String::deserialize(from)?.as_str() {
            UNKNOWN => Ok(None),
            name => Durability::deserialize(name.into_deserializer()).map(Some),
        }
    }
}

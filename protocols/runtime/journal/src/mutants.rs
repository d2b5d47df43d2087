//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

pub(crate) const UNCHECKED_POSITION: &str = "journal: the position in a frame header is not checked";
pub(crate) const SHORT_CHECKSUM: &str = "journal: the header checksum does not cover needed_from";
pub(crate) const RETRIED_SYNC: &str = "journal: a failed sync is retried";
pub(crate) const UNSYNCED_DIRECTORY: &str = "journal: the directory is never synced";
pub(crate) const EARLY_REMOVAL: &str = "journal: segments are removed before their release is durable";
pub(crate) const UNSYNCED_REMOVAL: &str = "journal: the directory is not synced after a segment is removed";
pub(crate) const UNCHECKED_LINK: &str = "journal: the link to the previous frame is not checked";
pub(crate) const UNSYNCED_SEGMENTS: &str = "journal: recovery does not sync the segments";
pub(crate) const DAMAGE_IS_CUT_OFF: &str = "journal: damage before the last frame is cut off";
pub(crate) const ZEROS_ARE_THE_END: &str = "journal: zeros count as the end even if frames follow";
pub(crate) const IGNORED_MARK: &str = "journal: recovery ignores the mark of synced records";
pub(crate) const TORN_WRITE_STAYS: &str = "journal: a torn write is not cleared";
pub(crate) const NO_SECOND_WRITE: &str = "journal: recovery does not write the last frame again";
pub(crate) const EARLY_ACKNOWLEDGEMENT: &str = "journal: records are acknowledged before they are durable";

/// The checksum of a header without its bytes 48 to 55.
pub(crate) fn checksum_without_needed_from(header: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&header[..48]), &header[56..])
}

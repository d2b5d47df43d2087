//! The server's configuration: window sizes and snapshots.

use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_parts::config::{Describe, in_range};
use qlab_parts::{ConfigError, Configuration};
use schemars::JsonSchema;
use serde::Deserialize;

/// Window sizes and snapshot parameters.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Maximum number of entries that are not durable yet. A request that waits to be packed counts as one. Beyond it, the server
    /// refuses requests as busy. At least 1; 4,096 by default. If clients keep more requests in flight than this, some are refused.
    #[serde(skip)]
    pub window_entries_max: usize,
    /// Maximum bytes of those entries, which are held in memory. At least [`BATCH_BYTES_MAX`], so that the largest batch fits; 64
    /// MiB by default.
    #[serde(skip)]
    pub window_bytes_max: usize,
    /// Minimum bytes of entries executed between two snapshots. The log grows to four times the last snapshot, up to
    /// eight times this value, and always to that snapshot's length. At least 1; 64 MiB by default. A lower value shortens recovery, but writes the state more often.
    pub snapshot_log_bytes: u64,
    /// Bytes of a snapshot in one record, 1 to [`SNAPSHOT_CHUNK_BYTES`].
    #[serde(skip)]
    pub snapshot_chunk_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            window_entries_max: 4096,
            window_bytes_max: 64 << 20,
            snapshot_log_bytes: 64 << 20,
            snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
        }
    }
}

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, _: usize) -> Result<(), ConfigError> {
        in_range("window_entries_max", self.window_entries_max, 1..=1 << 30)?;
        in_range("window_bytes_max", self.window_bytes_max, BATCH_BYTES_MAX..=1 << 40)?;
        in_range("snapshot_log_bytes", self.snapshot_log_bytes, 1..=1 << 40)?;
        in_range("snapshot_chunk_bytes", self.snapshot_chunk_bytes, 1..=SNAPSHOT_CHUNK_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_values_out_of_range_are_refused() {
        let valid = Config::default();
        assert_eq!(valid.validate(1), Ok(()));
        for bad in [
            Config { window_entries_max: 0, ..valid.clone() },
            Config { window_bytes_max: BATCH_BYTES_MAX - 1, ..valid.clone() },
            Config { snapshot_log_bytes: 0, ..valid.clone() },
            Config { snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES + 1, ..valid },
        ] {
            let message = bad.validate(1).unwrap_err().to_string();
            assert!(message.contains("must be"), "{message}");
        }
    }
}

//! Seeded bugs, each with the guarantee that it breaks and the test of this suite that detects it.
//!
//! A mutant is active in the whole process. So each mutant runs in its own process, which executes this test binary again with
//! one mutant and one test. The same tests run without a mutant in this process, and pass.

use std::process::Command;

/// The environment variable that contains the name of the mutant.
const VARIABLE: &str = "QLAB_JOURNAL_MUTANT";

struct Seeded {
    mutant: &'static str,
    breaks: &'static str,
    killer: &'static str,
}

const SEEDED: [Seeded; 14] = [
    Seeded {
        mutant: "journal: recovery ignores the mark of synced records",
        breaks: "a damaged record that was synced is never treated as a torn write",
        killer: "damage::opening_returns_all_synced_records_or_fails",
    },
    Seeded {
        mutant: "journal: the header checksum does not cover needed_from",
        breaks: "damage before the last frame is an error",
        killer: "flips::flipped_bit_in_the_last_segment_is_damage_unless_in_free_space",
    },
    Seeded {
        mutant: "journal: damage before the last frame is cut off",
        breaks: "damage before the last frame is an error",
        killer: "flips::flipped_bit_in_the_last_segment_is_damage_unless_in_free_space",
    },
    Seeded {
        mutant: "journal: zeros count as the end even if frames follow",
        breaks: "a lost write is an error",
        killer: "damage::lost_write_before_a_valid_frame_is_damage",
    },
    Seeded {
        mutant: "journal: the link to the previous frame is not checked",
        breaks: "a lost write is an error",
        killer: "failing::lost_write_is_reported_as_damage_unless_it_was_a_mark",
    },
    Seeded {
        mutant: "journal: the position in a frame header is not checked",
        breaks: "reserved and reused space is never read as frames",
        killer: "crash::acknowledged_records_survive_a_crash_that_loses_any_unsynced_sectors_and_names",
    },
    Seeded {
        mutant: "journal: a torn write is not cleared",
        breaks: "a torn write at the end is removed permanently",
        killer: "damage::removed_torn_frame_never_reappears_and_its_record_number_is_reused",
    },
    Seeded {
        mutant: "journal: a failed sync is retried",
        breaks: "a failed sync is final",
        killer: "failing::failed_sync_is_final_and_loses_no_acknowledged_record",
    },
    Seeded {
        mutant: "journal: recovery does not write the last frame again",
        breaks: "records are durable before recovery returns them",
        killer: "failing::records_recovered_after_a_failed_sync_are_durable",
    },
    Seeded {
        mutant: "journal: recovery does not sync the segments",
        breaks: "records are durable before recovery returns them",
        killer: "crash::recovered_records_survive_a_crash_right_after_the_recovery",
    },
    Seeded {
        mutant: "journal: the directory is never synced",
        breaks: "the name of a segment is durable before its frames are written",
        killer: "crash::acknowledged_records_survive_a_crash_that_loses_any_unsynced_sectors_and_names",
    },
    Seeded {
        mutant: "journal: the directory is not synced after a segment is removed",
        breaks: "a crash leaves no gap between segments",
        killer: "crash::crash_loses_no_record_numbers_and_leaves_no_gap_between_segments",
    },
    Seeded {
        mutant: "journal: segments are removed before their release is durable",
        breaks: "acknowledged records are kept until their release is durable",
        killer: "crash::crash_loses_no_record_numbers_and_leaves_no_gap_between_segments",
    },
    Seeded {
        mutant: "journal: records are acknowledged before they are durable",
        breaks: "records are durable before they are acknowledged",
        killer: "threads::records_reported_durable_survive_an_immediate_power_failure",
    },
];

/// Activates the mutant that the environment variable names, if it is set.
pub(crate) fn arm() {
    if let Ok(name) = std::env::var(VARIABLE) {
        let seeded = SEEDED
            .iter()
            .find(|seeded| seeded.mutant == name)
            .expect("the variable names a mutant of the list");
        qlab_kernel::mutants::activate(Some(seeded.mutant));
    }
}

#[test]
fn every_seeded_bug_is_caught_by_the_test_of_the_invariant_it_breaks() {
    for Seeded { mutant, breaks, killer } in SEEDED {
        let suite = std::env::current_exe().unwrap();
        let outcome = Command::new(suite).args(["--exact", killer]).env(VARIABLE, mutant).output().unwrap();
        let report = String::from_utf8_lossy(&outcome.stdout);
        assert!(
            report.contains("0 passed; 1 failed"),
            "{killer} did not fail with the mutant {mutant:?}, which breaks: {breaks}"
        );
    }
}

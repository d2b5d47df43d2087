//! The cells that can be profiled.

use super::Point;

impl Point {
    /// A profile divides the CPU time of a row, so the row must have one.
    pub(super) fn check_profile(&self) -> Result<(), String> {
        let reason = if !self.is_profiled {
            return Ok(());
        } else if self.system.outsider().is_some() {
            format!("{} does not have the components of the built-in systems", self.system)
        } else if !self.is_service() {
            "a study has no operations of clients".to_owned()
        } else if self.objective.is_some() {
            "a search for a capacity has many loads: choose one, such as saturate".to_owned()
        } else if self.faults.kills() || self.faults.changes().next().is_some() {
            "the CPU time is unknown if a replica is killed or the voters change".to_owned()
        } else {
            return Ok(());
        };
        Err(format!("the cell cannot be profiled, because {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn a_row_without_components_or_cpu_time_is_refused() {
        for (cell, reason) in [
            ("system = 'etcd'", "etcd does not have the components"),
            ("load = 'capacity:p99=5ms'", "choose one"),
            ("faults = 'kill-leader@1s'", "if a replica is killed"),
        ] {
            let error = error(&format!("profile = true\n{cell}"));
            assert!(error.contains(reason), "{cell}: {error}");
        }
    }

    #[test]
    fn a_profiled_row_says_so_and_takes_no_turns() {
        let points = plan("profile = [false, true]").unwrap().points;
        let traits = points
            .iter()
            .map(|it| (it.all_switches().contains_key("profiled"), it.why_undivided().is_some()));
        assert_eq!(Vec::from_iter(traits), [(false, false), (true, true)]);
    }
}

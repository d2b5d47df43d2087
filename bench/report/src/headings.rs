//! What the headings of tables mean.

/// Headings, each on one line, and their meaning.
#[rustfmt::skip]
pub const MEANINGS: &[(&[&str], &str)] = &[
    (&["cell", "setting"], "the plan's cell, with the values that vary in it"),
    (&["system", "systems"], "the system under test; `a ÷ b` is the ratio of two, formed in each round"),
    (&["tolerates"], "the faults under which the system keeps its guarantee"),
    (&["guarantee", "promise"], "`strong` means linearizable; `eventual` means that reads may be stale"),
    (&["replicas", "durability", "load", "value", "reads", "keys", "key choice", "connections", "faults", "replicas at", "clients at", "clients in", "distances", "switches"], "parameters of the cell; `switches` are its options"),
    (&["verdict"], "whether the guarantee held, above the number of operations that were checked"),
    (&["expected verdict"], "the verdict that a control must have"),
    (&["validity"], "whether the row is a measurement, above the reasons for doubt and the rounds that have them"),
    (&["rank"], "the place among the systems of the cell; `=` marks a shared one"),
    (&["failed"], "operations that were refused, never sent or given up, in all rounds"),
    (&["throughput/s", "ops/s", "throughput"], "operations answered per second"),
    (&["p50", "p99", "p99.9"], "quantiles of the time from the intended start of an operation to its answer"),
    (&["p50 expected"], "the median that follows from the distances between sites alone"),
    (&["leader at", "leader in"], "the site of the leader"),
    (&["visible p99"], "the time from the intended start of a write until a read at any running replica would return it"),
    (&["CPU µs/op", "CPU/op"], "processor time of all replicas and load generators, per operation"),
    (&["fsyncs/op", "messages/op", "bytes/op", "signatures/op"], "disk syncs, messages, their bytes, and signatures made and verified, per operation"),
    (&["fsyncs expected", "messages expected", "signatures expected"], "the same by the protocol's formula, where operations share none of them"),
    (&["retries", "refusals", "redirects"], "commands that clients sent again; that a replica refused as busy; times that a connection moved to another replica"),
    (&["capacity/s", "capacity"], "the highest rate that keeps the objective; `≥` if the host machine or the load generator could not show more"),
    (&["first capacity/s"], "the capacity that the first round found, on which the overload is based"),
    (&["beyond it"], "why the next rate failed"),
    (&["overload"], "the throughput under 1.5 times the first round's capacity, relative to that capacity"),
    (&["drained after"], "the time from the end of that overload until the backlog was at most twice the largest one before"),
    (&["fault", "at", "replica"], "the fault, its time in the window, and the replica that it struck in each round; `0→1` is a transfer of leadership"),
    (&["unavailable"], "the longest time without an answer after the fault"),
    (&["below half"], "the time with less than half of the throughput before the first fault"),
    (&["recovered"], "the time from the fault until the start of the first 100 ms with normal throughput; a burst of late answers can make it shorter than `unavailable`"),
    (&["meanwhile/s"], "the throughput until the fault was over"),
    (&["round trips/decision"], "requests to a quorum for each decided value, failed ones included"),
    (&["hand-off p50", "hand-off p99", "freed p50"], "the time until the next holder has a lock: after a release; after the death of its holder"),
    (&["stale reads", "writes missed"], "the share of reads that missed an acknowledged write, and how many writes these missed"),
    (&["values/read"], "concurrent values that a read returned"),
    (&["fresh <1 ms", "1–2 ms", "2–5 ms", "5–10 ms", "10–50 ms", "later"], "the share of fresh reads, by the time since the key's last write was acknowledged"),
    (&["repairs/op"], "states sent to repair copies, per operation"),
    (&["copies at ack"], "replicas that had synced a write when it was acknowledged"),
    (&["overwritten"], "the share of writes that lost to a concurrent one"),
    (&["converged after load", "converged after fault"], "the time until the replicas were equal; until all held the writes from before the end of a fault"),
    (&["50 % know it", "99 % know it", "all know it"], "the median time from when an update was due until that share of the nodes held it, above the range without the lowest and highest 5 %"),
    (&["rounds to all", "rounds expected"], "the last of these times in rounds of gossip, and the number that the literature expects"),
    (&["bytes/node"], "message bytes that a node sent per update"),
    (&["probes unanswered", "expected"], "the share of SWIM's probes without an answer, and the share that its analysis expects"),
    (&["false deaths/probe", "death detected"], "how often a living node was declared dead; the time until a killed one was"),
    (&["claims"], "readings of clocks with an interval that must contain the true time"),
    (&["bound p50", "bound p99", "error p50", "error p99", "error max"], "the largest error that a claim allows, and the actual one"),
    (&["outside the bound", "steps"], "the share of false claims; how often a clock was set instead of corrected gradually"),
    (&["out-voted"], "the most references that a clock considered false at once"),
    (&["simulations", "simulated hours", "operations judged", "invariants broken"], "of a campaign: its simulations, their time, the operations of clients that were checked, and those that failed; its `faults` are those that took effect"),
    (&["change", "noise"], "of `qlab ab`: the new version relative to the old one; the largest difference of the old version from itself"),
];

/// A heading without the line breaks that narrow tables use.
pub fn on_one_line(heading: &str) -> String {
    heading.replace("-\n", "").replace("\n/", "/").replace(['\n', '\r'], " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{fault_run, sample_run, searched};
    use crate::{capacity, fault_table, layout, ratio_table, side_by_side};

    #[test]
    fn every_heading_has_a_meaning() {
        let cells = sample_run();
        let tables = [
            capacity::layout(&[searched(1_000.0, 1)]),
            fault_table::layout(&fault_run().0),
            side_by_side::layout(&cells),
            Some(layout::Layout::of(&cells)),
        ];
        let ratios = ratio_table::of_run(&cells).into_iter().map(|table| table.layout());
        let headings = tables.into_iter().flatten().chain(ratios).flat_map(|table| table.headings);
        for heading in
            headings.chain(layout::headings().map(String::from)).map(|heading| on_one_line(&heading))
        {
            assert!(MEANINGS.iter().any(|(headings, _)| headings.contains(&&heading[..])), "{heading}");
        }
    }
}

//! The metrics from format 7 on.

use super::{Count, Metric, Nanoseconds, Number, PerSecond, QUANTILES, Share, Text, derived, stored};

pub(crate) const READ: Metric = stored("read", Nanoseconds, "quantiles of the response times of reads").at(&["read_ns"]).with(QUANTILES);
pub(crate) const WRITE: Metric = stored("write", Nanoseconds, "quantiles of the response times of writes and read-modify-writes").at(&["write_ns"]).with(QUANTILES);
pub(crate) const SYNC_MEAN: Metric = stored("server_sync_mean_ns", Nanoseconds, "mean time in which a member of etcd synced its log, by its /metrics; like the following, of the window, and the highest of any member").at(&["server", "sync_mean_ns"]).shown("sync\nmean");
pub(crate) const SYNC_P99: Metric = stored("server_sync_p99_ns", Nanoseconds, "upper end of the bucket that has the p99 of these syncs; each is twice the one before").at(&["server", "sync_p99_ns"]).shown("sync\np99 ≤");
const SYNCING: Metric = stored("server_syncing_ns", Nanoseconds, "time of these syncs together").at(&["server", "syncing_ns"]);
pub(crate) const COMMIT_MEAN: Metric = stored("server_commit_mean_ns", Nanoseconds, "mean time in which a member committed its database").at(&["server", "commit_mean_ns"]).shown("commit\nmean");
pub(crate) const COMMIT_P99: Metric = stored("server_commit_p99_ns", Nanoseconds, "upper end of the bucket that has the p99 of these commits").at(&["server", "commit_p99_ns"]).shown("commit\np99 ≤");
const SERVER_CPU: Metric = stored("server_cpu_ns", Nanoseconds, "CPU time of a member, for all its clients").at(&["server", "cpu_ns"]);
pub(crate) const LEADER_CHANGES: Metric = stored("server_leader_changes", Count, "changes of the leader that a member saw").at(&["server", "leader_changes"]).shown("leader\nchanges");
const PREDICTED: Metric = stored("predicted", Text, "`true` if the row was predicted in virtual time; like the following, absent if it was measured");
const CLUSTER: Metric = stored("cluster", Text, "the name of the described cluster");
pub(crate) const BOTTLENECK: Metric = stored("bottleneck", Text, "what limits a predicted row, or else its busiest resource; in files a JSON object with `resource`, `replica`, `share`, `is_saturated` and `sentence`").shown("bottleneck").json();
const USE: Metric = stored("use", Text, "a JSON array with an object for each replica: `leads`, and the shares `loop`, `journal`, `cores`, `disk`, `syncing` and `link`").json();
const BY_SITE: Metric = stored("by_site", Text, "a JSON array with an object for each site of clients: `site`, `mean_ns`, the quantiles `response_ns`, `read_ns` and `write_ns`, `expected_read_ns`, `expected_write_ns`, and `losses` with `lost_site`, `is_lost`, `leader_site`, `unavailable_ns` and `after_ns`").json();
pub(crate) const OUTSTANDING: Metric = stored("outstanding", Count, "the outstanding requests that the load `saturate` has found").shown("out-\nstanding");
pub(crate) const TURNS_KEPT: Metric = stored("turns_kept", Count, "turns from which the metrics of a row come; absent if its window was continuous").at(&["in_turns", "kept"]);
pub(crate) const TURNS_REPLACED: Metric = stored("turns_replaced", Count, "turns whose cycles were disturbed and measured again").at(&["in_turns", "replaced"]);
const TURNS_LENGTH: Metric = stored("turns_length_ns", Nanoseconds, "length of the kept turns together; `measure_ms` is the planned one").at(&["in_turns", "length_ns"]);
pub(crate) const PER_DATAGRAM: Metric = stored("ops_per_datagram", Number, "operations for each UDP datagram that a replica received, from clients or from other replicas; empty for products and programs").shown("ops/\ndatagram");
pub(crate) const BUSIEST_GROUP: Metric = stored("busiest_group_share", Share, "operations that the busiest group answered; empty with one group").at(&["busiest", "group"]).shown("busiest\ngroup");
pub(crate) const BUSIEST_PROCESS: Metric = stored("busiest_process_cores", Number, "CPUs that the busiest process of a replica used, for its loop and its journal; like the next four, of measured rows of built-in systems in which no replica was killed").at(&["busiest", "process"]);
pub(crate) const BUSIEST_MACHINE: Metric = stored("busiest_machine_share", Number, "the part of its CPUs that the replica of the busiest host used; without `--hosts`, that all replicas and load generators used").at(&["busiest", "machine"]);
pub(crate) const BUSIEST_JOURNAL: Metric = stored("busiest_journal_share", Number, "the part of the window in which the busiest journal wrote and synced").at(&["busiest", "journal"]);
pub(crate) const BUSIEST_LINK: Metric = stored("busiest_link_share", Number, "the messages of the busiest replica in its busier direction, as a part of the bandwidth that TCP reached before the run; only with `--hosts`, in a run with several groups").at(&["busiest", "link"]);
pub(crate) const BUSIEST_SENDER: Metric = stored("busiest_sent_bytes_per_s", PerSecond, "bytes of the messages that the busiest replica sent, in all its groups").at(&["busiest", "sent_bytes_per_s"]).shown("sent\nbytes/s");
pub(crate) const GROUP_LEADERS: Metric = stored("group_leaders", Text, "a JSON array with the replica that leads each group at the end, or `null`; empty with one group. Tables show how many groups each replica leads").shown("groups led\nat the end").json();
pub(crate) const CONGESTED: Metric = stored("congested_share", Share, "the part of the window in which a connection had a full congestion window, of the replica or load generator with the highest; only of load generators if a replica was killed or the voters changed, and empty for products and programs").shown("congestion\nwindow full");
const PROBED_STOLEN: Metric = stored("probed_stolen_share", Share, "CPU steal during a fixed probe after the window, on the worst host; empty unless `stolen_share` would otherwise mark the row");

/// The columns of format 7, from `PREDICTED` on those of format 8, from `OUTSTANDING` on those of
/// format 10, from `BUSIEST_GROUP` on those of format 11, and from `CONGESTED` on those of format 12.
pub(crate) const ADDED: &[Metric] = &[READ, WRITE, SYNC_MEAN, SYNC_P99, SYNCING, COMMIT_MEAN, COMMIT_P99, SERVER_CPU, LEADER_CHANGES, PREDICTED, CLUSTER, BOTTLENECK, USE, BY_SITE, OUTSTANDING, TURNS_KEPT, TURNS_REPLACED, TURNS_LENGTH, PER_DATAGRAM, BUSIEST_GROUP, BUSIEST_PROCESS, BUSIEST_MACHINE, BUSIEST_JOURNAL, BUSIEST_LINK, BUSIEST_SENDER, GROUP_LEADERS, CONGESTED, PROBED_STOLEN];

pub(crate) const READ_P50: Metric = READ.part("p50", "read\np50");
pub(crate) const READ_P99: Metric = READ.part("p99", "read\np99");
pub(crate) const WRITE_P50: Metric = WRITE.part("p50", "write\np50");
pub(crate) const WRITE_P99: Metric = WRITE.part("p99", "write\np99");
pub(crate) const SYNCING_SHARE: Metric = derived("syncing", Share, "the part of the window in which a member of etcd synced its log", "syncing");
pub(crate) const SERVER_CORES: Metric = derived("server_cores", Number, "the CPUs that a member of etcd used, on average", "CPU\ncores");
pub(crate) const BUSIEST_CPU: Metric = super::LEADER_CPU.shown("leader or busiest\nCPU µs/op");
pub(crate) const USED_BY: Metric = derived("used_by", Text, "the replica whose use is predicted", "use by");
pub(crate) const LOOP_USE: Metric = derived("loop_use", Share, "the part of one core that the main loop of a replica uses", "loop\n%");
pub(crate) const JOURNAL_USE: Metric = derived("journal_use", Share, "the part of one core that the journal thread of a replica uses", "journal\n%");
pub(crate) const DISK_USE: Metric = derived("disk_use", Share, "the used part of a disk's bandwidth or of its syncs per second, whichever is higher", "disk\n%");
pub(crate) const SYNC_WAIT: Metric = derived("sync_wait", Share, "the part of the window in which a replica waits for a sync", "syncing\n%");
pub(crate) const LINK_USE: Metric = derived("link_use", Share, "the used part of a link's bandwidth, in the busier direction", "link\n%");
pub(crate) const READ_EXPECTED: Metric = derived("read_expected", Nanoseconds, "time of a read that follows from the distances of a site alone", "read\nexpected");
pub(crate) const WRITE_EXPECTED: Metric = derived("write_expected", Nanoseconds, "time of a write that follows from the distances of a site alone", "write\nexpected");
pub(crate) const SITES_MEAN: Metric = derived("sites_mean", Nanoseconds, "mean response time of the clients at all sites", "mean of\nall sites");
pub(crate) const WORST_SITE: Metric = derived("worst_site", Text, "the site of clients with the highest mean response time, of those that no fault takes", "worst\nsite");
pub(crate) const WORST_MEAN: Metric = derived("worst_mean", Nanoseconds, "mean response time at the worst site", "mean\nthere");
pub(crate) const WORST_P99: Metric = derived("worst_p99", Nanoseconds, "p99 of the response times at the worst site", "p99\nthere");
pub(crate) const LOST_SITE: Metric = derived("lost_site", Text, "the site that a fault took", "lost\nsite");
pub(crate) const LEADER_AFTER: Metric = derived("leader_after", Text, "site of the leader at the end of the loss of a site", "leader\nafter");
pub(crate) const P50_AFTER: Metric = derived("p50_after", Nanoseconds, "median response time in the last third of the loss of a site", "p50\nafter");
pub(crate) const P99_AFTER: Metric = derived("p99_after", Nanoseconds, "p99 of the response times in the last third of the loss of a site", "p99\nafter");
pub(crate) const BY_LEADER: Metric = derived("p50_by_leader", Text, "where the next leader is chance: the lowest and the highest p50 after the loss of a site that follow from the distances, over all replicas that may lead then", "by chance of\nthe leader");
pub(crate) const FAULT_RETRIES: Metric = derived("fault_retries", Count, "commands that clients sent again, from a fault until the next one or the end of the window", "client\nretries");
pub(crate) const INTERPOLATED: Metric = derived("interpolated_capacity", PerSecond, "an estimate between the highest rate that passed and the lowest that failed, by the latency of the SLO or the throughput of the failed rate", "inter-\npolated\n/s");

pub(crate) const RATIO: Metric = derived("ratio", Number, "in the short table, throughput or p50 relative to the base that the caption names; also headed `÷ raft`", "ratio");
pub(crate) const INTERVAL: Metric = derived("interval", Text, "the 95 % confidence interval of the number to its left", "95% CI");
pub(crate) const NEXT_RATE: Metric = super::OBSTACLE.shown("next rate");
pub(crate) const CPU_SHORT: Metric = super::CPU.shown("CPU µs\n/op");
pub(crate) const MESSAGES_SHORT: Metric = super::MESSAGES.shown("msgs\n/op");
pub(crate) const SIGNATURES_SHORT: Metric = super::SIGNATURES.shown("sigs\n/op");
pub(crate) const DURING: Metric = super::MEANWHILE.shown("ops/s\nduring");
pub(crate) const P99_DURING: Metric = super::P99_MEANWHILE.shown("p99\nduring");

/// What only tables have.
pub(super) const ADDED_SHOWN: &[Metric] = &[RATIO, INTERVAL, NEXT_RATE, CPU_SHORT, MESSAGES_SHORT, SIGNATURES_SHORT, DURING, P99_DURING, READ_P50, READ_P99, WRITE_P50, WRITE_P99, SYNCING_SHARE, SERVER_CORES, BUSIEST_CPU, USED_BY, LOOP_USE, JOURNAL_USE, DISK_USE, SYNC_WAIT, LINK_USE, READ_EXPECTED, WRITE_EXPECTED, SITES_MEAN, WORST_SITE, WORST_MEAN, WORST_P99, LOST_SITE, LEADER_AFTER, P50_AFTER, P99_AFTER, BY_LEADER, INTERPOLATED, FAULT_RETRIES];

//! The table of metrics: id, unit, meaning and heading of everything that a result has or a table shows.
//!
//! `cells.csv` has the stored metrics in the order of this table, so a new one goes to the end and raises
//! [`FORMAT`](crate::format::manifest::FORMAT). Tables name their metrics, and take headings and the form of numbers from here. The counters that
//! a protocol declares need no entry: see `counters`.

mod metric;

pub(crate) use self::metric::derived;
pub use self::metric::{Metric, Unit};
use self::metric::{Names, stored};
use Unit::{Bytes, Count, Microseconds, Milliseconds, Nanoseconds, Number, PerSecond, Share, Text, Words};

/// The quantiles of a histogram.
const QUANTILES: Names = &["p50", "p90", "p99", "p999", "max", "count"];
/// The values of a [`Quartet`](crate::format::gossip::Quartet).
const QUARTET: Names = &["p05", "p50", "p95", "max"];
/// The fields of [`Stages`](crate::format::tail::Stages) and of [`Shares`](crate::format::tail::Shares).
const STAGES: Names = &["generator", "network", "batch", "journal", "quorum", "execution"];
const CAUSES: Names = &["disk", "network", "processor", "snapshot", "election", "retry", "backlog"];

/// Defines a constant for each metric, and a list of them.
macro_rules! metrics {
    ($(#[$doc:meta])* $list:ident: $($name:ident = $metric:expr;)*) => {
        $(#[expect(missing_docs, reason = "a metric states its meaning")] pub const $name: Metric = $metric;)*
        $(#[$doc])*
        pub(crate) const $list: &[Metric] = &[$($name),*];
    };
}

/// All metrics: first those of `cells.csv` in its order, then those that only tables have.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    [FORMAT_1, LATER, ADDED, SHOWN].into_iter().flatten()
}

metrics! {
    /// The columns before the switches.
    FORMAT_1:
    SYSTEM = stored("system", Text, "system under test").shown("system");
    CELL = stored("cell", Text, "the plan's cell, with the values that vary in it; systems are compared within it").shown("cell");
    ROUND = stored("round", Count, "round, from 1");
    REPLICAS = stored("replicas", Count, "replicas, or the members that a cluster that already runs reports; 0 if it reports none").shown("replicas");
    DURABILITY = stored("durability", Text, "what an acknowledged write survives: with fdatasync a loss of power, with buffered the end of the process, with memory neither; unknown if a cluster that already runs does not say").shown("durability");
    VALUE_BYTES = stored("value_bytes", Bytes, "size of one value; of a range or a mix, the mean").shown("value");
    READ_FRACTION = stored("read_fraction", Share, "reads among the operations").shown("reads");
    KEYS = stored("keys", Count, "keys that the load uses").shown("keys");
    KEY_DISTRIBUTION = stored("key_distribution", Text, "how keys are chosen").shown("key choice");
    LOAD = stored("load", Text, "closed:N keeps N operations outstanding, and saturate as many as raise the throughput; open:RATE sends RATE operations per second").shown("load");
    CONNECTIONS = stored("connections", Count, "client connections to each group").shown("connections");
    WARMUP = stored("warmup_ms", Milliseconds, "load before the measurement");
    MEASURE = stored("measure_ms", Milliseconds, "time measured");
    SEED = stored("seed", Count, "seed of the load");
    OFFERED = stored("offered_per_s", PerSecond, "operations due; empty for a closed loop").shown("offered\n/s");
    THROUGHPUT = stored("throughput_per_s", PerSecond, "operations completed").shown("throughput\n/s");
    ERRORS = stored("errors", Count, "operations that were refused, certainly failed, or were due and never sent");
    UNKNOWN = stored("unknown", Count, "operations whose outcome is unknown, such as after a timeout");
    CPU = stored("cpu_us_per_op", Microseconds, "CPU time per operation, of all replicas and load generators").shown("CPU\nµs/op");
    CLIENT_CPU = stored("client_cpu_us_per_op", Microseconds, "CPU time per operation, of all load generators").at(&["cpu_us_per_op_by_role", "client"]);
    LEADER_CPU = stored("leader_cpu_us_per_op", Microseconds, "CPU time per operation, of the leader; in a row with the switch `roles=rotating` or with leaders on several replicas, of the busiest replica").at(&["cpu_us_per_op_by_role", "leader"]);
    FOLLOWER_CPU = stored("follower_cpu_us_per_op", Microseconds, "CPU time per operation, mean of the followers").at(&["cpu_us_per_op_by_role", "follower"]);
    OPERATIONS_PER_REQUEST = stored("operations_per_request", Number, "operations that a request carried on average");
    FSYNCS = stored("fsyncs_per_op", Number, "disk syncs per operation, all replicas").shown("fsyncs\n/op");
    MESSAGES = stored("messages_per_op", Number, "messages per operation, between replicas and with clients").shown("messages\n/op");
    MESSAGE_BYTES = stored("bytes_per_op", Number, "bytes of these messages per operation").shown("bytes\n/op");
    SIGNATURES = stored("signatures_per_op", Number, "signatures made and verified per operation, all replicas; empty for systems without signatures").shown("signatures\n/op");
    VERDICT = stored("verdict", Text, "whether the guarantee held; tables show it above the number of operations that were checked").shown("verdict");
    JUDGED = stored("judged_ops", Count, "operations on which the verdict is based");
    VALIDITY = stored("validity", Text, "whether the row is a valid measurement; tables show it above the reasons for doubt and the rounds that have them").shown("validity");
    REASONS = stored("reasons", Words, "why it is not valid, or may not be");
    ROUND_TRIPS = stored("round_trips_per_decision", Number, "requests to a quorum per decided value, failed ones included; empty if decisions are not counted").shown("round trips\n/decision");
    EXPECTED_MESSAGES = stored("expected_messages_per_op", Number, "messages of a write by the protocol's formula; empty where operations share messages").shown("messages\nexpected");
    EXPECTED_FSYNCS = stored("expected_fsyncs_per_op", Number, "disk syncs of a write by the protocol's formula; empty like the messages").shown("fsyncs\nexpected");
    EXPECTED_SIGNATURES = stored("expected_signatures_per_op", Number, "signatures of a write by the protocol's formula; empty like the messages").shown("signatures\nexpected");
    FAULT_SCHEDULE = stored("fault_schedule", Text, "scheduled faults, KIND@START/DURATION; empty if none").shown("faults");
    PROMISE = stored("promise", Text, "guarantee of a store whose reads may be stale; empty for all other systems").at(&["freshness", "promise"]).shown("promise");
    STALE_READS = stored("stale_reads", Share, "reads that missed a write acknowledged before they were sent").at(&["freshness", "stale"]).shown("stale\nreads");
    MISSED_WRITES = stored("missed_writes", Number, "mean number of writes that a stale read missed").at(&["freshness", "missed_writes"]).shown("writes\nmissed");
    VALUES_PER_READ = stored("values_per_read", Number, "mean number of concurrent values that a read returned").at(&["freshness", "values_per_read"]).shown("values\n/read");
    REPAIRS = stored("repairs_per_op", Number, "states sent to repair copies per operation").at(&["freshness", "repairs_per_op"]).shown("repairs\n/op");
    FRESH_1MS = stored("fresh_below_1ms", Share, "fresh reads among those sent less than 1 ms after the key's last write was acknowledged").at(&["freshness", "below_1ms"]).shown("fresh\n<1 ms");
    FRESH_2MS = stored("fresh_below_2ms", Share, "fresh reads among those sent 1 to 2 ms after it").at(&["freshness", "below_2ms"]).shown("1–2 ms");
    FRESH_5MS = stored("fresh_below_5ms", Share, "fresh reads among those sent 2 to 5 ms after it").at(&["freshness", "below_5ms"]).shown("2–5 ms");
    FRESH_10MS = stored("fresh_below_10ms", Share, "fresh reads among those sent 5 to 10 ms after it").at(&["freshness", "below_10ms"]).shown("5–10 ms");
    FRESH_50MS = stored("fresh_below_50ms", Share, "fresh reads among those sent 10 to 50 ms after it").at(&["freshness", "below_50ms"]).shown("10–50 ms");
    FRESH_LATER = stored("fresh_later", Share, "fresh reads among those sent 50 ms or more after it").at(&["freshness", "later"]).shown("later");
    EXPECTED_VERDICT = stored("expected", Text, "verdict that a control must have; empty where a guarantee must hold").shown("expected\nverdict");
    LEADER_SITE = stored("leader_site", Text, "site of the leader; empty without sites or without a leader").shown("leader at");
    EXPECTED_P50 = stored("expected_p50_ns", Nanoseconds, "median response that follows from the distances between sites alone").shown("p50\nexpected");
    GOSSIP_ROUND = stored("gossip_round_ms", Milliseconds, "time between a node's rounds").at(&["gossip", "round_ms"]);
    EXPECTED_ROUNDS = stored("gossip_expected_rounds", Number, "rounds until all nodes know an update, by the literature").at(&["gossip", "expected_rounds"]).shown("rounds\nexpected");
    BYTES_PER_NODE = stored("gossip_bytes_per_node", Bytes, "size of the messages that a surviving node sent per update, digests and membership included").at(&["gossip", "bytes_per_node"]).fractional().shown("bytes\n/node");
    PROBES = stored("gossip_probes", Count, "probes among the members").at(&["gossip", "probes"]);
    UNANSWERED = stored("gossip_unanswered", Count, "probes without an answer; empty if nodes were killed").at(&["gossip", "unanswered"]);
    EXPECTED_UNANSWERED = stored("gossip_unanswered_expected", Share, "unanswered probes that SWIM's analysis expects").at(&["gossip", "unanswered_expected"]).shown("expected");
    FALSE_DEATHS = stored("gossip_false_deaths", Count, "times that a live node was declared dead").at(&["gossip", "false_deaths"]);
    OUTSIDE = stored("clock_outside", Count, "claims whose interval did not contain the true time; a claim is a reading with an interval").at(&["clock", "outside"]);
    STEPS = stored("clock_steps", Count, "readings after which a clock was set instead of corrected gradually").at(&["clock", "steps"]).shown("steps");
    OUT_VOTED = stored("clock_out_voted_max", Count, "references considered false at the same time, at most").at(&["clock", "out_voted_max"]).shown("out-voted");
    RESPONSE = stored("response", Nanoseconds, "quantiles of the time from the intended start of an operation to its answer").at(&["response_ns"]).with(QUANTILES);
    SERVICE = stored("service", Nanoseconds, "from the first send to the answer").at(&["service_ns"]).with(QUANTILES);
    LAG = stored("lag", Nanoseconds, "from the intended start to the first send: the delay that the load generator added").at(&["lag_ns"]).with(QUANTILES);
    HAND_OFF = stored("hand_off", Nanoseconds, "from the sending of a lock's release until the next holder received its grant").at(&["hand_off_ns"]).with(QUANTILES);
    FREED = stored("freed", Nanoseconds, "from the death of a lock's holder until the next holder received its grant").at(&["freed_ns"]).with(QUANTILES);
    HALF_KNOW = stored("gossip_half", Nanoseconds, "from when an update was due until half of the nodes knew it").at(&["gossip", "half_ns"]).with(QUARTET).fractional().shown("50 %\nknow it");
    MOST_KNOW = stored("gossip_most", Nanoseconds, "from when an update was due until 99 % of the nodes knew it").at(&["gossip", "most_ns"]).with(QUARTET).fractional().shown("99 %\nknow it");
    ALL_KNOW = stored("gossip_all", Nanoseconds, "from when an update was due until all nodes knew it").at(&["gossip", "all_ns"]).with(QUARTET).fractional().shown("all\nknow it");
    DETECTION = stored("gossip_detection", Nanoseconds, "from a node's death until another declared it dead").at(&["gossip", "detection_ns"]).with(QUARTET).fractional().shown("death\ndetected");
    BOUND = stored("clock_bound", Nanoseconds, "largest error that a claim allows").at(&["clock", "bound_ns"]).with(QUANTILES);
    ERROR = stored("clock_error", Nanoseconds, "error of a reading with a claim").at(&["clock", "error_ns"]).with(QUANTILES);
}

metrics! {
    /// The columns after the switches.
    LATER:
    // Format 2.
    VISIBLE = stored("visible", Nanoseconds, "from a write's intended start until every running replica would return it or a later one").at(&["visible_ns"]).with(QUANTILES);
    COPIES = stored("copies_at_acknowledgement", Number, "mean number of replicas that had synced a write, or a later one, when it was acknowledged; 0 without fdatasync; empty for linearizable systems").at(&["convergence", "copies_at_acknowledgement"]).shown("copies\nat ack");
    AFTER_LOAD = stored("converged_after_load_ns", Nanoseconds, "from the last answer until the replicas reported equal content; they are asked every 5 ms, or every twentieth of the time that has passed").at(&["convergence", "after_load_ns"]).shown("converged\nafter load");
    AFTER_FAULT = stored("converged_after_fault_ns", Nanoseconds, "from the end of a partition, pause or restart until all replicas held the earlier writes").at(&["convergence", "after_fault_ns"]).shown("converged\nafter fault");
    OVERWRITTEN = stored("overwritten_writes", Share, "writes that lost to a concurrent one: the replica that accepted the next write of the key had never held them; for gossip only").at(&["convergence", "overwritten"]).shown("over-\nwritten");
    FOREIGN = stored("foreign_share", Share, "CPU time that other programs used, and CPU steal, on the busiest host").at(&["interference", "foreign_share"]);
    THROTTLED = stored("throttled_ns", Nanoseconds, "time for which a quota of CPU time stopped processes").at(&["interference", "throttled_ns"]);
    DROPPED = stored("dropped_datagrams", Count, "UDP datagrams that the kernels dropped because a socket's buffer was full, of all programs in the network namespace").at(&["interference", "dropped_datagrams"]);
    RETRIES = stored("retries", Count, "commands that clients sent again, from the start of the window on").shown("retries");
    REFUSALS = stored("refusals", Count, "commands that a replica refused as busy").shown("refusals");
    REDIRECTS = stored("redirects", Count, "times that a connection left its replica for another one").shown("redirects");
    STOLEN = stored("stolen_share", Share, "CPU steal, on the worst host").at(&["interference", "stolen_share"]);
    TAIL_CAUSE = stored("tail_cause", Text, "what the slowest 1 % of the requests waited for most");
    TRACED = stored("traced", Count, "requests from which stages and causes are computed").at(&["tail", "traced"]);
    SLOWEST_MEAN = stored("slowest_mean_ns", Nanoseconds, "mean response time of the slowest 1 % of all operations").at(&["tail", "slowest_mean_ns"]);
    MEDIAN_STAGES = stored("median", Nanoseconds, "time that the median request spent in this stage").at(&["tail", "median_ns"]).with(STAGES);
    SLOWEST_STAGES = stored("slowest", Nanoseconds, "time that the slowest 1 % spent in this stage on average").at(&["tail", "slowest_ns"]).with(STAGES);
    TAIL_SHARES = stored("tail", Share, "time of the slowest 1 % that has this cause").at(&["tail", "shares"]).with(CAUSES);
    // Format 3.
    OBJECTIVE = stored("objective_ns", Nanoseconds, "the quantile of the response time that a search for a capacity limits, with failed operations as the slowest");
    // Format 4.
    PLAN_CELL = stored("plan_cell", Text, "the cell's name in the plan, without the values that vary").at(&["place", "cell"]);
    SEARCH_STEPS = stored("search_steps", Words, "how a search for a capacity came to this row: rate, again (the rate failed once), repeat (of the whole search), overload").at(&["place", "steps"]);
    MEMORY_PEAK = stored("memory_peak_bytes", Bytes, "peak of the resident memory of the largest replica, summed over its groups, since its start, less the warmed pages that it has not used; empty if one was killed, like the counts that follow");
    ENTRIES = stored("entries", Count, "log entries executed; this and the next columns count all replicas together, during the window. For an eventually consistent store they are the window's share of the counts until it converged").at(&["activity", "entries"]);
    COMMANDS = stored("commands", Count, "commands in these entries").at(&["activity", "commands"]);
    QUERIES = stored("queries", Count, "reads that a state machine answered").at(&["activity", "queries"]);
    REFUSED = stored("refused_requests", Count, "requests that a replica refused, because it did not lead or was busy").at(&["activity", "refused"]);
    BURSTS = stored("bursts", Count, "groups of inputs that a replica processed together").at(&["activity", "bursts"]);
    CANDIDACIES = stored("candidacies", Count, "times that a replica asked for votes").at(&["activity", "candidacies"]);
    ELECTED = stored("elected", Count, "times that a replica became leader").at(&["activity", "elected"]);
    MISBEHAVED = stored("misbehaved", Count, "messages of peers that violated the protocol").at(&["activity", "misbehaved"]);
    SNAPSHOTS = stored("snapshots", Count, "snapshots made or restored").at(&["activity", "snapshots"]);
    JOURNAL_COMMITS = stored("journal_commits", Count, "groups of records that journals wrote").at(&["activity", "journal_commits"]);
    JOURNAL_RECORDS = stored("journal_records", Count, "records in these groups").at(&["activity", "journal_records"]);
    JOURNAL_BYTES = stored("journal_bytes", Bytes, "size of these groups, padding included").at(&["activity", "journal_bytes"]);
    JOURNAL_TIME = stored("journal_ns", Nanoseconds, "time that writing and syncing these groups took").at(&["activity", "journal_ns"]);
}

metrics! {
    /// The columns after the varied parameters and the counters. A new column goes to the end of this list.
    ADDED:
    // Format 7.
    READ = stored("read", Nanoseconds, "quantiles of the response times of reads").at(&["read_ns"]).with(QUANTILES);
    WRITE = stored("write", Nanoseconds, "quantiles of the response times of writes and read-modify-writes").at(&["write_ns"]).with(QUANTILES);
    SYNC_MEAN = stored("server_sync_mean_ns", Nanoseconds, "mean time in which a member of etcd synced its log, by its /metrics; like the following, of the window, and the highest of any member").at(&["server", "sync_mean_ns"]).shown("sync\nmean");
    SYNC_P99 = stored("server_sync_p99_ns", Nanoseconds, "upper end of the bucket that has the p99 of these syncs; each is twice the one before").at(&["server", "sync_p99_ns"]).shown("sync\np99 ≤");
    SYNCING = stored("server_syncing_ns", Nanoseconds, "time of these syncs together").at(&["server", "syncing_ns"]);
    COMMIT_MEAN = stored("server_commit_mean_ns", Nanoseconds, "mean time in which a member committed its database").at(&["server", "commit_mean_ns"]).shown("commit\nmean");
    COMMIT_P99 = stored("server_commit_p99_ns", Nanoseconds, "upper end of the bucket that has the p99 of these commits").at(&["server", "commit_p99_ns"]).shown("commit\np99 ≤");
    SERVER_CPU = stored("server_cpu_ns", Nanoseconds, "CPU time of a member, for all its clients").at(&["server", "cpu_ns"]);
    LEADER_CHANGES = stored("server_leader_changes", Count, "changes of the leader that a member saw").at(&["server", "leader_changes"]).shown("leader\nchanges");
    // Format 8.
    PREDICTED = stored("predicted", Text, "`true` if the row was predicted in virtual time; like the following, absent if it was measured");
    CLUSTER = stored("cluster", Text, "the name of the described cluster");
    BOTTLENECK = stored("bottleneck", Text, "what limits a predicted row, or else its busiest resource; in files a JSON object with `resource`, `replica`, `share`, `is_saturated` and `sentence`").shown("bottleneck").json();
    USE = stored("use", Text, "a JSON array with an object for each replica: `leads`, and the shares `loop`, `journal`, `cores`, `disk`, `syncing` and `link`").json();
    BY_SITE = stored("by_site", Text, "a JSON array with an object for each site of clients: `site`, `mean_ns`, the quantiles `response_ns`, `read_ns` and `write_ns`, `expected_read_ns`, `expected_write_ns`, `failed`, and `losses` with `lost_site`, `is_lost`, `leader_site`, `unavailable_ns` and `after_ns`").json();
    // Format 10.
    OUTSTANDING = stored("outstanding", Count, "the outstanding requests that the load `saturate` has found").shown("out-\nstanding");
    TURNS_KEPT = stored("turns_kept", Count, "turns from which the metrics of a row come; absent if its window was continuous").at(&["in_turns", "kept"]);
    TURNS_REPLACED = stored("turns_replaced", Count, "turns whose cycles were disturbed and measured again").at(&["in_turns", "replaced"]);
    TURNS_LENGTH = stored("turns_length_ns", Nanoseconds, "length of the kept turns together; `measure_ms` is the planned one").at(&["in_turns", "length_ns"]);
    PER_DATAGRAM = stored("ops_per_datagram", Number, "operations for each UDP datagram that a replica received, from clients or from other replicas; empty for products and programs").shown("ops/\ndatagram");
    // Format 11.
    BUSIEST_GROUP = stored("busiest_group_share", Share, "operations that the busiest group answered; empty with one group").at(&["busiest", "group"]).shown("busiest\ngroup");
    BUSIEST_PROCESS = stored("busiest_process_cores", Number, "CPUs that the busiest process of a replica used, for its loop and its journal; like the next four, of measured rows of built-in systems in which no replica was killed").at(&["busiest", "process"]);
    BUSIEST_MACHINE = stored("busiest_machine_share", Number, "the part of its CPUs that the replica of the busiest host used; without `--hosts`, that all replicas and load generators used").at(&["busiest", "machine"]);
    BUSIEST_JOURNAL = stored("busiest_journal_share", Number, "the part of the window in which the busiest journal wrote and synced").at(&["busiest", "journal"]);
    BUSIEST_LINK = stored("busiest_link_share", Number, "the messages of the busiest replica in its busier direction, as a part of the bandwidth that TCP reached before the run; only with `--hosts`, in a run with several groups").at(&["busiest", "link"]);
    BUSIEST_SENDER = stored("busiest_sent_bytes_per_s", PerSecond, "bytes of the messages that the busiest replica sent, in all its groups").at(&["busiest", "sent_bytes_per_s"]).shown("sent\nbytes/s");
    GROUP_LEADERS = stored("group_leaders", Text, "a JSON array with the replica that leads each group at the end, or `null`; empty with one group. Tables show how many groups each replica leads").shown("groups led\nat the end").json();
    // Format 12.
    CONGESTED = stored("congested_share", Share, "the part of the window in which a connection had a full congestion window, of the replica or load generator with the highest; only of load generators if a replica was killed or the voters changed, and empty for products and programs").shown("congestion\nwindow full");
    PROBED_STOLEN = stored("probed_stolen_share", Share, "CPU steal during a fixed probe after the window, on the worst host; empty unless `stolen_share` would otherwise mark the row");
    // Format 13.
    PAUSED = stored("paused_share", Share, "the part of the window in which the average CPU stood still, on the worst host; empty for predictions, and if the kernel does not count the waits of threads").shown("machine\npaused");
    LONGEST_PAUSE = stored("longest_pause_ns", Nanoseconds, "the longest such pause on any host; 0 if there was none").shown("longest\npause");
    ADDED_BY_PAUSES = stored("added_by_pauses", Nanoseconds, "what pauses add to this quantile of the response time, or to the one that a search limits; from a third of it on, they have set it").at(&["added_by_pauses_ns"]).with(&["p50", "p90", "p99", "p999", "objective"]);
    TAIL_PAUSE = stored("tail_pause", Share, "time of the slowest 1 % in which the machine stood still; earlier formats count it for the cause that it interrupted").at(&["tail", "shares", "pause"]);
    // Format 14.
    BY_SIZE = stored("by_size", Text, "a JSON array with an object for each part of a mix of value sizes: `smallest_bytes`, `largest_bytes`, the planned `share`, and the quantiles `response_ns`").json();
    PROFILE = stored("profile", Text, "a JSON array with an object for each `role` of a profiled row, whose `us_per_op` has the sampled CPU time of each component").json();
    // Format 15.
    EMPTY_READS = stored("empty_reads_share", Share, "reads that found no value, among the answered reads").shown("empty\nreads");
    FAILED_SWAPS = stored("failed_swaps_share", Share, "compare-and-sets that met another value and wrote nothing, among the answered ones").shown("failed\nswaps");
    POSITIONS = stored("positions", Text, "a JSON object with the position of each varied value in its list, from 0").json();
    SLO = stored("slo", Text, "a JSON array with an object for each `term` of `--slo`: its `figure`, its `bound`, whether that `is_lower_bound`, the `value` that was held against it, and whether it `is_met`").json();
    // Format 16.
    VERSION = stored("version", Text, "the crate and version of a library, or the version that a protocol of your own declares");
}

metrics! {
    /// What only tables have.
    SHOWN:
    P50 = RESPONSE.part("p50", "p50");
    P99 = RESPONSE.part("p99", "p99");
    P999 = RESPONSE.part("p999", "p99.9");
    VISIBLE_P99 = VISIBLE.part("p99", "visible\np99");
    VISIBLE_BRIEF = VISIBLE.part("p99", "visible");
    HAND_OFF_P50 = HAND_OFF.part("p50", "hand-off\np50");
    HAND_OFF_P99 = HAND_OFF.part("p99", "hand-off\np99");
    FREED_P50 = FREED.part("p50", "freed\np50");
    BOUND_P50 = BOUND.part("p50", "bound\np50");
    BOUND_P99 = BOUND.part("p99", "bound\np99");
    ERROR_P50 = ERROR.part("p50", "error\np50");
    ERROR_P99 = ERROR.part("p99", "error\np99");
    ERROR_MAX = ERROR.part("max", "error\nmax");
    OPERATIONS = THROUGHPUT.shown("ops/s");
    FAILED_TRIES = derived("failed_tries_share", Share, "tries that got no lock, among the answered ones", "failed\ntries");
    RANK = derived("rank", Count, "the place among the systems of the cell; `=` marks a shared one", "rank");
    FAILED = derived("failed", Count, "operations that were refused, never sent or left with an unknown outcome, in all rounds", "failed");
    GUARANTEE = derived("guarantee", Text, "`strong` means linearizable; `eventual` means that reads may be stale", "guarantee");
    REPLICA_SITES = derived("sites", Text, "sites of the replicas", "replicas at");
    CLIENT_SITE = derived("client_site", Text, "site of the clients", "clients at");
    DISTANCES = derived("distances", Text, "matrix of the round-trip times between sites", "distances");
    DISK = derived("disk", Text, "the emulated disk of each replica", "emulated\ndisk");
    SWITCHES = derived("switches", Text, "options of the cell", "switches");
    // Ratios.
    SYSTEMS = derived("systems", Text, "`a ÷ b` is the ratio of two systems, formed in each round", "systems");
    SETTING = CELL.shown("setting");
    THROUGHPUT_RATIO = THROUGHPUT.shown("throughput");
    CPU_RATIO = CPU.shown("CPU/op");
    FSYNCS_RATIO = FSYNCS.shown("fsyncs/op");
    MESSAGES_RATIO = MESSAGES.shown("messages/op");
    // Capacity.
    CAPACITY = derived("capacity", PerSecond, "the estimate of the highest rate that keeps the SLO; `≥` if the host or the load generator could not show more", "capacity\n/s");
    CAPACITY_RATIO = CAPACITY.shown("capacity");
    FIRST_CAPACITY = derived("first_capacity", PerSecond, "the highest rate that passed in a round, on which its overload is based", "first capacity\n/s");
    OBSTACLE = derived("obstacle", Text, "why the next rate failed", "beyond it");
    OVERLOAD = derived("overload", Number, "the throughput under 1.5 times the highest rate that passed in the same round, relative to that rate", "over-\nload");
    DRAINED = derived("drained", Nanoseconds, "from the end of an overload until the backlog was at most twice its p90 before", "drained\nafter");
    // Faults.
    FAULT = derived("fault", Text, "kind of the fault", "fault");
    STRUCK_AT = derived("struck_at", Nanoseconds, "time of the fault in the window", "at");
    VICTIM = derived("victim", Text, "the replica that it struck in each round; `0→1` is a transfer of leadership or a replacement", "replica");
    UNAVAILABLE = derived("unavailable", Nanoseconds, "the longest time without a response after the fault; with several groups, of the worst one", "unavailable");
    PROTOCOL_PART = derived("unavailable_protocol", Nanoseconds, "the part of `unavailable` in which replicas elected a leader, restarted, or worked on a request", "protocol's\npart");
    CLIENT_PART = derived("unavailable_client", Nanoseconds, "the rest of `unavailable`: until a request reached a replica that could serve it", "clients'\npart");
    DEGRADED = derived("degraded", Nanoseconds, "the time with less than half of the throughput before the first fault", "below half");
    RECOVERED = derived("recovered", Nanoseconds, "from the fault until the backlog is gone and latency is normal again; at least `unavailable`", "recovered");
    MEANWHILE = derived("meanwhile", PerSecond, "operations per second during the fault", "meanwhile\n/s");
    CAUGHT_UP = derived("caught_up", Nanoseconds, "from a change of the voters or a restart until the replica had caught up", "caught up");
    P99_BEFORE = derived("p99_before", Nanoseconds, "the p99 before the first fault", "p99\nbefore");
    P99_MEANWHILE = derived("p99_meanwhile", Nanoseconds, "the p99 of the operations that were due until the fault was over", "p99\nmeanwhile");
    // Studies of gossip and clocks.
    ROUNDS_TO_ALL = derived("rounds_to_all", Number, "rounds of gossip until all nodes knew an update; like the times, above the range without the lowest and highest 5 %", "rounds\nto all");
    UNANSWERED_SHARE = derived("unanswered_share", Share, "SWIM's probes without an answer", "probes\nunanswered");
    FALSE_DEATHS_SHARE = derived("false_deaths_share", Share, "probes after which a living node was declared dead", "false deaths\n/probe");
    CLAIMS = derived("claims", Count, "readings of clocks with an interval that must contain the true time", "claims");
    OUTSIDE_SHARE = derived("outside_share", Share, "false claims", "outside\nthe bound");
    // Campaigns.
    SIMULATIONS = derived("simulations", Count, "simulations of a campaign", "simulations");
    FAULTS_IN_EFFECT = derived("faults_effective", Count, "faults that took effect in them", "faults\ninjected");
    SIMULATED_HOURS = derived("simulated_hours", Number, "virtual time of these simulations", "simulated\nhours");
    OPERATIONS_JUDGED = derived("operations_judged", Count, "operations of their clients that were checked", "operations\njudged");
    BROKEN = derived("broken", Count, "simulations that failed", "invariants\nbroken");
    // `qlab ab`.
    CHANGE = derived("change", Share, "of `qlab ab`: the new version relative to the old one", "change");
    NOISE = derived("noise", Share, "of `qlab ab`: the far end of the interval of the old version against itself", "noise");
    // The short table, and the columns from format 7 on.
    RATIO = derived("ratio", Number, "in the short table, throughput or p50 relative to the base that the caption names; also headed `÷ raft`", "ratio");
    INTERVAL = derived("interval", Text, "the 95 % confidence interval of the number to its left", "95% CI");
    NEXT_RATE = OBSTACLE.shown("next rate");
    CPU_SHORT = CPU.shown("CPU µs\n/op");
    MESSAGES_SHORT = MESSAGES.shown("msgs\n/op");
    SIGNATURES_SHORT = SIGNATURES.shown("sigs\n/op");
    DURING = MEANWHILE.shown("ops/s\nduring");
    P99_DURING = P99_MEANWHILE.shown("p99\nduring");
    READ_P50 = READ.part("p50", "read\np50");
    READ_P99 = READ.part("p99", "read\np99");
    WRITE_P50 = WRITE.part("p50", "write\np50");
    WRITE_P99 = WRITE.part("p99", "write\np99");
    SYNCING_SHARE = derived("syncing", Share, "the part of the window in which a member of etcd synced its log", "syncing");
    SERVER_CORES = derived("server_cores", Number, "the CPUs that a member of etcd used, on average", "CPU\ncores");
    BUSIEST_CPU = LEADER_CPU.shown("leader or busiest\nCPU µs/op");
    USED_BY = derived("used_by", Text, "the replica whose use is predicted", "use by");
    LOOP_USE = derived("loop_use", Share, "the part of one core that the main loop of a replica uses", "loop\n%");
    JOURNAL_USE = derived("journal_use", Share, "the part of one core that the journal thread of a replica uses", "journal\n%");
    DISK_USE = derived("disk_use", Share, "the used part of a disk's bandwidth or of its syncs per second, whichever is higher", "disk\n%");
    SYNC_WAIT = derived("sync_wait", Share, "the part of the window in which a replica waits for a sync", "syncing\n%");
    LINK_USE = derived("link_use", Share, "the used part of a link's bandwidth, in the busier direction", "link\n%");
    READ_EXPECTED = derived("read_expected", Nanoseconds, "time of a read that follows from the distances of a site alone", "read\nexpected");
    WRITE_EXPECTED = derived("write_expected", Nanoseconds, "time of a write that follows from the distances of a site alone", "write\nexpected");
    SITES_MEAN = derived("sites_mean", Nanoseconds, "mean response time of the clients at all sites", "mean of\nall sites");
    WORST_SITE = derived("worst_site", Text, "the site of clients with the highest mean response time, of those that no fault takes", "worst\nsite");
    WORST_MEAN = derived("worst_mean", Nanoseconds, "mean response time at the worst site", "mean\nthere");
    WORST_P99 = derived("worst_p99", Nanoseconds, "p99 of the response times at the worst site", "p99\nthere");
    LOST_SITE = derived("lost_site", Text, "the site that a fault took", "lost\nsite");
    LEADER_AFTER = derived("leader_after", Text, "site of the leader at the end of the loss of a site", "leader\nafter");
    P50_AFTER = derived("p50_after", Nanoseconds, "median response time in the last third of the loss of a site", "p50\nafter");
    P99_AFTER = derived("p99_after", Nanoseconds, "p99 of the response times in the last third of the loss of a site", "p99\nafter");
    P99_DRAINED = derived("p99_drained", Nanoseconds, "the p99 of the operations that were due after an overload had drained", "p99\nafter it");
    BY_LEADER = derived("p50_by_leader", Text, "where the next leader is chance: the lowest and the highest p50 after the loss of a site that follow from the distances, over all replicas that may lead then", "by chance of\nthe leader");
    INTERPOLATED = derived("interpolated_capacity", PerSecond, "an estimate between the highest rate that passed and the lowest that failed, by the latency of the SLO or the throughput of the failed rate", "inter-\npolated\n/s");
    PER_ENTRY = derived("ops_per_entry", Number, "commands in a log entry or a block, on average: the batch size that was reached. Reads count only where they are ordered", "ops/\nentry");
    SIZE_P50 = derived("size_p50", Nanoseconds, "median response time of the operations on one size of a mix", "p50 of\nthe size");
    SIZE_P99 = derived("size_p99", Nanoseconds, "p99 of the response times of the operations on one size of a mix", "p99 of\nthe size");
    SWAPS = derived("rmw_fraction", Share, "the operations that read their key and then compare-and-set it", "compare-\nand-sets");
    FAULT_RETRIES = derived("fault_retries", Count, "commands that clients sent again, from a fault until the next one or the end of the window", "client\nretries");
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::View;
    use crate::tables::capacity;
    use crate::tables::fault_table;
    use crate::tables::layout::{Layout, on_one_line};
    use crate::testing::{fault_run, sample_run, searched};

    #[test]
    fn a_heading_has_one_meaning() {
        let mut meanings = BTreeMap::new();
        for metric in all()
            .copied()
            .chain(crate::analysis::quantity::Quantity::listed().map(|it| it.metric()))
            .filter(|metric| !metric.heading.is_empty())
        {
            assert_eq!(
                *meanings.entry(on_one_line(metric.heading)).or_insert(metric.meaning),
                metric.meaning
            );
        }
    }

    #[test]
    fn every_heading_of_a_table_is_that_of_a_metric() {
        let cells = sample_run();
        let tables = [
            capacity::layout(&View::of(&[searched(1_000.0, 1)])),
            fault_table::layout(&View::of(&fault_run().0)),
            crate::tables::short::layout(&View::of(&cells), 80),
            Some(Layout::of(&View::of(&cells))),
        ];
        let ratios = View::of(&cells).ratios().to_vec().into_iter().map(|table| table.layout());
        for heading in tables.into_iter().flatten().chain(ratios).flat_map(|table| table.headings) {
            let mut known =
                all().copied().chain(crate::analysis::quantity::Quantity::listed().map(|it| it.metric()));
            let is_known = known.any(|metric| on_one_line(metric.heading) == on_one_line(&heading));
            assert!(is_known || heading == "÷ raft", "{heading}");
        }
    }
}

//! Names every public item of the library crates of this release, so that the tests do not compile without one.

use qlab_byzantine::clock::FalseTime as _;
use qlab_byzantine::pbft::{
    BadSignatures as _, Behaviour as _, Censoring as _, ChangedMessages as _, ConstantViewChanges as _,
    DelayedProposals as _, Equivocating as _, FalseNewViews as _, FalseVotes as _, Forger as _,
    Replaying as _, Silent as _, VotingForAll as _, WrongAnswers as _, WrongBodies as _, WrongState as _,
    behaviour_by_name as _, draw_behaviour as _,
};
use qlab_byzantine::{Byzantine as _, SendsBeforeSync as _};
use qlab_checker::{
    ABSENT as _, Breach as _, BreachKind as _, EVENT_BYTES_MAX as _, Escaped as _, FailedCas as _,
    Function as _, History as _, HistoryError as _, InvalidValue as _, Method as _, Model as _,
    NEVER_NS as _, NO_KEY as _, OPERATIONS_MAX as _, Operation as _, Options as _, Outcome as _,
    PLAIN_NUMBER_MAX as _, Pieces as _, Report as _, Section as _, Tenure as _, TenurePieces as _,
    UnknownModel as _, Unsupported as _, Value as _, Values as _, Verdict as _, Witness as _,
    WitnessOperation as _, check as _, check_exclusion as _, page as _, read_history as _,
    write_json_lines as _,
};
use qlab_clocks::dotted::{Dot as _, SIBLINGS_MAX as _, Siblings as _, TooManySiblings as _};
use qlab_clocks::hybrid::{HybridClock as _, HybridTime as _, TooFarAhead as _};
use qlab_clocks::lamport::LamportClock as _;
use qlab_clocks::sync::config::Config as _;
use qlab_clocks::sync::exchange::{Exchange as _, Impossible as _, Sample as _};
use qlab_clocks::sync::filter::{Filter as _, STAGES as _};
use qlab_clocks::sync::interval::Interval as _;
use qlab_clocks::sync::message::{ClockMessage as _, ERROR_NS_MAX as _};
use qlab_clocks::sync::rate::{FREQUENCY_TOLERANCE_PPB as _, NOTES_MAX as _, Rate as _, RateEstimator as _};
use qlab_clocks::sync::replica::Clock as _;
use qlab_clocks::sync::select::{NoMajority as _, select as _};
use qlab_clocks::sync::served::{SLEW_PPB_MAX as _, ServedClock as _};
use qlab_clocks::sync::synchroniser::{AnswerError as _, Status as _, Synchroniser as _};
use qlab_clocks::vector::{COUNT_MAX as _, Order as _, PROCESSES_MAX as _, VectorClock as _};
use qlab_driver::cluster::{Cluster as _, Member as _, Network as _, reliable as _};
use qlab_driver::driver::Driver as _;
use qlab_driver::replica::{Clients as _, News as _, Replica as _};
use qlab_epidemic::{
    Errors as _, Network as _, ROUNDS_MAX as _, SHARES as _, Spread as _, World as _, errors as _,
    expected_rounds as _, expected_unanswered as _, spread as _, without_probes as _,
};
use qlab_gossip::Gossip as _;
use qlab_gossip::config::{Config as _, Exchange as _};
use qlab_gossip::crdt::{
    Crdt as _, Dot as _, DotContext as _, ELEMENT_BYTES_MAX as _, GCounter as _, GrowSet as _,
    LwwRegister as _, MvRegister as _, OrSet as _, PnCounter as _,
};
use qlab_gossip::digest::{Digest as _, SUMMARY_BYTES as _, Summary as _};
use qlab_gossip::identity::{Actor as _, Life as _};
use qlab_gossip::key::{Key as _, Kind as _, NAME_BYTES_MAX as _};
use qlab_gossip::membership::{
    Counters as _, Health as _, Incarnation as _, MemberState as _, Membership as _,
    RUMOURS_PER_MESSAGE_MAX as _, Rumour as _,
};
use qlab_gossip::message::{Body as _, ENVELOPE_BYTES_MAX as _, Message as _, encoded_bytes as _};
use qlab_gossip::node::{Node as _, Outbox as _, WriteError as _};
use qlab_gossip::objects::{Object as _, Operation as _};
use qlab_gossip::record::Record as _;
use qlab_gossip::roster::Roster as _;
use qlab_gossip::store::{
    DELTA_HEADER_BYTES as _, Delta as _, ENTRY_OVERHEAD_BYTES as _, Entry as _, Store as _,
    VALUE_BYTES_MAX as _, WRITERS_MAX as _,
};
use qlab_journal::disk::{Disk as _, MemoryDisk as _};
use qlab_journal::error::JournalError as _;
use qlab_journal::fault_disk::{Fate as _, FaultDisk as _, SECTOR_BYTES as _};
use qlab_journal::file_disk::FileDisk as _;
use qlab_journal::inspect::{
    End as _, FrameReport as _, HeaderReport as _, Inspection as _, SegmentReport as _, inspect as _,
};
use qlab_journal::journal::{
    Journal as _, MARKED_COMMITS_MAX as _, SPARE_SEGMENTS_PER_USED as _, Statistics as _,
    ZERO_AHEAD_BYTES as _, ZERO_AHEAD_FRAME_BYTES as _,
};
use qlab_journal::options::{
    Durability as _, JournalOptions as _, SEGMENT_BYTES_DEFAULT as _, UnknownDurability as _,
};
use qlab_journal::thread::{Counters as _, JournalThread as _, Pressure as _};
use qlab_journal::{BLOCK_BYTES as _, FORMAT_VERSION as _, Flaw as _, GROUP_BYTES_MAX as _, Identity as _};
use qlab_kernel::batch::{
    BURST_HEADER_BYTES as _, Batch as _, BatchBuilder as _, BatchError as _, Burst as _,
};
use qlab_kernel::chain::Chain as _;
use qlab_kernel::client::{
    ANSWER_HEADER_BYTES as _, Answer as _, AnswerBody as _, AnswerBuilder as _, Outcomes as _, Values as _,
    answers as _, split_request as _,
};
use qlab_kernel::command::{
    ABSENT as _, APPENDED as _, Command as _, DELETED as _, FOUND as _, FULL as _, KEY_BYTES_MAX as _,
    MISMATCH as _, STORED as _, SWAPPED as _, TAKEN as _, TOO_LARGE as _, VALUE_BYTES_MAX as _,
};
use qlab_kernel::cursor::Cursor as _;
use qlab_kernel::effects::{
    Commit as _, Effects as _, Event as _, Lane as _, Outgoing as _, Refusal as _, Refused as _, Reply as _,
    ReplyBody as _,
};
use qlab_kernel::fields::{
    Key as _, KeyedList as _, List as _, OptionalValue as _, ShortList as _, Value as _,
};
use qlab_kernel::ids::{
    Index as _, Lsn as _, NodeId as _, Sequence as _, SessionId as _, Term as _, Ticket as _, Time as _,
    WallTime as _,
};
use qlab_kernel::image::{Image as _, ImageBuilder as _};
use qlab_kernel::limits::{
    BATCH_BYTES_MAX as _, BURST_INPUTS_MAX as _, COMMAND_BYTES_MAX as _, FRAME_BYTES_MAX as _,
    PROOF_BYTES_MAX as _, RECORD_BYTES_MAX as _, SESSION_WINDOW as _, SESSIONS_MAX as _,
    SNAPSHOT_BYTES_MAX as _, SNAPSHOT_CHUNK_BYTES as _,
};
use qlab_kernel::node_set::NodeSet as _;
use qlab_kernel::outcome::Outcome as _;
use qlab_kernel::protocol::{Input as _, Message as _, Protocol as _, Request as _, Seat as _};
use qlab_kernel::sections::{Section as _, Sections as _};
use qlab_kernel::wire::{Reader as _, Sink as _, Wire as _, WireError as _, put_bytes as _};
use qlab_kernel::{mutant as _, wire as _};
use qlab_loadgen::answers::Answers as _;
use qlab_loadgen::arrivals::{
    Load as _, LoadError as _, OUTSTANDING_MAX as _, RATE_PER_S_MAX as _, Spacing as _, Surge as _,
};
use qlab_loadgen::clock::{monotonic_ns as _, thread_cpu_ns as _};
use qlab_loadgen::driver::{
    Action as _, Counters as _, Driver as _, DriverConfig as _, Retry as _, WAKE_NS_MIN as _,
};
use qlab_loadgen::history::{
    ABSENT as _, End as _, FOREIGN as _, HISTORY_OPERATIONS_MAX as _, History as _, KEY_BYTES as _,
    Kind as _, NEVER as _, Operation as _, Piece as _, key_bytes as _,
};
use qlab_loadgen::keys::{
    KEYS_MAX as _, KeyDistribution as _, KeyDistributionError as _, KeySampler as _, SKEW_MAX as _,
    YCSB_SKEW as _,
};
use qlab_loadgen::mix::{Class as _, Mix as _, MixError as _};
use qlab_loadgen::pace::Pacer as _;
use qlab_loadgen::recorder::{
    ClassRecord as _, HandOvers as _, LATENCY_NS_MAX as _, Progress as _, Recorder as _, SLICES_MAX as _,
    Slice as _, Times as _, Window as _,
};
use qlab_loadgen::run::{Moment as _, Outcome as _, RunError as _, Spec as _, run as _};
use qlab_loadgen::share::Share as _;
use qlab_loadgen::sightings::{Replacement as _, Sighting as _, Sightings as _};
use qlab_loadgen::tape::{Arrival as _, TAPE_ENTRIES_MAX as _, Tape as _};
use qlab_loadgen::target::{Event as _, Target as _};
use qlab_loadgen::targets::Reach as _;
use qlab_loadgen::targets::etcd::Etcd as _;
use qlab_loadgen::targets::memory::{Engine as _, Memory as _, NoOp as _, Store as _};
use qlab_loadgen::targets::quic::Quic as _;
use qlab_loadgen::targets::voting::{Prove as _, Voting as _};
use qlab_loadgen::values::{
    VALUE_BYTES_MAX as _, VALUE_BYTES_MIN as _, ValueSizes as _, ValueSizesError as _, Values as _,
    value_id as _,
};
use qlab_loadgen::workload::{LockLoad as _, Workload as _};
use qlab_machines::Command as _;
use qlab_machines::answers::{
    Answers as _, Frames as _, NoClients as _, item_bytes as _, outcomes_bytes as _, pack as _,
    value_bytes as _,
};
use qlab_machines::application::{Application as _, MachineKind as _, UnknownMachine as _};
use qlab_machines::command::{
    ABSENT as _, APPENDED as _, Command as _, DELETED as _, FOUND as _, FULL as _, KEY_BYTES_MAX as _,
    MISMATCH as _, STORED as _, SWAPPED as _, TAKEN as _, TOO_LARGE as _, VALUE_BYTES_MAX as _,
};
use qlab_machines::kv::{
    ABSENT as _, APPENDED as _, DELETED as _, ENTRY_BYTES as _, FOUND as _, FULL as _, KEY_BYTES_MAX as _,
    Kv as _, MISMATCH as _, STORE_BYTES_MAX as _, STORED as _, SWAPPED as _, TOO_LARGE as _,
};
use qlab_machines::lock::command::Command as _;
use qlab_machines::lock::deadlock::Policy as _;
use qlab_machines::lock::holding::{ClaimState as _, Grant as _, Lock as _, Mode as _, Waiter as _};
use qlab_machines::lock::ids::{LockId as _, OwnerId as _, Token as _};
use qlab_machines::lock::lease::{
    CLOCK_DRIFT_PPM_MAX as _, Holder as _, Metronome as _, TICK_INTERVAL as _, TICK_NS_MAX as _,
    TTL_NS_MAX as _, TTL_NS_MIN as _, believed_ns as _, kept_ns as _,
};
use qlab_machines::lock::register::{REGISTER_BYTES_MAX as _, REGISTERS_MAX as _, Register as _};
use qlab_machines::lock::{
    ABORTED as _, CLAIMS_MAX as _, CLOSED as _, FENCED as _, FORGED as _, FOUND as _, FULL as _,
    GRANTED as _, IN_USE as _, LATE as _, LOCKS_MAX as _, Locks as _, NO_OWNER as _, NOT_FOUND as _,
    NOT_HELD as _, OPENED as _, OTHER_MODE as _, OWNERS_MAX as _, QUEUED as _, RELEASED as _, RENEWED as _,
    RESTARTED as _, SET as _, TAKEN as _, TICKED as _, TOO_LARGE as _, WAITERS_MAX as _, WITHDRAWN as _,
    WRITTEN as _,
};
use qlab_machines::machine::{MACHINE_BYTES_MAX as _, Machine as _, VALUE_BYTES_MAX as _, Value as _};
use qlab_machines::parked::{PARKED_MAX as _, PARKED_TIME_MAX as _, Parked as _};
use qlab_machines::service::{INTERNAL_SESSION as _, RestoreError as _, Service as _};
use qlab_node::clock::Oscillator as _;
use qlab_node::config::{Config as _, Distances as _};
use qlab_node::control::{
    JournalStatus as _, Observation as _, Observed as _, Order as _, Report as _, Status as _,
};
use qlab_node::keys::{Credentials as _, PublicKey as _, PublicKeyError as _, credentials as _};
use qlab_node::process::{CLIENT_QUEUE_BYTES as _, options as _, run as _, run_byzantine as _};
use qlab_node::systems::{
    Abd as _, About as _, CasPaxos as _, Clock as _, Dynamo as _, Gossip as _, Keys as _, Leader as _,
    MultiPaxos as _, NAMES as _, OptionsError as _, Paxos as _, Pbft as _, Raft as _, System as _,
    Unreplicated as _, about as _, check as _, check_machine as _, check_option as _, dynamo_guarantee as _,
    options_for_distance as _,
};
use qlab_node::{Tamper as _, with_system as _};
use qlab_parts::alarms::{Alarm as _, Alarms as _};
use qlab_parts::config::{
    ConfigError as _, Configuration as _, TIMEOUTS as _, in_range as _, millis as _, require as _,
    some_millis as _,
};
use qlab_parts::coordinator::{ClientWrite as _, Coordinator as _, Limits as _};
use qlab_parts::election::{ElectionTimer as _, check as _};
use qlab_parts::handover::{Follower as _, Handover as _};
use qlab_parts::images::{Images as _, Received as _};
use qlab_parts::incarnation::Incarnation as _;
use qlab_parts::intake::{Intake as _, Requests as _};
use qlab_parts::outbox::Outbox as _;
use qlab_parts::own_sessions::{Client as _, OwnSessions as _};
use qlab_parts::reads::WaitingReads as _;
use qlab_parts::rewriting::{Items as _, RECORD_BYTES as _, Rewriting as _, Task as _};
use qlab_parts::session::{OpenSession as _, SavedSessions as _, Sessions as _};
use qlab_parts::shared_table::SharedTable as _;
use qlab_parts::snapshot::{Assembly as _, Chunk as _, Snapshot as _, removable_up_to as _};
use qlab_parts::steps::{STEPS_MAX as _, Step as _, Steps as _};
use qlab_parts::table::{Keyed as _, Table as _};
use qlab_parts::votes::{VOTED_SESSIONS_MAX as _, Votes as _};
use qlab_parts::window::{Sent as _, Window as _};
use qlab_paxos::ballot::Ballot as _;
use qlab_paxos::cas::change::CHANGE_COMMANDS_MAX as _;
use qlab_paxos::cas::config::Config as _;
use qlab_paxos::cas::record::Record as _;
use qlab_paxos::cas::state::{Applied as _, State as _};
use qlab_paxos::cas::{Accepted as _, CasPaxos as _, Message as _, Step as _, successor as _};
use qlab_paxos::message::{KeyedStep as _, Message as _, Step as _};
use qlab_paxos::multi::MultiPaxos as _;
use qlab_paxos::multi::config::{Config as _, Quorums as _, Reads as _};
use qlab_paxos::multi::message::{Message as _, RUNS_MAX as _, Run as _, SLOTS_MAX as _, Span as _};
use qlab_paxos::multi::record::Record as _;
use qlab_paxos::record::{Accepted as _, Change as _, Image as _, Record as _, Stored as _};
use qlab_paxos::single::config::{Config as _, FirstBallot as _};
use qlab_paxos::single::value::Value as _;
use qlab_paxos::single::{
    Accepted as _, Change as _, Image as _, Message as _, Paxos as _, Record as _, Step as _,
};
use qlab_pbft::config::Config as _;
use qlab_pbft::execution::history as _;
use qlab_pbft::keys::{
    Authentication as _, Claim as _, ClientKeys as _, Digest as _, KeyError as _, Keyring as _,
    MAC_BYTES as _, Prover as _, SIGNATURE_BYTES as _, Signature as _, Signer as _, Statement as _,
    public_key as _, request_statement as _,
};
use qlab_pbft::message::{
    Message as _, NUMBERS_MAX as _, NewView as _, PrePrepare as _, Prepared as _, Proposal as _, Signed as _,
    StableCheckpoint as _, ViewChange as _, acceptance_statement as _, checkpoint_statement as _,
};
use qlab_pbft::new_view::{NewViewFault as _, Plan as _, plan as _};
use qlab_pbft::record::Record as _;
use qlab_pbft::request::{BODY_BYTES_MAX as _, ClientRequest as _, REQUESTS_MAX as _, Requests as _};
use qlab_pbft::{Pbft as _, Work as _};
use qlab_peers::{COMMAND_BYTES as _, Cluster as _};
use qlab_quorum::abd::Abd as _;
use qlab_quorum::abd::config::Config as _;
use qlab_quorum::abd::message::{Message as _, Step as _};
use qlab_quorum::abd::record::Record as _;
use qlab_quorum::abd::tag::{Tag as _, Version as _};
use qlab_quorum::dynamo::config::{Config as _, Conflicts as _, Guarantee as _};
use qlab_quorum::dynamo::content::{Content as _, State as _, is_tombstone as _};
use qlab_quorum::dynamo::digest::{CHILDREN as _, Digest as _, LEVELS as _};
use qlab_quorum::dynamo::envelope::{ClientContext as _, Reading as _, Update as _, put_update as _};
use qlab_quorum::dynamo::message::{BUCKET_KEYS_MAX as _, Message as _, Step as _};
use qlab_quorum::dynamo::record::{Forgotten as _, Record as _};
use qlab_quorum::dynamo::{Dynamo as _, SIBLINGS_BYTES_MAX as _};
use qlab_quorum::quorums::Quorums as _;
use qlab_raft::Raft as _;
use qlab_raft::config::{Config as _, LeaderWrite as _, Reads as _};
use qlab_raft::message::{Ballot as _, Entry as _, Message as _, Place as _};
use qlab_raft::record::Record as _;
use qlab_report::book::{BookError as _, CHARTS as _, Mode as _, RESULTS as _, Stale as _, refresh as _};
use qlab_report::campaign::{
    CAMPAIGNS as _, Campaign as _, FORMAT as _, Failure as _, coverage as _, newest as _, overview as _,
};
use qlab_report::capacity::{
    Capacity as _, GOODPUT_MIN as _, OBJECTIVE as _, Objective as _, Obstacle as _, SEARCH_PREFIX as _,
    capacities as _, layout as _, name_at as _,
};
use qlab_report::cell::{
    Cell as _, CellKey as _, CpuByRole as _, Durability as _, Freshness as _, Output as _, Reason as _,
    Validity as _, Verdict as _, doubts as _,
};
use qlab_report::charts::ChartError as _;
use qlab_report::charts::cost::draw as _;
use qlab_report::charts::effects::draw as _;
use qlab_report::charts::load::{draw as _, layout as _};
use qlab_report::charts::recovery::draw as _;
use qlab_report::charts::spectrum::draw as _;
use qlab_report::charts::spread::draw as _;
use qlab_report::charts::staleness::draw as _;
use qlab_report::charts::sweep::draw as _;
use qlab_report::clock::Clock as _;
use qlab_report::columns::{CellsWriter as _, ColumnsError as _, read_cells as _};
use qlab_report::comparison::{Change as _, Comparison as _, Figure as _, ROUNDS_MIN as _, compare as _};
use qlab_report::fault_table::layout as _;
use qlab_report::faults::{
    FaultEffect as _, FaultRow as _, OUTAGE as _, OVERLOAD_KIND as _, TRANSFER_LEADER as _, read_faults as _,
};
use qlab_report::gossip::{Gossip as _, Quartet as _};
use qlab_report::hlog::{
    HlogError as _, HlogWriter as _, LatencyKind as _, LatencyRecord as _, read_hlog as _,
};
use qlab_report::layout::{Entry as _, Layout as _, number as _, word as _};
use qlab_report::manifest::{
    Code as _, Design as _, EchoCosts as _, FLAGS as _, FORMAT as _, Health as _, Host as _, Machine as _,
    Manifest as _, Status as _, Summary as _, to_sorted_json as _,
};
use qlab_report::markdown::{BlockError as _, Blocks as _, table as _};
use qlab_report::numbers::{
    ABSENT as _, bytes as _, count as _, nanoseconds as _, or_absent as _, percent as _, range as _,
    ratio as _, wilson as _,
};
use qlab_report::page::{PAGE_FILE as _, PageError as _, write as _};
use qlab_report::quantiles::{Quantiles as _, SAMPLES_BEYOND_MIN as _, is_known as _, samples as _};
use qlab_report::ratio_table::{RatioTable as _, of_run as _};
use qlab_report::ratios::{FLOOR as _, Metric as _, Ratio as _, Side as _, paired as _};
use qlab_report::rows::{RANK_ROUNDS_MIN as _, Rank as _, Row as _, Spread as _, rows as _};
use qlab_report::run_dir::{
    CELLS_FILE as _, FAULTS_FILE as _, HLOG_FILE as _, MANIFEST_FILE as _, PARTIAL_SUFFIX as _,
    PLAN_FILE as _, Run as _, RunError as _, RunWriter as _, SLICES_FILE as _, run_dirs as _,
};
use qlab_report::slices::{Slice as _, read_slices as _};
use qlab_report::statistics::{
    DIFFERENCES_MAX as _, Estimate as _, ROUNDS_MAX as _, Samples as _, joint_p as _, percent as _,
    shift as _, sign_flip as _,
};
use qlab_report::table::{render as _, wrapped as _};
use qlab_report::utc::{compact as _, is_compact as _, now as _};
use qlab_report::validate::{Inventory as _, Problem as _, validate as _, validate_all as _};
use qlab_simulator::campaign::{
    FAILURES_MAX as _, Failure as _, Summary as _, attempt as _, campaign as _, cut_down as _, schedule as _,
};
use qlab_simulator::faults::{Choice as _, Fault as _, FaultSet as _, Tally as _, UnknownFault as _};
use qlab_simulator::laws::abd::AbdLaws as _;
use qlab_simulator::laws::caspaxos::CasPaxosLaws as _;
use qlab_simulator::laws::clock::ClockLaws as _;
use qlab_simulator::laws::common::Common as _;
use qlab_simulator::laws::dynamo::DynamoLaws as _;
use qlab_simulator::laws::gossip::GossipLaws as _;
use qlab_simulator::laws::multi_paxos::MultiPaxosLaws as _;
use qlab_simulator::laws::paxos::PaxosLaws as _;
use qlab_simulator::laws::pbft::PbftLaws as _;
use qlab_simulator::laws::raft::RaftLaws as _;
use qlab_simulator::laws::{Laws as _, NoLaws as _, ObservedBurst as _, Verdict as _, Violation as _};
use qlab_simulator::marks::Marks as _;
use qlab_simulator::process::{Done as _, Output as _};
use qlab_simulator::pump::Pump as _;
use qlab_simulator::scenario::command::{
    Action as _, Answered as _, Command as _, Crash as _, Expectation as _, GivenLog as _, Links as _,
    Shown as _,
};
use qlab_simulator::scenario::protocol::{ReplicaState as _, ScenarioProtocol as _};
use qlab_simulator::scenario::reader::{
    GIVEN_ENTRIES_MAX as _, GIVEN_TERM_MAX as _, NODES_MAX as _, Unreadable as _, WAIT_MAX as _, command as _,
};
use qlab_simulator::scenario::{
    Difference as _, ScenarioError as _, ScenarioOutput as _, TEXT_BYTES_MAX as _, run as _,
};
use qlab_simulator::schedule::{Conditions as _, Injection as _, Schedule as _, Target as _, Traffic as _};
use qlab_simulator::subject::{Subject as _, TRUE_TIME_STARTS as _};
use qlab_simulator::world::{DrawBehaviour as _, Outcome as _, Setup as _, run as _};
use qlab_simulator::worlds::Worlds as _;
use qlab_transport::client::{ClientEndpoint as _, ClientEvent as _, DialError as _};
use qlab_transport::counters::Counts as _;
use qlab_transport::endpoint::{Arrival as _, Endpoint as _, Options as _, StartError as _};
use qlab_transport::identity::{Fingerprint as _, FingerprintError as _, Identity as _, IdentityError as _};
use qlab_transport::link::{LINK_BYTES_MAX as _, LinkControl as _, LinkCounts as _, LinkRule as _};
use qlab_transport::queue::{Dropped as _, FrameSink as _};
use qlab_transport::roster::{
    CLUSTER_BYTES_MAX as _, ReplicaEntry as _, Role as _, Roster as _, RosterError as _,
};
use qlab_transport::socket::Socket as _;
use qlab_transport::{LinkId as _, Reference as _, TlsError as _};
use qlab_unreplicated::Unreplicated as _;
use qlab_unreplicated::config::Config as _;
use qlab_unreplicated::record::Record as _;

//! Cells for tests: a fixed one, and arbitrary ones.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use hdrhistogram::Histogram;
use jiff::Timestamp;
use proptest::{collection, option, prelude::*, sample};
use strum::IntoEnumIterator;
use tempfile::TempDir;

use crate::analysis::ratios::FLOOR;
use crate::format::cell::OBJECTIVE;
use crate::format::manifest::FORMAT;
use crate::format::tail::{Cause, Shares, Stages, Tail};
use crate::format::upgrade;
use crate::tables::layout::Layout;
use crate::{
    Activity, Cell, Clock, Code, Convergence, CpuByRole, Durability, FaultEffect, Freshness, Gossip, Health,
    Interference, LatencyKind, LatencyRecord, Machine, Manifest, Place, Quantiles, Quartet, Reason, Run,
    RunWriter, Slice, Status, Validity, Verdict, book,
};

/// A plain row of raft.
pub(crate) fn cell() -> Cell {
    let latency = Quantiles {
        p50: Some(184_000),
        p90: Some(250_000),
        p99: Some(1_230_000),
        p999: Some(4_560_000),
        max: Some(9_000_000),
        count: 61_500,
    };
    Cell {
        system: "raft".into(),
        cell: "saturated".into(),
        place: Place { cell: "saturated".into(), ..Place::default() },
        round: 1,
        replicas: 3,
        durability: Some(Durability::Fdatasync),
        value_bytes: 256,
        keys: 10_000,
        key_distribution: "uniform".into(),
        load: "closed:64".into(),
        connections: 4,
        warmup_ms: 2_000,
        measure_ms: 5_000,
        seed: 7,
        throughput_per_s: Some(12_300.0),
        response_ns: latency,
        service_ns: latency,
        lag_ns: constant(0, 61_500),
        retries: Some(0),
        refusals: Some(0),
        redirects: Some(0),
        cpu_us_per_op: Some(81.4),
        cpu_us_per_op_by_role: CpuByRole { client: Some(20.0), leader: Some(31.0), follower: Some(15.2) },
        operations_per_request: Some(1.0),
        fsyncs_per_op: Some(0.094),
        messages_per_op: Some(2.31),
        bytes_per_op: Some(1_204.0),
        verdict: Verdict::Linearizable,
        judged_ops: 61_500,
        validity: Validity::Valid,
        ..Cell::default()
    }
}

/// The quantiles of `count` times of so many milliseconds.
pub(crate) fn constant(ms: u64, count: u64) -> Quantiles {
    let ns = Some(ms * 1_000_000);
    Quantiles { p50: ns, p90: ns, p99: ns, p999: ns, max: ns, count }
}

/// A tail that a slow disk has caused.
pub(crate) fn tail() -> Tail {
    let median_ns = Stages::of([10_000, 50_000, 0, 80_000, 40_000, 4_000]);
    let slowest_ns = Stages { journal: 2_000_000, ..median_ns };
    let shares = Shares::of([2_000, 90, 14, 0, 0, 0, 0, 0]);
    Tail { traced: 30_000, median_ns, slowest_ns, slowest_mean_ns: 2_100_000, shares }
}

/// The effect of a killed and restarted leader, as clients observed it.
pub(crate) fn fault() -> FaultEffect {
    FaultEffect {
        kind: "kill-leader".into(),
        due_ns: 400_000_000,
        node: Some(1),
        at_ns: Some(402_000_000),
        until_ns: Some(750_000_000),
        unavailable_ns: Some(231_000_000),
        degraded_ns: Some(200_000_000),
        recovered_ns: Some(298_000_000),
        ..FaultEffect::default()
    }
}

/// Three rounds of raft with one fault each, and their slices of 100 ms. Raft does not recover from the last fault.
pub(crate) fn fault_run() -> (Vec<Cell>, Vec<Slice>) {
    let mut cells: Vec<Cell> = (1..=3).map(|round| cell_of("raft", round, 900.0).named("faults")).collect();
    for cell in &mut cells {
        let measured = measured_cell();
        (cell.response_ns, cell.service_ns) = (measured.response_ns, measured.service_ns);
        cell.measure_ms = 1_200;
        cell.throughput_per_s = Some((9 * (900 + 30 * u64::from(cell.round))) as f64 / 1.2);
        cell.fault_schedule = Some("kill-leader@400ms/300ms".into());
        cell.faults = vec![fault()];
    }
    cells[2].faults[0] = FaultEffect { recovered_ns: None, node: Some(0), ..fault() };
    let slices = cells.iter().flat_map(|cell| (0..12).map(|number| slice(cell, number))).collect();
    (cells, slices)
}

fn slice(cell: &Cell, number: u32) -> Slice {
    let is_down = (4..7).contains(&number);
    Slice {
        system: cell.system.clone(),
        cell: cell.cell.clone(),
        round: cell.round,
        at_ms: i64::from(number) * 100,
        length_ms: 100,
        operations: if is_down { 0 } else { 900 + 30 * u64::from(cell.round) },
        response_p50_ns: Some(2_000_000),
        response_p99_ns: (number != 8).then_some(if is_down { 300_000_000 } else { 4_000_000 }),
        response_max_ns: Some(310_000_000),
        errors: Some(0),
        unknown: Some(0),
        faults: if is_down { "kill-leader".into() } else { String::new() },
    }
}

/// The same row for another system, round and throughput.
pub(crate) fn cell_of(system: &str, round: u32, throughput_per_s: f64) -> Cell {
    Cell { system: system.into(), round, throughput_per_s: Some(throughput_per_s), ..cell() }
}

impl Cell {
    /// The same row under another name, with the place that the name describes.
    pub(crate) fn named(mut self, cell: impl Into<String>) -> Self {
        self.rename(cell);
        self
    }

    pub(crate) fn rename(&mut self, cell: impl Into<String>) {
        self.cell = cell.into();
        upgrade::row(self);
    }

    /// The same row under an open loop.
    pub(crate) fn offered(self, per_s: f64) -> Self {
        Self { load: format!("open:{per_s}"), offered_per_s: Some(per_s), ..self }
    }
}

impl Layout {
    pub(crate) fn row(&self, at: usize) -> Vec<&str> {
        self.rows[at].iter().map(|entry| &entry.value[..]).collect()
    }

    pub(crate) fn column(&self, at: usize) -> Vec<&str> {
        self.rows.iter().map(|row| &row[at].value[..]).collect()
    }
}

/// The name of the row that measures a rate of `cell`; `again` for the second measurement of a rate that has failed once.
pub(crate) fn name_at(cell: &str, load: &str, again: bool) -> String {
    format!("{cell}/load={load}{}", if again { "/again" } else { "" })
}

/// A row of a search for a capacity, at this rate and with a p99 of this many milliseconds.
pub(crate) fn searched(rate_per_s: f64, p99_ms: u64) -> Cell {
    let mut cell = cell_of("raft", 1, rate_per_s).offered(rate_per_s);

    cell.response_ns.p99 = Some(p99_ms * 1_000_000);
    cell.switches.insert(OBJECTIVE.into(), "p99=10ms".into());
    let name = name_at("capacity", &cell.load, false);
    cell.named(name)
}

/// `None`, or a non-negative number with at most three decimals: such numbers survive any correct text format.
fn any_real() -> impl Strategy<Value = Option<f64>> {
    option::of((0..10_000_000_000_u64).prop_map(|thousandths| thousandths as f64 / 1000.0))
}

fn any_quantiles() -> impl Strategy<Value = Quantiles> {
    let value = || option::of(any::<u64>());
    (value(), value(), value(), value(), value(), any::<u64>())
        .prop_map(|(p50, p90, p99, p999, max, count)| Quantiles { p50, p90, p99, p999, max, count })
}

/// An arbitrary row, plausible or not. Its switches are among `switch_names`.
pub(crate) fn any_cell() -> impl Strategy<Value = Cell> {
    let names = ("[a-z][a-z0-9-]{0,8}", "[a-z][a-z0-9/=.-]{0,12}", any::<u32>(), any::<bool>());
    let parameters = (
        any::<u32>(),
        sample::select(Durability::iter().collect::<Vec<_>>()),
        any::<[u64; 5]>(),
        0..=1000_u32,
        "[a-z:0-9.]{1,9}",
        "[a-z:0-9%,\" /]{1,12}",
        collection::btree_map(sample::select(switch_names()), "[a-z0-9,\"\n]{1,6}", 0..3),
        option::of("[a-z0-9@/,-]{1,12}"),
    );
    let cpu = [any_real(), any_real(), any_real(), any_real()];
    let rates = (any_real(), any_real(), cpu, any_real(), any_real());
    let rest = (
        any::<[u64; 3]>(),
        any_real(),
        sample::select(vec![Verdict::Linearizable, Verdict::Violated, Verdict::Unchecked]),
        sample::select(vec![Validity::Valid, Validity::Suspect, Validity::Invalid]),
        collection::vec(sample::select(Reason::ALL.map(|(reason, ..)| reason).to_vec()), 0..4),
    );
    (names, parameters, [(); 5].map(|()| any_quantiles()), rates, rest).prop_map(
        |(names, parameters, latency, rates, rest)| {
            Cell {
                system: names.0,

                round: names.2,
                replicas: parameters.0,
                connections: parameters.0 / 2,
                durability: Some(parameters.1),
                value_bytes: parameters.2[0],
                keys: parameters.2[1],
                warmup_ms: parameters.2[2],
                measure_ms: parameters.2[3],
                seed: parameters.2[4],
                read_fraction: f64::from(parameters.3) / 1000.0,
                key_distribution: parameters.4,
                load: parameters.5,
                switches: parameters.6,
                fault_schedule: parameters.7,
                leader_site: rates.0.map(|_| "ireland".into()),
                expected_p50_ns: latency[0].p50,
                offered_per_s: rates.0,
                throughput_per_s: rates.1,
                response_ns: latency[0],
                service_ns: latency[1],
                lag_ns: latency[2],
                hand_off_ns: latency[3],
                freed_ns: latency[4],
                visible_ns: latency[3],
                convergence: Convergence {
                    copies_at_acknowledgement: rates.3,
                    after_load_ns: latency[4].p50,
                    after_fault_ns: latency[4].max,
                    overwritten: rates.4,
                },

                memory_peak_bytes: latency[1].max,
                activity: latency[1].p50.map(|bursts| Activity { bursts, ..Activity::default() }),
                counters: BTreeMap::new(),
                tail_cause: rates.0.map(|_| Cause::Disk),
                tail: rates.0.map(|_| tail()),
                interference: Interference {
                    stolen_share: rates.4,
                    foreign_share: rates.3,
                    throttled_ns: latency[0].p90,
                    dropped_datagrams: latency[0].max,
                },
                freshness: Freshness {
                    promise: rest.1.map(|_| "no lost update".into()),
                    stale: rates.3,
                    missed_writes: rates.4,
                    values_per_read: rest.1,
                    repairs_per_op: rates.2[0],
                    below_1ms: rates.2[1],
                    below_2ms: rates.2[2],
                    below_5ms: rates.2[3],
                    below_10ms: rates.0,
                    below_50ms: rates.1,
                    later: rates.3,
                },
                cpu_us_per_op: rates.2[0],
                cpu_us_per_op_by_role: CpuByRole {
                    client: rates.2[1],
                    leader: rates.2[2],
                    follower: rates.2[3],
                },
                operations_per_request: rates.3,
                fsyncs_per_op: rates.3,
                messages_per_op: rates.4,
                bytes_per_op: rest.1,
                signatures_per_op: rates.2[2],
                expected_messages_per_op: rates.3,
                expected_fsyncs_per_op: rates.4,
                expected_signatures_per_op: rates.0,
                round_trips_per_decision: rest.1,
                errors: rest.0[0],
                unknown: rest.0[1],
                retries: latency[1].p50,
                refusals: latency[1].p90,
                redirects: latency[1].p99,
                objective_ns: latency[1].p90,
                judged_ops: rest.0[2],
                gossip: own_figures().0.filter(|_| names.3),
                clock: own_figures().1.filter(|_| !names.3),
                expected: Some(rest.2).filter(|_| names.3),
                verdict: rest.2,
                validity: rest.3,
                reasons: rest.4,
                ..Cell::default()
            }
            .named(names.1)
        },
    )
}

/// Figures of the systems that have their own, without an absent value.
pub(crate) fn own_figures() -> (Option<Gossip>, Option<Clock>) {
    let times = |p50: f64| Some(Quartet { p05: p50 / 2.0, p50, p95: p50 * 1.5, max: p50 * 2.0 });
    let gossip = Gossip {
        round_ms: 100,
        half_ns: times(100e6),
        most_ns: times(200e6),
        all_ns: times(200e6),
        expected_rounds: 3.25,
        bytes_per_node: 1234.5,
        probes: 500,
        unanswered: Some(1),
        unanswered_expected: Some(0.125),
        false_deaths: 0,
        detection_ns: times(3e9),
    };
    let error_ns = cell().response_ns;
    (Some(gossip), Some(Clock { bound_ns: error_ns, error_ns, outside: 0, steps: 0, out_voted_max: 1 }))
}

/// A gossip cluster of this size, in a cell that may compare sizes.
pub(crate) fn spread_cell(name: &str, exchange: &str, nodes: u32) -> Cell {
    Cell {
        system: "gossip".into(),

        replicas: nodes,
        switches: [("gossip.exchange".to_owned(), exchange.to_owned())].into(),
        gossip: own_figures().0,
        ..cell().named(format!("{name}/replicas={nodes}"))
    }
}

/// The switches that [`any_cell`] may set.
pub(crate) fn switch_names() -> Vec<String> {
    ["raft.batch_max", "raft.reads"].map(str::to_owned).to_vec()
}

/// A manifest as it is before the run.
pub(crate) fn manifest(plan: &str) -> Manifest {
    let started = Timestamp::from_second(1_000_000_000).unwrap();
    let code = Code { git_commit: "0123abcd".repeat(5), rustc: "rustc 1.95.0".into(), ..Code::default() };
    let machine =
        Machine { arch: "x86_64".into(), cpu_model: "Test CPU".into(), cores: 2, ..Machine::default() };
    Manifest {
        format: FORMAT,
        plan: plan.to_owned(),
        command: "qlab run".to_owned(),
        status: Status::Interrupted,
        started,
        finished: started,
        code,
        versions: [("etcd".to_owned(), "3.5.30".to_owned())].into(),
        etcd_version: Some("3.5.30".into()),
        machine,
        ..Manifest::default()
    }
}

/// Writes a complete run with these rows, and with histograms that match them.
pub(crate) fn write_run(results: &Path, plan: &str, cells: &[Cell]) -> PathBuf {
    write_run_with_slices(results, plan, cells, &[])
}

/// The same, with a time series.
pub(crate) fn write_run_with_slices(results: &Path, plan: &str, cells: &[Cell], slices: &[Slice]) -> PathBuf {
    let switches = ["gossip.exchange", OBJECTIVE].map(str::to_owned);
    let mut writer =
        RunWriter::create(results, manifest(plan), "name = \"test\"\n", &["gossip"], &switches).unwrap();
    for cell in cells {
        writer.append(cell, &latencies(cell)).unwrap();
    }
    writer.append_slices(slices).unwrap();
    writer.finish(Status::Complete, Health::default()).unwrap()
}

/// Such a run, in a folder of results of its own.
pub(crate) fn stored(cells: &[Cell], slices: &[Slice]) -> (TempDir, Run) {
    let results = tempfile::tempdir().unwrap();
    let run = Run::read(&write_run_with_slices(results.path(), "floor", cells, slices)).unwrap();
    (results, run)
}

/// A repository with a front page.
pub(crate) struct Book(pub(crate) TempDir);

impl Book {
    /// With these blocks, which are empty.
    pub(crate) fn of(blocks: &[&str]) -> Self {
        let book = Self(tempfile::tempdir().unwrap());
        let marked = |name| format!("<!-- qlab:begin {name} -->\n<!-- qlab:end {name} -->\n");
        std::fs::write(book.path("README.md"), String::from_iter(blocks.iter().map(marked))).unwrap();
        book
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn with(self, plan: &str, cells: &[Cell], slices: &[Slice]) -> Self {
        write_run_with_slices(&self.path("results"), plan, cells, slices);
        self
    }

    /// The names of what was stale, or the error.
    pub(crate) fn refresh(&self, mode: book::Mode) -> Result<Vec<String>, String> {
        let stale = book::refresh(self.0.path(), mode);
        Ok(stale.map_err(|error| error.to_string())?.into_iter().map(|it| it.name).collect())
    }

    /// The front page with its blocks derived.
    pub(crate) fn text(&self) -> String {
        self.refresh(book::Mode::Write).unwrap();
        std::fs::read_to_string(self.path("README.md")).unwrap()
    }
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

/// Histograms with the quantiles of the cell, one of each kind.
pub(crate) fn latencies(cell: &Cell) -> Vec<LatencyRecord> {
    let quantiles = [cell.response_ns, cell.service_ns, cell.lag_ns];
    let records = LatencyKind::iter().zip(quantiles).map(|(kind, quantiles)| LatencyRecord {
        key: cell.key(),
        class: "put".into(),
        kind,
        start: Duration::from_secs(1),
        length: Duration::from_secs(5),
        histogram: histogram_of(quantiles),
    });
    records.collect()
}

/// A histogram with these quantiles, to its precision.
fn histogram_of(quantiles: Quantiles) -> Histogram<u64> {
    let mut histogram = Histogram::new(3).unwrap();
    let mut left = quantiles.count;
    let known = quantiles.with_shares().into_iter().filter_map(|(share, value)| Some((share, value?)));
    let mut below = 0;
    for (share, value) in known {
        let upto = (quantiles.count * share).div_ceil(1000);
        histogram.record_n(value, upto - below).unwrap();
        left -= upto - below;
        below = upto;
    }
    quantiles.max.into_iter().for_each(|max| histogram.record_n(max, left).unwrap());
    histogram
}

/// [`cell`] with latencies read from real histograms, so that both agree to the nanosecond.
pub(crate) fn measured_cell() -> Cell {
    let mut cell = cell();
    let latency = Quantiles::of(&histogram_of(cell.response_ns));
    (cell.response_ns, cell.service_ns) = (latency, latency);
    cell
}

/// Compares a text with the committed file `golden/NAME`; with `QLAB_GOLDEN=write` in the environment, writes the file.
pub(crate) fn assert_golden(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden").join(name);
    if std::env::var("QLAB_GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(&path, text).unwrap();
    }
    assert_eq!(text, std::fs::read_to_string(&path).unwrap(), "\n{text}");
}

/// Five rounds of the floor and of other systems at fractions of its speed, with one suspect row. A cell of another load has no
/// measurements.
pub(crate) fn sample_run() -> Vec<Cell> {
    let both = |round: u32| {
        let speed = 20_000.0 + 500.0 * f64::from(round);
        [
            cell_of(FLOOR, round, speed),
            cell_of("raft", round, speed / 2.0),
            cell_of("paxos", round, speed / 3.0),
            cell_of("pbft", round, speed / 4.0),
        ]
    };
    let mut cells: Vec<Cell> = (1..=5).flat_map(both).collect();
    cells.iter_mut().filter(|cell| cell.system == FLOOR).for_each(|cell| cell.replicas = 1);
    (cells[2].validity, cells[2].reasons) = (Validity::Suspect, vec![Reason::NotSteady]);
    let no_quantiles = Quantiles::default();
    cells.push(Cell {
        load: "open:2000".into(),
        throughput_per_s: None,
        response_ns: no_quantiles,
        service_ns: no_quantiles,
        lag_ns: no_quantiles,
        cpu_us_per_op: None,
        verdict: Verdict::Unchecked,
        judged_ops: 0,
        validity: Validity::Invalid,
        reasons: vec![Reason::LowSamples, Reason::Unchecked],
        ..cell().named("latency")
    });
    cells
}

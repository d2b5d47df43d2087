//! Compares two runs of the same plan, such as those of two versions, or of two months.
//!
//! Host machines and their load differ between runs, so figures are not compared directly. Each figure is divided by that of a base in
//! the same round, and the logarithms of these ratios are compared. The base is the floor. In plans without it, the base is the same
//! system in the cell `default`, or with the first value of an option. Capacities have another base if that of the floor is
//! unknown. A figure has changed if the test for all figures together rejects that the runs are equal, its own
//! interval excludes 0, and the change exceeds the noise.

mod base;

use std::collections::BTreeSet;

use self::base::{base, check, name_of_base, side};
use crate::{
    Cell, Run, Validity,
    capacity::summarised,
    layout::{Layout, number, word},
    objective::Objective,
    ratio_table::{DEFAULT, base_setting},
    ratios::{FLOOR, Metric, Side, floor_of},
    rows::rows,
    spread::Spread,
    statistics::{Estimate, ROUNDS_MAX, Samples, joint_p, percent, shift},
};

/// Fewest rounds of each run with which a change can be shown.
pub const ROUNDS_MIN: usize = 4;
/// Two runs of the same program have differed by up to this much: a smaller change means nothing.
const NOISE: f64 = 0.11;
/// The same for capacities. The rates of a search are about 12 % apart. So the ratio of two capacities can change by one step, which is up
/// to 15.8 % because rates are rounded, although neither system has changed.
const CAPACITY_NOISE: f64 = 0.16;
/// Highest probability with which equal runs may be called different.
const P_MAX: f64 = 0.05;
/// The kinds of figures that are compared.
const METRICS: [Metric; 4] = [Metric::Throughput, Metric::P50, Metric::CpuPerOp, Metric::Capacity];

/// The result for one figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// The figure is worse in the second run.
    Worse,
    /// The figure is better in the second run.
    Better,
    /// No change can be shown.
    None,
}

impl Change {
    fn name(self) -> &'static str {
        match self {
            Self::Worse => "WORSE",
            Self::Better => "BETTER",
            Self::None => "no change",
        }
    }
}

/// One figure of one system in one cell.
#[derive(Clone, Debug)]
pub struct Figure {
    cell: String,
    system: String,
    metric: Metric,
    /// The system or the cell to which the figure is relative.
    base: String,
    /// The logarithms of the ratios in each round.
    samples: Samples,
    /// The change of the ratio, as a logarithm.
    shift: Estimate,
    p: f64,
    /// Whether it changed.
    pub change: Change,
}

/// The differences between two runs.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// How much the controls differ, in words: the conditions of the runs.
    pub controls: Vec<String>,
    /// For each kind of figure, the changes that mean nothing, and why.
    pub noise: Vec<String>,
    /// Cells that cannot be compared, and why.
    pub left_out: Vec<String>,
    /// All compared figures; the changed ones first.
    pub figures: Vec<Figure>,
}

/// Compares two runs; the error says why they are not comparable.
pub fn compare(before: &Run, after: &Run) -> Result<Comparison, String> {
    let plans = [before, after].map(|run| &run.manifest.plan[..]);
    if plans[0] != plans[1] {
        return Err(format!(
            "the runs have different plans, {} and {}: compare runs of one plan",
            plans[0], plans[1]
        ));
    }
    let rounds = [before, after].map(|run| rounds(&run.cells));
    if let Some(count) = rounds.iter().map(Vec::len).find(|count| *count < ROUNDS_MIN) {
        return Err(format!(
            "cannot tell: a run has {count} rounds, and a change needs at least {ROUNDS_MIN} in each; repeat it with --repeats"
        ));
    }
    if rounds.iter().map(Vec::len).sum::<usize>() > ROUNDS_MAX {
        return Err(format!("the runs have more than {ROUNDS_MAX} rounds together"));
    }
    // The code of a product does not change with this repository. Two versions of it say nothing about the conditions.
    let systems = before.cells.iter().map(|cell| &cell.system[..]);
    let products: BTreeSet<&str> = systems.filter(|system| before.manifest.is_product(system)).collect();
    let versions = [before, after].map(|run| run.manifest.all_versions());
    let is_same =
        |product: &&str| versions[0].get(product).is_some_and(|it| versions[1].get(product) == Some(it));
    let (same, changed): (Vec<&str>, Vec<&str>) = products.into_iter().partition(is_same);
    let cells = [before, after].map(|run| {
        let mut cells = summarised(&run.cells);
        cells.retain(|cell| !changed.contains(&&cell.system[..]));
        cells
    });
    let runs = [&cells[0][..], &cells[1][..]];
    let (figures, mut left_out) = figures(runs, &rounds, &same);
    left_out.extend(changed.iter().map(|product| format!("{product}: its versions differ or are unknown")));
    let (of_products, mut figures): (Vec<_>, Vec<_>) =
        figures.into_iter().partition(|figure| same.contains(&&figure.system[..]));
    decide(&mut figures, &of_products);
    let is_compared = |metric: &Metric| figures.iter().any(|figure| figure.metric == *metric);
    let noise = METRICS.into_iter().filter(is_compared).map(|metric| noise(metric, &of_products).1).collect();
    Ok(Comparison { controls: controls(runs, &same), noise, left_out, figures })
}

fn rounds(cells: &[Cell]) -> Vec<u32> {
    BTreeSet::from_iter(cells.iter().map(|cell| cell.round)).into_iter().collect()
}

/// All figures that can be compared, and the cells that cannot, with the reason.
fn figures(runs: [&[Cell]; 2], rounds: &[Vec<u32>; 2], products: &[&str]) -> (Vec<Figure>, Vec<String>) {
    let has_floor = runs[0].iter().any(|cell| cell.system == floor_of(&cell.system));
    let setting = base_setting(runs[0]).filter(|_| !has_floor);
    let (mut figures, mut left_out) = (Vec::new(), Vec::new());
    for row in rows(runs[0]) {
        let side = side(row.first);
        let results = match base(row.first, runs, setting.as_deref(), products) {
            Ok(base) if base == side => Vec::new(),
            Ok(base) => {
                let of = |metric: &Metric| Figure::of([side, base], *metric, runs, rounds);
                metrics(row.first).iter().map(of).collect()
            }
            Err(reason) => vec![Err(reason)],
        };
        for result in results {
            match result {
                Ok(figure) => figures.push(figure),
                Err(reason) => left_out.push(format!("{} in {}: {reason}", side.system, side.cell)),
            }
        }
    }
    (figures, left_out)
}

/// The figures that mean something under this load: the result of a search, throughput in a closed loop, latency at an offered rate.
fn metrics(cell: &Cell) -> &'static [Metric] {
    if Objective::of(cell).is_some() {
        &[Metric::Capacity]
    } else if cell.is_closed_loop() {
        &[Metric::Throughput, Metric::CpuPerOp]
    } else {
        &[Metric::P50, Metric::CpuPerOp]
    }
}

impl Figure {
    /// A figure of the first side relative to the second one. The error says why nothing can be shown.
    fn of(
        sides: [Side<'_>; 2],
        metric: Metric,
        runs: [&[Cell]; 2],
        rounds: &[Vec<u32>; 2],
    ) -> Result<Self, String> {
        let samples = [0, 1].map(|run| {
            let of_round = |round: &u32| log_ratio(runs[run], sides, metric, *round);
            rounds[run].iter().map(of_round).collect::<Vec<_>>()
        });
        let known = |run: usize| samples[run].iter().copied().flatten().collect::<Vec<f64>>();
        let [side, base] = sides;
        let base = name_of_base(side, base).to_owned();
        let name = metric.name();
        let shift = shift(&known(0), &known(1)).ok_or_else(|| {
            format!("its {name} and that of {base} are known in fewer than {ROUNDS_MIN} rounds of a run")
        })?;
        let (cell, system) = (side.cell.to_owned(), side.system.to_owned());
        Ok(Self { cell, system, metric, base, samples, shift, p: 1.0, change: Change::None })
    }
}

/// The logarithm of a figure's ratio to the base in one round; `None` if one of them is no result.
fn log_ratio(cells: &[Cell], sides: [Side<'_>; 2], metric: Metric, round: u32) -> Option<f64> {
    let [value, base] = sides.map(|side| {
        let is_it =
            |cell: &&Cell| cell.cell == side.cell && cell.system == side.system && cell.round == round;
        let cell = cells
            .iter()
            .find(is_it)
            .filter(|cell| cell.verdict.holds() && cell.validity != Validity::Invalid)?;
        metric.of(cell).filter(|value| *value > 0.0)
    });
    Some((value? / base?).ln())
}

/// The largest change that means nothing, as a logarithm, and in words with its reason. A product has not changed, so its largest change is
/// noise of these two runs, or a change of the base.
fn noise(metric: Metric, of_products: &[Figure]) -> (f64, String) {
    let (least, reason) = match metric {
        Metric::Capacity => (CAPACITY_NOISE, "a capacity is only known to one step of its search"),
        _ => (NOISE, "two runs of the same program have differed by as much"),
    };
    let size = |figure: &Figure| figure.shift.value.abs();
    let larger = of_products.iter().filter(|figure| figure.metric == metric && size(figure) > least.ln_1p());
    let (noise, reason) = match larger.max_by(|a, b| size(a).total_cmp(&size(b))) {
        None => (least.ln_1p(), reason.to_owned()),
        Some(Figure { cell, system, base, shift, .. }) => {
            let change = percent(shift.value);
            (shift.value.abs(), format!("the same {system} changed by {change} relative to {base} in {cell}"))
        }
    };
    (noise, format!("{} {} to {}: {reason}", metric.name(), percent(-noise), percent(noise)))
}

/// Decides which figures have changed, and sorts these to the front.
fn decide(figures: &mut [Figure], of_products: &[Figure]) {
    let samples: Vec<Samples> = figures.iter().map(|figure| figure.samples.clone()).collect();
    for (figure, p) in figures.iter_mut().zip(joint_p(&samples)) {
        let shift = &figure.shift;
        let has_changed =
            p <= P_MAX && shift.is_significant() && shift.value.abs() > noise(figure.metric, of_products).0;
        let more_is_better = matches!(figure.metric, Metric::Throughput | Metric::Capacity);
        figure.p = p;
        figure.change = match has_changed {
            false => Change::None,
            true if (shift.value > 0.0) == more_is_better => Change::Better,
            true => Change::Worse,
        };
    }
    figures.sort_by(|a, b| a.change.cmp(&b.change).then(a.p.total_cmp(&b.p)));
}

/// How much the floor and the products differ between the runs, as the median over the cells that both runs measured with the same parameters.
fn controls(runs: [&[Cell]; 2], products: &[&str]) -> Vec<String> {
    let change = |system: &str, metric: Metric| {
        let median = |cells: &[Cell], cell: &str| {
            let own = cells.iter().filter(|row| row.cell == cell && row.system == system);
            Some(Spread::of(own.filter_map(|row| metric.of(row)))?.median)
        };
        let names: BTreeSet<&str> = runs[0]
            .iter()
            .filter(|row| row.system == system && metrics(row).contains(&metric))
            .filter(|row| check(side(row), runs).is_ok())
            .map(|row| &row.cell[..])
            .collect();
        let changes =
            names.into_iter().filter_map(|cell| Some(median(runs[1], cell)? / median(runs[0], cell)?));
        Some(format!("{} {}", metric.name(), percent(Spread::of(changes)?.median.ln())))
    };
    let of_system = |system: &str| {
        let figures: Vec<String> = METRICS.into_iter().filter_map(|metric| change(system, metric)).collect();
        (!figures.is_empty()).then(|| format!("{system}: {}", figures.join(", ")))
    };
    [FLOOR].iter().chain(products).copied().filter_map(of_system).collect()
}

impl Comparison {
    /// Number of figures with this result.
    pub fn count(&self, change: Change) -> usize {
        self.figures.iter().filter(|figure| figure.change == change).count()
    }

    /// The result in one sentence.
    pub fn answer(&self) -> String {
        let (worse, better) = (self.count(Change::Worse), self.count(Change::Better));
        match (worse, better, self.figures.len()) {
            (_, _, 0) => format!(
                "Cannot tell: the runs have no comparable cells. Run the same plan twice, with {FLOOR} or a cell {DEFAULT}; \
                 for capacities, with more systems or rounds."
            ),
            (0, 0, all) => {
                format!("No change: none of {all} figures differs by more than chance and noise explain.")
            }
            (_, _, all) => format!("Changed: of {all} figures, worse {worse}, better {better}."),
        }
    }

    /// All figures as a table.
    pub fn layout(&self) -> Layout {
        let row = |figure: &Figure| {
            vec![
                word(figure.change.name()),
                word(&figure.system),
                word(&figure.cell),
                word(figure.metric.name()),
                word(&figure.base),
                number(percent(figure.shift.value)),
                number(figure.shift.interval_in_percent()),
                number(format!("{:.3}", figure.p)),
            ]
        };
        Layout {
            headings: ["result", "system", "cell", "figure", "relative to", "change", "interval", "p"]
                .map(String::from)
                .into(),
            rows: self.figures.iter().map(row).collect(),
            caption: "change of the ratio within a round, with its interval of 95 %; p: probability of such a change in any figure of \
                      equal runs"
                .to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Reason,
        testing::{cell_of, searched, write_run},
    };

    /// A run of this many rounds in which raft has this share of the floor's throughput.
    fn run(results: &std::path::Path, rounds: u32, share: f64, speed: f64) -> Run {
        let round = |round: u32| {
            let noise = 1.0 + f64::from(round % 3) / 50.0;
            [cell_of(FLOOR, round, 1_000.0 * speed * noise), cell_of("raft", round, 1_000.0 * speed * share)]
        };
        let cells: Vec<Cell> = (1..=rounds).flat_map(round).collect();
        Run::read(&write_run(results, "floor", &cells)).unwrap()
    }

    #[test]
    fn a_slower_host_machine_is_no_change_and_a_slower_system_is() {
        let results = tempfile::tempdir().unwrap();
        let run = |share, speed| run(results.path(), 5, share, speed);
        let slower_machine = compare(&run(0.5, 1.0), &run(0.5, 0.8)).unwrap();
        assert!(slower_machine.answer().starts_with("No change"), "{}", slower_machine.answer());
        assert!(slower_machine.controls[0].contains("throughput -20 %"), "{:?}", slower_machine.controls);
        let slower_system = compare(&run(0.5, 1.0), &run(0.3, 1.0)).unwrap();
        assert_eq!((slower_system.count(Change::Worse), slower_system.count(Change::Better)), (1, 0));
        assert_eq!(slower_system.layout().rows[0][5].value, "-40 %");
        assert_eq!(compare(&run(0.3, 1.0), &run(0.5, 1.0)).unwrap().count(Change::Better), 1);
    }

    #[test]
    fn runs_that_cannot_be_compared_are_refused() {
        let results = tempfile::tempdir().unwrap();
        let short = run(results.path(), 3, 0.5, 1.0);
        assert!(compare(&short, &short).unwrap_err().starts_with("cannot tell: a run has 3 rounds"));
        let mut other = run(results.path(), 5, 0.5, 1.0);
        other.manifest.plan = "quorum".into();
        assert!(compare(&short, &other).unwrap_err().contains("different plans, floor and quorum"));
    }

    #[test]
    fn cells_with_other_parameters_are_left_out() {
        let results = tempfile::tempdir().unwrap();
        let run = run(results.path(), 5, 0.5, 1.0);
        let mut other = run.clone();
        other.cells.iter_mut().for_each(|cell| cell.value_bytes = 1);
        let comparison = compare(&run, &other).unwrap();
        assert_eq!(comparison.left_out, ["raft in saturated: value_bytes changed from 256 to 1"]);
        assert!(comparison.answer().starts_with("Cannot tell"));
        assert!(comparison.answer().contains("Run the same plan twice"));
    }

    #[test]
    fn controls_have_the_same_parameters_in_both_runs() {
        let results = tempfile::tempdir().unwrap();
        let mut before = run(results.path(), 5, 0.5, 1.0);
        let other = Cell { cell: "other".into(), ..cell_of(FLOOR, 1, 1_000.0) };
        before.cells.push(other.clone());
        let mut after = before.clone();
        *after.cells.last_mut().unwrap() =
            Cell { load: "closed:1".into(), throughput_per_s: Some(1.0), ..other };
        let comparison = compare(&before, &after).unwrap();
        assert_eq!(comparison.controls, ["unreplicated: throughput +0 %, CPU/op +0 %"]);
    }

    #[test]
    fn a_change_must_exceed_that_of_the_same_etcd() {
        let results = tempfile::tempdir().unwrap();
        let run = |share, etcd_per_s| {
            let mut run = run(results.path(), 5, share, 1.0);
            run.cells.extend((1..=5).map(|round| cell_of("etcd", round, etcd_per_s)));
            run
        };
        let before = run(0.5, 100.0);
        assert_eq!(before.manifest.etcd_version.as_deref(), Some("3.5.30"));
        let noisy = compare(&before, &run(0.4, 70.0)).unwrap();
        assert_eq!((noisy.figures[0].change, noisy.figures.len()), (Change::None, 2));
        let reason = "the same etcd changed by -30 % relative to unreplicated in saturated";
        assert_eq!(noisy.noise[0], format!("throughput -30 % to +43 %: {reason}"));
        assert_eq!(compare(&before, &run(0.3, 70.0)).unwrap().count(Change::Worse), 1);
        let mut newer = run(0.4, 70.0);
        newer.manifest.etcd_version = Some("3.6.0".into());
        let newer = compare(&before, &newer).unwrap();
        assert_eq!(newer.count(Change::Worse), 1);
        assert!(newer.noise[0].starts_with("throughput -10 % to +11 %: "), "{}", newer.noise[0]);
    }

    #[test]
    fn capacities_are_compared_with_a_system_whose_capacity_is_known() {
        let results = tempfile::tempdir().unwrap();
        // Unless the capacity of the floor is known, the load generator is the bottleneck there.
        let run = |pbft_per_s: f64, is_floor_known: bool| {
            let search = |(system, round, per_s): (&str, u32, f64)| {
                let mut cells = [searched(per_s, 1), searched(2.0 * per_s, 90)];
                cells.iter_mut().for_each(|cell| (cell.system, cell.round) = (system.into(), round));
                if system == FLOOR && !is_floor_known {
                    cells[1].reasons.push(Reason::GeneratorBound);
                }
                cells
            };
            let systems =
                |round| [(FLOOR, round, 9_000.0), ("raft", round, 5_000.0), ("pbft", round, pbft_per_s)];
            let cells = (1..=4).flat_map(systems).flat_map(search).collect();
            Run { cells, ..run(results.path(), 1, 0.5, 1.0) }
        };
        let result = |before, after| {
            let comparison = compare(&before, &after).unwrap();
            let figures = comparison.figures.iter().map(|figure| {
                assert_eq!(figure.metric, Metric::Capacity);
                format!("{} ÷ {}: {}", figure.system, figure.base, figure.change.name())
            });
            (figures.collect::<Vec<_>>().join(", "), comparison.left_out.join(", "))
        };
        let known = result(run(1_000.0, true), run(500.0, true));
        assert_eq!(
            known,
            ("pbft ÷ unreplicated: WORSE, raft ÷ unreplicated: no change".into(), String::new())
        );
        let (figures, left_out) = result(run(1_000.0, true), run(500.0, false));
        assert_eq!(figures, "pbft ÷ raft: WORSE");
        assert!(
            left_out
                .starts_with("unreplicated in capacity: its capacity and that of raft are known in fewer")
        );
        let one_step = result(run(1_000.0, false), run(1_120.0, false));
        assert_eq!(one_step.0, "pbft ÷ raft: no change");
    }

    #[test]
    fn without_a_floor_the_effects_of_settings_are_compared() {
        let results = tempfile::tempdir().unwrap();
        let run = |share: f64, speed: f64| {
            let round = |round: u32| {
                let cell = |name: &str, share: f64| Cell {
                    cell: name.into(),
                    read_fraction: f64::from(u8::from(name == "reads")),
                    ..cell_of("raft", round, share * speed)
                };
                [cell(DEFAULT, 1_000.0), cell("no-batching", 1_000.0 * share), cell("reads", 1_000.0)]
            };
            Run { cells: (1..=5).flat_map(round).collect(), ..run(results.path(), 1, 0.5, 1.0) }
        };
        assert!(compare(&run(0.5, 1.0), &run(0.5, 0.3)).unwrap().answer().starts_with("No change"));
        let comparison = compare(&run(0.5, 1.0), &run(0.3, 1.0)).unwrap();
        let changed = &comparison.figures[0];
        assert_eq!(
            (&changed.cell[..], &changed.base[..], changed.change),
            ("no-batching", DEFAULT, Change::Worse)
        );
        assert_eq!(
            comparison.left_out,
            ["raft in reads: default lacks this system, or has another load or share of reads"]
        );
    }
}

//! The courses of a plan's figures over the commits that stored its runs: in words, as JSON and as a page.

mod overview;

use std::path::Path;

use qlab_input::text::Escaped;
use serde_json::{Value, json};

use crate::analysis::{
    differences::{Setup, differences},
    quantity::Quantity,
    ratios::{FLOOR, floor_of},
    trend::{Courses, Key, Move, Point},
};
use crate::format::conditions::Conditions;
use crate::format::network::{Hardware, Network};
use crate::format::{origin::Origin, run_dir::at};
use crate::pages::page::{self, PageError};
use crate::tables::{
    builder::Table,
    comparison::change,
    layout::{Layout, number, word},
    notes::paragraph,
    table::render,
};
use crate::{
    Run,
    charts::{
        COLOURS,
        axis::Axis,
        plot::{Chart, Figure, Mark, Series},
        sheet::{Look, Sheet},
    },
};

/// The characters of a line in a terminal, from low to high.
const LEVELS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Most runs in such a line, and most changes beside it: the latest ones.
const SHOWN_RUNS_MAX: usize = 20;
const SHOWN_CHANGES_MAX: usize = 3;
/// Characters of a commit's name that are shown.
const COMMIT_DIGITS: usize = 8;

/// A run, and the commit that added it.
#[derive(Debug)]
pub struct Stored {
    /// The full name of the commit.
    pub commit: String,
    /// Whether a shallow clone begins with that commit, so that an earlier one may have added the run.
    pub is_cut_off: bool,
    /// The commit of this repository whose code it has measured; `None` if that is unknown, as for a program or a product.
    pub measured: Option<String>,
    /// The run.
    pub run: Run,
    /// What its probes have found.
    pub conditions: Conditions,
    /// That of its cluster.
    pub network: Option<Network>,
}

/// The commit of `qlab` that a run has measured. It says nothing about a program, nor about a run of only products.
pub fn commit_under_test(run: &Run) -> Option<&str> {
    let manifest = &run.manifest;
    let systems = || run.cells.iter().map(|cell| &cell.system[..]);
    let is_of_qlab = systems().all(|system| floor_of(system) == FLOOR)
        && systems().any(|system| system != FLOOR && !manifest.is_product(system));
    (is_of_qlab && !manifest.code.git_dirty).then_some(&manifest.code.git_commit)
}

impl Stored {
    /// The same runs, with each repeat moved behind the run that it repeats. A late one would otherwise undo the commits since.
    pub fn in_order_of_code(stored: Vec<Self>) -> Vec<Self> {
        let mut ordered: Vec<Self> = Vec::new();
        for run in stored {
            let last_alike = ordered.iter().rposition(|earlier| run.repeats(earlier));
            ordered.insert(last_alike.map_or(ordered.len(), |place| place + 1), run);
        }
        ordered
    }

    fn repeats(&self, other: &Self) -> bool {
        self.measured.is_some()
            && self.measured == other.measured
            && self.hardware().is_like(&other.hardware())
            && differences([self.setup(), other.setup()]).is_empty()
    }

    /// What it has recorded of its build and its hosts.
    pub const fn setup(&self) -> Setup<'_> {
        Setup { manifest: &self.run.manifest, conditions: &self.conditions }
    }

    /// What it was measured on.
    pub fn hardware(&self) -> Hardware<'_> {
        Hardware { manifest: &self.run.manifest, network: self.network.as_ref() }
    }
}

/// The course of each figure.
#[derive(Debug)]
pub struct Trend<'a> {
    plan: &'a str,
    /// Oldest first.
    stored: &'a [Stored],
    is_shallow: bool,
    /// The kinds of host machines: the places of their runs, and in words.
    machines: Vec<(Vec<usize>, String)>,
    /// The runs that repeat an earlier one.
    repeats: usize,
    courses: Courses,
}

/// The cell, system and figure of a course, and its points.
type Course<'a> = (&'a Key, &'a Vec<Point>);

impl<'a> Trend<'a> {
    /// Of the runs of a plan, oldest first, in a clone that may be shallow.
    pub fn of(plan: &'a str, stored: &'a [Stored], is_shallow: bool) -> Self {
        let runs = Vec::from_iter(stored.iter().map(|it| (&it.run, it.network.as_ref())));
        let mut machines = Vec::<(Vec<usize>, String)>::new();
        for (place, hardware) in stored.iter().map(Stored::hardware).enumerate() {
            match machines.iter_mut().find(|(runs, _)| stored[runs[0]].hardware().is_like(&hardware)) {
                Some((runs, _)) => runs.push(place),
                None => machines.push((
                    vec![place],
                    format!("{}, {}", hardware.in_words(), hardware.manifest.machine_key),
                )),
            }
        }
        let original =
            |place: usize| (0..place).find(|it| stored[place].repeats(&stored[*it])).unwrap_or(place);
        let originals = Vec::from_iter((0..stored.len()).map(original));
        let repeats = originals.iter().enumerate().filter(|(place, original)| place != *original).count();
        Self { plan, stored, is_shallow, machines, repeats, courses: Courses::of(&runs, &originals) }
    }

    /// The result, and what limits it.
    pub fn answer(&self) -> String {
        let gaps = &self.courses.gaps;
        let gap = gaps.last().map(|(run, reason)| {
            format!(
                " Runs that were not compared in full: {}, the last in commit {} ({reason}).",
                gaps.len(),
                self.commit(*run)
            )
        });
        let shallow = " This clone is shallow, so runs may be missing, and ≤ marks a commit that may not be the one that added its run: git fetch --unshallow.";
        format!("{}.{}{}", self.result(), gap.unwrap_or_default(), if self.is_shallow { shallow } else { "" })
    }

    fn result(&self) -> String {
        let steps = self.courses.points.values().flatten().filter(|point| point.step.is_some());
        let last = steps.clone().map(|point| point.run).max();
        let steps = last.map(|last| {
            format!("changes of metrics: {}, the last in commit {}", steps.count(), self.commit(last))
        });
        let mut stored = format!("{} has {} stored runs", self.plan, self.stored.len());
        if self.repeats > 0 {
            stored += &format!(" (repeats of a commit: {})", self.repeats);
        }
        match steps.into_iter().chain(self.drifts()).reduce(|steps, drifts| format!("{steps}; {drifts}")) {
            Some(changes) => format!("{stored}; {changes}"),
            None if self.stored.len() == 1 => format!(
                "{} has one stored run, in commit {}, so nothing was compared",
                self.plan,
                self.commit(0)
            ),
            None if self.repeats + 1 == self.stored.len() => {
                format!("{stored}, all of commit {}", self.commit(0))
            }
            None if self.courses.compared == 0 => format!("{stored}, but nothing was compared"),
            None => format!("{stored}, and no metric is shown to have changed between two of them"),
        }
    }

    /// The number of drifts in words, with the one that matters most.
    fn drifts(&self) -> Option<String> {
        let all = self.courses.points.iter().filter_map(|(key, course)| {
            course.iter().rev().find_map(|point| Some((key, point.run, point.drift?)))
        });
        let ((cell, system, quantity), run, drift) =
            all.clone().min_by_key(|&((_, system, quantity), _, drift)| {
                (system == floor_of(system), quantity.loss(drift.value) < 0.0, quantity.nature(), quantity)
            })?;
        Some(format!(
            "metrics that drifted: {}, such as {} of {system} in {cell} ({}{} from commit {} to {})",
            all.count(),
            quantity.name(),
            change(drift.value),
            if drift.is_relative { " relative to its base" } else { "" },
            self.commit(drift.since),
            self.commit(run)
        ))
    }

    /// The answer and a row for each system, for a terminal of this width or for a pipe. `has_all` gives a table for each cell instead.
    pub fn text(&self, width: Option<u16>, has_all: bool) -> String {
        let answer = paragraph(&self.answer(), width) + "\n";
        if !has_all {
            let key = "The course begins at 0. ÷: divided by the baseline of the same run. \
                       ! marks a change that the host does not explain. --all shows every metric.";
            let tables =
                self.by_system().into_iter().map(|it| render(&it.labelled(&self.origin()), width) + "\n");
            return answer + &String::from_iter(tables) + &paragraph(key, width);
        }
        let courses = self.shown();
        let table = |of_cell: &[Course<'_>]| {
            format!("{}\n{}\n", of_cell[0].0.0, render(&self.layout(of_cell).labelled(&self.origin()), width))
        };
        let key = format!(
            "The course has the medians of the last {SHOWN_RUNS_MAX} runs, from 0, with a gap where parameters changed. Changes are the \
             last {SHOWN_CHANGES_MAX}, each with its commit, or a drift with its first and last commit. ! marks a change \
             that the host does not explain, and ÷ that of a ratio to a base, usually the baseline."
        );
        answer
            + &String::from_iter(courses.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(table))
            + &paragraph(&key, width)
    }

    /// A row for each figure on each host machine.
    fn layout(&self, courses: &[Course<'_>]) -> Layout {
        let mut rows = Vec::from_iter(courses.iter().flat_map(|((_, system, figure), course)| {
            self.machines.iter().map(move |(runs, name)| (system, name, figure, on_machine(runs, course)))
        }));
        rows.retain(|(.., points)| !points.is_empty());
        Table::of(&rows)
            .titled("system", |(system, ..)| word(*system))
            .titled("figure", |(.., figure, _)| word(figure.name_of_median()))
            .titled("first", |(.., figure, points)| number(figure.form()(points[0].value)))
            .titled("last", |(.., figure, points)| number(figure.form()(points[points.len() - 1].value)))
            .titled("course", |(.., all)| word(line(all, |it| it.value)))
            .titled("changes", |(.., points)| {
                let changes = Vec::from_iter(points.iter().flat_map(|point| self.changes(point)));
                word(changes[changes.len().saturating_sub(SHOWN_CHANGES_MAX)..].join(" "))
            })
            .titled("host", |(_, machine, ..)| word(*machine))
            .only_if(self.machines.len() > 1)
            .layout(String::new())
    }

    /// The step and the drift of a point, each as one word.
    fn changes(&self, point: &Point) -> impl Iterator<Item = String> {
        let word = |it: Move| {
            let size = match it.value {
                f64::INFINITY => "from-0".to_owned(),
                value => format!("{:+.0}%", 100.0 * value.exp_m1()),
            };
            let (ratio, own) = (if it.is_relative { "÷" } else { "" }, if it.is_own { "!" } else { "" });
            format!("{}:{ratio}{size}{own}", self.commit(point.run))
        };
        let drift = point.drift.map(|it| format!("{}..{}", self.commit(it.since), word(it)));
        point.step.map(word).into_iter().chain(drift)
    }

    /// All points, for programs. A change is a share: 1 means twice as much. A change from 0 has only its `result`.
    pub fn json(&self) -> Value {
        let point = |point: &Point, quantity: &Quantity| {
            let Stored { commit, run, is_cut_off, measured, .. } = &self.stored[point.run];
            let result = |it: Move| if quantity.loss(it.value) > 0.0 { "worse" } else { "better" };
            let drift = |it: Move| json!({ "since": self.stored[it.since].commit, "change": it.value.exp_m1(), "is_relative": it.is_relative, "result": result(it) });
            json!({
                "commit": commit,
                "measured_commit": measured,
                "is_cut_off": is_cut_off,
                "run": run.manifest.run,
                "machine_key": run.manifest.machine_key,
                "value": point.value,
                "ratio": point.ratio,
                "change": point.step.map(|it| it.value.exp_m1()),
                "is_relative": point.step.is_some_and(|it| it.is_relative),
                "result": point.step.map(result),
                "drift": point.drift.map(drift),
            })
        };
        let figures = self.ordered().into_iter().map(|((cell, system, quantity), course)| {
            let points = Vec::from_iter(course.iter().map(|it| point(it, quantity)));
            json!({ "cell": cell, "system": system, "figure": quantity.id(), "points": points })
        });
        let gap =
            |(run, reason): &(usize, String)| json!({ "commit": self.stored[*run].commit, "reason": reason });
        json!({
            "plan": self.plan,
            "answer": self.answer(),
            "is_shallow": self.is_shallow,
            "compared": self.courses.compared,
            "not_compared": Vec::from_iter(self.courses.gaps.iter().map(gap)),
            "figures": Vec::from_iter(figures),
        })
    }

    /// Writes a page with the primary metrics, and a folded chart for each cell. It replaces only an earlier one.
    pub fn write_page(&self, path: &Path) -> Result<(), PageError> {
        let title = format!("Trend of {}", self.plan);
        let mut text =
            format!("<h1>{}</h1>\n<p class=\"answer\">{}</p>\n", Escaped(&title), Escaped(&self.answer()));
        text.extend(self.throughputs().map(|it| page::wide(&page::table(&it, &self.origin()))));
        text.extend(self.primary_chart().draw(Sheet::PAGE.of(&self.origin())).map(|svg| page::wide(&svg)));
        for of_cell in self.shown().chunk_by(|(a, _), (b, _)| a.0 == b.0) {
            let figures =
                of_cell.iter().map(|((_, system, quantity), course)| self.figure(system, quantity, course));
            let key = "large and hollow: a change, or the end of a drift; large and filled: one beyond the baseline's; a gap: other parameters";
            let svg = Chart { figures: figures.collect(), key: key.to_owned() }
                .draw(Sheet::PAGE.of(&self.origin()));
            text += &page::folded(
                &of_cell[0].0.0,
                &(svg.unwrap_or_default() + &page::table(&self.layout(of_cell), &self.origin())),
            );
        }
        Ok(page::replace(path, &title, &text).map_err(at(path))?)
    }

    fn figure(&self, system: &str, quantity: &Quantity, course: &[Point]) -> Figure {
        let place = |point: &Point| (point.run as f64, point.value);
        let of_machine = |(machine, (runs, name)): (usize, &(Vec<usize>, String))| {
            let points = on_machine(runs, course);
            let lines = points
                .chunk_by(|_, next| next.continues)
                .map(|piece| piece.iter().map(|it| place(it)).collect());
            let mark = |point: &&Point| match point.step.or(point.drift) {
                Some(Move { is_own, .. }) => Mark { at: place(point), radius: 6, is_hollow: !is_own },
                None => Mark { at: place(point), radius: 2, is_hollow: false },
            };
            let series = Series::new(name, Look::of(COLOURS[machine % COLOURS.len()], machine));
            (!points.is_empty()).then(|| Series {
                lines: lines.collect(),
                marks: points.iter().map(mark).collect(),
                ..series
            })
        };
        let y = Axis::from_zero(
            quantity.name_of_median(),
            quantity.form(),
            course.iter().map(|point| point.value),
        );
        Figure::new(
            system,
            self.commits(),
            y,
            self.machines.iter().enumerate().filter_map(of_machine).collect(),
        )
    }

    fn commits(&self) -> Axis {
        let labels = (0..self.stored.len()).map(|run| (run as f64, self.commit(run))).collect();
        Axis::linear("commit", |_| String::new(), -0.5..self.stored.len() as f64 - 0.5).labelled(labels)
    }

    /// Predictions have a plan name for each cluster, so all runs have the origin of the newest.
    fn origin(&self) -> Origin {
        self.stored.last().map(|stored| Origin::of(&stored.run.cells)).unwrap_or_default()
    }

    fn ordered(&self) -> Vec<Course<'_>> {
        let mut courses = Vec::from_iter(&self.courses.points);
        courses.sort_by_cached_key(|((cell, ..), _)| self.courses.orders.get(cell));
        courses
    }

    /// The courses of times and rates, and all others that have changed.
    fn shown(&self) -> Vec<Course<'_>> {
        let mut courses = self.ordered();
        courses.retain(|((.., quantity), course)| {
            course.iter().any(|it| {
                (quantity.is_tested() || quantity.is_of_overload()) && it.value > 0.0
                    || it.step.or(it.drift).is_some()
            })
        });
        courses
    }

    /// The commit that a run has measured, or else the one that has stored it.
    fn commit(&self, run: usize) -> String {
        let Stored { commit, is_cut_off, measured, .. } = &self.stored[run];
        let (mark, commit) =
            (if *is_cut_off && measured.is_none() { "≤" } else { "" }, measured.as_ref().unwrap_or(commit));
        format!("{mark}{}", commit.get(..COMMIT_DIGITS).unwrap_or(commit))
    }
}

/// A character for each of the latest points, as high as its share of the highest.
fn line(points: &[&Point], value: impl Fn(&Point) -> f64) -> String {
    let points = &points[points.len().saturating_sub(SHOWN_RUNS_MAX)..];
    let highest = points.iter().map(|point| value(point)).fold(0.0, f64::max);
    let level =
        |point: &&Point| LEVELS[(value(point) / highest * (LEVELS.len() - 1) as f64).round() as usize];
    let pieces =
        points.chunk_by(|_, next| next.continues).map(|piece| String::from_iter(piece.iter().map(level)));
    Vec::from_iter(pieces).join(" ")
}

fn on_machine<'a>(runs: &[usize], course: &'a [Point]) -> Vec<&'a Point> {
    course.iter().filter(|point| runs.contains(&point.run)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::testing::{cell_of, manifest};

    /// Runs of four rounds, each with its host machine, and the throughputs of the floor and of raft.
    fn stored(runs: &[(&str, f64, f64)]) -> Vec<Stored> {
        let stored = runs.iter().copied().zip(1..).map(|((machine, floor_per_s, raft_per_s), number)| {
            let cells = (1..=4)
                .flat_map(|round| [cell_of(FLOOR, round, floor_per_s), cell_of("raft", round, raft_per_s)]);
            let manifest = crate::Manifest { machine_key: machine.into(), ..manifest("floor") };
            Stored {
                commit: format!("c{number}"),
                is_cut_off: false,
                measured: None,
                conditions: Conditions::default(),
                network: None,
                run: Run { dir: "run".into(), manifest, cells: cells.collect() },
            }
        });
        stored.collect()
    }

    fn answer(stored: &[Stored]) -> String {
        Trend::of("floor", stored, false).answer()
    }

    #[test]
    fn each_host_machine_has_a_line_and_a_change_is_marked_at_its_commit() {
        let runs = [
            ("a", 100.0, 50.0),
            ("b", 10.0, 5.0),
            ("a", 100.0, 50.0),
            ("a", 200.0, 100.0),
            ("a", 200.0, 50.0),
        ];
        let stored = stored(&runs);
        let trend = Trend::of("floor", &stored, false);
        let shown = |row| trend.layout(&trend.shown()).row(row)[..6].join(" | ");
        assert_eq!(shown(0), "raft | throughput | 50 | 50 | ▅▅█▅ | c4:+100% c5:÷-50%!");
        assert_eq!(shown(1), "raft | throughput | 5 | 5 | █ | ");
        assert_eq!(trend.answer(), "floor has 5 stored runs; changes of metrics: 3, the last in commit c5.");
        let page = tempfile::NamedTempFile::new().unwrap();
        trend.write_page(page.path()).unwrap();
        let page = std::fs::read_to_string(page.path()).unwrap();
        let (top, folded) = page.split_once("<details>").unwrap();
        assert_eq!([top, folded].map(|it| it.matches(" r=\"6\"").count()), [1, 3]);
        assert!(top.contains("throughput ÷ baseline") && top.contains("<td class=\"number\">0.25×"), "{top}");
        let table = trend.throughputs().unwrap();
        assert_eq!(table.row(1), ["raft", "50", "50", "0.50×", "0.25×", "███▅", "c5:÷-50%!"]);
    }

    #[test]
    fn small_steps_add_up_to_a_drift_also_after_a_gain_that_hides_them() {
        let creep = [100.0, 93.0, 87.0, 81.0, 75.0, 70.0].map(|per_s| ("a", 200.0, per_s));
        let json = Trend::of("floor", &stored(&creep), false).json();
        let words = "metrics that drifted: 1, such as throughput of raft in saturated (-30 % relative to its base from commit";
        assert_eq!(json["answer"], format!("floor has 6 stored runs; {words} c1 to c6)."));
        let drift = &json["figures"][0]["points"][5]["drift"];
        assert!(drift["since"] == "c1" && (drift["change"].as_f64().unwrap() + 0.3).abs() < 1e-9, "{drift}");
        let after_gain = answer(&stored(&[&creep[5..], &creep].concat()));
        assert!(after_gain.ends_with(&format!("{words} c2 to c7).")), "{after_gain}");
        assert!(answer(&stored(&[creep[0], creep[1], creep[0]])).ends_with("changed between two of them."));
    }

    #[test]
    fn runs_of_one_commit_are_repeats_and_a_change_must_hold_against_all_of_them() {
        let of_commits = |raft_per_s: [f64; 3], commits: [&str; 3]| {
            let mut runs = stored(&raft_per_s.map(|per_s| ("a", 200.0, per_s)));
            runs.iter_mut().zip(commits).for_each(|(run, commit)| run.measured = Some(commit.to_owned()));
            answer(&Stored::in_order_of_code(runs))
        };
        let late_repeat = of_commits([50.0, 100.0, 50.0], ["m1", "m2", "m1"]);
        assert!(late_repeat.ends_with("metrics: 1, the last in commit m2."), "{late_repeat}");
        assert!(
            of_commits([100.0, 50.0, 100.0], ["m1"; 3])
                .ends_with("(repeats of a commit: 2), all of commit m1.")
        );
        assert!(
            of_commits([50.0, 100.0, 50.0], ["m1", "m1", "m2"]).ends_with("changed between two of them.")
        );
        assert!(
            of_commits([100.0, 50.0, 51.0], ["m1", "m2", "m2"])
                .ends_with("metrics: 1, the last in commit m2.")
        );
    }

    #[test]
    fn a_short_repeat_hides_no_change() {
        let mut runs = stored(&[100.0, 50.0, 50.0].map(|per_s| ("a", 200.0, per_s)));
        for (run, commit) in runs.iter_mut().zip(["m1", "m2", "m2"]) {
            run.measured = Some(commit.to_owned());
        }
        runs[2].run.cells.retain(|cell| cell.round == 1);
        assert!(answer(&runs).contains("metrics: 1, the last in commit m2"), "{}", answer(&runs));
    }

    #[test]
    fn clusters_of_the_same_host_machines_with_other_round_trips_are_two_kinds() {
        let mut stored = stored(&[("a", 1e5, 5e4); 3]);
        for (stored, round_trip_us) in stored.iter_mut().zip([70_000, 160_000, 71_000]) {
            stored.network = Some(crate::format::network::tests::cluster([2, 2], round_trip_us, 1500).1);
        }
        let kinds = Trend::of("floor", &stored, false).machines;
        assert_eq!(Vec::from_iter(kinds.iter().map(|(runs, _)| &runs[..])), [&[0, 2][..], &[1]]);
    }

    #[test]
    fn a_floor_shows_a_change_between_kinds_of_host_machines_once() {
        let slower_node = stored(&[("a", 100.0, 50.0), ("b", 50.0, 5.0), ("a", 100.0, 10.0)]);
        assert_eq!(
            answer(&slower_node),
            "floor has 3 stored runs; changes of metrics: 1, the last in commit c2."
        );
        let slower_host = stored(&[("a", 100.0, 50.0), ("b", 50.0, 25.0)]);
        assert!(answer(&slower_host).ends_with("changed between two of them."));
    }

    #[test]
    fn runs_that_cannot_be_tested_are_not_called_unchanged() {
        let check = |edit: fn(&mut Vec<Cell>), reason: &str| {
            let mut runs = stored(&[("a", 100.0, 50.0), ("b", 100.0, 5.0)]);
            edit(&mut runs[1].run.cells);
            let answer = answer(&runs);
            assert!(answer.contains("nothing was compared") && answer.contains(reason), "{answer}");
        };
        check(|cells| cells.retain(|it| it.system != FLOOR), "another kind of host, and no baseline");
        check(|cells| cells.retain(|it| it.system == FLOOR), "only the first run has it");
        check(|cells| cells.retain(|it| it.round < 4), "needs 4 rounds");
        check(|cells| cells.iter_mut().for_each(|it| it.keys = 1), "keys changed");
        check(|cells| cells[1].verdict = crate::Verdict::Violated, "VIOLATED in 1 of 4 rounds");
        check(Vec::clear, "no common cell");
        assert!(answer(&stored(&[("a", 2.0, 1.0)])).ends_with("nothing was compared."));
    }

    #[test]
    fn a_loss_that_is_neither_proven_nor_ruled_out_is_named() {
        let mut runs = stored(&[("a", 100.0, 50.0); 2]);
        for cell in runs[1].run.cells.iter_mut().filter(|it| it.system != FLOOR) {
            cell.throughput_per_s = Some(if cell.round == 1 { 60.0 } else { 5.0 * f64::from(cell.round) });
        }
        assert!(answer(&runs).contains("throughput of raft in saturated may be worse"), "{}", answer(&runs));
    }

    #[test]
    fn failures_get_a_course_when_they_begin() {
        let mut runs = stored(&[("a", 100.0, 50.0); 3]);
        runs[2].run.cells.iter_mut().filter(|it| it.system != FLOOR).for_each(|it| it.errors = 500);
        let text = Trend::of("floor", &runs, false).text(None, true);
        let lines = Vec::from_iter(text.lines().filter(|line| line.contains("failed share")));
        assert!(
            matches!(lines[..], [line] if line.contains("▁▁█") && line.trim_end().ends_with(" c3:from-0!")),
            "{text}"
        );
    }
}

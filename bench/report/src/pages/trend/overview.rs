//! What a trend shows first: the throughput of each system, its latest other change, and a chart of the primary metrics.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Course, Trend, line, on_machine};
use crate::analysis::{
    quantity::{Nature, Quantity},
    ratios::floor_of,
    trend::Point,
};
use crate::charts::{
    axis::Axis,
    colours,
    plot::{Chart, Figure, Mark, Series},
    sheet::Look,
};
use crate::format::numbers::{count, ratio};
use crate::tables::{
    builder::Table,
    layout::{Entry, Layout, number, word},
};

impl Trend<'_> {
    pub(super) fn by_system(&self) -> Vec<Layout> {
        let throughputs = self.throughputs();
        let others = self.latest_changes(throughputs.is_some());
        throughputs.into_iter().chain(others).collect()
    }

    /// The courses of a figure in the cell in which the latest runs have it for most systems.
    fn main_cell(&self, quantity: &Quantity) -> Vec<Course<'_>> {
        let mut by_cell = BTreeMap::<_, Vec<Course<'_>>>::new();
        for course @ ((cell, _, own), _) in self.ordered() {
            if own == quantity {
                by_cell.entry(cell).or_default().push(course);
            }
        }
        let last =
            |(_, points): &Course<'_>| (points[points.len() - 1].run, points[points.len() - 1].value as u64);
        let mut courses = by_cell
            .into_values()
            .max_by_key(|courses| {
                (courses.iter().map(|it| last(it).0).max(), courses.len(), courses.iter().map(last).max())
            })
            .unwrap_or_default();
        courses.sort_by_key(|it @ ((_, system, _), _)| (system != floor_of(system), Reverse(last(it))));
        courses
    }

    /// The points of a course on its newest kind of host.
    fn alike<'p>(&self, course: &'p [Point]) -> Vec<&'p Point> {
        let last = course[course.len() - 1].run;
        let runs = self.machines.iter().map(|(runs, _)| &runs[..]).find(|runs| runs.contains(&last));
        on_machine(runs.unwrap_or_default(), course)
    }

    fn last_change(&self, course: &[Point]) -> Entry {
        word(course.iter().flat_map(|point| self.changes(point)).last().unwrap_or_default())
    }

    pub(super) fn throughputs(&self) -> Option<Layout> {
        let courses = self.main_cell(Quantity::THROUGHPUT);
        let ((cell, ..), _) = courses.first()?;
        let rows = Vec::from_iter(
            courses.iter().map(|((_, system, _), course)| (system, self.alike(course), course)),
        );
        let of_ratio = |point: &Point| number(point.ratio.map(ratio).unwrap_or_default());
        let table = Table::of(&rows)
            .titled("system", |(system, ..)| word(*system))
            .titled("ops/s\nfirst", |(_, points, _)| number(count(points[0].value)))
            .titled("ops/s\nlast", |(_, points, _)| number(count(points[points.len() - 1].value)))
            .titled("÷\nfirst", |(_, points, _)| of_ratio(points[0]))
            .if_known()
            .titled("÷\nlast", |(_, points, _)| of_ratio(points[points.len() - 1]))
            .if_known()
            .titled("course", |(_, points, _)| {
                let has_ratios = points.iter().all(|it| it.ratio.is_some());
                word(line(points, |it| it.ratio.filter(|_| has_ratios).unwrap_or(it.value)))
            })
            .titled("last change", |(.., course)| self.last_change(course));
        Some(table.layout(format!("Throughput in {cell}, on the newest kind of host. A course is that of the ratio, if each run has one.")))
    }

    /// For each system, the figure with its latest change of its own, or else its main one. Beside a table of the throughputs, it has only
    /// changes that this table lacks.
    fn latest_changes(&self, has_throughputs: bool) -> Option<Layout> {
        let latest = |course: &[Point]| {
            course.iter().filter_map(|it| Some((it.step.or(it.drift)?.is_own, it.run))).max()
        };
        let (mut courses, throughputs) = (self.shown(), self.main_cell(Quantity::THROUGHPUT));
        courses.retain(|(key, course)| {
            !has_throughputs || latest(course).is_some() && throughputs.iter().all(|it| it.0 != *key)
        });
        courses.sort_by_cached_key(|((.., quantity), course)| {
            (
                Reverse(latest(course)),
                Reverse(course[course.len() - 1].run),
                quantity.nature() != Nature::Speed,
                quantity.clone(),
            )
        });
        let mut systems = BTreeSet::new();
        courses.retain(|((_, system, _), _)| systems.insert(system));
        let table = Table::of(&courses)
            .titled("system", |((_, system, _), _)| word(system))
            .titled("figure", |((.., figure), _)| word(figure.name_of_median()))
            .titled("cell", |((cell, ..), _)| word(cell))
            .titled("last", |((.., figure), course)| number(figure.form()(course[course.len() - 1].value)))
            .titled("course", |(_, course)| word(line(&self.alike(course), |it| it.value)))
            .titled("last change", |(_, course)| self.last_change(course));
        (!courses.is_empty()).then(|| table.layout(String::new()))
    }

    /// A figure for each primary metric of speed, with a line for each system.
    pub(super) fn primary_chart(&self) -> Chart {
        let metrics = [Quantity::THROUGHPUT, Quantity::CAPACITY, Quantity::P50, Quantity::P99];
        let systems =
            Vec::from_iter(BTreeSet::from_iter(self.courses.points.keys().map(|(_, system, _)| &system[..])));
        let figures = metrics.into_iter().filter_map(|quantity| self.primary_figure(quantity, &systems));
        Chart {
            figures: figures.collect(),
            key: "large: a change that the host does not explain; a gap: other parameters".to_owned(),
        }
    }

    fn primary_figure(&self, quantity: &Quantity, systems: &[&str]) -> Option<Figure> {
        let courses = self.main_cell(quantity);
        let ((cell, ..), _) = courses.first()?;
        let has_ratios = courses.iter().flat_map(|(_, course)| *course).any(|it| it.ratio.is_some());
        let place = |it: &Point| Some((it.run as f64, if has_ratios { it.ratio? } else { it.value }));
        let (mut series, colours) = (Vec::new(), colours(systems.iter().copied()));
        for ((_, system, _), course) in &courses {
            let number = systems.iter().position(|it| it == system)?;
            let mark = |it: &Point| {
                let radius = if it.step.or(it.drift).is_some_and(|it| it.is_own) { 6 } else { 2 };
                Some(Mark { at: place(it)?, radius, is_hollow: false })
            };
            let marks = Vec::from_iter(course.iter().filter_map(mark));
            let lines = course
                .chunk_by(|_, next| next.continues)
                .map(|piece| piece.iter().filter_map(place).collect());
            if !marks.is_empty() {
                series.push(Series {
                    lines: lines.collect(),
                    marks,
                    ..Series::new(system, Look::of(colours[number], number))
                });
            }
        }
        let values = Vec::from_iter(series.iter().flat_map(|it| &it.marks).map(|it| it.at.1));
        let y = match has_ratios {
            true => Axis::logarithmic(format!("{} ÷ baseline", quantity.name()), ratio, values.into_iter()),
            false => Axis::logarithmic(quantity.name(), quantity.form(), values.into_iter()),
        };
        Some(Figure::new(cell, self.commits(), y, series))
    }
}

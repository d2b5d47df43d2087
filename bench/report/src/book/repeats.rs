//! How far the runs in `results/repeats` are from the published run that they repeat.

use super::caption;
use super::ranking::{self, Ranked};
use crate::Run;
use crate::View;
use crate::format::{
    metrics::{P50, P99, SYSTEM, THROUGHPUT},
    numbers::ABSENT,
};
use crate::tables::{
    builder::Table,
    layout::{Entry, Layout, number},
    markdown,
};

/// A folder of results within the folder of results. No other block uses its runs.
pub(super) const REPEATS: &str = "repeats";

type Figure = fn(&Ranked<'_>) -> Option<f64>;

/// A published run and the others, with what each has found.
pub(super) struct Repeats<'a> {
    published: &'a Run,
    base: &'a str,
    systems: Vec<Ranked<'a>>,
    /// Those of the same plan come first.
    others: Vec<(&'a Run, Vec<Ranked<'a>>)>,
}

impl<'a> Repeats<'a> {
    pub(super) fn of(published: &'a Run, others: &'a [Run], base: &'a str) -> Result<Self, String> {
        let plan = &published.manifest.plan;
        if others.iter().all(|run| run.manifest.plan != *plan) {
            return Err(format!("no run of the plan {plan:?} is in results/{REPEATS}"));
        }
        let others = others.iter().map(|run| Ok((run, ranking::systems(&View::of(&run.cells), base)?)));
        let mut others = others.collect::<Result<Vec<_>, String>>()?;
        others.sort_by_key(|(run, _)| run.manifest.plan != *plan);
        Ok(Self { published, base, systems: ranking::systems(&View::of(&published.cells), base)?, others })
    }

    /// A column for each run, also of another plan. `link` leads to their folder.
    pub(super) fn ratios(&self, link: &str) -> String {
        let (base, published) = (self.base, &self.published.manifest);
        let rows = Vec::from_iter(self.systems.iter().filter(|it| it.saturated.first.system != base));
        let mut table = Table::of(&rows).column(SYSTEM, |it| it.name()).titled("published", |it| it.ratio());
        for (Run { manifest, .. }, systems) in &self.others {
            let hours = manifest.started.duration_since(published.started).as_secs_f64() / 3600.0;
            let heading = if manifest.plan == published.plan {
                format!("{hours:.0} h later")
            } else {
                format!("plan `{}`", manifest.plan)
            };
            table = table.titled(&heading, |it| same(it, systems).map_or(number(ABSENT), Ranked::ratio));
        }
        let view = View::with(self.others.iter().flat_map(|(run, _)| &run.cells).collect());
        let caption = format!("Each number is the ratio to the throughput of `{base}`, with its 95% CI.");
        let table = markdown::wide_table(table.layout(caption));
        format!("{table}In [the other runs]({link}), {}.\n", caption::verdicts(&view))
    }

    /// The figures of the runs of the same plan, relative to the published ones.
    pub(super) fn changes(&self) -> Layout {
        let figures: [(&str, Figure); 4] = [
            ("throughput", |it| it.saturated.value(THROUGHPUT)),
            ("capacity", |it| it.capacity.as_ref()?.per_s()),
            ("p50", |it| it.at_rate.as_ref()?.own_value(P50)),
            ("p99", |it| it.at_rate.as_ref()?.own_value(P99)),
        ];
        let table = Table::of(&self.systems).column(SYSTEM, Ranked::name);
        let table = figures
            .into_iter()
            .fold(table, |table, (name, of)| table.titled(name, |it| self.change(it, of)).if_known());
        table.layout(
            "Each entry lists the changes from the published number, one for each repeat of this plan."
                .to_owned(),
        )
    }

    fn change(&self, published: &Ranked<'_>, figure: Figure) -> Entry {
        let Some(first) = figure(published) else { return number(ABSENT) };
        let repeats = self.others.iter().filter(|(run, _)| run.manifest.plan == self.published.manifest.plan);
        let change = |systems| match same(published, systems).and_then(figure) {
            Some(later) => format!("{:+} %", (100.0 * (later / first - 1.0)).round() as i64),
            None => ABSENT.to_owned(),
        };
        number(Vec::from_iter(repeats.map(|(_, systems)| change(systems))).join(", "))
    }
}

/// The same system in another run.
fn same<'r, 'a>(system: &Ranked<'_>, among: &'r [Ranked<'a>]) -> Option<&'r Ranked<'a>> {
    among.iter().find(|it| it.saturated.first.system == system.saturated.first.system)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::book::Mode;
    use crate::testing::{Book, assert_has, cell_of, write_run_with_slices};

    #[test]
    fn later_runs_stand_beside_the_published_one_and_do_not_replace_it() {
        let cells = |raft, pbft| [cell_of("raft", 1, raft), cell_of("pbft", 1, pbft)];
        let book = Book::of(&["ranking first raft", "repeats first raft", "changes first raft"]).with(
            "first",
            &cells(1_000.0, 500.0),
            &[],
        );
        let repeats = book.path("results").join(REPEATS);
        write_run_with_slices(&repeats, "brief", &[cell_of("raft", 1, 7.0)], &[]);
        assert!(book.refresh(Mode::Check).unwrap_err().contains("no run of the plan \"first\""));
        write_run_with_slices(&repeats, "first", &cells(1_100.0, 440.0), &[]);
        assert_has(
            &book.text().replace('\u{a0}', " "),
            &[
                "| `raft` | linearizable | 1k | 1 |",
                "| system | published | 0 h later | plan `brief` |",
                "| `pbft` | 0.50× | 0.40× | – |",
                "all 3 measurements passed their consistency check",
                "| `raft` | +10 % |\n| `pbft` | -12 % |",
            ],
        );
    }
}

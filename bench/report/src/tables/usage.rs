//! The table "use": what each replica of a predicted row used, and what limits the row.

use crate::Cell;
use crate::analysis::{
    capacity::{Capacity, capacities},
    objective::Objective,
    rows::{Row, rows},
};
use crate::format::{
    metrics::{
        BOTTLENECK, CELL, DISK_USE, JOURNAL_USE, LINK_USE, LOOP_USE, Metric, SYNC_WAIT, SYSTEM, USED_BY,
        headings,
    },
    numbers::{ABSENT, count, or_absent},
    prediction::{Prediction, ReplicaUse},
};
use crate::spread::Spread;
use crate::tables::layout::{Entry, Layout, number, word};

/// Most replicas that the terminal lists one by one.
const LISTED_MAX: usize = 5;
const COLUMNS: [Metric; 9] =
    [CELL, SYSTEM, USED_BY, LOOP_USE, JOURNAL_USE, DISK_USE, SYNC_WAIT, LINK_USE, BOTTLENECK];
/// The values of the columns from the loop to the link.
const SHARES: [fn(&ReplicaUse) -> f64; 5] =
    [|it| it.main_loop, |it| it.journal, |it| it.disk, |it| it.syncing, |it| it.link];
const CAPTION: &str = "Use in the round with the median throughput, or at the capacity. loop, journal: of one core. disk: of its \
                       bandwidth or its syncs per second. syncing: of the time. link: of the busier direction";

/// A row for each replica; `None` if nothing is predicted.
pub(crate) fn layout(cells: &[Cell]) -> Option<Layout> {
    table(cells, usize::MAX)
}

/// The same for the terminal, where the sentences do not fit beside the shares: a table of each, or none.
pub(crate) fn narrow(cells: &[Cell]) -> Vec<Layout> {
    let Some(mut shares) = table(cells, LISTED_MAX) else { return Vec::new() };
    let names = shares.headings.iter().take_while(|heading| *heading != USED_BY.heading).count();
    let rows = shares
        .rows
        .iter_mut()
        .map(|row| take_last(row, names))
        .filter(|row| !row[0].value.is_empty())
        .collect();
    let sentences = Layout { headings: take_last(&mut shares.headings, names), rows, caption: String::new() };
    vec![shares, sentences]
}

/// Removes the last entry of a row, and returns it after copies of the first `names` entries.
fn take_last<T: Clone>(row: &mut Vec<T>, names: usize) -> Vec<T> {
    let last = row.pop();
    row[..names].iter().cloned().chain(last).collect()
}

fn table(cells: &[Cell], listed_max: usize) -> Option<Layout> {
    cells.first()?.prediction()?;
    let fixed = rows(cells).into_iter().filter(|row| Objective::of(row.first).is_none());
    let mut all = Vec::from_iter(fixed.filter_map(Usage::of_row));
    all.extend(capacities(cells).iter().filter_map(Usage::of_capacity));
    let first = all.first()?;
    let skipped = usize::from(all.iter().all(|it| it.cell == first.cell));
    Some(Layout {
        headings: headings(COLUMNS).split_off(skipped),
        rows: all.iter().flat_map(|it| it.lines(listed_max)).map(|mut row| row.split_off(skipped)).collect(),
        caption: CAPTION.to_owned(),
    })
}

/// What the table shows of one cell and system.
struct Usage {
    cell: String,
    system: String,
    replicas: Vec<ReplicaUse>,
    is_saturated: bool,
    sentence: String,
}

impl Usage {
    fn of(cell: &Cell) -> Option<Self> {
        let Prediction { replicas, bottleneck, .. } = cell.prediction()?;
        let (is_saturated, sentence) =
            bottleneck.map_or((false, ABSENT.to_owned()), |it| (it.is_saturated, it.sentence));
        Some(Self { cell: cell.cell.clone(), system: cell.system.clone(), replicas, is_saturated, sentence })
    }

    /// Of an even number of rounds, the median is the lower one of the two in the middle.
    fn of_row(row: Row<'_>) -> Option<Self> {
        let mut rounds =
            Vec::from_iter(row.cells.iter().filter_map(|cell| Some((cell.throughput_per_s?, *cell))));
        rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
        Self::of(rounds.get(rounds.len().saturating_sub(1) / 2).map_or(row.first, |(_, cell)| cell))
    }

    /// A resource often saturates only at the next rate. Without a rate that passed, the shares are those of the lowest rate.
    fn of_capacity(capacity: &Capacity<'_>) -> Option<Self> {
        let failed = capacity.first_failed().and_then(|cell| {
            let (usage, rate) = (Self::of(cell)?, or_absent(cell.offered_per_s, count));
            Some(Self { sentence: format!("at {rate}, which failed: {}", usage.sentence), ..usage })
        });
        let usage = match (capacity.passed().and_then(Self::of), failed) {
            (Some(passed), Some(failed)) if failed.is_saturated && !passed.is_saturated => {
                Self { replicas: passed.replicas, ..failed }
            }
            (passed, failed) => passed.or(failed)?,
        };
        Some(Self { cell: capacity.cell.clone(), ..usage })
    }

    /// A line for each group of replicas. The first has the names and the sentence.
    fn lines(&self, listed_max: usize) -> Vec<Vec<Entry>> {
        let line = |(place, (name, replicas)): (usize, (String, Vec<ReplicaUse>))| {
            let once = |text: &str| word(if place == 0 { text } else { "" });
            let shares = SHARES.map(|share| number(range(replicas.iter().map(share))));
            let names = [once(&self.cell), once(&self.system), number(name)];
            names.into_iter().chain(shares).chain([once(&self.sentence)]).collect()
        };
        self.groups(listed_max).into_iter().enumerate().map(line).collect()
    }

    /// Each replica with its name; of more than `listed_max`, the leader and all others together.
    fn groups(&self, listed_max: usize) -> Vec<(String, Vec<ReplicaUse>)> {
        let (mut groups, mut others) = (Vec::new(), Vec::new());
        for (id, replica) in self.replicas.iter().enumerate() {
            match replica.leads {
                true => groups.push((format!("leader {id}"), vec![*replica])),
                false if self.replicas.len() <= listed_max => groups.push((id.to_string(), vec![*replica])),
                false => others.push(*replica),
            }
        }
        if groups.is_empty() {
            groups.push(("all".to_owned(), others));
        } else if !others.is_empty() {
            groups.push(("others".to_owned(), others));
        }
        groups
    }
}

/// Shares in whole percent: `40`, or `12–40`.
fn range(shares: impl Iterator<Item = f64>) -> String {
    match Spread::of(shares.map(|share| (100.0 * share).round())) {
        None => ABSENT.to_owned(),
        Some(Spread { min, max, .. }) if min < max => format!("{min}–{max}"),
        Some(Spread { min, .. }) => min.to_string(),
    }
}

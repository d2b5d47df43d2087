//! The table "use": what each replica of a predicted row used, and what limits the row.

use crate::Cell;
use crate::View;
use crate::analysis::{
    capacity::Capacity,
    quantity::{Part, Section, middle_round},
    rows::Row,
};
use crate::format::{
    metrics::{BOTTLENECK, CELL, SYSTEM, USED_BY},
    numbers::{ABSENT, count, or_absent},
    origin::Origin,
};
use crate::spread::Spread;
use crate::tables::{
    builder::Table,
    layout::{Layout, number, word},
};

/// Most replicas that the terminal lists one by one.
const LISTED_MAX: usize = 5;
/// Most rows whose bottleneck a sentence names.
const NAMED_MAX: usize = 2;
const CAPTION: &str = "Use in the round with the median throughput, or at the capacity. loop, journal: of one core. disk: of its \
                       bandwidth or its syncs per second. syncing: of the time. link: of the busier direction";

/// A row for each replica; `None` if nothing is predicted.
pub(crate) fn layout(view: &View<'_>) -> Option<Layout> {
    tables(view, false).pop()
}

/// The same for the terminal, where the sentences do not fit beside the shares: a table of each, or none.
pub(crate) fn narrow(view: &View<'_>) -> Vec<Layout> {
    tables(view, true)
}

/// What limits the predicted rows that are saturated, in a sentence; `None` if no row is.
pub(super) fn bottleneck(view: &View<'_>) -> Option<String> {
    let (lines, capacities) = (view.fixed(), view.capacities());
    let mut all = Usage::all(lines, capacities);
    all.retain(|it| it.is_saturated);
    let named = all.iter().take(NAMED_MAX).map(|it| format!("{} is {}", it.round.system, it.sentence));
    let more = all.len().checked_sub(NAMED_MAX).filter(|more| *more > 0);
    let parts = Vec::from_iter(named.chain(more.map(|more| format!("--all has {more} more"))));
    (!all.is_empty()).then(|| format!("Bottleneck: {}.", parts.join("; ")))
}

fn tables(view: &View<'_>, is_narrow: bool) -> Vec<Layout> {
    if view.origin == Origin::Measured {
        return Vec::new();
    }
    let (lines, capacities) = (view.fixed(), view.capacities());
    let all = Usage::all(lines, capacities);
    let Some(first) = all.first() else { return Vec::new() };
    let has_cells = all.iter().any(|it| it.cell != first.cell);
    let listed_max = if is_narrow { LISTED_MAX } else { usize::MAX };
    // Only the first group of a row has its names and its sentence.
    let groups = Vec::from_iter(all.iter().flat_map(|it| {
        (0..)
            .zip(it.groups(listed_max))
            .map(move |(place, group)| ((place == 0).then_some(it), it.round, group))
    }));
    let shares = Table::of(&groups)
        .column(CELL, |(first, ..)| word(first.map_or("", |it| it.cell)))
        .only_if(has_cells)
        .column(SYSTEM, |(first, ..)| word(first.map_or("", |it| &it.round.system)))
        .column(USED_BY, |(.., (name, _))| number(name))
        .figures(view.columns(Section::Usage), |(_, round, (_, ids)), figure| {
            number(range(ids.iter().filter_map(|id| figure.at(Part::Replica(*id)).of(round))))
        })
        .column(BOTTLENECK, |(first, ..)| word(first.map_or("", |it| &it.sentence)))
        .only_if(!is_narrow);
    let sentences = Table::of(&all)
        .column(CELL, |it| word(it.cell))
        .only_if(has_cells)
        .column(SYSTEM, |it| word(&it.round.system))
        .column(BOTTLENECK, |it| word(&it.sentence));
    [shares.layout(CAPTION.to_owned())]
        .into_iter()
        .chain(is_narrow.then(|| sentences.layout(String::new())))
        .collect()
}

/// What the table shows of one cell and system.
struct Usage<'a> {
    cell: &'a str,
    round: &'a Cell,
    is_saturated: bool,
    sentence: String,
}

impl<'a> Usage<'a> {
    fn all(lines: &'a [Row<'_>], capacities: &'a [Capacity<'_>]) -> Vec<Self> {
        let fixed = lines.iter().filter_map(|it| Self::of(middle_round(&it.cells)?));
        fixed.chain(capacities.iter().filter_map(Self::of_capacity)).collect()
    }

    fn of(cell: &'a Cell) -> Option<Self> {
        let (is_saturated, sentence) = cell
            .prediction
            .as_ref()?
            .bottleneck
            .clone()
            .map_or((false, ABSENT.to_owned()), |it| (it.is_saturated, it.sentence));
        Some(Self { cell: &cell.cell, round: cell, is_saturated, sentence })
    }

    /// A resource often saturates only at the next rate. Without a rate that passed, the shares are those of the lowest rate.
    fn of_capacity(capacity: &'a Capacity<'_>) -> Option<Self> {
        let failed = capacity.first_failed().and_then(|cell| {
            let (usage, rate) = (Self::of(cell)?, or_absent(cell.offered_per_s, count));
            Some(Self { sentence: format!("at {rate}, which failed: {}", usage.sentence), ..usage })
        });
        let usage = match (capacity.passed().and_then(Self::of), failed) {
            (Some(passed), Some(failed)) if failed.is_saturated && !passed.is_saturated => {
                Self { round: passed.round, ..failed }
            }
            (passed, failed) => passed.or(failed)?,
        };
        Some(Self { cell: &capacity.cell, ..usage })
    }

    /// Each replica with its name; of more than `listed_max`, the leader and all others together.
    fn groups(&self, listed_max: usize) -> Vec<(String, Vec<usize>)> {
        let (mut groups, mut others) = (Vec::new(), Vec::new());
        let replicas = self.round.prediction.as_ref().map_or(&[][..], |it| &it.replicas);
        for (id, replica) in replicas.iter().enumerate() {
            match replica.leads {
                true => groups.push((format!("leader {id}"), vec![id])),
                false if replicas.len() <= listed_max => groups.push((id.to_string(), vec![id])),
                false => others.push(id),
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

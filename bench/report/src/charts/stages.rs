//! The stages of the median request and of the slowest 1 %, as stacked bars.

use super::{
    bars::{self, Bars},
    sheet::Sheet,
};
use crate::View;
use crate::format::{
    numbers::nanoseconds,
    tail::{Stages, Tail},
};
use crate::{Cell, analysis::causes::rounds};

pub(super) fn draw_on(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let groups = rounds(view);
    let has_cells = groups.iter().any(|rounds| rounds[0].cell != groups[0][0].cell);
    let figure = |title: &str, stages: fn(Tail) -> Stages| {
        let bar = |rounds: &Vec<&Cell>| {
            let Cell { system, cell, .. } = rounds[0];
            let all = || rounds.iter().filter_map(|cell| cell.tail).map(|tail| stages(tail).lengths());
            let mean = |stage: usize| all().map(|it| it[stage] as f64).sum::<f64>() / rounds.len() as f64;
            let name = if has_cells { format!("{system} {cell}") } else { system.clone() };
            (name, (0..Stages::NAMES.len()).map(mean).collect())
        };
        let cell = if has_cells { String::new() } else { format!("{}: ", groups[0][0].cell) };
        let title = format!("{cell}{title}, mean of all rounds");
        Bars::new(&title, &Stages::NAMES, groups.iter().map(bar).collect(), nanoseconds)
    };
    if groups.is_empty() {
        return None;
    }
    let median = figure("the median request", |tail| tail.median_ns);
    bars::draw(&[median, figure("the slowest 1 %", |tail| tail.slowest_ns)], sheet)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell, tail};

    fn draw(cells: &[Cell]) -> Option<String> {
        draw_on(Sheet::PAGE, &View::of(cells))
    }

    #[test]
    fn a_bar_has_the_mean_of_the_rounds() {
        let round = |journal| {
            let slowest_ns = Stages { journal, network: 1_000_000, ..Stages::default() };
            Cell { tail: Some(Tail { slowest_ns, ..tail() }), ..cell() }
        };
        let chart = draw(&[round(2_000_000), round(6_000_000)]).unwrap();
        assert!(chart.contains("\n5 ms\n") && chart.contains("waiting for a batch"), "{chart}");
        assert!(draw(&[cell()]).is_none());
    }
}

//! The order of cells in tables and charts. A sweep keeps the order in which it was typed.

use crate::{Cell, Place};

/// The parts of a name, each with its value if it is a number.
pub(crate) type Words = Vec<(Option<u64>, String)>;

/// Sorts by the cell of the plan, then by the position of each varied value. Runs before format 15 lack the positions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Order {
    cell: Words,
    varied: Vec<(String, Option<u32>, Words)>,
    /// For the steps of a search.
    name: Words,
}

impl Cell {
    pub(crate) fn order(&self) -> Order {
        Order { name: words(&self.cell), ..self.order_at(&self.place) }
    }

    /// The order of its place without some parameters.
    pub(crate) fn order_at(&self, place: &Place) -> Order {
        let value =
            |(key, value): (&String, &String)| (key.clone(), self.positions.get(key).copied(), words(value));
        Order { cell: words(&place.cell), varied: place.varied.iter().map(value).collect(), name: Vec::new() }
    }
}

/// Sorts names by the numbers in them: `open:8` before `open:16`, and `0` before `0.25`.
pub(crate) fn words(name: &str) -> Words {
    // Numbers that are not negative have the order of their bits.
    let number =
        |part: &str| part.parse().ok().filter(|it| (0.0..f64::INFINITY).contains(it)).map(f64::to_bits);
    name.split(['/', '=', ':']).map(|part| (number(part), part.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use crate::testing::cell_of;

    fn sorted(values: [&str; 3], is_typed: bool) -> Vec<String> {
        let mut cells = values.map(|it| cell_of("raft", 1, 1.0).named(format!("a/x={it}")));
        for (position, cell) in (0..).zip(&mut cells).filter(|_| is_typed) {
            cell.positions.insert("x".into(), position);
        }
        cells.sort_by_key(crate::Cell::order);
        cells.iter().map(|it| it.place.varied["x"].clone()).collect()
    }

    #[test]
    fn values_keep_their_typed_order_and_else_that_of_their_numbers() {
        assert_eq!(sorted(["newreno", "cubic", "bbr"], true), ["newreno", "cubic", "bbr"]);
        assert_eq!(sorted(["16", "0.25", "8"], true), ["16", "0.25", "8"]);
        assert_eq!(sorted(["16", "0.25", "0"], false), ["0", "0.25", "16"]);
    }
}

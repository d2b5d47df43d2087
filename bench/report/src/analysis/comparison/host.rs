//! By how much the host has changed between two runs, as their floors show it. That also holds for the cells without a floor.

use std::collections::BTreeMap;

use super::figure::Figure;
use crate::analysis::{
    quantity::{Nature, Quantity},
    ratios::floor_of,
};
use crate::spread::Spread;

/// For each floor and each of its figures, the logarithms of the factors by which it became worse in its cells.
pub(super) struct Floors(BTreeMap<(String, Quantity), Vec<f64>>);

impl Floors {
    pub(super) fn of(figures: &[Figure]) -> Self {
        let mut losses = BTreeMap::<_, Vec<f64>>::new();
        for it in figures.iter().filter(|it| it.is_gauge && it.absolute.has_interval()) {
            if it.rule != Nature::Context && it.absolute.value().is_finite() {
                let key = (it.system.clone(), it.quantity.clone());
                losses.entry(key).or_default().push(it.quantity.loss(it.absolute.value()));
            }
        }
        Self(losses)
    }

    /// The changes that the host may have caused in a figure; `None` without a floor. They are the floor's median change in the same figure
    /// if the host's stalls move that, and otherwise those in each of the floor's typical figures.
    pub(super) fn change(&self, figure: &Figure) -> Option<Spread> {
        let medians = |is_gauge: &dyn Fn(&Quantity) -> bool| {
            let own =
                self.0.iter().filter(|((floor, it), _)| floor == floor_of(&figure.system) && is_gauge(it));
            let medians = own.filter_map(|(_, losses)| Spread::of(losses.iter().copied()));
            Spread::of(medians.map(|it| figure.quantity.loss(it.median)))
        };
        let follows_stalls = matches!(figure.quantity.nature(), Nature::Speed | Nature::Detail);
        medians(&|it| follows_stalls && *it == figure.quantity).or_else(|| medians(&Quantity::is_typical))
    }
}

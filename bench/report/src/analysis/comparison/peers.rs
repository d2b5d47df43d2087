//! A second test of a throughput: against the other systems of its cell.
//!
//! The ratio to the baseline has the noise of two systems, and the baseline is the noisiest one. The mean of several systems has far less.
//! But they may share the code that has changed. So this test decides only what the first one has left open, and only if the ratio to the
//! baseline has moved at least half as far: the baseline then agrees more with the other systems than with this one.
//!
//! A change to the baseline has two parts: what the system shares with most others, and its own. If neither exceeds the threshold, only
//! the baseline's noise has added them up, and the change is left open.

use super::{Change, Figure, Measured, Side, shift::Shift, turns};
use crate::analysis::interval::RoundRatio;
use crate::format::metrics::THROUGHPUT;
use crate::spread::Spread;

/// The name of the base in answers and in `--json`.
const BASE: &str = "other systems";
/// Fewest other systems whose mean is a base.
const PEERS_MIN: usize = 3;

/// Withdraws the changes that the other systems do not support, and gives this base to the throughputs whose change only it proves.
pub(super) fn decide(figures: &mut [Figure], runs: [&Measured<'_>; 2]) {
    let takes_part = |it: &Figure| {
        it.quantity.metric() == THROUGHPUT && it.is_primary() && it.deciding().p_of_turns.is_some()
    };
    let places = Vec::from_iter((0..figures.len()).filter(|place| takes_part(&figures[*place])));
    let (mut shifts, mut unsupported) = (Vec::new(), Vec::new());
    for &place in &places {
        let own = &figures[place];
        let mut peers = Vec::from_iter(places.iter().map(|place| &figures[*place]));
        peers.retain(|it| it.cell == own.cell && it.system != own.system);
        if peers.len() < PEERS_MIN {
            continue;
        }
        let shared = Spread::of(peers.iter().map(|it| it.deciding().value)).map_or(0.0, |it| it.median);
        if own.change != Change::None
            && shared.abs().max((own.deciding().value - shared).abs()) <= own.threshold
        {
            unsupported.push(place);
        }
        shifts.extend(shift(own, peers, runs).map(|shift| (place, shift)));
    }
    for place in unsupported {
        let Figure { change, relative, threshold, .. } = &mut figures[place];
        *change = Change::None;
        relative.iter_mut().for_each(|(_, shift)| shift.leave_open(*threshold));
    }
    let tests = shifts.len() as f64;
    for (place, mut shift) in shifts {
        let figure = &mut figures[place];
        shift.p = shift.p_of_turns.map(|p| (p * tests).min(1.0));
        shift.decide(&figure.quantity, figure.threshold);
        let to_baseline = figure.deciding();
        let agrees = to_baseline.value * shift.value.signum() > shift.value.abs() / 2.0;
        if to_baseline.finding.rounds().is_some() && agrees && shift.finding.change() != Change::None {
            figure.change = shift.finding.change();
            figure.relative = Some((BASE.to_owned(), shift));
        }
    }
}

/// The change of the ratio to the geometric mean of the peers. Those that have changed most in either direction are left out.
fn shift(own: &Figure, mut peers: Vec<&Figure>, runs: [&Measured<'_>; 2]) -> Option<Shift> {
    peers.sort_by(|a, b| a.deciding().value.total_cmp(&b.deciding().value));
    let extremes = peers.len() / 4;
    let peers = &peers[extremes..peers.len() - extremes];
    let rounds = runs.map(|run| {
        let mean = |place: &usize| {
            let mut sum = 0.0;
            for peer in peers {
                sum += run.ratio(*place, side(peer), &own.quantity)?.value;
            }
            Some(RoundRatio::of_rows((sum / peers.len() as f64).exp()))
        };
        run.places(side(own)).iter().filter_map(mean).collect()
    });
    turns::shift_of_rounds(rounds, &own.quantity)
}

fn side(figure: &Figure) -> Side<'_> {
    Side { cell: &figure.cell, system: &figure.system }
}

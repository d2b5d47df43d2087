//! The replicas reproduce published figures within the stated tolerances, and differ from the others as `results/published.md` explains.

use qlab_studies::published::elections::{self, Delays};
use qlab_studies::published::staleness;

#[test]
fn elections_on_a_wan_take_as_long_as_in_ongaros_simulation() {
    for figure in elections::FIGURES.iter().filter(|figure| figure.is_wan) {
        let measured = figure.measure(Delays::Wan);
        assert!(figure.agrees(measured), "{measured:?} for {figure:?}");
    }
}

#[test]
fn elections_without_random_timeouts_take_more_than_ten_seconds() {
    let figure = elections::Figure { trials: 20, ..elections::FIGURES[0] };
    assert!(figure.delays().iter().all(|delays| figure.agrees(figure.measure(*delays))));
}

#[test]
fn figures_that_share_their_elections_are_the_same_as_alone() {
    let shared = elections::measure_all(&elections::FIGURES.map(|it| elections::Figure { trials: 3, ..it }));
    assert_eq!(shared.len(), 19);
    assert!(shared.iter().all(|(figure, delays, measured)| figure.measure(*delays) == *measured));
}

/// The thesis does not say how soon a request for a vote arrives.
#[test]
fn elections_on_a_lan_are_slower_than_published_unless_requests_arrive_at_once() {
    for figure in &elections::FIGURES[1..5] {
        let [even, quick] = [Delays::Network, Delays::Reply].map(|delays| figure.measure(delays));
        let is_within_a_factor_of_three = (figure.published / 3..figure.published * 3).contains(&quick);
        assert!(figure.published < even && is_within_a_factor_of_three, "{even:?}, {quick:?} for {figure:?}");
    }
}

#[test]
fn reads_of_dynamo_are_as_stale_as_bailis_et_al_predict() {
    const READS: u64 = 10_000;
    for figure in staleness::FIGURES {
        let measured = figure.measure(READS);
        assert!(measured > 0.0 && figure.agrees(measured, READS), "{measured} % for {figure:?}");
    }
}

//! The tables of campaigns.

use crate::Campaign;
use crate::format::{
    metrics::{BROKEN, FAULTS_IN_EFFECT, OPERATIONS_JUDGED, SIMULATED_HOURS, SIMULATIONS, SYSTEM},
    numbers::count,
};
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, number, word};

/// A row for each campaign.
pub fn overview(campaigns: &[&Campaign]) -> Layout {
    let figure = |value| number(count(value));
    Table::of(campaigns)
        .column(SYSTEM, |it| word(&it.system))
        .column(SIMULATIONS, |it| figure(it.worlds as f64))
        .column(SIMULATED_HOURS, |it| figure(it.simulated_hours()))
        .column(FAULTS_IN_EFFECT, |it| figure(it.faults_effective.values().sum::<u64>() as f64))
        .column(OPERATIONS_JUDGED, |it| figure(it.operations as f64))
        .column(BROKEN, |it| figure(it.failures.len() as f64))
        .titled("commit", |it| word(it.code.commit()))
        .layout(String::new())
}

/// The coverage of a campaign: faults that took effect, and notable events.
pub fn coverage(campaign: &Campaign) -> Layout {
    let faults = campaign.faults_effective.iter().map(|it| ("fault", it));
    Table::of(&Vec::from_iter(faults.chain(campaign.marks.iter().map(|it| ("event", it)))))
        .titled("", |(kind, _)| word(*kind))
        .titled("what", |(_, (name, _))| word(*name))
        .titled("times", |(_, (_, times))| number(count(**times as f64)))
        .layout(String::new())
}

//! The tables of campaigns.

use std::collections::BTreeMap;

use crate::Campaign;
use crate::format::{
    metrics::{BROKEN, FAULTS_IN_EFFECT, OPERATIONS_JUDGED, SIMULATED_HOURS, SIMULATIONS, SYSTEM, headings},
    numbers::count,
};
use crate::tables::layout::{Entry, Layout, number, word};

/// A row for each campaign.
pub fn overview(campaigns: &[&Campaign]) -> Layout {
    let figure = |value| number(count(value));
    let row = |campaign: &&Campaign| {
        let faults = campaign.faults_effective.values().sum::<u64>();
        vec![
            word(&campaign.system),
            figure(campaign.worlds as f64),
            figure(campaign.simulated_hours()),
            figure(faults as f64),
            figure(campaign.operations as f64),
            figure(campaign.failures.len() as f64),
            word(campaign.code.commit()),
        ]
    };
    let mut headings =
        headings([SYSTEM, SIMULATIONS, SIMULATED_HOURS, FAULTS_IN_EFFECT, OPERATIONS_JUDGED, BROKEN]);
    headings.push("commit".to_owned());
    Layout { headings, rows: campaigns.iter().map(row).collect(), caption: String::new() }
}

/// The coverage of a campaign: faults that took effect, and notable events.
pub fn coverage(campaign: &Campaign) -> Layout {
    let rows = |kind: &'static str, counts: &BTreeMap<String, u64>| -> Vec<Vec<Entry>> {
        let row = |(name, times): (&String, &u64)| vec![word(kind), word(name), number(count(*times as f64))];
        counts.iter().map(row).collect()
    };
    let rows = [rows("fault", &campaign.faults_effective), rows("event", &campaign.marks)].concat();
    Layout { headings: ["", "what", "times"].map(String::from).into(), rows, caption: String::new() }
}

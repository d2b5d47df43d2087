//! The trials of `qlab ab` with known regressions, which `scripts/ab-trials.sh` prints.

use std::{collections::BTreeMap, path::Path};

use serde::Deserialize;

use crate::format::metrics::{CHANGE, NOISE};
use crate::spread::Spread;
use crate::tables::builder::{Table, spread};
use crate::tables::layout::{Layout, number, word};

const FILE: &str = "ab-trials.csv";
const ANSWERS: [&str; 4] = ["SAME", "SLOWER", "FASTER", "CANNOT TELL"];

/// A line of the file.
#[derive(Deserialize)]
pub(super) struct Trial {
    /// `same` or `patched`.
    new: String,
    extra_steps: u32,
    answer: String,
    /// Both figures are empty if the comparison ended early. The attribute makes a missing column an error.
    #[serde(deserialize_with = "Option::deserialize")]
    change_percent: Option<f64>,
    #[serde(deserialize_with = "Option::deserialize")]
    noise_percent: Option<f64>,
}

/// Trials by their new version, in words; those with the fewest additional steps first.
pub(super) type Kinds = Vec<(String, Vec<Trial>)>;

pub(super) fn read(results: &Path) -> Result<Kinds, String> {
    let reason = |error: csv::Error| format!("{FILE}: {error}");
    let mut kinds: BTreeMap<(bool, u32), Vec<Trial>> = BTreeMap::new();
    for trial in csv::Reader::from_path(results.join(FILE)).map_err(reason)?.into_deserialize() {
        let trial: Trial = trial.map_err(reason)?;
        kinds.entry((trial.new != "same", trial.extra_steps)).or_default().push(trial);
    }
    let name = |(is_patched, steps): (bool, u32)| {
        if is_patched { format!("{steps} more steps") } else { "the same program".to_owned() }
    };
    Ok(kinds.into_iter().map(|(kind, trials)| (name(kind), trials)).collect())
}

fn answers(trials: &[Trial]) -> [usize; ANSWERS.len()] {
    ANSWERS.map(|answer| trials.iter().filter(|trial| trial.answer == answer).count())
}

pub(super) fn layout(kinds: &Kinds) -> Layout {
    let figure = |trials: &[Trial], of: fn(&Trial) -> Option<f64>| {
        Spread::of(trials.iter().filter_map(of)).map_or(word(""), |it| spread(it, |it| format!("{it:.1} %")))
    };
    let mut table = Table::of(kinds).titled("new version", |(name, _)| word(name));
    for (at, answer) in ANSWERS.into_iter().enumerate() {
        table = table.titled(answer, |(_, trials)| number(answers(trials)[at].to_string()));
    }
    let caption = "Each row counts its trials by their answer. The change of the CPU time and the noise are medians, above their range.";
    table
        .column(CHANGE, |(_, trials)| figure(trials, |it| it.change_percent))
        .column(NOISE, |(_, trials)| figure(trials, |it| it.noise_percent))
        .layout(caption.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_are_counted_by_their_version_and_their_answer() {
        let dir = tempfile::tempdir().unwrap();
        let lines = "new,extra_steps,answer,change_percent,noise_percent\n\
                     patched,370,SLOWER,10,2\nsame,0,SAME,0.5,1\npatched,370,SLOWER,12,2\npatched,370,SAME,2,3\n\
                     patched,370,CANNOT TELL,,\n";
        std::fs::write(dir.path().join(FILE), lines).unwrap();
        let table = layout(&read(dir.path()).unwrap());
        assert_eq!(table.row(0), ["the same program", "1", "0", "0", "0", "0.5 %", "1.0 %"]);
        assert_eq!(table.row(1), ["370 more steps", "1", "2", "0", "1", "10.0 %", "2.0 %"]);
    }

    #[test]
    fn a_missing_column_is_named() {
        let dir = tempfile::tempdir().unwrap();
        for (present, missing) in [("change_percent", "noise_percent"), ("noise_percent", "change_percent")] {
            let lines = format!("new,extra_steps,answer,{present}\nsame,0,SAME,1\n");
            std::fs::write(dir.path().join(FILE), lines).unwrap();
            let error = read(dir.path()).err().unwrap();
            assert!(error.starts_with(FILE) && error.contains(missing), "{error}");
        }
    }
}

//! What a seed decides.

use std::collections::BTreeMap;

use qlab_engine::{Choice, Setup, Subject, attempt};
use rand_pcg::Pcg32;

use crate::swarm::schedule;

/// Equal seeds give equal worlds.
pub fn check_equal_seeds<S: Subject>() {
    let setup = || Setup::<S> { records_trace: true, ..Setup::default() };
    for seed in 0..5 {
        let schedule = schedule::<S>(seed, Choice::Swarm);
        let (first, second) = (attempt(&schedule, &setup()), attempt(&schedule, &setup()));
        assert_eq!(first.digest, second.digest);
        assert_eq!(first.trace, second.trace);
        // The trace of a world with one replica is short.
        assert!(first.trace.len() > 100 || schedule.nodes == 1);
    }
}

/// Every field except those in `constant` must have a second value in some seed.
pub fn check_drawn_fields<S: Subject>(constant: &[&str])
where
    S::Config: std::fmt::Debug,
{
    let fields = |seed| {
        let chance = &mut Pcg32::new(seed, 0);
        let mut config = S::config(chance, 5);
        S::make_extreme(&mut config, 8, chance);
        fields(&format!("{config:#?}"))
    };
    let first = fields(0);
    let mut same: Vec<&String> = first.keys().collect();
    for seed in 1..200 {
        let other = fields(seed);
        same.retain(|name| other[*name] == first[*name]);
    }
    assert_eq!(same, constant, "{}: these fields have the same value in all worlds", S::NAME);
}

/// The fields of a structure, from its pretty debug output.
fn fields(debug: &str) -> BTreeMap<String, String> {
    let mut fields = BTreeMap::new();
    let mut last = String::new();
    for line in debug.lines() {
        let is_field =
            line.starts_with("    ") && line.as_bytes().get(4).is_some_and(u8::is_ascii_alphabetic);
        if let Some((name, _)) = line.split_once(": ").filter(|_| is_field) {
            last = name.trim().to_owned();
        }
        fields.entry(last.clone()).or_insert_with(String::new).push_str(line);
    }
    fields.retain(|name, _| !name.is_empty());
    fields
}

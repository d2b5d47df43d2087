//! All methods against brute force, on small histories of every model.

use qlab_checker::{History, Method, Options, Report, Verdict, check};
use rayon::prelude::*;

use crate::common::brute_force::is_linearizable;
use crate::common::small::{HISTORIES, Kind, Origin, kinds, origin_of, small_history};
use crate::common::{history_of_witness, random};

/// Numbers of histories.
#[derive(Debug, Default)]
struct Counts {
    invalid: u64,
    without_search: u64,
}

fn differ(kind: &Kind) -> Counts {
    let mut counts = Counts::default();
    for seed in 0..HISTORIES {
        let origin = origin_of(seed);
        let history = small_history(kind, origin, &mut random(seed));
        let report = judge(kind, &history, origin, seed);
        counts.invalid += u64::from(report.verdict == Verdict::Invalid);
        counts.without_search += report.keys_without_search;
    }
    let both_happen = HISTORIES / 10..HISTORIES * 9 / 10;
    assert!(
        both_happen.contains(&counts.invalid),
        "{}: too few histories with one of the verdicts: {counts:?}",
        kind.name
    );
    counts
}

fn judge(kind: &Kind, history: &History, origin: Origin, seed: u64) -> Report {
    let legal = is_linearizable(history, kind.model, &kind.initial);
    let expected = if legal { Verdict::Valid } else { Verdict::Invalid };
    let context = || format!("{}, seed {seed}, {origin:?}: {history:#?}", kind.name);
    assert!(legal || origin != Origin::Correct, "the generator produced an invalid history: {}", context());
    let options = kind.options(history);
    let judge = |options| check(history, kind.model, &options).expect("the kind fits its model");
    let report = judge(options);
    assert_eq!(report.verdict, expected, "{}", context());
    let by_search = judge(Options { method: Method::Search, ..options });
    assert_eq!(by_search.verdict, expected, "by search: {}", context());
    if let Some(witness) = &report.witness {
        let alone = history_of_witness(witness);
        let is_legal = is_linearizable(&alone, kind.model, &kind.initial);
        assert!(!is_legal, "no contradiction:\n{witness}{}", context());
        let impossible = witness.impossible.expect("small contradictions are explained");
        assert_ne!(witness.operations[impossible].complete_ns, None, "{witness}");
    }
    report
}

/// The least number of histories of this kind that must be judged without a search.
fn without_search_min(kind: &str) -> u64 {
    match kind {
        // Zones and levels decide them all.
        "kv, unique" | "set, unique" | "set, few" => HISTORIES,
        "list, unique" => HISTORIES * 9 / 10,
        "register, few" | "cas, unique" | "initial, unique" => HISTORIES / 4,
        _ => 0,
    }
}

#[test]
fn all_methods_agree_with_brute_force_on_every_kind_of_object() {
    kinds().par_iter().for_each(|kind| {
        let counts = differ(kind);
        assert!(counts.without_search >= without_search_min(kind.name), "{}: {counts:?}", kind.name);
    });
}

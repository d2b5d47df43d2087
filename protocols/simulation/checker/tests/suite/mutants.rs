//! A checker with a seeded bug is detected by a comparison with brute force.

use qlab_checker::mutants::{ALL, activate};
use qlab_checker::{History, Method, Options, Verdict, check};

use crate::common::brute_force::is_linearizable;
use crate::common::random;
use crate::common::small::{Kind, Origin, kinds, small_history};

/// Seeds tried before a mutant counts as undetected; each gives one history of every kind.
const SEEDS_MAX: u64 = 4_000;

/// A history on which a judge and brute force differ.
struct Kill {
    kind: &'static str,
    method: Method,
    seed: u64,
    /// How many histories were judged, this one included.
    histories: u64,
}

/// Judges histories until a verdict is wrong.
fn find_wrong_verdict(kinds: &[Kind]) -> Option<Kill> {
    let mut histories = 0;
    for seed in 0..SEEDS_MAX {
        for kind in kinds {
            let origin = [Origin::Correct, Origin::Tampered, Origin::Random][(seed % 3) as usize];
            let history = small_history(kind, origin, &mut random(seed));
            histories += 1;
            if let Some(method) = wrong_method(kind, &history) {
                return Some(Kill { kind: kind.name, method, seed, histories });
            }
        }
    }
    None
}

fn wrong_method(kind: &Kind, history: &History) -> Option<Method> {
    let expected =
        if is_linearizable(history, kind.model, &kind.initial) { Verdict::Valid } else { Verdict::Invalid };
    let methods = [Method::Cheapest, Method::Search];
    let verdict = |method| {
        let options = Options { method, ..kind.options(history) };
        check(history, kind.model, &options).expect("the kind fits its model").verdict
    };
    methods.into_iter().find(|method| verdict(*method) != expected)
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "the test reports how each mutant was detected")]
fn every_mutant_is_detected_and_the_checker_without_mutants_is_correct() {
    let kinds = kinds();
    assert!(find_wrong_verdict(&kinds).is_none(), "a verdict is wrong without mutants");
    let mut undetected = Vec::new();
    for mutant in ALL {
        activate(Some(mutant));
        match find_wrong_verdict(&kinds) {
            Some(Kill { kind, method, seed, histories }) => {
                println!(
                    "{mutant}: killed by {kind:?}, seed {seed}, {method:?}, after {histories} histories"
                );
            }
            None => undetected.push(mutant),
        }
    }
    activate(None);
    assert!(undetected.is_empty(), "not detected by {SEEDS_MAX} histories of each kind: {undetected:?}");
}

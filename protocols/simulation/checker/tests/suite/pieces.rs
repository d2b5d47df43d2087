//! Histories judged in pieces have the verdict that they have as a whole.

use qlab_checker::{
    ABSENT, Function, History, Model, NEVER_NS, Operation, Options, Pieces, Tenure, TenurePieces, Values,
    Verdict, check, check_exclusion,
};
use rand::{Rng, RngExt};

use crate::common::small::{Origin, kinds, small_history};
use crate::common::{Load, random, simulate};

/// Small histories of each kind.
const HISTORIES: u64 = 20_000;

/// The verdict on operations that are judged in this number of pieces. Each piece has the operations whose outcome became known
/// between two random moments of the run.
fn in_pieces(operations: &[Operation], model: Model, pieces: usize, random: &mut impl Rng) -> Verdict {
    let mut known = operations.to_vec();
    // An unknown outcome is known as such at some time after its invocation.
    known.sort_by_cached_key(|it| match it.complete_ns {
        NEVER_NS => it.invoke_ns + random.random_range(0..40),
        complete_ns => complete_ns,
    });
    let mut cuts: Vec<usize> = (1..pieces).map(|_| random.random_range(0..=known.len())).collect();
    cuts.sort_unstable();
    let mut judge = Pieces::new(model, Options::default());
    let mut start = 0;
    for end in cuts {
        let since_ns = known[end..].iter().map(|it| it.invoke_ns).min().unwrap_or(NEVER_NS);
        judge.add(known[start..end].to_vec(), since_ns).unwrap();
        start = end;
    }
    judge.finish(known[start..].to_vec()).unwrap().0.verdict
}

fn as_a_whole(operations: &[Operation], model: Model) -> Verdict {
    let mut history = History::default();
    history.extend(operations);
    check(&history, model, &Options::default()).unwrap().verdict
}

#[test]
fn small_histories_have_the_same_verdict_in_pieces() {
    let supported = ["kv, unique", "register, few", "kv, few", "cas, unique", "write-once"];
    let kinds = kinds();
    for kind in kinds.iter().filter(|kind| supported.iter().any(|name| kind.name.starts_with(name))) {
        let mut invalid = 0;
        for seed in 0..HISTORIES {
            let mut random = random(seed);
            let origin = [Origin::Correct, Origin::Tampered, Origin::Random][(seed % 3) as usize];
            let history = small_history(kind, origin, &mut random);
            // Pieces require that each operation takes at least a nanosecond.
            if history.operations().iter().any(|it| it.invoke_ns == it.complete_ns) {
                continue;
            }
            let expected = as_a_whole(history.operations(), kind.model);
            let found = in_pieces(history.operations(), kind.model, 4, &mut random);
            assert_eq!(found, expected, "{}, seed {seed}: {history:#?}", kind.name);
            invalid += u64::from(expected == Verdict::Invalid);
        }
        assert!((HISTORIES / 10..HISTORIES * 9 / 10).contains(&invalid), "{}: {invalid} invalid", kind.name);
    }
}

#[test]
fn a_stale_read_is_found_across_cuts_of_a_long_history() {
    for seed in 0..200 {
        let mut random = random(seed);
        let mut operations = simulate(&Load::unique(8, 3, 2_000), &mut Values::default(), &mut random);
        assert_eq!(in_pieces(&operations, Model::Kv, 20, &mut random), Verdict::Valid, "seed {seed}");
        // A late read finds what was written in the first tenth.
        let early =
            operations[..200].iter().find(|it| it.function == Function::Put && !it.is_unknown()).copied();
        let read =
            |it: &&mut Operation| it.function == Function::Get && !it.is_unknown() && it.value != ABSENT;
        let late =
            operations[1_000..].iter_mut().filter(read).find(|it| Some(it.key) == early.map(|put| put.key));
        late.expect("each of the three keys is read late").value =
            early.expect("the first operations contain a put").value;
        assert_eq!(in_pieces(&operations, Model::Kv, 20, &mut random), Verdict::Invalid, "seed {seed}");
    }
}

#[test]
fn tenures_have_the_same_verdict_in_pieces() {
    let (mut breaches, runs) = (0, 20_000);
    for seed in 0..runs {
        let mut random = random(seed);
        let mut now_ns = 0;
        let mut tenures: Vec<Tenure> = (1..10)
            .map(|token| {
                let asked_ns = now_ns + random.random_range(0..5);
                let granted_ns = asked_ns + random.random_range(0..5);
                let until_ns = granted_ns + random.random_range(0..5);
                // One lock in ten is granted before its last holder has released it.
                now_ns = if random.random_ratio(1, 10) { granted_ns } else { until_ns };
                Tenure { lock: 1, token, asked_ns, granted_ns, until_ns }
            })
            .collect();
        if random.random_ratio(1, 4) {
            let (one, other) = (random.random_range(0..9), random.random_range(0..9));
            tenures[one].token = tenures[other].token;
        }
        tenures.sort_by_key(|tenure| tenure.granted_ns);
        let mut judge = TenurePieces::default();
        for end in 1..tenures.len() {
            let since_ns = tenures[end..].iter().map(|tenure| tenure.asked_ns).min().unwrap_or(u64::MAX);
            judge.add([tenures[end - 1]], since_ns);
        }
        let found = judge.finish([tenures[tenures.len() - 1]]).is_err();
        assert_eq!(found, check_exclusion(&tenures).is_err(), "seed {seed}: {tenures:#?}");
        breaches += u64::from(found);
    }
    assert!((runs / 10..runs * 9 / 10).contains(&breaches), "{breaches} breaches");
}

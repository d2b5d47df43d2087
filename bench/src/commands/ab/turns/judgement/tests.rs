//! The answers for simulated rows.

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use super::*;

/// The ratio of two clusters varies by 3 %, and that of a cycle by 10 %. The figures vary independently, and only the throughput
/// changes, which is the hardest case for both kinds of error.
fn row(rounds: usize, throughput: f64, chance: &mut Pcg32) -> Row {
    let mut factors = |deviation: f64| {
        [(); 3].map(|()| (deviation * (0..3).map(|_| chance.random_range(-1.0..1.0)).sum::<f64>()).exp())
    };
    let turn = |[length, cpu, p50]: [f64; 3]| Turn {
        operations: 1000,
        length_ns: (2e8 * length) as u64,
        cpu_ns: (1e8 * cpu) as u64,
        p50_ns: Some((1e6 * p50) as u64),
        ..Turn::default()
    };
    let cell = || Some(Cell { verdict: Verdict::Linearizable, ..Cell::default() });
    let pair = |_| {
        let mut luck = factors(0.03);
        luck[0] /= throughput;
        let cycles = (0..super::super::CYCLES)
            .map(|_| [(); 2].map(|()| factors(0.1 / 2f64.sqrt())))
            .map(|[old, new]| [turn(old), turn([0, 1, 2].map(|at| luck[at] * new[at]))]);
        Pair { old: cell(), new: cell(), cycles: cycles.collect() }
    };
    Row { rounds: (0..rounds).map(pair).collect(), ..Row::default() }
}

fn judge(rows: &[Row]) -> Judgement<'_> {
    Judgement::of(rows, Widening::default())
}

/// How many of 200 comparisons are SLOWER, FASTER and SAME.
fn answers(rows: usize, rounds: usize, throughput: f64) -> [usize; 3] {
    let mut chance = Pcg32::seed_from_u64(1);
    let all = [(); 200]
        .map(|()| judge(&Vec::from_iter((0..rows).map(|_| row(rounds, throughput, &mut chance)))).answer);
    let counts = [Answer::Slower, Answer::Faster, Answer::Same]
        .map(|it| all.iter().filter(|answer| **answer == it).count());
    eprintln!("{rows} rows, {rounds} rounds, throughput {throughput}: {counts:?}");
    counts
}

#[test]
fn five_percent_less_throughput_is_found_in_nine_of_ten_comparisons() {
    assert!(answers(1, 20, 0.95)[0] >= 180);
    let [_, faster, same] = answers(1, 12, 0.95);
    assert!(faster + same <= 4, "with too few rounds, it does not pass either");
}

#[test]
fn equal_versions_differ_in_at_most_one_of_twenty_comparisons_however_many_rows_they_have() {
    let ([slower, faster, same], many) = (answers(1, 20, 1.0), answers(5, 6, 1.0));
    assert!(slower + faster <= 10 && same >= 160 && many[0] + many[1] <= 10);
}

#[test]
fn a_loss_is_ruled_out_among_many_rows_as_in_its_row_alone() {
    let mut chance = Pcg32::seed_from_u64(1);
    let rows = Vec::from_iter((0..55).map(|place| row(20, if place == 0 { 0.95 } else { 1.0 }, &mut chance)));
    let worst = |rows| Vec::from_iter(judge(rows).figures.iter().map(|it| it.change.worst()));
    assert_eq!(worst(&rows), Vec::from_iter(rows.chunks(1).flat_map(worst)));
    let Judgement { answer, figures, .. } = judge(&rows);
    assert!(matches!(answer, Answer::Slower | Answer::CannotTell));
    assert!(figures[0].change.answer() != Answer::Same);
    assert!(figures.iter().filter(|it| it.change.answer() == Answer::Same).count() >= 155);
}

#[test]
fn a_longer_tail_is_slower_also_with_too_few_answers_for_a_p99() {
    let in_words = |p99_ns: Option<u64>, new_ms: u64| {
        let mut row = row(60, 1.0, &mut Pcg32::seed_from_u64(1));
        for (round, pair) in (0..).zip(&mut row.rounds) {
            for (cell, ms) in [(&mut pair.old, 10), (&mut pair.new, new_ms + round % 3)] {
                let times = &mut cell.as_mut().unwrap().response_ns;
                (times.p99, times.max) = (p99_ns.map(|ns| ns * ms), Some(2_000_000 * ms));
            }
        }
        let Judgement { answer, reason, .. } = judge(std::slice::from_ref(&row));
        format!("{}: {reason}", answer.name())
    };
    assert!(in_words(Some(1_000_000), 80).starts_with("SLOWER: p99 of "));
    assert!(in_words(None, 80).starts_with("SLOWER: max of "));
    let slightly = in_words(Some(1_000_000), 11);
    assert!(slightly.starts_with("SAME: ") && slightly.contains(", p99 +2"), "{slightly}");
}

#[test]
fn a_gain_hides_no_flaw() {
    let answer = |change: fn(&mut Cell)| {
        let mut row = row(60, 1.5, &mut Pcg32::seed_from_u64(1));
        row.rounds.iter_mut().flat_map(|pair| &mut pair.new).for_each(change);
        judge(&[row]).answer
    };
    assert_eq!(answer(|_| ()), Answer::Faster);
    assert_eq!(answer(|new| (new.service_ns.count, new.errors) = (990, 10)), Answer::Slower);
    assert_eq!(answer(|new| new.verdict = Verdict::Violated), Answer::Violated);
    assert_eq!(answer(|new| new.verdict = Verdict::Unknown), Answer::CannotTell);
    assert_eq!(answer(|new| new.value_bytes += 1), Answer::CannotTell);
}

#[test]
fn a_row_that_one_version_lacks_does_not_pass() {
    let mut rows = Row::all([vec![Offered::default()], Vec::new()]);
    rows.push(row(60, 1.5, &mut Pcg32::seed_from_u64(1)));
    let Judgement { answer, reason, .. } = judge(&rows);
    assert!(answer == Answer::CannotTell && reason.contains("the new version lacks"), "{reason}");
}

/// Of 50 comparisons of 11 systems with five rows and four rounds, those with this exit code. `throughput` is that of each row.
fn ending_with(code: u8, throughput: fn(usize) -> f64) -> usize {
    let mut chance = Pcg32::seed_from_u64(1);
    let mut ends_so = || {
        let mut rows = Vec::from_iter((0..55).map(|place| row(4, throughput(place), &mut chance)));
        (0..).zip(&mut rows).for_each(|(place, row)| row.offered.system = (place / 5).to_string());
        judge(&rows).answer.code() == code
    };
    (0..50).filter(|_| ends_so()).count()
}

#[test]
fn the_means_of_many_rows_show_a_shared_loss_and_excuse_no_row() {
    assert!(ending_with(1, |_| 0.95) >= 48);
    assert!(ending_with(1, |place| if place < 5 { 0.84 } else { 1.0 }) >= 48);
    assert_eq!(ending_with(0, |place| if place == 0 { 0.9 } else { 1.0 }), 0);
}

fn next(rows: &[Row]) -> Option<usize> {
    least_known(rows, Widening::default())
}

/// Of 100 comparisons with six rounds for each row and 25 further ones, those that are SLOWER, and those in which the throughput of the
/// first row is SAME. That row has this factor.
fn with_further_rounds(rows: usize, throughput: f64) -> [usize; 2] {
    let (chance, mut counts) = (&mut Pcg32::seed_from_u64(1), [0; 2]);
    let factor = |place| if place == 0 { throughput } else { 1.0 };
    for _ in 0..100 {
        let mut rows = Vec::from_iter((0..rows).map(|place| row(6, factor(place), chance)));
        for _ in 0..25 {
            let Some(place) = next(&rows) else { break };
            rows[place].rounds.append(&mut row(1, factor(place), chance).rounds);
        }
        let judgement = judge(&rows);
        counts[0] += usize::from(judgement.answer == Answer::Slower);
        counts[1] += usize::from(judgement.figures[0].change.answer() == Answer::Same);
    }
    counts
}

#[test]
fn further_rounds_find_a_loss_in_one_of_nine_rows_and_seldom_one_that_is_none() {
    let [slower, same] = with_further_rounds(9, 0.9);
    assert!(slower >= 95 && same == 0, "{slower} {same}");
    assert!(with_further_rounds(9, 1.0)[0] <= 5);
}

#[test]
fn a_loss_as_large_as_the_margin_is_seldom_the_same_although_it_is_judged_after_each_round() {
    assert!(with_further_rounds(1, 0.95)[1] <= 5);
}

#[test]
fn the_next_round_goes_to_the_largest_loss_that_is_neither_proven_nor_ruled_out() {
    let chance = &mut Pcg32::seed_from_u64(1);
    let mut rows = [row(3, 1.0, chance), row(3, 0.85, chance), row(20, 1.0, chance)];
    assert_eq!([next(&rows), next(&rows[2..])], [Some(1), None]);
    rows[2] = row(19, 0.5, chance);
    assert_eq!(next(&rows), None, "the answer is known");
    rows[0].rounds[0].new.as_mut().unwrap().verdict = Verdict::Violated;
    assert_eq!(next(&rows[..2]), None);
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(64))]
    #[test]
    fn neither_a_larger_loss_nor_one_in_another_row_gives_a_milder_answer(seed: u64, own in 0.7..1.1, further in 0.7..1.0, other in 0.5..1.0) {
        let answer = |own: f64, other: f64| {
            let chance = &mut Pcg32::seed_from_u64(seed);
            let rows = [own, other, other].map(|throughput| row(5, throughput, chance));
            let order = [Answer::Faster, Answer::Same, Answer::CannotTell, Answer::Slower];
            order.iter().position(|it| *it == judge(&rows).figures[0].change.answer())
        };
        proptest::prop_assert!(answer(own * further, 1.0) >= answer(own, 1.0));
        proptest::prop_assert_eq!(answer(own, other), answer(own, 1.0));
    }
}

#[test]
fn a_row_that_did_not_keep_up_gets_six_rounds_before_any_other_row() {
    let next = |rounds, failed| {
        let chance = &mut Pcg32::seed_from_u64(1);
        let mut rows = [row(3, 1.0, chance), row(rounds, 1.0, chance)];
        for pair in &mut rows[1].rounds[..failed] {
            pair.new.as_mut().unwrap().reasons.push(Reason::GeneratorBound);
        }
        assert_eq!(rows[1].flaw().map(|(answer, _)| answer), Some(Answer::Slower));
        least_known(&rows, Widening::default())
    };
    assert_eq!([next(3, 2), next(5, 5), next(6, 4)], [Some(1), Some(1), None]);
}

use std::time::Duration;

use proptest::{collection, prelude::*};
use qlab_loadgen::arrivals::Surge;
use qlab_loadgen::mix::Class;
use qlab_loadgen::recorder::Times;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

use super::*;

const MS: u64 = 1_000_000;
const OPEN: Loop = Loop::Open { round_trip_ns: 0 };
const START_NS: u64 = 5_000 * MS;

/// Slices of 100 ms, whose operations are answered at equal distances.
struct Slices {
    completed: Vec<u64>,
    answers: Answers,
}

fn slices(completed: &[u64]) -> Slices {
    let mut answers = Answers::new(window(completed));
    for (slice, count) in (0..).zip(completed) {
        (0..*count).for_each(|number| answers.note(START_NS + slice * 100 * MS + number * 100 * MS / count));
    }
    Slices { completed: completed.to_vec(), answers }
}

fn window(completed: &[u64]) -> Window {
    Window { start_ns: START_NS, end_ns: START_NS + completed.len() as u64 * 100 * MS }
}

impl Slices {
    fn trace(&self) -> Trace<'_> {
        let (window, completed) = (window(&self.completed), self.completed.clone());
        let offered = vec![100; completed.len()];
        Trace {
            window,
            slice_ns: 100 * MS,
            completed,
            offered,
            slices: &[],
            kind: OPEN,
            answers: &self.answers,
            silence: Box::new(|from_ns, to_ns| (self.answers.longest_silence(from_ns, to_ns), 1.0)),
        }
    }
}

/// Strikes at these milliseconds of the window; `None` was missed.
fn strikes(at_ms: &[Option<u64>]) -> Vec<Strike> {
    let strike = |(number, at_ms): (u64, &Option<u64>)| {
        let mut strike =
            Strike::planned(format!("pause-leader@{}ms/10ms", 500 + 10 * number).parse().unwrap());
        strike.victims.extend(at_ms.map(|_| 2));
        (strike.at_ns, strike.until_ns) =
            (at_ms.map(|ms| START_NS + ms * MS), at_ms.map(|ms| START_NS + (ms + 10) * MS));
        strike
    };
    (0..).zip(at_ms).map(strike).collect()
}

fn effects_ms(completed: &[u64], at_ms: u64) -> (u64, u64, Option<u64>) {
    let effect = slices(completed).trace().effects(&strikes(&[Some(at_ms)])).remove(0);
    let ms = |ns: Option<u64>| ns.map(|ns| ns / MS);
    (ms(effect.unavailable_ns).unwrap(), ms(effect.degraded_ns).unwrap(), ms(effect.recovered_ns))
}

#[test]
fn recovery_ends_with_the_first_of_three_slices_with_usual_throughput() {
    let completed = [100, 100, 100, 0, 0, 40, 94, 200, 95, 96, 100];
    // The first answer after the silence comes at 500 ms.
    assert_eq!(effects_ms(&completed, 300), (200, 300, Some(400)));
    assert_eq!(effects_ms(&completed, 310), (190, 300, Some(390)));
}

#[test]
fn a_fault_without_effect_on_clients_has_recovered_at_once() {
    assert_eq!(effects_ms(&[100; 8], 350), (1, 0, Some(1)));
}

#[test]
fn recovery_is_counted_after_an_effect_that_begins_late() {
    assert_eq!(effects_ms(&[100, 100, 100, 100, 100, 100, 0, 100, 100, 100], 200), (101, 100, Some(500)));
    // A slice above half of the usual throughput is not degraded.
    assert_eq!(effects_ms(&[100, 100, 100, 100, 100, 60, 100, 100, 100], 200).2, Some(1));
}

#[test]
fn fewer_than_three_slices_with_usual_throughput_are_no_recovery() {
    assert_eq!(effects_ms(&[100, 100, 0, 100, 100, 0, 100, 100], 200), (101, 200, None));
    assert_eq!(
        effects_ms(&[100, 100, 0, 0], 200),
        (200, 200, None),
        "no answers until the end of the window"
    );
    assert_eq!(effects_ms(&[100, 100, 0, 0], 210), (190, 190, None));
}

#[test]
fn one_empty_slice_before_the_next_fault_does_not_hide_a_recovery() {
    let completed = [100, 100, 0, 0, 300, 100, 100, 100, 2, 0, 0];
    let effects = slices(&completed).trace().effects(&strikes(&[Some(200), Some(915)]));
    assert_eq!((effects[0].recovered_ns, effects[0].degraded_ns), (Some(200 * MS), Some(300 * MS)));
}

/// Whether the silence was cut off, and the lower bound of the recovery, in a window of 1 s. A closed loop is
/// answered once per millisecond, except in `silent_ms`.
fn bounds_ms(silent_ms: Range<u64>, strikes: &[Strike]) -> (bool, Option<u64>) {
    let mut recorder = Recorder::new(window(&[0; 10]), 100 * MS);
    for ms in (0..1_000).filter(|ms| !silent_ms.contains(ms)) {
        let at_ns = START_NS + ms * MS;
        let times = Times { intended_ns: at_ns, sent_ns: at_ns, completed_ns: at_ns };
        recorder.answered(Class::Write, times, false);
    }
    let mut faults = match strikes {
        [] => Vec::from_iter(outage(&recorder, Loop::Closed)),
        _ => effects(strikes, &recorder, Loop::Closed),
    };
    describe_outages(&mut faults, strikes, &recorder, Loop::Closed, |_| None);
    let first = &faults[0];
    (first.is_cut_off, first.recovered_min_ns.map(|ns| ns / MS))
}

#[test]
fn times_that_the_window_or_the_next_fault_cuts_off_are_lower_bounds() {
    let [one, two] = [strikes(&[Some(200)]), strikes(&[Some(200), Some(600)])];
    assert_eq!(bounds_ms(205..700, &one), (false, None));
    assert_eq!(bounds_ms(205..800, &one), (false, Some(600)), "two normal slices may begin a recovery");
    assert_eq!(bounds_ms(205..1_000, &one), (true, Some(800)));
    assert_eq!(bounds_ms(205..700, &two), (true, Some(400)));
    assert_eq!(bounds_ms(301..1_000, &[]), (true, Some(700)), "an outage that no fault explains");
}

#[test]
fn the_effects_of_a_fault_are_counted_until_the_next_fault() {
    let completed = [100, 100, 0, 0, 100, 100, 100, 0, 100, 100, 100];
    let effects = slices(&completed).trace().effects(&strikes(&[Some(200), Some(700)]));
    assert_eq!((effects[0].unavailable_ns, effects[0].recovered_ns), (Some(200 * MS), Some(200 * MS)));
    assert_eq!((effects[1].unavailable_ns, effects[1].recovered_ns), (Some(100 * MS), Some(100 * MS)));
    let second_too_early = slices(&completed).trace().effects(&strikes(&[Some(200), Some(600)]));
    assert_eq!(second_too_early[0].recovered_ns, None, "two slices show no recovery");
    assert_eq!(
        (effects[1].node, effects[1].at_ns, effects[1].until_ns),
        (Some(2), Some(700 * MS), Some(710 * MS))
    );
}

#[test]
fn faults_that_overlap_share_their_effects() {
    let mut both = strikes(&[Some(200), Some(400)]);
    both[0].fault.duration = Duration::from_secs(1);
    let effects = slices(&[100, 100, 100, 100, 0, 0, 100, 100, 100]).trace().effects(&both);
    assert_eq!([effects[0].degraded_ns, effects[1].degraded_ns], [Some(200 * MS); 2]);
}

#[test]
fn the_p99_during_a_fault_is_that_of_the_operations_due_in_its_slices() {
    let mut recorder = Recorder::new(window(&[0; 8]), 100 * MS);
    for number in 0..16_000 {
        let intended_ns = START_NS + number * MS / 20;
        let response_ns = if (8_000..10_000).contains(&number) { 9 * MS } else { MS };
        let times = Times { intended_ns, sent_ns: intended_ns, completed_ns: intended_ns + response_ns };
        recorder.answered(Class::Write, times, false);
    }
    let effect = Trace::of(&recorder, OPEN).effects(&strikes(&[Some(420)])).remove(0);
    assert_eq!(
        [effect.p99_before_ns, effect.p99_meanwhile_ns].map(|ns| ns.map(|ns| ns / MS)),
        [Some(1), Some(9)]
    );
}

#[test]
fn operations_answered_during_a_fault_are_counted() {
    // Each fault lasts for a tenth of a slice.
    let effects = slices(&[100, 100, 60, 100]).trace().effects(&strikes(&[Some(100), Some(200), None]));
    let answered: Vec<_> = effects.iter().map(|effect| effect.answered).collect();
    assert_eq!(answered, [Some(10), Some(6), None]);
}

#[test]
fn a_missed_fault_has_no_effects() {
    let effects = slices(&[100; 8]).trace().effects(&strikes(&[None, Some(300)]));
    let missed = &effects[0];
    assert_eq!((missed.node, missed.at_ns, missed.until_ns, missed.unavailable_ns), (None, None, None, None));
    assert_eq!((missed.degraded_ns, missed.recovered_ns, missed.due_ns), (None, None, 500 * MS));
    assert_eq!(effects[1].recovered_ns, Some(MS));
}

/// The milliseconds until each overload has drained, in a window of 2 s. A server answers 3,000 operations per second, of 1,000 at random times.
fn drained_ms(faults: &str) -> Vec<Option<u64>> {
    let mut strikes = Vec::from_iter(faults.split(',').map(|it| Strike::planned(it.parse().unwrap())));
    let mut surges = Vec::new();
    for strike in &mut strikes {
        let Kind::Overload(factor) = strike.fault.kind else { panic!("{faults}") };
        let [start_ns, length_ns] =
            [strike.fault.start, strike.fault.duration].map(|it| it.as_nanos() as u64);
        (strike.at_ns, strike.until_ns) = (Some(START_NS + start_ns), Some(START_NS + start_ns + length_ns));
        surges.push(Surge { start_ns, length_ns, factor: factor.get() });
    }
    let (mut recorder, mut rng) = (Recorder::new(window(&[0; 20]), 100 * MS), Pcg64::seed_from_u64(1));
    let (mut offset_ns, mut free_ns) = (0, 0);
    for _ in 0..6_000 {
        offset_ns += rng.random_range(0..2 * MS);
        let intended_ns = START_NS + surges.iter().fold(offset_ns, |ns, surge| surge.due_ns(ns));
        free_ns = free_ns.max(intended_ns) + MS / 3;
        recorder.answered(
            Class::Write,
            Times { intended_ns, sent_ns: intended_ns, completed_ns: free_ns },
            false,
        );
    }
    let drained_ms = |it: FaultEffect| Some((it.at_ns? + it.recovered_ns?).saturating_sub(it.until_ns?) / MS);
    effects(&strikes, &recorder, OPEN).into_iter().map(drained_ms).collect()
}

#[test]
fn an_overload_has_drained_when_its_backlog_is_answered() {
    // Five times the rate leaves a backlog that takes as long as the burst.
    for (faults, expected_ms) in [
        ("overload:5@500ms/30ms", &[30][..]),
        ("overload:5@500ms/250ms", &[250]),
        ("overload:5@500ms/200ms,overload:5@1300ms/100ms", &[200, 100]),
        ("overload:1.2@500ms/500ms,overload:1.3@1s/1s", &[0, 0]),
    ] {
        for (drained_ms, expected_ms) in drained_ms(faults).into_iter().zip(expected_ms) {
            assert!(
                drained_ms.unwrap().abs_diff(*expected_ms) <= expected_ms / 4,
                "{faults}: {drained_ms:?}"
            );
        }
    }
    assert_eq!(drained_ms("overload:5@1500ms/400ms"), [None]);
}

#[test]
fn operations_that_were_given_up_leave_the_backlog() {
    let mut recorder = Recorder::new(window(&[0; 8]), 100 * MS);
    for number in 0..800 {
        let intended_ns = START_NS + number * MS;
        let times = |completed_ns| Times { intended_ns, sent_ns: intended_ns, completed_ns };
        match number {
            300..400 => recorder.unknown(Class::Write, times(START_NS + 550 * MS)),
            _ => recorder.answered(Class::Write, times(intended_ns + 1), false),
        }
    }
    let drained = Trace::of(&recorder, OPEN).drained_ns(
        START_NS + 200 * MS,
        (START_NS + 200 * MS, u64::MAX),
        START_NS + 400 * MS,
    );
    assert_eq!(drained, Some(351 * MS));
}

#[test]
fn a_long_silence_without_a_planned_fault_is_an_outage() {
    let completed = [100, 100, 100, 0, 0, 0, 0, 0, 0, 100, 100, 100];
    let outage = slices(&completed).trace().outage().unwrap();
    let ms = |ns: Option<u64>| ns.map(|ns| ns / MS);
    assert_eq!((&outage.kind[..], ms(outage.at_ns), ms(outage.until_ns)), (OUTAGE, Some(299), Some(900)));
    assert_eq!((ms(outage.unavailable_ns), ms(outage.recovered_ns)), (Some(601), Some(601)));
    assert_eq!(slices(&[100, 100, 0, 0, 0, 0, 100, 100]).trace().outage(), None, "shorter than 500 ms");
    assert_eq!(slices(&[1, 1, 0, 0, 0, 0, 0, 0, 1]).trace().outage(), None, "too few answers are missing");
    assert!(slices(&[100, 0, 0, 0, 0, 0, 0, 100]).trace().outage().is_some(), "it begins in the first slice");
    assert_eq!(slices(&[0; 12]).trace().outage(), None, "there were no answers before");
}

#[test]
fn without_answers_before_the_first_fault_there_is_no_recovery_time() {
    let effect = &slices(&[0, 0, 0, 100, 100, 100]).trace().effects(&strikes(&[Some(300)]))[0];
    assert_eq!((effect.degraded_ns, effect.recovered_ns), (None, None));
}

/// The effect of a fault at 3 s on 10 s of Poisson arrivals. `answer_ms` gives the time of an answer by the time at which the
/// operation is due, or as an error the time at which it is given up.
fn at_low_rate(rate_per_s: f64, seed: u64, answer_ms: impl Fn(u64) -> Result<u64, u64>) -> FaultEffect {
    let (mut recorder, mut chance) = (Recorder::new(window(&[0; 100]), 100 * MS), Pcg64::seed_from_u64(seed));
    let mut answers = Vec::new();
    for due_ms in (0..10_000).filter(|_| chance.random_bool(rate_per_s / 1_000.0)) {
        match answer_ms(due_ms) {
            Ok(at_ms) => answers.push((at_ms, due_ms)),
            Err(at_ms) => recorder.unknown(Class::Write, times_ms(due_ms, at_ms)),
        }
    }
    answers.sort_unstable();
    answers
        .into_iter()
        .for_each(|(at_ms, due_ms)| recorder.answered(Class::Write, times_ms(due_ms, at_ms), false));
    effects(&strikes(&[Some(3_000)]), &recorder, OPEN).remove(0)
}

fn times_ms(due_ms: u64, ended_ms: u64) -> Times {
    let intended_ns = START_NS + due_ms * MS;
    Times { intended_ns, sent_ns: intended_ns, completed_ns: START_NS + ended_ms * MS }
}

/// Rates, each with several seeds.
fn low_rates() -> impl Iterator<Item = (f64, u64)> {
    [5.0, 10.0, 50.0, 200.0].into_iter().flat_map(|rate_per_s| (0..10).map(move |seed| (rate_per_s, seed)))
}

#[test]
fn few_arrivals_in_a_slice_are_no_effect_of_a_fault() {
    for ((rate_per_s, seed), latency_ms) in low_rates().zip([2, 150].into_iter().cycle()) {
        let effect = at_low_rate(rate_per_s, seed, |due_ms| Ok(due_ms + latency_ms));
        assert_eq!(
            (effect.degraded_ns, effect.recovered_ns),
            (Some(0), effect.unavailable_ns),
            "{rate_per_s}/s, seed {seed}"
        );
    }
}

#[test]
fn at_a_low_rate_recovery_follows_the_end_of_an_outage_whether_operations_wait_or_are_lost() {
    for ((rate_per_s, seed), waited) in low_rates().zip([Ok(5_000), Err(15_000)].into_iter().cycle()) {
        let answer_ms = |due_ms| if (3_000..5_000).contains(&due_ms) { waited } else { Ok(due_ms + 2) };
        let effect = at_low_rate(rate_per_s, seed, answer_ms);
        // The ends of an outage are known only to within the gaps between operations.
        let gap_ns = 100 * MS + (5e9 / rate_per_s) as u64;
        let is_right = |ns: Option<u64>| ns.is_some_and(|ns| ns.abs_diff(2_000 * MS) <= gap_ns);
        assert!(
            is_right(effect.recovered_ns) && is_right(effect.degraded_ns),
            "{rate_per_s}/s, seed {seed}: {effect:?}"
        );
    }
}

#[test]
fn at_a_low_rate_a_system_that_gives_no_more_answers_has_not_recovered() {
    for ((rate_per_s, seed), wait_ms) in low_rates().zip([1, 10_000].into_iter().cycle()) {
        // The fault also strikes operations that were due before it.
        let answer_ms = |due_ms| if due_ms < 2_800 { Ok(due_ms + 200) } else { Err(due_ms + wait_ms) };
        let effect = at_low_rate(rate_per_s, seed, answer_ms);
        assert_eq!(effect.recovered_ns, None, "{rate_per_s}/s, seed {seed}");
    }
}

#[test]
fn a_later_stall_moves_neither_the_outage_nor_the_recovery_unless_the_fault_can_have_caused_it() {
    let with_stall = |stall_ms: Range<u64>| {
        let answer_ms = |due_ms| match due_ms {
            3_000..3_200 => Ok(3_200),
            _ if stall_ms.contains(&due_ms) => Ok(stall_ms.end),
            _ => Ok(due_ms + 2),
        };
        let effect = at_low_rate(1_000.0, 1, answer_ms);
        [effect.unavailable_ns, effect.recovered_ns].map(|ns| (ns.unwrap() + 50 * MS) / (100 * MS))
    };
    assert_eq!([0..0, 7_000..7_090, 7_000..8_000].map(with_stall), [[2, 2]; 3]);
    assert_eq!(with_stall(3_400..4_000), [6, 10]);
}

#[test]
fn a_slow_closed_loop_has_recovered_unless_its_answers_stay_slower() {
    let recovered_ns = |before_ms: u64, after_ms: u64| {
        let (mut recorder, mut due_ms) = (Recorder::new(window(&[0; 100]), 100 * MS), 0);
        while due_ms < 10_000 {
            let answer_ms = due_ms + if due_ms < 3_000 { before_ms } else { after_ms };
            recorder.answered(Class::Write, times_ms(due_ms, answer_ms), false);
            due_ms = answer_ms;
        }
        effects(&strikes(&[Some(3_000)]), &recorder, Loop::Closed)[0].recovered_ns
    };
    assert_eq!([recovered_ns(150, 150), recovered_ns(10, 30)], [Some(150 * MS), None]);
}

proptest! {
    #[test]
    fn unavailability_and_recovery_never_exceed_the_interval_of_a_fault(
        completed in collection::vec(0..50_u64, 1..40), at_ms in 0..4_500_u64
    ) {
        let slices = slices(&completed);
        let trace = slices.trace();
        let effect = trace.effects(&strikes(&[Some(at_ms)])).remove(0);
        let span_ns = (trace.window.len_ns()).saturating_sub(at_ms * MS);
        prop_assert_eq!(effect.unavailable_ns.is_some(), span_ns > 0);
        prop_assert!(effect.unavailable_ns.unwrap_or(0) <= span_ns);
        prop_assert!(effect.recovered_ns.max(effect.degraded_ns).unwrap_or(0) <= span_ns);
        prop_assert!(effect.recovered_ns.is_none() || effect.recovered_ns >= effect.unavailable_ns);
        // A whole slice without an answer, within the reach of the fault, is as long a silence at least.
        let silent = trace.slices((trace.window.start_ns + at_ms * MS, trace.window.end_ns)).skip(1).take(4).any(|slice| completed[slice] == 0);
        prop_assert!(!silent || effect.unavailable_ns >= Some(100 * MS));
    }
}

//! Whether the new version is slower, from the rows of both versions alone.

use std::collections::BTreeSet;

use qlab_report::Verdict;
use qlab_report::analysis::quantity::Quantity;
use qlab_report::analysis::rule::Widening;

use super::figure::Figure;
use super::round::{Round, Rounds};
use super::rule::{self, Answer, Role};

/// Fewest rounds with a version that did not keep up that decide anything. A round measures the old version twice and the new one once.
/// So if chance is the cause, all three failures are those of the new version with a probability of 1/27.
pub(super) const OVERLOADS_MIN: usize = 3;

/// The answer for the version.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The answer.
    pub answer: Answer,
    /// Why, in words.
    pub reason: String,
    /// The figures that were compared; empty if the answer does not need them.
    pub figures: Vec<Figure>,
}

impl Decision {
    /// Decides by the rounds of all stages.
    pub fn of(rounds: &Rounds, chosen: Widening) -> Self {
        let stages = [&rounds.idle, &rounds.together, &rounds.alone];
        if let Some(decision) = stages.into_iter().find_map(|rounds| Self::of_stage(rounds)) {
            return decision;
        }
        let (figures, all) = (Figure::all(rounds, chosen), || stages.into_iter().flatten());
        let deciding = figures.iter().filter(|figure| figure.change.decides());
        let mut answers = Vec::from_iter(deciding.map(|figure| (figure.change.answer(), figure.in_words())));
        if !figures.iter().any(|figure| figure.change.role == Role::Primary) {
            answers.push((Answer::CannotTell, "the CPU time of an operation is unknown.".to_owned()));
        }
        answers.extend(all().find_map(untested).map(|gap| (Answer::CannotTell, gap)));
        let (answer, mut reason) = rule::decide(&answers, figures.iter().map(|figure| &figure.change))
            .expect("the primary metric has an answer, or is unknown");
        if let replaced @ 1.. = all().filter(|round| !round.new_keeps_up()).count() {
            reason +=
                &format!(" Rounds that were replaced because the new version did not keep up: {replaced}.");
        }
        if let apart @ 1.. = rounds.apart.len() {
            reason += &format!(" Rounds that do not count because the windows did not overlap: {apart}.");
        }
        Self { answer, reason, figures }
    }

    /// The decision if further rounds cannot change it: a verdict does not hold, or only the new version does not keep up with the load.
    pub fn early(rounds: &[Round]) -> Option<Self> {
        let is_slower = |(answer, _): &(Answer, String)| *answer == Answer::Slower;
        let (answer, reason) = by_verdict(rounds).or_else(|| by_overload(rounds).filter(is_slower))?;
        Some(Self { answer, reason, figures: Vec::new() })
    }

    /// The decision if further stages cannot change it.
    pub(super) fn of_stage(rounds: &[Round]) -> Option<Self> {
        let (answer, reason) = by_verdict(rounds).or_else(|| by_overload(rounds))?;
        Some(Self { answer, reason, figures: Vec::new() })
    }
}

/// What a round that is compared has not tested, in words.
fn untested(round: &Round) -> Option<String> {
    if !round.is_comparable() {
        return None;
    }
    if let Some((version, _)) = round.rows().find(|(_, row)| row.missed_faults() > 0) {
        return Some(format!("a fault never struck the {version} version."));
    }
    let deciding = [Quantity::CPU, Quantity::THROUGHPUT, Quantity::FSYNCS, Quantity::MESSAGES];
    let lost = deciding
        .into_iter()
        .find(|it| it.comparable(&round.old).is_some() && it.comparable(&round.new).is_none())?;
    Some(format!("only the old version reports {}.", lost.stem()))
}

fn by_verdict(rounds: &[Round]) -> Option<(Answer, String)> {
    let (version, row) = rounds.iter().flat_map(Round::rows).max_by_key(|(_, row)| row.verdict)?;
    let subject = format!("{} of the {version} version", row.system);
    match row.verdict {
        verdict if verdict.holds() => None,
        Verdict::Violated => Some((Answer::Violated, format!("{subject} violated its guarantee."))),
        verdict => Some((Answer::CannotTell, format!("the verdict of {subject} is {}.", verdict.name()))),
    }
}

fn by_overload(rounds: &[Round]) -> Option<(Answer, String)> {
    let count = |is_counted: fn(&Round) -> bool| rounds.iter().filter(|round| is_counted(round)).count();
    let spoiled = count(|round| !round.is_comparable());
    if spoiled < OVERLOADS_MIN {
        return None;
    }
    let (old, new) = (count(|round| !round.old_keeps_up()), count(|round| !round.new_keeps_up()));
    let answer = match rule::by_overload(spoiled, old, rounds.len()) {
        Some(answer) => answer,
        // Spoiled rounds are replaced, so a version that alone spoils many could pass by its best ones.
        None if old == 0 => Answer::Slower,
        None if new >= OVERLOADS_MIN + 2 * old => Answer::CannotTell,
        None => return None,
    };
    let (load, all) = (&rounds.first()?.new.load, rounds.len());
    let mut reason = format!(
        "the new version did not keep up with {load} in {new} of {all} rounds, the old one in {old}."
    );
    for failure in rounds.iter().flat_map(Round::failures).collect::<BTreeSet<_>>() {
        reason = format!("{reason} {}: {}.", failure.name(), failure.meaning());
    }
    if answer == Answer::CannotTell {
        reason += " This host may be too slow or too busy for that load.";
    }
    Some((answer, reason))
}

#[cfg(test)]
mod tests {
    use qlab_report::{Cell, Reason};
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg32;

    use super::*;

    /// A correct run in which an operation takes this processor time and number of messages.
    fn cell(cpu_us: f64, messages: f64) -> Cell {
        Cell {
            system: "raft".into(),
            load: "open:20000".into(),
            measure_ms: 1_000,
            offered_per_s: Some(20_000.0),
            throughput_per_s: Some(19_900.0),
            cpu_us_per_op: Some(cpu_us),
            messages_per_op: Some(messages),
            verdict: Verdict::Linearizable,
            ..Cell::default()
        }
    }

    /// Eight rounds in which the new version needs this share more processor time, with noise of this size.
    fn rounds(more: f64, noise: f64) -> Vec<Round> {
        let mut chance = Pcg32::seed_from_u64(3);
        let mut disturbed = |cost: f64| cell(cost * (1.0 + noise * chance.random_range(-1.0..1.0)), 2.0);
        let round = |number: u32| {
            // The host machine becomes slower from round to round.
            let speed = 20.0 * (1.0 + f64::from(number) / 10.0);
            let (old, old_again) = (disturbed(speed), disturbed(speed));
            Round { old, old_again, new: disturbed(speed * (1.0 + more)), floor: Some(disturbed(speed)) }
        };
        (0..8).map(round).collect()
    }

    /// The round of an idle system in which the new version sends this share more messages. The old one varies by 1 %.
    fn idle(more: f64) -> [Round; 1] {
        let row = |messages| cell(100.0, messages);
        [Round { old: row(6.0), old_again: row(6.06), new: row(6.03 * (1.0 + more)), floor: None }]
    }

    /// The decision if both stages with a load have these rounds.
    fn decide(idle: &[Round], loaded: &[Round]) -> Decision {
        Decision::of(
            &Rounds {
                idle: idle.to_vec(),
                together: loaded.to_vec(),
                alone: loaded.to_vec(),
                apart: Vec::new(),
            },
            Widening::default(),
        )
    }

    fn answer(more: f64, noise: f64) -> Answer {
        decide(&idle(0.0), &rounds(more, noise)).answer
    }

    /// The answer for equal versions, of which these do not keep up with the load in the first `count` rounds.
    fn overloaded(count: usize, versions: &[fn(&mut Round) -> &mut Cell]) -> Decision {
        let mut rounds = rounds(0.0, 0.02);
        for round in &mut rounds[..count] {
            for version in versions {
                let row = version(round);
                (row.throughput_per_s, row.cpu_us_per_op) = (Some(18_000.0), Some(1.0));
            }
        }
        decide(&idle(0.0), &rounds)
    }

    #[test]
    fn a_change_beyond_the_noise_is_found() {
        assert_eq!(answer(0.10, 0.02), Answer::Slower);
        assert_eq!(answer(-0.10, 0.02), Answer::Faster);
        let reason = decide(&idle(0.0), &rounds(0.1, 0.02)).reason;
        assert!(reason.starts_with("CPU/op (together) changed by +"), "{reason}");
    }

    #[test]
    fn a_change_below_two_percent_does_not_count_however_small_the_noise_is() {
        assert_eq!(answer(0.015, 0.001), Answer::Same);
        assert_eq!(answer(0.03, 0.001), Answer::Slower);
    }

    #[test]
    fn the_processor_time_of_a_version_alone_shows_only_regressions() {
        let answer = |together, alone| {
            let (together, alone) = (rounds(together, 0.01), rounds(alone, 0.01));
            Decision::of(&Rounds { together, alone, ..Rounds::default() }, Widening::default()).answer
        };
        assert_eq!(answer(-0.1, 0.1), Answer::Slower);
        assert_eq!(answer(0.1, 0.0), Answer::Slower);
        assert_eq!(answer(0.0, -0.1), Answer::Same);
    }

    #[test]
    fn a_version_that_loses_half_of_its_throughput_is_slower_although_its_operations_cost_the_same() {
        let decision = |share: f64| {
            let row = |per_s| Cell {
                load: "closed:128".into(),
                offered_per_s: None,
                throughput_per_s: Some(per_s),
                ..cell(20.0, 2.0)
            };
            let round = Round { old: row(1e4), old_again: row(1e4), new: row(share * 1e4), floor: None };
            Decision::of(&Rounds { together: vec![round; 8], ..Rounds::default() }, Widening::default())
        };
        let answers = [0.4, 0.7, 3.0].map(|share| decision(share).answer);
        assert_eq!(answers, [Answer::Slower, Answer::Same, Answer::Same]);
        assert!(decision(0.4).reason.ends_with("A change below 50 % would not have counted."));
    }

    #[test]
    fn equal_versions_are_the_same_and_a_loss_within_the_noise_does_not_pass() {
        assert_eq!(answer(0.0, 0.02), Answer::Same);
        for more in [0.05, 0.10] {
            assert_eq!(answer(more, 0.3), Answer::CannotTell);
        }
    }

    #[test]
    fn more_messages_of_an_idle_system_are_a_regression_even_if_operations_are_faster() {
        let decision = decide(&idle(0.12), &rounds(-0.1, 0.02));
        assert_eq!(decision.answer, Answer::Slower);
        let reason = "messages/op (idle) changed by +12 % (+11 % to +13 %). A change below 6 % would not have counted.";
        assert_eq!(decision.reason, reason);
        assert_eq!(decide(&idle(0.055), &rounds(0.0, 0.02)).answer, Answer::Same, "within margin and noise");
        assert_eq!(decide(&idle(-0.12), &rounds(0.0, 0.02)).answer, Answer::Same);
    }

    #[test]
    fn more_messages_under_load_are_no_regression() {
        let mut rounds = rounds(-0.1, 0.02);
        rounds.iter_mut().for_each(|round| round.new = cell(round.new.cpu_us_per_op.unwrap(), 2.24));
        assert_eq!(decide(&idle(0.0), &rounds).answer, Answer::Faster);
    }

    #[test]
    fn syncs_that_an_idle_system_did_not_need_before_are_a_regression() {
        let with_syncs = |syncs| {
            let mut idle = idle(0.0);
            let Round { old, old_again, new, .. } = &mut idle[0];
            (old.fsyncs_per_op, old_again.fsyncs_per_op, new.fsyncs_per_op) =
                (Some(0.0), Some(0.0), Some(syncs));
            decide(&idle, &rounds(0.0, 0.02)).answer
        };
        assert_eq!(with_syncs(1.0), Answer::Slower);
        assert_eq!(with_syncs(0.01), Answer::Same);
    }

    #[test]
    fn a_new_version_that_alone_does_not_keep_up_is_slower_although_its_operations_need_less() {
        let decision = overloaded(3, &[|round| &mut round.new]);
        assert_eq!(decision.answer, Answer::Slower);
        let reason = "the new version did not keep up with open:20000 in 3 of 8 rounds, the old one in 0.";
        assert_eq!(decision.reason, reason);
    }

    #[test]
    fn a_load_that_is_too_high_for_the_old_version_gives_no_answer() {
        let old: fn(&mut Round) -> &mut Cell = |round| &mut round.old_again;
        for versions in [&[old][..], &[old, |round| &mut round.new]] {
            let decision = overloaded(5, versions);
            assert_eq!(decision.answer, Answer::CannotTell);
            assert!(decision.reason.ends_with("too busy for that load."), "{}", decision.reason);
        }
    }

    #[test]
    fn one_spoiled_round_in_five_decides_nothing_however_many_are_measured() {
        let calm = rounds(0.0, 0.02);
        for count in [10, 15, 25] {
            let mut rounds = Vec::from_iter(calm.iter().cycle().take(count).cloned());
            for round in rounds.iter_mut().step_by(5) {
                round.old.reasons = vec![Reason::Silence];
            }
            assert!(Decision::early(&rounds).is_none());
            assert_eq!(decide(&idle(0.0), &rounds).answer, Answer::Same, "{count}");
        }
    }

    #[test]
    fn one_failure_of_the_old_version_does_not_excuse_many_of_the_new_one() {
        let mut rounds = [rounds(0.0, 0.02), rounds(0.0, 0.02)].concat();
        rounds[0].old.reasons = vec![Reason::Silence];
        for round in &mut rounds[1..8] {
            round.new.reasons = vec![Reason::Silence];
        }
        assert_eq!(decide(&idle(0.0), &rounds).answer, Answer::CannotTell);
    }

    #[test]
    fn a_longer_tail_is_slower_and_an_answer_that_passes_states_what_is_not_ruled_out() {
        let decision = |new_ms: [u64; 2]| {
            let mut rounds = rounds(0.0, 0.02);
            for (Round { old, old_again, new, .. }, new_ms) in rounds.iter_mut().zip(new_ms.iter().cycle()) {
                for (row, ms) in [(old, 4), (old_again, 4), (new, *new_ms)] {
                    row.response_ns.p99 = Some(ms * 1_000_000);
                }
            }
            decide(&idle(0.0), &rounds)
        };
        let Decision { answer, reason, .. } = decision([70, 80]);
        assert!(answer == Answer::Slower && reason.starts_with("p99 (alone) changed by +"), "{reason}");
        let Decision { answer, reason, .. } = decision([1, 16]);
        assert!(answer == Answer::Same && reason.contains(", p99 +300 %"), "{reason}");
    }

    #[test]
    fn the_answer_names_each_reason_that_excluded_a_round_once() {
        let mut rounds = rounds(0.0, 0.02);
        rounds[0].old.reasons = vec![Reason::LateSend, Reason::Silence];
        rounds[1].old_again.reasons = vec![Reason::Silence];
        rounds[2].new.reasons = vec![Reason::Errors];
        rounds.truncate(5);
        rounds[3].floor.as_mut().unwrap().reasons = vec![Reason::GeneratorBound];
        let Decision { answer, reason, .. } = decide(&idle(0.0), &rounds);
        assert_eq!(answer, Answer::CannotTell);
        let named = "in 2. ERRORS: too many operations failed. SILENCE: the system stood still. This host";
        assert!(reason.contains(named), "{reason}");
    }

    #[test]
    fn rounds_in_which_a_version_did_not_keep_up_are_not_compared() {
        let Decision { answer, reason, .. } = overloaded(2, &[|round| &mut round.new]);
        assert!(
            answer == Answer::Same && reason.ends_with("the new version did not keep up: 4."),
            "{reason}"
        );
    }

    #[test]
    fn late_requests_and_other_programs_do_not_exclude_a_round() {
        let mut rounds = rounds(0.1, 0.02);
        rounds.iter_mut().for_each(|round| round.new.reasons = vec![Reason::LateSend, Reason::MachineBusy]);
        assert_eq!(decide(&idle(0.0), &rounds).answer, Answer::Slower);
    }

    #[test]
    fn a_verdict_that_does_not_hold_decides_at_once_and_the_answer_names_the_version() {
        let with_verdict = |verdict| {
            let mut rounds = rounds(0.0, 0.02);
            rounds.truncate(1);
            rounds[0].new.verdict = verdict;
            let decision = Decision::early(&rounds).unwrap();
            (decision.answer.code(), decision.reason)
        };
        let (code, reason) = with_verdict(Verdict::Violated);
        assert_eq!((code, &reason[..]), (1, "raft of the new version violated its guarantee."));
        let (code, reason) = with_verdict(Verdict::Unknown);
        assert_eq!((code, &reason[..]), (3, "the verdict of raft of the new version is unknown."));
        assert!(Decision::early(&rounds(0.0, 0.02)).is_none());
    }

    #[test]
    fn without_processor_times_there_is_no_answer() {
        let mut rounds = rounds(0.0, 0.02);
        rounds[0].old.cpu_us_per_op = None;
        assert_eq!(decide(&idle(0.0), &rounds).answer, Answer::CannotTell);
    }

    #[test]
    fn the_answer_names_the_smallest_visible_change_and_the_rounds_that_are_needed() {
        let Decision { answer, reason, .. } = decide(&idle(0.0), &rounds(0.05, 0.07));
        assert_eq!(answer, Answer::CannotTell);
        assert!(reason.starts_with("CPU/op (together) changed by "), "{reason}");
        assert!(reason.contains("would not have counted") && reason.contains("measure about"), "{reason}");
    }

    #[test]
    fn a_version_that_saves_work_by_refusing_operations_after_a_fault_is_slower() {
        let with_errors = |of_old, of_new| {
            let mut rounds = rounds(-0.1, 0.02);
            for Round { old, old_again, new, .. } in &mut rounds {
                for (row, errors) in [(old, of_old), (old_again, of_old), (new, of_new)] {
                    (row.service_ns.count, row.errors) = (20_000 - errors, errors);
                }
            }
            decide(&idle(0.0), &rounds)
        };
        let Decision { answer, reason, .. } = with_errors(0, 800);
        assert!(answer == Answer::Slower && reason.contains("too many operations failed"), "{reason}");
        assert_eq!([with_errors(700, 800).answer, with_errors(800, 0).answer], [Answer::Faster; 2]);
    }

    #[test]
    fn a_missed_fault_a_lost_figure_and_too_few_rounds_give_no_answer() {
        let check = |edit: fn(&mut Vec<Round>), words: &str| {
            let mut rounds = rounds(0.0, 0.02);
            edit(&mut rounds);
            let Decision { answer, reason, .. } = decide(&idle(0.0), &rounds);
            assert!(answer == Answer::CannotTell && reason.contains(words), "{reason}");
        };
        check(|it| it[3].new.faults.push(Default::default()), "a fault never struck the new version");
        check(|it| it[3].new.messages_per_op = None, "only the old version reports messages/op");
        check(|it| it.truncate(5), "is unknown");
    }
}

//! Random losses, reorderings and broken connections.

use proptest::prelude::*;

use super::*;

/// A random step of the world.
#[derive(Clone, Debug)]
enum Step {
    Turn,
    LoseRequests,
    LoseAnswers,
    Reorder,
    Break(usize),
    Pass(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => Just(Step::Turn),
        1 => Just(Step::LoseRequests),
        1 => Just(Step::LoseAnswers),
        2 => Just(Step::Reorder),
        1 => (0_usize..2).prop_map(Step::Break),
        3 => (0_u64..150).prop_map(Step::Pass),
    ];
    prop::collection::vec(step, 1..60)
}

fn take(world: &mut World, step: &Step) {
    match step {
        Step::Turn => world.turn(),
        Step::LoseRequests => world.act(|request| request % 2 == 0),
        Step::LoseAnswers => {
            world.act(|_| true);
            world.wire.clear();
        }
        Step::Reorder => {
            world.act(|_| true);
            world.wire.reverse();
        }
        Step::Break(link) => {
            world.driver.link_down(*link, world.now_ns);
            world.driver.link_up(*link);
        }
        Step::Pass(ms) => world.pass(*ms),
    }
    for (link, _) in std::mem::take(&mut world.redirects) {
        world.driver.link_up(link);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_operation_ends_exactly_once_despite_network_faults(
        steps in steps(),
        load in prop_oneof![Just("closed:9"), Just("open:300")],
        mix in prop_oneof![Just("a"), Just("f"), Just("0")],
    ) {
        let mut world = World::open(driver(load, mix, config(2, 3, 8)));
        for step in &steps {
            take(&mut world, step);
        }
        let admitted = world.driver.position;
        world.driver.end_load(world.now_ns);
        let on_tape = world.driver.position - admitted;
        for _ in 0..300 {
            take(&mut world, &Step::Turn);
            world.pass(10);
        }
        prop_assert!(world.driver.is_done());
        let (recorder, history, counters) = world.driver.into_results();
        prop_assert_eq!(counters.errors, 0);
        prop_assert_eq!(counters.completed + counters.unknown + counters.unsent, admitted + on_tape);
        prop_assert_eq!(recorder.total().offered(), admitted + on_tape);
        prop_assert_eq!(recorder.total().response.len(), admitted + on_tape);
        // Every value is written by one operation, and every value read was written by one.
        let written: BTreeSet<_> = history.iter().filter(|op| op.kind != Kind::Get).map(|op| op.value).collect();
        let writes = history.iter().filter(|op| op.kind != Kind::Get).count();
        prop_assert_eq!(written.len(), writes);
        for op in history.iter().filter(|op| op.kind == Kind::Get && op.end == End::Ok) {
            prop_assert!(op.value == crate::history::ABSENT || written.contains(&op.value));
            prop_assert!(op.sent_ns <= op.completed_ns);
        }
        // A process has one operation at a time and none after an unknown one.
        let mut busy_until = BTreeMap::new();
        let mut by_start: Vec<_> = history.iter().collect();
        by_start.sort_by_key(|op| (op.sent_ns, op.completed_ns));
        for op in by_start {
            let until = busy_until.insert(op.process, op.completed_ns).unwrap_or(0);
            prop_assert!(until <= op.sent_ns, "process {} has two operations at a time", op.process);
        }
    }
}

//! Random steps.

use proptest::prelude::*;
use qlab_machines::{Locks, Machine};

use super::clocks::{check_clock_run, random_clock_run, worst_clocks};
use super::laws::{check_steps, image, restored};
use super::model::Model;
use super::steps::random_steps;

/// The state after these steps.
fn state_after(steps: &[super::steps::Step]) -> Locks {
    let (mut locks, mut model) = (Locks::default(), Model::default());
    for step in steps {
        let mut value = [0];
        if let Some(command) = step.command(&model, locks.ticks(), &mut value) {
            locks.apply(&command.to_bytes());
            model.run(command);
        }
    }
    locks
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn random_steps_keep_the_laws_and_match_the_model(steps in random_steps()) {
        prop_assert_eq!(check_steps(&steps), Ok(()));
    }

    #[test]
    fn no_holder_relies_on_a_lease_that_has_ended(run in random_clock_run()) {
        prop_assert_eq!(check_clock_run(&run), Ok(()));
    }
}

proptest! {
    #[test]
    fn a_restored_service_equals_the_original(steps in random_steps()) {
        let locks = state_after(&steps);
        let copy = restored(&locks);
        prop_assert_eq!(&copy, &locks);
        prop_assert_eq!(image(&copy), image(&locks));
    }

    #[test]
    fn an_accepted_snapshot_is_captured_again_with_the_same_bytes(
        steps in random_steps(),
        flips in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..3),
    ) {
        let mut bytes = image(&state_after(&steps));
        for (at, flip) in flips {
            let at = at.index(bytes.len());
            bytes[at] ^= flip;
        }
        if let Ok(locks) = Locks::restore(std::iter::once(bytes.clone().into())) {
            prop_assert_eq!(bytes, image(&locks));
        }
    }

    #[test]
    fn arbitrary_commands_do_not_make_the_service_panic(
        commands in prop::collection::vec(prop::collection::vec(0_u8..14, 0..28), 1..20),
    ) {
        let mut locks = Locks::default();
        for command in commands {
            locks.apply(&command);
            locks.query(&command);
        }
    }
}

#[test]
fn with_maximum_drift_a_lease_ends_soon_after_its_holder_stops_relying_on_it() {
    let tick_ns = 10_000;
    let (holder_end_ns, service_end_ns) = worst_clocks(tick_ns);
    assert!(holder_end_ns <= service_end_ns, "{holder_end_ns} {service_end_ns}");
    assert!(service_end_ns - holder_end_ns <= 3 * tick_ns, "{holder_end_ns} {service_end_ns}");
}

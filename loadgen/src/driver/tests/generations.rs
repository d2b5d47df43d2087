//! Loads that share a client's identity, on a store that evicts their sessions.

use super::*;

#[test]
fn successive_loads_open_their_sessions_without_a_timeout() {
    let (mut store, mut highest) = (Store::default(), 0);
    for entropy in 0..5 {
        let driver = driver("closed:1", "0", DriverConfig { entropy, ..config(1, 3_000, 64) });
        let mut world = World { store, ..World::new(driver) };
        world.driver.link_up(0);
        (0..3).for_each(|_| world.turn());
        assert!(world.driver.is_ready());
        assert_eq!(world.driver.counters().expired, 0);
        highest = world.driver.sessions.iter().map(|session| session.generation.0).fold(highest, u64::max);
        store = world.store;
    }
    assert_eq!(highest, 3, "15,000 sessions turn the table over three times");
}

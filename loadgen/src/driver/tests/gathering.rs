//! Open loops that gather their arrivals.

use super::*;

fn gathering_for_1_ms(load: &str) -> World {
    let mut driver = driver(load, "0", DriverConfig { pack: 1, ..config(4, 4, 64) });
    driver.gather(NonZeroU64::new(MS));
    let mut world = World::open(driver);
    world.turn();
    world
}

/// The connections of the requests that are sent so much later. They are answered at once.
fn links_after(world: &mut World, ns: u64) -> Vec<usize> {
    world.now_ns += ns;
    let sent = world.sent();
    sent.iter().for_each(|(link, request)| world.execute(*link, request));
    world.deliver();
    sent.into_iter().map(|(link, _)| link).collect()
}

#[test]
fn the_arrivals_of_an_interval_leave_at_its_end_on_one_connection_and_their_wait_is_latency() {
    let mut world = gathering_for_1_ms("open:10000/constant");
    assert_eq!(links_after(&mut world, MS / 2), [0; 0]);
    assert_eq!(world.driver.deadline_ns(), world.now_ns + MS / 2);
    let links = links_after(&mut world, MS / 2);
    assert_eq!(links, [links[0]; 10]);
    let slowest_ns = world.driver.recorder().total().response.max();
    assert!((900_000..910_000).contains(&slowest_ns), "{slowest_ns}");

    let late = links_after(&mut world, 2 * MS + MS / 2);
    assert_eq!(
        late,
        [1, 2].map(|step| [(links[0] + step) % 4; 10]).concat(),
        "a late generator forms the same groups"
    );
    world.driver.end_load(world.now_ns);
    assert_eq!(world.driver.recorder().total().unsent, 0, "those that still wait are not due");
}

#[test]
fn empty_intervals_skip_no_connection_and_a_full_one_passes_the_rest_on() {
    assert_eq!(
        BTreeSet::from_iter(links_after(&mut gathering_for_1_ms("open:250/constant"), 16 * MS)).len(),
        4
    );
    let links = links_after(&mut gathering_for_1_ms("open:100000/constant"), MS);
    assert_eq!(Vec::from_iter(links.chunk_by(usize::eq).map(<[_]>::len)), [64, 36]);
}

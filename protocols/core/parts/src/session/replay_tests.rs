//! Replays, and clients that open sessions with and without generations.

use qlab_kernel::Wire;

use super::*;

const FIRST: Option<Generation> = Some(Generation::ZERO);

fn opens(table: &mut Sessions, id: SessionId, generation: Option<Generation>) -> bool {
    table.open(id, generation).status == Outcome::OPENED
}

fn executes(table: &mut Sessions, id: SessionId, sequence: u64) -> bool {
    let mut is_executed = false;
    if let Some(mut session) = table.enter(id, Sequence(1)) {
        session.once(Sequence(sequence), || {
            is_executed = true;
            Outcome::of(0)
        });
    }
    is_executed
}

fn overflow_the_list(table: &mut Sessions, client: u16) {
    (100..SESSIONS_MAX as u64 + 200)
        .for_each(|number| _ = table.open(SessionId::owned(client, number), None));
}

#[test]
fn a_flood_of_another_client_neither_locks_a_client_out_nor_closes_its_sessions() {
    let mut table = Sessions::new(8);
    assert!((0..20).all(|number| opens(&mut table, SessionId(number), None)));
    overflow_the_list(&mut table, 1);
    assert!(opens(&mut table, SessionId(20), FIRST));
    assert!(executes(&mut table, SessionId(19), 1));
    assert!(opens(&mut table, SessionId(21), None));
    assert!(!opens(&mut table, SessionId(0), None));
}

#[test]
fn the_list_shows_every_client_that_has_lost_a_session() {
    let (mut table, mut first) = (Sessions::new(1), BTreeMap::new());
    for number in 0..6 * SESSIONS_MAX as u64 {
        let id = SessionId::owned((number / 3_000 + number % 3) as u16 % 7, number);
        table.forget(id);
        first.entry(id.owner()).or_insert(id);
        assert!(
            first
                .values()
                .all(|id| table.forgotten.get(id).is_some() || table.list_may_have_lost(id.owner()))
        );
    }
}

#[test]
fn replays_of_dead_sessions_do_not_make_live_ones_evict_each_other() {
    for generation in [None, FIRST] {
        let (mut table, live) = (Sessions::new(4), [SessionId(10), SessionId(11)]);
        for id in live {
            for dead in (0..4).map(SessionId) {
                table.open(dead, generation);
                executes(&mut table, dead, 1);
            }
            assert!(opens(&mut table, id, Some(Generation(id.0))));
        }
        assert!(live.iter().all(|id| executes(&mut table, *id, 1)));
    }
}

#[test]
fn undoing_a_write_undoes_its_use() {
    let (mut table, id) = (Sessions::new(2), SessionId(0));
    table.open(id, FIRST);
    let (before, saved) = (table.to_bytes(), table.save([id].into_iter()));
    assert!(executes(&mut table, id, 1));
    table.put_back(saved);
    assert_eq!(table.to_bytes(), before);
}

#[test]
fn the_first_generation_closes_a_session_that_a_replay_has_opened() {
    let (mut table, old) = (Sessions::new(4), SessionId(0));
    assert!(opens(&mut table, old, None) && executes(&mut table, old, 1));
    overflow_the_list(&mut table, 0);
    assert!(opens(&mut table, old, None), "as in release a9cce771");
    table = Sessions::decode_all(table.to_bytes().into()).unwrap();
    assert!(opens(&mut table, SessionId(1), FIRST));
    assert!(!opens(&mut table, old, None) && !executes(&mut table, old, 1));
}

#[test]
fn a_generation_that_is_named_for_an_open_or_listed_session_does_not_reopen_it() {
    for is_open in [true, false] {
        let (mut table, id) = (Sessions::new(1), SessionId(0));
        table.open(id, None);
        table.open(if is_open { id } else { SessionId(1) }, None);
        assert_eq!(opens(&mut table, id, FIRST), is_open);
        overflow_the_list(&mut table, 0);
        assert!(!opens(&mut table, id, FIRST) && !opens(&mut table, id, None));
    }
}

#[test]
fn a_session_that_gained_a_generation_is_not_reopened_by_its_first_opening() {
    let (mut table, id) = (Sessions::new(1), SessionId(0));
    assert!(opens(&mut table, id, None) && opens(&mut table, id, FIRST));
    assert!(opens(&mut table, SessionId(1), Some(Generation(1))));
    assert!(!opens(&mut table, id, None));
}

//! Histories written by hand, each a story with a known end.

use qlab_checker::Model::{Append, Kv, Mutex, Set, WriteOnce};
use qlab_checker::{ABSENT, Method, Model, Operation, Options, Values, Verdict, check};

use crate::common::{history_of, list, verdict};

fn assert_valid(model: Model, operations: &[Operation], values: &Values) {
    let history = history_of(operations, values);
    for method in [Method::Cheapest, Method::Search] {
        assert_eq!(verdict(&history, model, method), Verdict::Valid, "{method:?}");
    }
}

/// Expects a violation whose witness is these operations, given by their places.
fn assert_violation(model: Model, operations: &[Operation], values: &Values, places: &[usize]) {
    let history = history_of(operations, values);
    for method in [Method::Cheapest, Method::Search] {
        let report = check(&history, model, &Options { method, ..Options::default() }).unwrap();
        assert_eq!(report.verdict, Verdict::Invalid, "{method:?}");
        let witness = report.witness.expect("an invalid history has a witness");
        let expected: Vec<_> =
            places.iter().map(|place| (operations[*place].process, operations[*place].invoke_ns)).collect();
        let shown: Vec<_> = witness.operations.iter().map(|shown| (shown.process, shown.invoke_ns)).collect();
        assert_eq!(shown, expected, "{method:?}\n{witness}");
    }
}

fn valid(model: Model, operations: &[Operation]) {
    assert_valid(model, operations, &Values::default());
}

fn violation(model: Model, operations: &[Operation], places: &[usize]) {
    assert_violation(model, operations, &Values::default(), places);
}

fn put(process: u32, value: u64) -> Operation {
    Operation::put(process, 1, value)
}

fn get(process: u32, value: u64) -> Operation {
    Operation::get(process, 1, value)
}

fn cas(process: u32, expected: u64, new: u64) -> Operation {
    Operation::cas(process, 1, expected, new)
}

#[test]
fn a_stale_read_is_a_violation() {
    let history = [
        put(0, 1).during(0, 10),
        get(1, 1).during(11, 12),
        put(0, 2).during(20, 30),
        get(1, 1).during(40, 50),
        get(2, 2).during(60, 70),
    ];
    violation(Kv, &history, &[0, 2, 3]);
}

#[test]
fn reading_null_after_an_acknowledged_write_is_a_violation() {
    violation(Kv, &[put(0, 1).during(0, 10), get(1, ABSENT).during(20, 30)], &[0, 1]);
}

#[test]
fn a_lost_update_by_two_cas_is_a_violation() {
    let history = [put(0, 1).during(0, 10), cas(1, 1, 2).during(20, 30), cas(2, 1, 3).during(20, 30)];
    violation(Kv, &history, &[0, 1, 2]);
}

#[test]
fn a_read_of_a_value_that_was_never_written_is_a_violation() {
    violation(Kv, &[put(0, 1).during(0, 10), get(1, 7).during(20, 30)], &[1]);
}

#[test]
fn a_read_of_a_value_before_its_write_is_a_violation() {
    violation(Kv, &[get(1, 1).during(0, 9), put(0, 1).during(10, 20), get(1, 1).during(30, 40)], &[0]);
}

#[test]
fn a_read_of_an_old_value_after_a_read_of_a_new_one_is_a_violation_unless_they_overlap() {
    let history = [
        put(0, 1).during(0, 10),
        put(0, 2).during(20, 100),
        get(1, 2).during(30, 40),
        get(2, 1).during(50, 60),
    ];
    violation(Kv, &history, &[0, 1, 2, 3]);
    valid(Kv, &[history[0], history[1], get(1, 2).during(30, 50), history[3]]);
}

#[test]
fn a_write_without_an_answer_may_be_read() {
    valid(Kv, &[put(0, 1).unknown_since(0), get(1, ABSENT).during(5, 6), get(1, 1).during(50, 60)]);
}

#[test]
fn a_write_without_an_answer_may_never_be_read() {
    valid(Kv, &[put(0, 1).unknown_since(0), get(1, ABSENT).during(50, 60), put(2, 3).during(70, 80)]);
}

#[test]
fn a_write_without_an_answer_that_is_read_must_remain() {
    let history = [put(0, 1).unknown_since(0), get(1, 1).during(10, 20), get(1, ABSENT).during(30, 40)];
    violation(Kv, &history, &[0, 1, 2]);
}

#[test]
fn a_read_without_an_answer_is_ignored() {
    valid(Kv, &[put(0, 1).during(0, 10), get(1, 99).unknown_since(20)]);
}

#[test]
fn a_cas_that_fails_though_the_value_was_expected_is_a_violation() {
    violation(Kv, &[put(0, 1).during(0, 10), cas(1, 1, 2).failed_during(20, 30)], &[0, 1]);
    valid(Kv, &[put(0, 1).during(0, 10), cas(1, 1, 2).failed_during(10, 30)]);
}

#[test]
fn a_cas_that_succeeds_though_the_value_differed_is_a_violation() {
    violation(Kv, &[put(0, 1).during(0, 10), cas(1, 5, 2).during(20, 30)], &[1]);
}

#[test]
fn a_deleted_value_that_is_read_again_is_a_violation() {
    let history = [put(0, 1).during(0, 10), Operation::delete(0, 1).during(20, 30), get(1, 1).during(40, 50)];
    violation(Kv, &history, &[0, 1, 2]);
    valid(Kv, &[history[0], history[1], get(1, ABSENT).during(40, 50)]);
}

#[test]
fn intervals_that_touch_are_concurrent() {
    valid(Kv, &[put(0, 1).during(0, 10), get(1, ABSENT).during(10, 20)]);
}

#[test]
fn operations_of_one_process_are_ordered_even_if_they_touch() {
    violation(Kv, &[put(0, 1).during(0, 10), get(0, ABSENT).during(10, 20)], &[0, 1]);
    violation(Kv, &[put(0, 1).during(0, 10), put(0, 2).during(10, 20), get(0, 1).during(20, 30)], &[0, 1, 2]);
    violation(Kv, &[put(0, 1).during(5, 5), put(0, 2).during(5, 5), get(0, 1).during(5, 5)], &[0, 1, 2]);
}

#[test]
fn a_set_that_was_read_with_an_element_twice_is_a_violation() {
    let mut values = Values::default();
    let twice = values.intern(&list(&[1, 1]));
    let history = [Operation::add(0, 1, 1).during(0, 10), get(1, twice).during(20, 30)];
    assert_violation(Set, &history, &values, &[0, 1]);
}

#[test]
fn keys_are_independent_and_the_witness_is_of_one_key() {
    let other = |operation: Operation| Operation { key: 2, ..operation };
    let history =
        [put(0, 1).during(0, 10), other(get(1, ABSENT)).during(20, 30), get(2, ABSENT).during(20, 30)];
    violation(Kv, &history, &[0, 2]);
}

#[test]
fn all_readers_see_appends_to_a_text_in_one_order() {
    let mut values = Values::default();
    let [a, b, ab, ba] = ["a", "b", "ab", "ba"].map(|text| values.intern(&text.into()));
    let append = |process, value| Operation::append(process, 1, value);
    let appends = [append(0, a).during(0, 10), append(1, b).during(0, 10)];
    assert_valid(Kv, &[appends[0], appends[1], get(2, ba).during(20, 30)], &values);
    let history = [appends[0], appends[1], get(2, ba).during(20, 30), get(3, ab).during(20, 30)];
    assert_violation(Kv, &history, &values, &[0, 1, 2, 3]);
}

#[test]
fn elements_appended_out_of_order_are_a_violation() {
    let mut values = Values::default();
    let [right, wrong] = [[1, 2], [2, 1]].map(|elements| values.intern(&list(&elements)));
    let append = |value, start| Operation::append(0, 1, value).during(start, start + 5);
    let history = |list| [append(1, 0), append(2, 10), append(3, 20), get(1, list).during(12, 19)];
    assert_valid(Append, &history(right), &values);
    assert_violation(Append, &history(wrong), &values, &[0, 1, 3]);
}

fn acquire(process: u32) -> Operation {
    Operation::acquire(process, 1)
}

fn release(process: u32) -> Operation {
    Operation::release(process, 1)
}

#[test]
fn a_lock_with_two_holders_is_a_violation() {
    let early = [acquire(3).during(0, 1), release(3).during(2, 3)];
    let history =
        [early[0], early[1], acquire(1).during(4, 9), acquire(2).during(10, 20), release(1).during(30, 40)];
    violation(Mutex, &history, &[2, 3]);
    valid(Mutex, &[history[2], release(1).during(10, 20), acquire(2).during(10, 20)]);
}

#[test]
fn only_the_owner_releases_a_lock() {
    violation(Mutex, &[acquire(1).during(0, 9), release(2).during(10, 20)], &[1]);
    violation(Mutex, &[release(1).during(0, 9)], &[0]);
    violation(Mutex, &[acquire(1).during(0, 5), release(1).during(6, 7), release(1).during(8, 9)], &[2]);
}

#[test]
fn the_owner_cannot_acquire_its_lock_again() {
    violation(Mutex, &[acquire(1).during(0, 9), acquire(1).during(10, 20)], &[0, 1]);
}

#[test]
fn a_release_without_an_answer_may_have_freed_the_lock_or_not() {
    let history = [acquire(1).during(0, 9), release(1).unknown_since(10), acquire(2).during(20, 30)];
    valid(Mutex, &history);
    valid(Mutex, &history[..2]);
    violation(Mutex, &[history[0], history[2], release(1).unknown_since(31)], &[0, 1]);
}

#[test]
fn an_acquire_without_an_answer_may_hold_the_lock_or_not() {
    let history = [acquire(1).unknown_since(0), acquire(2).during(20, 30), release(2).during(40, 50)];
    valid(Mutex, &history);
    valid(Mutex, &[history[0], release(1).during(5, 6), history[1]]);
    violation(Mutex, &[history[0], release(1).during(5, 6), release(1).during(7, 8)], &[0, 1, 2]);
}

#[test]
fn a_set_element_that_disappears_is_a_violation() {
    let mut values = Values::default();
    let [one, both] = [&[1][..], &[2, 1]].map(|elements| values.intern(&list(elements)));
    let add = |process, value| Operation::add(process, 1, value);
    let adds = [add(0, 1).during(0, 10), add(1, 2).during(0, 10)];
    let history = |first, then| [adds[0], adds[1], get(2, first).during(5, 8), get(3, then).during(20, 30)];
    assert_valid(Set, &history(one, both), &values);
    assert_violation(Set, &history(both, one), &values, &[0, 1, 3]);
}

#[test]
fn an_add_without_an_answer_may_appear_late_but_not_disappear() {
    let mut values = Values::default();
    let one = values.intern(&list(&[1]));
    let add = Operation::add(0, 1, 1).unknown_since(0);
    let reads = |first, then| [add, get(1, first).during(10, 20), get(1, then).during(30, 40)];
    assert_valid(Set, &reads(ABSENT, one), &values);
    assert_valid(Set, &reads(ABSENT, ABSENT), &values);
    assert_violation(Set, &reads(one, ABSENT), &values, &[0, 1, 2]);
}

#[test]
fn a_set_element_that_was_never_added_is_a_violation() {
    let mut values = Values::default();
    let two = values.intern(&list(&[1, 2]));
    let history = [Operation::add(0, 1, 1).during(0, 10), get(1, two).during(20, 30)];
    assert_violation(Set, &history, &values, &[0, 1]);
}

#[test]
fn a_second_write_to_a_write_once_register_fails() {
    let first = put(0, 1).during(0, 10);
    valid(WriteOnce, &[first, put(1, 2).failed_during(20, 30), get(2, 1).during(40, 50)]);
    violation(WriteOnce, &[first, put(1, 2).during(20, 30)], &[0, 1]);
    violation(WriteOnce, &[first, put(1, 1).during(20, 30)], &[0, 1]);
    violation(WriteOnce, &[first, put(1, 2).failed_during(20, 30), get(2, 2).during(40, 50)], &[2]);
}

#[test]
fn a_write_once_register_refuses_no_write_before_the_first() {
    violation(WriteOnce, &[put(0, 1).failed_during(0, 10), put(1, 2).during(20, 30)], &[0]);
    valid(WriteOnce, &[put(0, 1).failed_during(0, 10), put(1, 2).during(5, 30)]);
}

#[test]
fn a_write_without_an_answer_may_have_been_the_first() {
    let unknown = put(0, 1).unknown_since(0);
    valid(WriteOnce, &[unknown, put(1, 2).failed_during(20, 30), get(2, 1).during(40, 50)]);
    valid(WriteOnce, &[unknown, put(1, 2).during(20, 30), get(2, 2).during(40, 50)]);
    violation(WriteOnce, &[unknown, put(1, 2).during(20, 30), get(2, 1).during(40, 50)], &[0, 1, 2]);
}

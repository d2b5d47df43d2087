//! Histories with many possible orders that are judged in few steps nevertheless.

use qlab_checker::{Model, Operation, Options, Report, Values, Verdict, check};

use crate::common::{history_of, list};

/// Far less than the orders of ten concurrent operations.
const STEPS_MAX: u64 = 20_000;

fn judge(model: Model, operations: &[Operation], values: &Values) -> Report {
    let options = Options { search_steps_per_key_max: STEPS_MAX, ..Options::default() };
    check(&history_of(operations, values), model, &options).expect("the model supports these operations")
}

fn assert_invalid(model: Model, operations: &[Operation], values: &Values, operations_in_witness: usize) {
    let report = judge(model, operations, values);
    let witness = report.witness.expect("an invalid history has a witness");
    assert_eq!(
        (report.verdict, witness.operations.len()),
        (Verdict::Invalid, operations_in_witness),
        "{witness}"
    );
}

/// Values that are written by two processes at once, so that their writers are not certain.
fn put_twice(value: u64, start: u64) -> [Operation; 2] {
    [50, 51].map(|process| Operation::put(process, 0, value).during(start, start + 5))
}

#[test]
fn unread_writes_of_unknown_outcome_take_few_steps() {
    let unread = (0..24).map(|process| Operation::put(process, 0, 100 + u64::from(process)).unknown_since(0));
    let failed = Operation::cas(60, 0, 5, 9).failed_during(10, 15);
    let stale = [Operation::put(61, 0, 1).during(20, 25), Operation::get(62, 0, 5).during(30, 35)];
    let operations: Vec<_> = unread.chain(put_twice(5, 0)).chain([failed]).chain(stale).collect();
    assert_invalid(Model::Kv, &operations, &Values::default(), 4);
}

#[test]
fn a_read_of_a_value_that_was_never_written_takes_few_steps() {
    let puts = (0..40).map(|process| Operation::put(process, 0, u64::from(process % 5)).during(0, 10));
    let gets = (0..5).map(|value| Operation::get(100 + value as u32, 0, value).during(5, 20));
    let phantom = Operation::get(200, 0, 7).during(30, 40);
    let operations: Vec<_> = puts.chain(gets).chain([phantom]).collect();
    assert_invalid(Model::Register, &operations, &Values::default(), 1);
}

#[test]
fn many_concurrent_appends_to_a_text_take_few_steps() {
    let mut values = Values::default();
    let letters: Vec<u64> =
        ('a'..='k').map(|letter| values.intern(&letter.to_string().as_str().into())).collect();
    let appends =
        (0..).zip(&letters).map(|(process, letter)| Operation::append(process, 0, *letter).during(0, 10));
    let read =
        |text: &str, values: &mut Values| Operation::get(50, 0, values.intern(&text.into())).during(20, 30);
    let (whole, part) = (read("kjihgfedcba", &mut values), read("kjihgfedcb", &mut values));
    let history = |read| appends.clone().chain([read]).collect::<Vec<_>>();
    assert_eq!(judge(Model::Kv, &history(whole), &values).verdict, Verdict::Valid);
    assert_invalid(Model::Kv, &history(part), &values, 12);
}

#[test]
fn many_concurrent_appends_to_a_list_with_an_element_twice_take_few_steps() {
    let mut values = Values::default();
    let appends = (0..11).map(|process| Operation::append(process, 0, u64::from(process % 10)).during(0, 10));
    let mut read = |elements: &[u64]| Operation::get(50, 0, values.intern(&list(elements))).during(20, 30);
    let (whole, part) = (read(&[9, 8, 7, 6, 5, 4, 3, 2, 1, 0, 0]), read(&[9, 8, 7, 6, 5, 4, 3, 2, 1, 0]));
    let history = |read| appends.clone().chain([read]).collect::<Vec<_>>();
    assert_eq!(judge(Model::Append, &history(whole), &values).verdict, Verdict::Valid);
    assert_invalid(Model::Append, &history(part), &values, 12);
}

#[test]
fn few_values_with_a_third_of_the_outcomes_unknown_take_few_steps() {
    let mut operations = Vec::new();
    for round in 0..100_u64 {
        let start = 100 * round;
        operations.extend((0..10).map(|number| {
            let put = Operation::put((10 * round + number) as u32, 0, number % 5).during(start, start + 50);
            if number % 3 == 0 { put.unknown_since(start) } else { put }
        }));
        operations.push(Operation::get(100_000, 0, round % 5).during(start + 60, start + 70));
    }
    let report = judge(Model::Register, &operations, &Values::default());
    assert_eq!((report.verdict, report.unknown_outcomes), (Verdict::Valid, 400));
}

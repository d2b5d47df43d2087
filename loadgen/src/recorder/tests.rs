use super::*;

const MS: u64 = 1_000_000;

fn recorder() -> Recorder {
    Recorder::new(Window { start_ns: 1000 * MS, end_ns: 3000 * MS }, 1000 * MS)
}

fn times(intended_ms: u64, sent_ms: u64, completed_ms: u64) -> Times {
    Times { intended_ns: intended_ms * MS, sent_ns: sent_ms * MS, completed_ns: completed_ms * MS }
}

fn close(found_ns: u64, expected_ms: u64) -> bool {
    (found_ns as f64 / (expected_ms * MS) as f64 - 1.0).abs() < 0.002
}

#[test]
fn lag_and_service_time_add_up_to_the_response_time() {
    let mut recorder = recorder();
    recorder.answered(Class::Read, times(1500, 1600, 1900), false);
    let record = recorder.class(Class::Read);
    assert!(
        close(record.response.max(), 400) && close(record.service.max(), 300) && close(record.lag.max(), 100)
    );
    assert_eq!(recorder.class(Class::Write).offered(), 0);
}

#[test]
fn latency_counts_by_intended_start_and_throughput_by_completion() {
    let mut recorder = recorder();
    recorder.answered(Class::Write, times(900, 900, 1100), false);
    recorder.answered(Class::Write, times(2900, 2900, 3100), false);
    recorder.answered(Class::Write, times(3000, 3000, 3100), false);
    let record = recorder.class(Class::Write);
    assert_eq!((record.answered, record.completed, record.response.len()), (1, 1, 1));
    let slices: Vec<_> = recorder.slices().iter().map(|s| (s.offered, s.completed)).collect();
    assert_eq!(slices, [(0, 1), (1, 0)]);
}

#[test]
fn unanswered_operations_are_recorded_with_their_waiting_time() {
    let mut recorder = recorder();
    recorder.unknown(Class::Write, times(1500, 1500, 6500));
    recorder.unsent(Class::Write, 1500 * MS, 4500 * MS);
    recorder.failed(Class::Write, times(1500, 1500, 1501));
    let record = recorder.class(Class::Write);
    assert_eq!((record.unknown, record.unsent, record.errors, record.offered()), (1, 1, 1, 3));
    assert!(close(record.response.max(), 5000) && close(record.response.min(), 3000));
    assert_eq!((record.service.len(), record.lag.len(), record.completed), (0, 3, 0));
    let slice = &recorder.slices()[0];
    assert_eq!((slice.offered, slice.errors, slice.unknown), (3, 1, 1));
}

#[test]
fn merging_adds_all_counts_and_histograms() {
    let (mut one, mut other) = (recorder(), recorder());
    one.answered(Class::Read, times(1500, 1500, 1501), false);
    other.answered(Class::Read, times(2500, 2500, 2502), false);
    other.answered(Class::ReadModifyWrite, times(2500, 2500, 2503), true);
    one.merge(&other);
    let total = one.total();
    assert_eq!((total.answered, total.mismatched, total.completed, total.response.len()), (3, 1, 3, 3));
    assert_eq!(one.slices().iter().map(|slice| slice.response.len()).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn progress_since_an_earlier_time_has_only_the_operations_that_ended_after_it() {
    let mut recorder = recorder();
    recorder.answered(Class::Read, times(1100, 1100, 1101), false);
    let first = recorder.progress(500 * MS);
    // This one was due before.
    recorder.answered(Class::Write, times(1400, 1400, 1700), false);
    recorder.answered(Class::Read, times(1800, 1800, 1802), false);
    let mut second = recorder.progress(1000 * MS).since(&first);
    assert_eq!((second.length_ns, second.completed, second.response.len()), (500 * MS, 2, 2));
    assert!(close(second.response.max(), 300) && close(second.response.min(), 2));
    second.merge(&first);
    assert_eq!((second.length_ns, second.completed, second.response.len()), (500 * MS, 3, 3));
}

#[test]
fn merged_recorders_are_equal_to_one_that_recorded_everything() {
    let (mut whole, mut parts) = (recorder(), [recorder(), recorder()]);
    for number in 0..1000 {
        let times = times(1000 + 2 * number, 1001 + 2 * number, 1002 + 3 * number);
        whole.answered(Class::Read, times, false);
        parts[number as usize % 2].answered(Class::Read, times, false);
    }
    let text = |recorder: &Recorder| serde_json::to_string(recorder).unwrap();
    // The second one comes from another host machine, whose clock shows another time.
    let mut second: Recorder = serde_json::from_str(&text(&parts[1])).unwrap();
    second.begin_at(7);
    parts[0].merge(&second);
    assert_eq!(text(&parts[0]), text(&whole));
}

#[test]
fn a_shortened_window_keeps_its_measurements() {
    let mut recorder = recorder();
    recorder.answered(Class::Read, times(1500, 1500, 1501), false);
    recorder.cut(1700 * MS);
    recorder.answered(Class::Read, times(1800, 1800, 1801), false);
    assert_eq!((recorder.window().len_ns(), recorder.slices().len()), (700 * MS, 1));
    assert_eq!(recorder.class(Class::Read).answered, 1);
}

#[test]
fn the_number_of_slices_is_limited() {
    let hours_ns = 100 * 3_600_000 * MS;
    let recorder = Recorder::new(Window { start_ns: 0, end_ns: hours_ns }, 1);
    assert!(recorder.slices().len() <= SLICES_MAX);
}

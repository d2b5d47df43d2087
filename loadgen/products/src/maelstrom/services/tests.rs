use std::collections::BTreeSet;

use rand::RngExt;
use serde_json::Value;

use super::sequential::LAG_MAX;
use super::*;

const STORES: [Service; 3] = [Service::LinKv, Service::SeqKv, Service::LwwKv];
const SECOND: Duration = Duration::from_secs(1);

/// One service, and its clock.
struct Bench(Services, Service, Duration);

impl Bench {
    fn new(service: Service, seed: u64) -> Self {
        Self(Services::new(seed), service, Duration::ZERO)
    }

    fn line(&mut self, node: usize, body: &str) -> Option<String> {
        let line = format!(r#"{{"src":"n{node}","dest":"{}","body":{body}}}"#, self.1.name());
        self.0.serve(self.1, node, line.as_bytes(), self.2)
    }

    /// The body of the answer.
    fn ask(&mut self, node: usize, body: impl ToString) -> Value {
        serde_json::from_str::<Value>(&self.line(node, &body.to_string()).unwrap()).unwrap()["body"].take()
    }

    fn read(&mut self, node: usize, key: u64) -> Option<u64> {
        self.ask(node, json!({ "type": "read", "key": key }))["value"].as_u64()
    }

    fn write(&mut self, node: usize, key: u64, value: u64) {
        assert_eq!(
            self.ask(node, json!({ "type": "write", "key": key, "value": value }))["type"],
            "write_ok"
        );
    }

    fn cas(&mut self, node: usize, from: u64, to: u64) -> bool {
        self.ask(node, json!({ "type": "cas", "key": 0, "from": from, "to": to }))["type"] == "cas_ok"
    }

    /// What many reads of one node return.
    fn reads(&mut self, node: usize) -> BTreeSet<Option<u64>> {
        (0..100).map(|_| self.read(node, 0)).collect()
    }
}

/// The different outcomes of a story under many seeds.
fn outcomes<T: Ord>(service: Service, story: impl Fn(&mut Bench) -> T) -> Vec<T> {
    let all: BTreeSet<T> = (0..40).map(|seed| story(&mut Bench::new(service, seed))).collect();
    all.into_iter().collect()
}

#[test]
fn stores_take_any_json_and_answer_with_maelstroms_codes() {
    for service in STORES {
        let mut bench = Bench::new(service, 1);
        for (body, expected) in [
            (r#"{"type":"read","key":{"a":[1],"b":null}}"#, "20"),
            (r#"{"type":"cas","key":{"a":[1],"b":null},"from":1,"to":2}"#, "20"),
            (
                r#"{"type":"cas","key":{"a":[1],"b":null},"to":{"x":1,"y":"é"},"create_if_not_exists":true}"#,
                "cas_ok",
            ),
            (r#"{"type":"cas","key":{"b":null, "a":[1]},"from":0,"to":2,"create_if_not_exists":true}"#, "22"),
            (r#"{"type":"cas","key":{"b":null, "a":[1]},"from":{"y":"\u00e9", "x":1},"to":null}"#, "cas_ok"),
            (r#"{"type":"read","key":{"a":[1],"b":null}}"#, r#""value":null"#),
            (r#"{"type":"write","key":1,"value":[123456789012345678901234567890,0.1]}"#, "write_ok"),
            (r#"{"type":"read","key":1}"#, r#""value":[123456789012345678901234567890,0.1]"#),
            (r#"{"type":"read","key":"1"}"#, "20"),
            (r#"{"type":"read"}"#, "12"),
            (r#"{"type":"read","key":1e999}"#, "12"),
            (r#"{"type":7}"#, "12"),
            ("[]", "12"),
            (r#"{"type":"ts"}"#, "10"),
        ] {
            bench.2 += SECOND;
            let answer = bench.line(0, body).unwrap();
            let code = expected.parse::<u8>().map(|code| format!(r#""type":"error","code":{code},"#));
            assert!(answer.contains(code.as_deref().unwrap_or(expected)), "{service:?} {body}: {answer}");
            serde_json::from_str::<Value>(&answer).unwrap();
        }
        assert_eq!(bench.line(0, r#"{"type":"error","code":10}"#), None);
    }
}

#[test]
fn a_full_store_refuses_more_and_takes_a_smaller_value() {
    for service in STORES {
        let mut bench = Bench::new(service, 1);
        bench.write(0, 0, 1000);
        let Services { linearizable, sequential, eventual, .. } = &mut bench.0;
        for room in [&mut linearizable.room, &mut sequential.newest.room, &mut eventual.room] {
            room.used = STORED_BYTES_MAX;
        }
        assert_eq!(bench.ask(0, json!({ "type": "write", "key": 1, "value": 1 }))["code"], 11);
        assert_eq!(bench.read(0, 1), None);
        bench.write(0, 0, 1);
    }
}

#[test]
fn timestamps_rise_by_one_whichever_node_asks() {
    let mut bench = Bench::new(Service::LinTso, 1);
    for ts in 0..5 {
        let answer = bench.ask(ts % 2, json!({ "type": "ts", "msg_id": ts + 7 }));
        assert_eq!(answer, json!({ "type": "ts_ok", "ts": ts, "in_reply_to": ts + 7 }));
    }
    assert_eq!(bench.ask(0, json!({ "type": "read", "key": 1 }))["code"], 10);
}

#[test]
fn lin_kv_is_fresh_and_seq_kv_lags_by_at_most_its_window() {
    let after = |writes| {
        move |bench: &mut Bench| {
            (1..=writes).for_each(|value| bench.write(0, 0, value));
            assert_eq!(bench.read(0, 0), Some(writes), "a node reads its own writes");
            Vec::from_iter(BTreeSet::from_iter((1..300).map(|node| bench.read(node, 0))))
        }
    };
    assert_eq!(outcomes(Service::LinKv, after(2)), [[Some(2)]]);
    assert_eq!(outcomes(Service::SeqKv, after(2)), [[None, Some(1), Some(2)]]);
    assert_eq!(
        after(50)(&mut Bench::new(Service::SeqKv, 1)),
        Vec::from_iter((50 - LAG_MAX as u64..=50).map(Some))
    );
}

#[test]
fn seq_kv_shows_each_node_one_order_of_all_keys_and_moves_only_forward() {
    let (mut bench, mut chance) = (Bench::new(Service::SeqKv, 1), Pcg64Mcg::seed_from_u64(2));
    // Write number n goes to key n % 3. So reading n proves a state from n to n + 2.
    (0..3).for_each(|value| bench.write(0, value, value));
    let (mut newest, mut floors, mut stale) = (2, [0; 4], 0);
    for _ in 0..5000 {
        let (node, key) = (chance.random_range(0..4), chance.random_range(0..3));
        if chance.random_bool(0.3) {
            newest += 1;
            bench.write(node, newest % 3, newest);
            floors[node] = newest;
        } else if let Some(value) = bench.read(node, key) {
            assert!(value + 2 >= floors[node], "{value} after {}", floors[node]);
            floors[node] = value.max(floors[node]);
            stale += u32::from(value + 2 < newest);
        } else {
            assert!(floors[node] < key);
        }
    }
    assert!(stale > 100, "{stale}");
}

#[test]
fn seq_kv_catches_up_with_reads_or_with_one_new_write() {
    let caught_up = outcomes(Service::SeqKv, |bench| {
        (1..=40).for_each(|value| bench.write(0, 0, value));
        bench.reads(1);
        let by_reads = bench.read(1, 0);
        bench.write(2, 1, 7);
        (by_reads, bench.read(2, 0))
    });
    assert_eq!(caught_up, [(Some(40), Some(40))]);
}

#[test]
fn seq_kv_may_put_a_write_that_changes_nothing_into_the_past_but_loses_no_cas() {
    let read = outcomes(Service::SeqKv, |bench| {
        bench.write(0, 0, 1);
        while !bench.cas(1, 1, 2) {}
        bench.write(0, 0, 1);
        bench.reads(1);
        bench.read(1, 0)
    });
    assert_eq!(read, [Some(1), Some(2)]);
    let won = outcomes(Service::SeqKv, |bench| {
        bench.write(0, 0, 1);
        (0..4).filter(|node| bench.cas(*node, 1, 2)).count()
    });
    assert_eq!(won, [1]);
}

#[test]
fn lww_kv_diverges_loses_updates_and_converges() {
    let ends = outcomes(Service::LwwKv, |bench| {
        bench.write(0, 0, 1);
        assert_eq!(bench.reads(0), [None, Some(1)].into(), "a node may miss its own write");
        bench.2 += SECOND;
        assert_eq!(bench.reads(0), [Some(1)].into());
        assert!(bench.cas(0, 1, 2));
        bench.2 += Duration::from_millis(1);
        let both_won = bench.cas(1, 1, 3);
        // Gossip goes on while the key is in use.
        for _ in 0..100 {
            bench.2 += Duration::from_millis(10);
            bench.read(0, 0);
        }
        (both_won, Vec::from_iter(bench.reads(0)))
    });
    assert_eq!(ends, [(false, vec![Some(2)]), (true, vec![Some(2)]), (true, vec![Some(3)])]);
}

#[test]
fn lww_kv_keeps_the_later_write_if_the_clocks_can_tell() {
    let kept = outcomes(Service::LwwKv, |bench| {
        bench.write(0, 0, 2);
        bench.2 += Duration::from_millis(10);
        bench.write(0, 0, 1);
        bench.2 += SECOND;
        bench.read(0, 0)
    });
    assert_eq!(kept, [Some(1)]);
}

#[test]
fn the_seed_decides_the_answers() {
    for service in [Service::SeqKv, Service::LwwKv] {
        let answers = |seed| {
            let mut bench = Bench::new(service, seed);
            Vec::from_iter((0..50).map(|value| (bench.write(0, 0, value), bench.read(1, 0))))
        };
        assert!(answers(1) == answers(1) && answers(1) != answers(2));
    }
}

//! `unique-ids`: no two answers have the same id, which is any JSON value.

use std::collections::HashMap;

use qlab_report::Verdict;
use qlab_report::format::numbers::nanoseconds;
use serde_json::{Value, json};

use super::{Call, Kind, Ledger};

pub(super) static KIND: Kind = Kind {
    name: "unique-ids",
    variants: &[],
    verdict: Verdict::Exclusive,
    ledger: |program| Box::new(Ids { nodes: program.nodes.clone(), given: vec![HashMap::new(); TABLES] }),
    floor: |last, _| {
        *last = (last.as_u64().unwrap_or(0) + 1).into();
        json!({ "id": last })
    },
};

/// Tables among which the ids are divided. A single one would stall the load whenever it grows.
const TABLES: usize = 256;

struct Ids {
    nodes: Vec<String>,
    /// The node and the time of each id, by a hash of 128 bits, which is small however long the id is.
    given: Vec<HashMap<[u8; 16], (usize, u64)>>,
}

impl Ledger for Ids {
    fn write(&mut self, _: usize, _: u64) -> Value {
        json!({ "type": "generate" })
    }

    fn acknowledged(&mut self, _: usize, call: Call, body: &Value) -> Result<(), String> {
        // The text of an object has its keys in order.
        let id = body
            .get("id")
            .filter(|id| !id.is_null())
            .ok_or("has answered generate without an id")?
            .to_string();
        let [table, hash @ ..]: [u8; 17] =
            *blake3::hash(id.as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes");
        let earlier = self.given[usize::from(table)].insert(hash, (call.node, call.answered_ns));
        earlier.map_or(Ok(()), |(node, at_ns)| {
            let (node, at) = (&self.nodes[node], nanoseconds(at_ns as f64));
            Err(format!("has given out the id {id:.100}, as node {node} did {at} after the start"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{call, ledger};

    #[test]
    fn ids_are_compared_as_json_values() {
        let mut ids = ledger("unique-ids", 2, false);
        let mut give = |node, id: &str| {
            ids.acknowledged(0, call(node, 0), &serde_json::from_str(&format!(r#"{{"id": {id}}}"#)).unwrap())
        };
        assert!(["1", r#""1""#, "[1]", r#"{"a": 1, "b": 2}"#].iter().all(|id| give(0, id).is_ok()));
        let repeated = give(1, r#"{ "b":2, "a":1 }"#).unwrap_err();
        assert!(repeated.contains(r#"the id {"a":1,"b":2}, as node n0 did"#), "{repeated}");
        assert!(give(0, "1").is_err() && give(0, "null").is_err());
    }
}

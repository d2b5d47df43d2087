//! `echo`: each answer repeats the text of its request. No two requests have the same text.

use qlab_report::Verdict;
use serde_json::{Value, json};

use super::{Call, Kind, Ledger};

pub(super) static KIND: Kind = Kind {
    name: "echo",
    variants: &[],
    verdict: Verdict::Linearizable,
    ledger: |_| Box::new(Echo),
    floor: |_, request| json!({ "echo": request["echo"] }),
};

struct Echo;

impl Ledger for Echo {
    fn write(&mut self, number: usize, _: u64) -> Value {
        json!({ "type": "echo", "echo": text(number) })
    }

    fn acknowledged(&mut self, number: usize, _: Call, body: &Value) -> Result<(), String> {
        let (asked, echo) = (text(number), &body["echo"]);
        if *echo == asked {
            Ok(())
        } else {
            Err(format!("has answered {asked:?} with the echo {:.100}", echo.to_string()))
        }
    }
}

fn text(number: usize) -> String {
    format!("echo {number}")
}

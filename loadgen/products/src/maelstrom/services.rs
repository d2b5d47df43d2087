//! The [services](https://github.com/jepsen-io/maelstrom/blob/main/doc/services.md) that nodes can address: three key-value stores and a
//! source of timestamps. Each is as weak as its description allows, so that a node that counts on more fails.

mod eventual;
mod request;
mod sequential;

use std::collections::HashMap;
use std::time::Duration;

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use serde_json::json;

use self::eventual::Eventual;
use self::request::{Answer, Operation, Refusal, Request, Text};
use self::sequential::Sequential;

/// Bytes of the keys and newest values in one store. Writes that need more are refused.
const STORED_BYTES_MAX: usize = 256 << 20;
/// What a table needs for an entry, apart from its key and value.
const ENTRY_BYTES: usize = 256;

#[derive(Clone, Copy, Debug)]
pub(super) enum Service {
    LinKv,
    SeqKv,
    LwwKv,
    LinTso,
}

impl Service {
    pub(super) fn named(name: &str) -> Option<Self> {
        [Self::LinKv, Self::SeqKv, Self::LwwKv, Self::LinTso].into_iter().find(|it| it.name() == name)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::LinKv => "lin-kv",
            Self::SeqKv => "seq-kv",
            Self::LwwKv => "lww-kv",
            Self::LinTso => "lin-tso",
        }
    }
}

/// The state of all services. The same seed and requests give the same answers.
pub(super) struct Services {
    linearizable: Store,
    sequential: Sequential,
    eventual: Eventual,
    timestamps: std::ops::RangeFrom<u64>,
    chance: Pcg64Mcg,
}

impl Services {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            linearizable: Store::default(),
            sequential: Sequential::default(),
            eventual: Eventual::default(),
            timestamps: 0..,
            chance: Pcg64Mcg::seed_from_u64(seed),
        }
    }

    /// Executes the line that a node has written, and returns the line of the answer. `time` counts from the start of the services.
    ///
    /// An error gets no answer, because the node might answer that with the next error.
    pub(super) fn serve(
        &mut self,
        service: Service,
        node: usize,
        line: &[u8],
        time: Duration,
    ) -> Option<String> {
        let request = Request::read(line).filter(|request| request.kind != "error")?;
        let body = self.execute(service, node, &request, time).unwrap_or_else(|Refusal { code, text }| {
            format!(r#""type":"error","code":{code},"text":{}"#, json!(text))
        });
        let (src, dest, id) = (service.name(), request.src, request.field("msg_id"));
        Some(format!("{{\"src\":\"{src}\",\"dest\":{dest},\"body\":{{{body},\"in_reply_to\":{id}}}}}\n"))
    }

    fn execute(&mut self, service: Service, node: usize, request: &Request<'_>, time: Duration) -> Answer {
        match service {
            Service::LinKv => self.linearizable.execute(&request.operation()?),
            Service::SeqKv => self.sequential.execute(node, &request.operation()?, &mut self.chance),
            Service::LwwKv => self.eventual.execute(&request.operation()?, time, &mut self.chance),
            Service::LinTso if request.kind == "ts" => {
                Ok(format!(r#""type":"ts_ok","ts":{}"#, json!(self.timestamps.next())))
            }
            Service::LinTso => Err(request.unsupported("ts")),
        }
    }
}

/// One copy of all keys.
#[derive(Default)]
struct Store {
    values: HashMap<Text, Text>,
    room: Room,
}

impl Store {
    fn execute(&mut self, operation: &Operation<'_>) -> Answer {
        let current = self.values.get(&operation.key);
        let (answer, written) = operation.on(current)?;
        if let Some(value) = written {
            self.room.replace(&operation.key, current, value)?;
            self.values.insert(operation.key.clone(), value.into());
        }
        Ok(answer)
    }
}

/// Counts the bytes of a store.
#[derive(Default)]
struct Room {
    used: usize,
}

impl Room {
    /// Accounts for a new value of a key.
    fn replace(&mut self, key: &str, old: Option<&Text>, new: &str) -> Result<(), Refusal> {
        let bytes = |value: &str| ENTRY_BYTES + key.len() + value.len();
        let used = self.used + bytes(new) - old.map_or(0, |old| bytes(old));
        if used > STORED_BYTES_MAX {
            return Err(Refusal::unavailable(format!(
                "the store is full: it holds {} MiB",
                STORED_BYTES_MAX >> 20
            )));
        }
        self.used = used;
        Ok(())
    }
}

#[cfg(test)]
mod tests;

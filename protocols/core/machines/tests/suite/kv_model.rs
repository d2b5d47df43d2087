//! The store against a model so plain that it cannot be wrong, and its images.

use std::collections::BTreeMap;

use proptest::prelude::*;
use qlab_kernel::{Command, Outcome, Section};
use qlab_machines::kv::{ABSENT, APPENDED, DELETED, FOUND, MISMATCH, STORED, SWAPPED};
use qlab_machines::{Kv, Machine};

#[derive(Clone, Debug)]
enum Step {
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
    CompareAndSet(Vec<u8>, Option<Vec<u8>>, Vec<u8>),
    Append(Vec<u8>, Vec<u8>),
}

impl Step {
    fn command(&self) -> Command<'_> {
        match self {
            Self::Put(key, value) => Command::Put { key, value },
            Self::Delete(key) => Command::Delete { key },
            Self::CompareAndSet(key, expected, value) => {
                Command::CompareAndSet { key, expected: expected.as_deref(), value }
            }
            Self::Append(key, value) => Command::Append { key, value },
        }
    }
}

/// Few keys and short values over few letters, so that comparisons succeed about as often as they fail.
fn step() -> impl Strategy<Value = Step> {
    let bytes = || prop::collection::vec(0_u8..2, 0..3);
    prop_oneof![
        (bytes(), bytes()).prop_map(|(key, value)| Step::Put(key, value)),
        bytes().prop_map(Step::Delete),
        (bytes(), prop::option::of(bytes()), bytes())
            .prop_map(|(k, old, new)| Step::CompareAndSet(k, old, new)),
        (bytes(), bytes()).prop_map(|(key, value)| Step::Append(key, value)),
    ]
}

#[derive(Default)]
struct Model {
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    revision: u64,
}

impl Model {
    fn run(&mut self, step: &Step) -> (u8, u64) {
        let status = match step {
            Step::Put(key, value) => {
                self.values.insert(key.clone(), value.clone());
                STORED
            }
            Step::Delete(key) => match self.values.remove(key) {
                Some(_) => DELETED,
                None => return (ABSENT, 0),
            },
            Step::CompareAndSet(key, expected, value) => {
                if self.values.get(key) != expected.as_ref() {
                    return (MISMATCH, 0);
                }
                self.values.insert(key.clone(), value.clone());
                SWAPPED
            }
            Step::Append(key, value) => {
                let whole = self.values.entry(key.clone()).or_default();
                whole.extend(value);
                self.revision += 1;
                return (APPENDED, whole.len() as u64);
            }
        };
        self.revision += 1;
        (status, self.revision)
    }
}

proptest! {
    #[test]
    fn the_store_matches_the_model(steps in prop::collection::vec(step(), 1..200)) {
        let (mut store, mut model) = (Kv::default(), Model::default());
        for step in &steps {
            let Outcome { status, number } = store.apply(&step.command().to_bytes());
            prop_assert_eq!((status, number), model.run(step), "{:?}", step);
            let key = step.command().key();
            let get = Command::Get { key }.to_bytes();
            let found = store.query(&get);
            prop_assert_eq!(found.status, if model.values.contains_key(key) { FOUND } else { ABSENT });
            prop_assert_eq!(&found.bytes[..], model.values.get(key).map_or(&[][..], |value| value));
        }
        prop_assert_eq!(store.len(), model.values.len());
    }

    #[test]
    fn a_restored_store_equals_the_original(steps in prop::collection::vec(step(), 0..100)) {
        let mut store = Kv::default();
        for step in &steps {
            store.apply(&step.command().to_bytes());
        }
        let copy = Kv::restore(store.capture().into_sections().into_iter()).expect("a captured snapshot can be restored");
        prop_assert_eq!(&copy, &store);
        prop_assert_eq!(copy.capture(), store.capture());
    }

    #[test]
    fn arbitrary_bytes_do_not_make_the_store_panic(command in prop::collection::vec(0_u8..8, 0..40)) {
        let mut store = Kv::default();
        store.apply(&command);
        store.query(&command);
        // A header that any bytes can be, and a page that only few bytes are.
        let image = [Section::new(vec![0; 16]), Section::new(command)];
        if let Ok(store) = Kv::restore(image.clone().into_iter()) {
            prop_assert_eq!(store.capture().into_sections(), image);
        }
    }
}

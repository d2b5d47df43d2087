//! The matrices of one plan, each read once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::Distances;

/// The matrices that were read, by name or path. Copies share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Matrices(Arc<Mutex<BTreeMap<String, Arc<Distances>>>>);

impl Matrices {
    pub(crate) fn read(&self, name_or_path: &str) -> Result<Arc<Distances>, String> {
        let mut known = self.0.lock().expect("reading does not panic");
        if !known.contains_key(name_or_path) {
            known.insert(name_or_path.to_owned(), Arc::new(Distances::read(name_or_path)?));
        }
        Ok(Arc::clone(&known[name_or_path]))
    }
}

/// What was read so far does not distinguish two points.
impl PartialEq for Matrices {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Matrices {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_once_for_a_plan_and_again_for_the_next() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rtt.toml");
        let (matrices, name) = (Matrices::default(), path.to_str().unwrap());
        let round_trip_ms =
            |matrices: &Matrices| matrices.read(name).unwrap().round_trip("a", "b").as_millis();
        std::fs::write(&path, "a = { b = 20 }").unwrap();
        assert_eq!(round_trip_ms(&matrices), 20);
        std::fs::write(&path, "a = { b = 30 }").unwrap();
        assert_eq!([round_trip_ms(&matrices.clone()), round_trip_ms(&Matrices::default())], [20, 30]);
    }
}

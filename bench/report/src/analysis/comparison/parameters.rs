//! Whether two rows have measured the same.

use serde_json::{Value, json};

use super::omission::Omission;
use crate::Cell;
use crate::format::cell::UNKNOWN_DURABILITY;

pub(super) fn changed_parameter(before: &Cell, after: &Cell) -> Option<Omission> {
    let differ = |((_, before), (_, after)): &((&str, Value), (&str, Value))| {
        before != after && ![before, after].contains(&&Value::from(UNKNOWN_DURABILITY.1))
    };
    let ((name, before), (_, after)) = parameters(before).into_iter().zip(parameters(after)).find(differ)?;
    Some(Omission::Parameter { name, before: before.to_string(), after: after.to_string() })
}

/// The names and values of the row's parameters. One that is unknown is taken to be unchanged.
pub(super) fn parameters(cell: &Cell) -> [(&'static str, Value); 10] {
    let (mut switches, unknown) = (cell.switches.clone(), || json!(UNKNOWN_DURABILITY.1));
    switches.remove(UNKNOWN_DURABILITY.0);
    [
        ("load", json!(cell.load)),
        ("replicas", if cell.replicas == 0 { unknown() } else { json!(cell.replicas) }),
        ("durability", json!(cell.durability_name())),
        ("value_bytes", json!(cell.value_bytes)),
        ("read_fraction", json!(cell.read_fraction)),
        ("keys", json!(cell.keys)),
        ("key_distribution", json!(cell.key_distribution)),
        ("connections", json!(cell.connections)),
        ("switches", json!(switches)),
        ("fault_schedule", json!(cell.fault_schedule)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Durability;

    #[test]
    fn a_parameter_that_is_unknown_in_one_run_has_not_changed() {
        let before = Cell { replicas: 3, durability: Some(Durability::Fdatasync), ..Cell::default() };
        let mut after = Cell::default();
        after.set_durability(None);
        assert_eq!(changed_parameter(&before, &after), None);
        after.set_durability(Some(Durability::Memory));
        assert!(matches!(
            changed_parameter(&before, &after),
            Some(Omission::Parameter { name: "durability", .. })
        ));
    }
}

//! The supported objects, and the reduction of some of them to others.

use std::str::FromStr;

use strum::IntoEnumIterator;

use crate::operation::{ABSENT, Function, Operation, Outcome};

/// The kind of object of each key. All objects start absent, unless [an initial value](crate::Options::initial) is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumIter)]
#[strum(serialize_all = "kebab-case")]
pub enum Model {
    /// A key of a key-value store: get, put, delete, cas, and append to the value's text.
    Kv,
    /// A register: get and put.
    Register,
    /// A register with cas.
    CasRegister,
    /// A list: append adds an element to its end, get returns all of it (`null` for the empty list, too).
    Append,
    /// A grow-only set: add adds an element, get returns all of it in any order (`null` for the empty set, too).
    Set,
    /// A lock with an owner: acquire takes a free lock, and only the process that took it can release it.
    Mutex,
    /// A register that accepts one value: get, and put, which fails if a value was written before.
    WriteOnce,
}

/// No model has this name.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("there is no model {0:?}; choose one of kv, register, cas-register, append, set, mutex, write-once")]
pub struct UnknownModel(pub String);

/// The history contains an operation that the model does not support.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("the model {model} has no {}: operation {place} of the history needs another model", function.name())]
pub struct Unsupported {
    /// The requested model.
    pub model: Model,
    /// The function that it does not support.
    pub function: Function,
    /// Index of the unsupported operation in the history, counted from 0.
    pub place: usize,
}

impl Model {
    /// Whether the object supports this function.
    pub fn supports(self, function: Function) -> bool {
        use Function::{Acquire, Add, Append, Cas, Delete, Get, Put, Release};
        match self {
            Model::Kv => matches!(function, Get | Put | Delete | Cas | Append),
            Model::Register | Model::WriteOnce => matches!(function, Get | Put),
            Model::CasRegister => matches!(function, Get | Put | Cas),
            Model::Append => matches!(function, Get | Append),
            Model::Set => matches!(function, Get | Add),
            Model::Mutex => matches!(function, Acquire | Release),
        }
    }

    /// Whether its objects can have an initial value other than absent.
    pub fn has_initial_value(self) -> bool {
        matches!(self, Model::Kv | Model::Register | Model::CasRegister)
    }

    /// The operation in the form that the methods use, or `None` if it carries no information about the object.
    ///
    /// A mutex is a register that holds its owner: an acquire is a cas from absent to the process, and a release is a cas back. A
    /// write-once register is a register on which every put is a cas from absent. Neither therefore needs a method of its own.
    pub(crate) fn lower(self, operation: Operation) -> Option<Operation> {
        let cas = |expected, value| Some(Operation { function: Function::Cas, expected, value, ..operation });
        let owner = u64::from(operation.process);
        mutant!(ANY_RELEASE if operation.function == Function::Release, { return operation.as_delete() });
        mutant!(IGNORED_REFUSAL if operation.is_refused_put(), { return None });
        match (self, operation.function) {
            (Model::Mutex, Function::Acquire) => cas(ABSENT, owner),
            (Model::Mutex, Function::Release) => cas(owner, ABSENT),
            (Model::WriteOnce, Function::Put) => cas(ABSENT, operation.value),
            (_, Function::Put) if operation.outcome == Outcome::Fail => None,
            _ => Some(operation),
        }
    }

    /// The inverse of [`lower`](Model::lower): the operation as the history contains it.
    pub(crate) fn raise(self, lowered: Operation) -> Operation {
        let raised = |function, value| Operation { function, expected: ABSENT, value, ..lowered };
        match (self, lowered.function) {
            (Model::Mutex, Function::Cas) if lowered.expected == ABSENT => raised(Function::Acquire, ABSENT),
            (Model::Mutex, Function::Cas) => raised(Function::Release, ABSENT),
            (Model::WriteOnce, Function::Cas) => raised(Function::Put, lowered.value),
            _ => lowered,
        }
    }
}

impl FromStr for Model {
    type Err = UnknownModel;

    fn from_str(text: &str) -> Result<Self, UnknownModel> {
        qlab_input::name(text, Self::iter(), Self::to_string).ok_or_else(|| UnknownModel(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_is_parsed_from_its_name() {
        let names = ["kv", "register", "cas-register", "append", "set", "mutex", "write-once"];
        for (model, name) in Model::iter().zip(names) {
            assert_eq!(model.to_string(), name);
            assert_eq!(name.parse(), Ok(model));
        }
        assert!("list".parse::<Model>().is_err());
    }

    #[test]
    fn raise_restores_a_lowered_operation() {
        let lock = [Operation::acquire(3, 0).during(1, 2), Operation::release(0, 0).unknown_since(4)];
        for operation in lock {
            assert_eq!(Model::Mutex.lower(operation).map(|cas| Model::Mutex.raise(cas)), Some(operation));
        }
        let refused = Operation::put(3, 0, 7).failed_during(1, 2);
        assert_eq!(
            Model::WriteOnce.lower(refused),
            Some(Operation::cas(3, 0, ABSENT, 7).failed_during(1, 2))
        );
        assert_eq!(Model::WriteOnce.lower(refused).map(|cas| Model::WriteOnce.raise(cas)), Some(refused));
        assert_eq!(Model::Register.lower(refused), None, "a refused put on a register has no effect");
    }
}

//! The operations of one key, arranged for the search.

use crate::operation::Operation;
use crate::process_order::{ProcessOrder, touching};
use crate::specification::Specification;
use crate::unknown_outcomes::{Member, UnknownOutcomes};

pub(crate) struct Arrangement {
    /// Completed operations, in the order of invocation.
    pub(crate) operations: Vec<Operation>,
    /// The order that processes impose on the operations.
    pub(crate) order: ProcessOrder,
    /// For each completed operation, its *twin*: the operation with the same effect and the next earlier deadline, or [`NONE`].
    pub(crate) twins: Vec<u32>,
    pub(crate) unknown_outcomes: UnknownOutcomes,
}

/// Stands for the absence of an operation.
pub(crate) const NONE: u32 = u32::MAX;

impl Arrangement {
    /// Arranges the operations of one key. `object` brings each operation into its normal form.
    pub(crate) fn of(operations: &[Operation], object: &mut impl Specification) -> Self {
        let operation = |place: u32| &operations[place as usize];
        let has_effect = |place: &u32| !(operation(*place).is_unknown() && operation(*place).only_observes());
        let mut places: Vec<u32> = (0..operations.len() as u32).filter(has_effect).collect();
        let touching = touching(places.iter().map(|place| (*place, operation(*place))));
        places.sort_by_key(|place| (operation(*place).is_unknown(), operation(*place).invoke_ns));
        let mut numbers = Vec::new();
        if !touching.is_empty() {
            numbers.resize(operations.len(), 0);
            (0..).zip(&places).for_each(|(number, place)| numbers[*place as usize] = number);
        }
        let pairs =
            touching.iter().map(|(first, second)| (numbers[*first as usize], numbers[*second as usize]));
        let order = ProcessOrder::new(places.len(), pairs);
        let completed = places.partition_point(|place| !operation(*place).is_unknown());
        let mut simplified = |place: &u32| object.simplify(*operation(*place));
        let unknown: Vec<(Operation, Member)> = (completed as u32..)
            .zip(&places[completed..])
            .map(|(number, place)| {
                let operation = simplified(place);
                (operation, Member { invoke_ns: operation.invoke_ns, after: order.before(number) })
            })
            .collect();
        mutant!(UNKNOWN_HAS_NO_EFFECT, unknown = Vec::new());
        let operations: Vec<Operation> = places[..completed].iter().map(simplified).collect();
        let twins = twins(&operations, &order);
        Arrangement { operations, order, twins, unknown_outcomes: UnknownOutcomes::new(unknown) }
    }
}

/// The twins of completed operations. Of two operations that complete in the same instant, the one whose process invokes its next
/// operation in that instant has the earlier deadline.
fn twins(operations: &[Operation], order: &ProcessOrder) -> Vec<u32> {
    let effect = |number: &u32| {
        let Operation { function, expected, value, .. } = operations[*number as usize];
        (value, expected, function as u8)
    };
    let deadline =
        |number: &u32| (operations[*number as usize].complete_ns, !order.is_followed(*number), *number);
    let changes = |number: &u32| !operations[*number as usize].only_observes();
    let mut numbers: Vec<u32> = (0..operations.len() as u32).filter(changes).collect();
    numbers.sort_unstable_by_key(|number| (effect(number), deadline(number)));
    let mut twins = vec![NONE; operations.len()];
    for pair in numbers.windows(2).filter(|pair| effect(&pair[0]) == effect(&pair[1])) {
        twins[pair[1] as usize] = pair[0];
    }
    twins
}

//! Event queue. The heap holds small keys and the events lie beside it, so that sorting does not move messages.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use qlab_kernel::Time;

/// Events in order of time. A tie-breaker, given by the caller, orders events of the same time.
#[derive(Debug)]
pub(crate) struct EventQueue<T> {
    keys: BinaryHeap<Reverse<Key>>,
    events: Vec<Option<T>>,
    /// Free places in `events`.
    free: Vec<usize>,
    added: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    at: Time,
    tie: u32,
    number: u64,
    place: usize,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        Self { keys: BinaryHeap::new(), events: Vec::new(), free: Vec::new(), added: 0 }
    }
}

impl<T> EventQueue<T> {
    pub(crate) fn add(&mut self, at: Time, tie: u32, event: T) {
        self.added += 1;
        let place = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[place] = Some(event);
        self.keys.push(Reverse(Key { at, tie, number: self.added, place }));
    }

    /// Takes out the events after `end` that are `chosen`, each with its time.
    pub(crate) fn take_after(&mut self, end: Time, chosen: impl Fn(&T) -> bool) -> Vec<(Time, T)> {
        let mut taken = Vec::new();
        self.keys.retain(|Reverse(key)| {
            let Some(event) = self.events[key.place].take_if(|event| key.at > end && chosen(event)) else {
                return true;
            };
            self.free.push(key.place);
            taken.push((key.at, event));
            false
        });
        taken
    }

    /// Removes the next event up to `end`. Returns its time, its number in order of insertion, and the event.
    pub(crate) fn next_until(&mut self, end: Time) -> Option<(Time, u64, T)> {
        let Reverse(key) = self.keys.peek().filter(|next| next.0.at <= end).copied()?;
        self.keys.pop();
        self.free.push(key.place);
        let event = self.events[key.place].take().expect("every key in the heap has an event");
        Some((key.at, key.number, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_tie_breaker_and_free_places_are_reused() {
        let mut queue = EventQueue::default();
        queue.add(Time(2), 0, "second");
        queue.add(Time(1), 9, "first, later");
        queue.add(Time(1), 1, "first");
        assert_eq!(queue.next_until(Time(0)), None);
        assert_eq!(queue.next_until(Time(1)), Some((Time(1), 3, "first")));
        queue.add(Time(3), 0, "third");
        assert_eq!(queue.events.len(), 3);
        queue.add(Time(4), 0, "fourth");
        assert_eq!(queue.take_after(Time(1), |event| event.starts_with('f')), [(Time(4), "fourth")]);
        let rest: Vec<_> =
            std::iter::from_fn(|| queue.next_until(Time(9))).map(|(_, _, event)| event).collect();
        assert_eq!(rest, ["first, later", "second", "third"]);
    }
}

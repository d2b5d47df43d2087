//! A protocol that does nothing, for tests of the parts.

use std::convert::Infallible;

use qlab_kernel::{Effects, Input, Lsn, Protocol, Seat, Time};

#[derive(Debug)]
pub(crate) struct Silent;

impl Protocol for Silent {
    const NAME: &'static str = "silent";
    type Config = ();
    type Message = Infallible;
    type Record = u64;

    fn recover(
        _: Seat,
        (): &(),
        _: Time,
        _: impl Iterator<Item = (Lsn, u64)>,
        _: &mut Effects<Self>,
    ) -> Self {
        Self
    }
    fn step(&mut self, _: Time, _: Input<Infallible>, _: &mut Effects<Self>) {}
    fn flush(&mut self, _: Time, _: &mut Effects<Self>) {}
    fn deadline(&self) -> Option<Time> {
        None
    }
    fn check(&self) {}
}

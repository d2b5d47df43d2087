//! Gives a load generator each turn when the replicas on the other hosts are ready for it.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};

use qlab_loadgen::run::{Offer, Taken, Turns};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::agent::barrier::{Endpoint, Party, Step, Ticket};
use crate::common::interrupt::Interrupt;

/// The order for a turn that waits in the coordinator's queue.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Booking {
    pub(crate) offer: Offer,
    pub(crate) ticket: Ticket,
    /// From the time at which the replicas have resumed, by the coordinator's clock, to the start of the load, by the
    /// generator's. It wraps. `None` for at once.
    pub(crate) start_offset_ns: Option<u64>,
}

/// The turns of a generator that follows the bookings of the returned sender. Its load ends when that is dropped, or when a
/// turn has failed, which `fail` is told.
pub(crate) fn follow(
    endpoint: Arc<Endpoint>,
    stop: Interrupt,
    mut report: impl FnMut(Taken) + Send + 'static,
    fail: impl FnOnce(anyhow::Error) + Send + 'static,
) -> (Sender<Booking>, Turns) {
    let ((bookings, booked), (offer, offers)) = (mpsc::channel::<Booking>(), unbounded_channel());
    let (ended, ends) = mpsc::channel();
    std::thread::spawn(move || {
        for booking in booked {
            if let Err(error) = take(endpoint.join(booking.ticket), booking, &offer, &ends, &stop) {
                return fail(error);
            }
        }
    });
    let report = move |taken| {
        let _ = ended.send(());
        report(taken);
    };
    (bookings, Turns { offers, report: Box::new(report) })
}

/// A generator whose load has ended breaks the turn off.
fn take(
    mut party: Party,
    Booking { offer, start_offset_ns, .. }: Booking,
    offers: &UnboundedSender<Offer>,
    ends: &Receiver<()>,
    stop: &Interrupt,
) -> anyhow::Result<()> {
    let is_cancelled = &mut || stop.is_requested() || offers.is_closed();
    if party.pass(Step::Begin, is_cancelled)?.is_none() {
        return Ok(());
    }
    let Some(resumed) = party.pass(Step::Resumed, is_cancelled)? else { return Ok(()) };
    let at_ns = start_offset_ns.map(|offset_ns| resumed.at_ns.wrapping_add(offset_ns));
    if offers.send(Offer { at_ns, ..offer }).is_ok() && ends.recv().is_ok() {
        party.pass(Step::Drained, is_cancelled)?;
    }
    Ok(())
}

//! Reports the work and the traffic of a replica to a model that counts them.

use bytes::Bytes;
use qlab_driver::News;
use qlab_kernel::{Event, Message, Request};
use qlab_os::model::{Work, census, count};

/// A message to a peer.
#[cold]
pub(crate) fn sent(message: &impl Message) {
    count(Work::Messages(1));
    message.visit_parts(&mut |kind, bytes| {
        count(Work::Operations(1));
        census::report_message(kind, bytes);
    });
}

/// A message of a peer.
#[cold]
pub(crate) fn received(message: &impl Message) {
    count(Work::Messages(1));
    message.visit_parts(&mut |_, bytes| {
        count(Work::Operations(1));
        count(Work::Bytes(bytes));
    });
}

/// A request of a client.
#[cold]
pub(crate) fn requested(request: &Request) {
    let (kind, batch) = match request {
        Request::Write(batch) => ("client's write", batch),
        Request::Read(batch) => ("client's read", batch),
    };
    count(Work::Messages(1));
    count(Work::Operations(batch.commands()));
    count(Work::Bytes(batch.len()));
    census::report_message(kind, batch.len());
}

/// A frame of answers to a client.
#[cold]
pub(crate) fn answered(frame: &Bytes) {
    count(Work::Messages(1));
    census::report_message(census::ANSWERS, frame.len());
}

/// What the state machine and the core have done.
#[cold]
pub(crate) fn served(news: &News<'_>) {
    match news {
        News::Applied(batch) | News::Queried(batch) => {
            count(Work::Operations(batch.commands()));
            count(Work::Bytes(batch.len()));
        }
        News::Captured(image) => count(Work::Bytes(image.len() as usize)),
        News::Replied | News::Refused | News::Restored => count(Work::Operations(1)),
        News::Event(Event::Elected(_)) => census::report(|census| census.elections += 1),
        News::Event(_) => {}
    }
}

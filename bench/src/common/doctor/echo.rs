//! The QUIC echo: what one round trip costs on this host machine without any protocol.

use std::io;

use qlab_kernel::Sink;
use qlab_report::Quantiles;
use qlab_transport::{ClientEndpoint, ClientEvent, LinkId};

use super::probes::Samples;
use crate::common::clock::Stopwatch;
use crate::common::echo::{await_event, connect, with_quic};

/// Bytes of one message.
const MESSAGE: &[u8] = &[0x5A; 64];
/// Echoes before any is timed.
const WARMUP: usize = 200;

/// Round-trip times of 64 bytes between a client and a replica over loopback, each with a thread of its own.
pub(super) fn round_trip_ns() -> io::Result<Quantiles> {
    with_quic(|mut client| {
        let watch = Stopwatch::start();
        let link = connect(&mut client, &watch)?;
        for _ in 0..WARMUP {
            round_trip(&mut client, link, &watch)?;
        }
        let mut samples = Samples::start();
        while samples.needs_more() {
            let sample = Stopwatch::start();
            round_trip(&mut client, link, &watch)?;
            samples.take(sample.elapsed());
        }
        Ok(samples.quantiles())
    })
}

fn round_trip(client: &mut ClientEndpoint, link: LinkId, watch: &Stopwatch) -> io::Result<()> {
    client.send(link, |sink| sink.put(MESSAGE)).map_err(io::Error::other)?;
    await_event(client, watch, |event| matches!(event, ClientEvent::Frame { .. }))
}

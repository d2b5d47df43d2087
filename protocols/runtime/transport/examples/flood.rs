//! Floods replicas on this host with first packets of connections, from one socket, for a few seconds: what strangers can do to a
//! measured cluster.
//!
//! ```text
//! cargo run --release -p qlab-transport --example flood -- 5 99000 127.0.0.1:4001 127.0.0.1:4002
//! ```

#[path = "../tests/suite/flood.rs"]
mod flood;

use std::error::Error;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use tokio::time::Instant;

/// Longer floods than this are refused.
const SECONDS_MAX: u64 = 60;

#[expect(clippy::print_stdout, reason = "prints the result")]
fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut number = || arguments.next().ok_or("usage: flood SECONDS PACKETS_PER_SECOND ADDRESS…");
    let (seconds, per_second): (u64, u64) = (number()?.parse()?, number()?.parse()?);
    let targets: Vec<SocketAddr> = arguments.map(|address| address.parse()).collect::<Result<_, _>>()?;
    if seconds > SECONDS_MAX || targets.is_empty() || !targets.iter().all(|target| target.ip().is_loopback())
    {
        return Err(format!("expected at most {SECONDS_MAX} seconds and addresses of this host").into());
    }
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let packets: Vec<Vec<u8>> = (0..65_536).map(flood::first_packet).collect();
    let mut packets = packets.iter().cycle().zip(targets.iter().cycle());
    let (start, mut sent) = (Instant::now(), 0);
    while start.elapsed() < Duration::from_secs(seconds) {
        let due = (start.elapsed().as_secs_f64() * per_second as f64) as u64;
        for (packet, target) in packets.by_ref().take((due - sent) as usize) {
            // A replica that is down refuses packets, and the next call says so.
            let _ = socket.send_to(packet, target);
        }
        sent = due;
        std::thread::park_timeout(Duration::from_millis(1));
    }
    println!("{} packets a second", sent / seconds.max(1));
    Ok(())
}

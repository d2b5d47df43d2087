//! The processes of this host machine that serve at given addresses.

use std::fs;
use std::net::{SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::PathBuf;

/// The state of a socket that listens, in `/proc/net/tcp`.
const LISTENS: &str = "0A";

/// Whether a name or an address is one of this host machine.
pub fn is_local(host: &str) -> bool {
    let is_own = |address: SocketAddr| UdpSocket::bind(address).is_ok();
    (host, 0).to_socket_addrs().is_ok_and(|mut addresses| addresses.any(is_own))
}

/// The ids of the processes that listen on any of these TCP ports. Only root finds those of other users.
pub fn processes(ports: &[u16]) -> Vec<i32> {
    let tables =
        ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
    let sockets: Vec<PathBuf> =
        tables.iter().flat_map(|table| table.lines()).filter_map(|line| socket(line, ports)).collect();
    let holds_one = |id: &i32| {
        let mut files = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|target| sockets.contains(&target)))
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten().filter(|_| !sockets.is_empty());
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(holds_one).collect()
}

/// The name of the socket in a line `number local:PORT remote state queues timer retries user timeout inode`, if it listens on such a port.
fn socket(line: &str, ports: &[u16]) -> Option<PathBuf> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, _, LISTENS, _, _, _, _, _, inode, ..] = fields[..] else { return None };
    let port = u16::from_str_radix(local.rsplit(':').next()?, 16).ok()?;
    ports.contains(&port).then(|| format!("socket:[{inode}]").into())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_process_behind_a_port_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let found = processes(&[listener.local_addr().unwrap().port()]);
        assert!(is_local("127.0.0.1") && found.contains(&std::process::id().cast_signed()));
        assert_eq!(processes(&[]), [0; 0]);
    }
}

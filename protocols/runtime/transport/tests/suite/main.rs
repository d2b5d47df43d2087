//! Whole endpoints on real loopback sockets.

mod clients;
mod cluster;
mod costs;
mod flood;
mod links;
mod refused_connections;
#[path = "../../../os/tests/virtual_time/mod.rs"]
mod virtual_time;

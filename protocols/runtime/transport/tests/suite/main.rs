//! Whole endpoints on real loopback sockets.

mod clients;
mod cluster;
mod costs;
mod flood;
mod links;
mod refused_connections;

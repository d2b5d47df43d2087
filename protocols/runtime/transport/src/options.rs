//! The limits of one endpoint.

use crate::link::LinkControl;

/// Settings that may differ between the endpoints of one cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// Bytes that may wait for one peer on the control lane.
    pub control_queue_bytes_max: usize,
    /// Bytes that may wait for one peer on the bulk lane.
    pub bulk_queue_bytes_max: usize,
    /// Bytes that may wait on one connection between a client and a replica. A client whose answers exceed it is cut off.
    pub client_queue_bytes_max: usize,
    /// Maximum number of client connections. Beyond it, the client with the most connections loses one, or the new one is
    /// refused.
    pub clients_max: usize,
    /// The emulated link under this endpoint, if any.
    pub link: Option<LinkControl>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            control_queue_bytes_max: 1 << 20,
            bulk_queue_bytes_max: 32 << 20,
            client_queue_bytes_max: 8 << 20,
            clients_max: 1024,
            link: None,
        }
    }
}

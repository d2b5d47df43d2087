//! Client requests, and the bodies of log entries that contain them.

pub use qlab_bft::request::{BODY_BYTES_MAX, ClientRequest, REQUESTS_MAX, Requests};

//! The state machines, and the service and the application that run them.

mod application;
mod kv_model;
mod lock;
mod service;

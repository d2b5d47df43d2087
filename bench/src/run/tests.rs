//! The runner with scripted rows. The run's folder is real.

mod leaders;
mod precision;
mod resuming;
mod rounds;
mod running;
mod script;
mod searches;

//! The laboratory with one more system: chain replication (van Renesse and Schneider, OSDI 2004).

mod chain;
mod simulation;
mod system;

fn main() -> std::process::ExitCode {
    laboratory::main(laboratory::builtin().with::<chain::Chain>())
}

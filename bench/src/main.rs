//! The program `qlab`: the laboratory with its built-in systems.

fn main() -> std::process::ExitCode {
    laboratory::main(laboratory::builtin())
}

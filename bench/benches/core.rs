//! What plain `cargo bench` runs: criterion on the core of every system. [`qlab_cores`] has the code.

fn main() {
    qlab_cores::benchmark();
}

//! The benchmark of `cargo bench` as a program, because tests cannot start a benchmark target.

fn main() {
    qlab_cores::benchmark();
}

//! A fixed piece of work between the system calls of a probe.
//!
//! In a tight loop, a call finds its code and data in the caches, and takes half of what it takes in a replica. It also pushes out those of
//! its caller, who pays for that afterwards. So a probe works between its calls, and counts what the work takes longer after one.
//!
//! The work calls no library, whose code would change with its version and its level of optimisation. Its time is compared only between
//! copies of one program.

use std::hint::black_box;
use std::io;

use qlab_os::clock::monotonic_ns;

use super::timed;

/// The memory that the work goes through: about what a burst of a replica touches.
const MEMORY_BYTES: usize = 256 << 10;
const LINE_BYTES: usize = 64;
/// How often each function runs in one piece of work. Only the first time finds it cold.
const PASSES: usize = 4;

/// Runs through much code and some memory, as replicas do.
pub(super) struct Chore(Vec<u8>);

impl Chore {
    pub(super) fn new() -> Self {
        Self(vec![1; MEMORY_BYTES])
    }

    /// Does the work, and returns its time.
    pub(super) fn run_ns(&mut self) -> u64 {
        let began_ns = monotonic_ns();
        black_box(&mut self.0).iter_mut().step_by(LINE_BYTES).for_each(|byte| *byte ^= 1);
        run_code();
        monotonic_ns() - began_ns
    }

    /// What the work takes longer now than when it is repeated.
    pub(super) fn refill_ns(&mut self) -> u64 {
        self.run_ns().saturating_sub(self.run_ns())
    }

    /// The time of a call that follows another one, and its refill: what the first call and the work after them take longer.
    pub(super) fn timed<T>(&mut self, mut call: impl FnMut() -> io::Result<T>) -> io::Result<[u64; 2]> {
        let (first_ns, second_ns) = (timed(&mut call)?, timed(call)?);
        Ok([second_ns, first_ns.saturating_sub(second_ns) + self.refill_ns()])
    }
}

/// Calls a function with 32 values of its last constant.
macro_rules! call_each {
    ($function:ident $first:tt) => {
        call_each!($function $first 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31)
    };
    ($function:ident [] $($last:literal)*) => { $($function::<$last>(PASSES);)* };
    ($function:ident [$first:ident] $($last:literal)*) => { $($function::<$first, $last>();)* };
}

/// Runs through 1,024 functions, which have about 170 kB on x86-64.
fn run_code() {
    call_each!(group []);
}

/// Runs through 32 functions so many times. The [reference work](super::reference) does that, too.
#[inline(never)]
pub(super) fn group<const GROUP: u64>(passes: usize) {
    // The compiler must not unroll this.
    for _ in 0..black_box(passes) {
        call_each!(step[GROUP]);
    }
}

/// Each instance has its own constants, so the compiler cannot merge them, and takes its own way through the branches.
#[inline(never)]
fn step<const GROUP: u64, const STEP: u64>() {
    let own = const { (32 * GROUP + STEP + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) };
    let mut value = black_box(own);
    if value & (1 << 20) == 0 {
        value = black_box(value.wrapping_mul(own));
    }
    if value & (1 << 25) == 0 {
        value = black_box(value.rotate_left(7) ^ !own);
    }
    if value & (1 << 30) == 0 {
        value = black_box(value.wrapping_add(own >> 1));
    }
    black_box(value);
}

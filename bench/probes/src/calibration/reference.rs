//! The reference work: what defines the speed of a processor in a prediction.
//!
//! It must slow down as the code of a replica does: when another thread shares the core, and when other programs take the caches. So half of
//! it finds code and data that the work since its last run has pushed out, and the other half computes.
//!
//! **Every cluster file states its speeds by the time of this work.** A change here changes the meaning of them all. It calls no library
//! but the cipher, which is written in assembly, and whose speed differs most among processors.

use std::cell::RefCell;
use std::hint::black_box;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use qlab_os::clock::monotonic_ns;
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use rustix::time::{ClockId, clock_gettime};

use super::chore::group;
use crate::clock::wait;
use crate::cores::Cores;

const TABLE_WORDS: usize = 1 << 15;
const CHAIN_WORDS: u32 = 1 << 13;
/// The runs of one mean.
const RUNS: usize = 16;
/// Most cores on which the work runs beside a measurement.
const THREADS_MAX: usize = 4;
/// About the time between two runs in a prediction.
const STEPS_TIME: Duration = Duration::from_micros(1300);
/// Beside a measurement, the work takes about a hundredth of a core.
const BESIDE_INTERVAL: Duration = Duration::from_millis(14);

struct State {
    random: u64,
    table: Vec<u32>,
    /// Each word has the place of the next.
    chain: Vec<u32>,
    key: LessSafeKey,
    packet: [u8; 1024],
}

thread_local! {
    static STATE: RefCell<State> = RefCell::new(State {
        random: 1,
        table: vec![1; TABLE_WORDS],
        chain: (0..CHAIN_WORDS).map(|at| (1_664_525_u32.wrapping_mul(at).wrapping_add(1_013_904_223)) % CHAIN_WORDS).collect(),
        key: LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &[1; 16]).expect("the key has the right length")),
        packet: [1; 1024],
    });
}

/// Does the work, and returns the processor time that it has taken.
pub(crate) fn run_ns() -> u64 {
    STATE.with_borrow_mut(|state| {
        state.compute();
        let began_ns = cpu_ns();
        state.fetch();
        (0..3).for_each(|_| state.compute());
        cpu_ns() - began_ns
    })
}

/// The mean time of the work between `steps` of real code, which get the time to fill. Plain loops would leave the caches warmer.
pub(super) fn mean_ns(steps: &mut dyn FnMut(Duration) -> io::Result<()>) -> io::Result<f64> {
    let times_ns =
        (0..=RUNS).map(|_| steps(STEPS_TIME).map(|()| run_ns())).collect::<io::Result<Vec<_>>>()?;
    // The first run may be the first to touch its memory.
    Ok(mean_without_pauses(times_ns[1..].to_vec()))
}

/// Runs `work`, and meanwhile now and then the reference work on some of these cores. Returns when each run began, and its time.
pub fn beside<T>(cores: &[usize], work: impl FnOnce() -> T) -> (T, Vec<(u64, u64)>) {
    struct End<'a>(&'a AtomicBool);
    impl Drop for End<'_> {
        fn drop(&mut self) {
            self.0.store(true, SeqCst);
        }
    }
    let is_over = AtomicBool::new(false);
    let watch = |core: usize| {
        // On another core, it still tells something about the machine.
        let _ = Cores::of(&[core]).pin();
        let runs = std::iter::repeat_with(|| {
            wait(BESIDE_INTERVAL);
            // The run that counts must find the caches as it does between steps.
            run_ns();
            wait(STEPS_TIME);
            (monotonic_ns(), run_ns())
        });
        Vec::from_iter(runs.take_while(|_| !is_over.load(SeqCst)))
    };
    std::thread::scope(|scope| {
        let (threads, end) = (
            Vec::from_iter(cores.iter().take(THREADS_MAX).map(|core| scope.spawn(|| watch(*core)))),
            End(&is_over),
        );
        let result = work();
        drop(end);
        (result, threads.into_iter().flat_map(|it| it.join().expect("a probe does not panic")).collect())
    })
}

/// The mean of such times. One that is far above the median was interrupted, and counts less.
pub fn mean_without_pauses(mut times_ns: Vec<u64>) -> f64 {
    times_ns.sort_unstable();
    let most_ns = 3 * times_ns.get(times_ns.len() / 2).unwrap_or(&0);
    times_ns.iter().map(|ns| most_ns.min(*ns)).sum::<u64>() as f64 / times_ns.len() as f64
}

/// The real processor time of this thread, also inside a model.
fn cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    (time.tv_sec * 1_000_000_000 + time.tv_nsec).unsigned_abs()
}

impl State {
    fn fetch(&mut self) {
        group::<32>(1);
        group::<33>(1);
        for _ in 0..400 {
            self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            self.table[(self.random >> 49) as usize] ^= 1;
        }
    }

    fn compute(&mut self) {
        for _ in 0..3 {
            let nonce = Nonce::assume_unique_for_key([0; 12]);
            let _ = black_box(self.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut self.packet));
        }
        let mut lanes = black_box([1_u64, 2, 3, 4, 5, 6, 7, 8]);
        for turn in 0..400 {
            for lane in 0..8 {
                lanes[lane] = (lanes[lane].rotate_left(5) ^ turn).wrapping_add(lanes[(lane + 4) % 8]);
            }
        }
        black_box((lanes, (0..700).fold(black_box(3), |at, _| self.chain[at] as usize)));
    }
}

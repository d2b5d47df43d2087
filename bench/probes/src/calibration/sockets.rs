//! The costs of datagrams on loopback, and of waking the thread that waits for them.

use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use qlab_os::clock::{monotonic_ns, thread_cpu_ns};
use qlab_os::model::Costs;
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{Chore, Pass, Work, beside, line, mean_ns, quiet_times, sample, timed};

/// Bytes of a small and of a large call.
const SIZES: [usize; 2] = [100, 24_000];
const SEGMENT_BYTES: usize = 6000;
/// The idle time of a core that has just run out of work.
const NAP_NS: u64 = 40_000;
/// The time limit of a wait. A replica always has one, and setting its timer is part of the cost.
const WAIT_MAX: Timespec = Timespec { tv_sec: 0, tv_nsec: 10_000_000 };

/// All costs but those of writing. With one processor, waking an idle one cannot be measured.
pub(super) fn probe(cores: &[usize], pass: &mut Pass<Work>) -> io::Result<()> {
    use Work::*;
    let (mut near, mut far) = (End::bind()?, End::bind()?);
    let mut chore = Chore::new();
    let [warming_ns] = means(&sample(3, || Ok([chore.run_ns()]))?);
    let mut exchange = |bytes| {
        let sent = chore.timed(|| near.send(far.address, bytes))?;
        let received = [timed(|| Ok(far.receive()))?, timed(|| Ok(far.receive()))?];
        io::Result::Ok([
            sent[0],
            sent[1],
            received[0].saturating_sub(received[1]) / 2,
            received[1],
            chore.refill_ns(),
        ])
    };
    let (small, large): (Vec<_>, Vec<_>) =
        sample(20, || Ok((exchange(SIZES[0])?, exchange(SIZES[1])?)))?.into_iter().unzip();
    let [send_ns, send_refill_ns, receive_ns, look_ns, receive_refill_ns] = means(&small);
    let [large_send_ns, _, large_receive_ns, ..] = means(&large);
    pass.note(
        [Warming, Look, SendRefill, ReceiveRefill],
        [warming_ns, look_ns, send_refill_ns, receive_refill_ns],
    );
    pass.note([Send, SendPerKb], line(SIZES, [send_ns, large_send_ns]));
    pass.note([Receive, ReceivePerKb], line(SIZES, [receive_ns, large_receive_ns]));
    if let [first, ..] = *cores {
        // The calls of a turn find the caches as warm as those of this loop.
        let calls_ns = sample(3, || timed(|| near.send(far.address, SIZES[0]).map(|()| far.receive())))?;
        pass.note([Switch], [turn_ns(&mut near, &mut far, first)? - mean_ns(&quiet_times(calls_ns))]);
    }
    if let [first, .., last] = *cores {
        for (idle_ns, keys) in [
            (NAP_NS, [NapSignal, NapRefill, NapDelay, NapDelayP99]),
            (Costs::SLEEP_NS, [SleepSignal, SleepRefill, SleepDelay, SleepDelayP99]),
            (Costs::REST_NS, [RestSignal, RestRefill, RestDelay, RestDelayP99]),
        ] {
            pass.note(keys, waking(&near, &mut far, [first, last], idle_ns, pass)?);
        }
    }
    Ok(())
}

fn means<const N: usize>(samples: &[[u64; N]]) -> [f64; N] {
    std::array::from_fn(|place| mean_ns(&quiet_times(samples.iter().map(|it| it[place]))))
}

/// The processor time of one of two threads that take turns on one core.
fn turn_ns(near: &mut End, far: &mut End, core: usize) -> io::Result<f64> {
    let (there, back) = (far.address, near.address);
    let ask = || {
        let began_ns = thread_cpu_ns();
        let turns = sample(8, || near.send(there, SIZES[0]).map(|()| near.wait() && near.receive()))?;
        Ok((thread_cpu_ns() - began_ns) as f64 / turns.len() as f64)
    };
    beside([core; 2], ask, || {
        if far.wait() && far.receive() {
            let _ = far.send(back, SIZES[0]);
        }
    })
}

/// One thread spins, and wakes another one whose core has been idle for this time. Returns the signal, the refill, and the median and
/// the p99 of the delay.
fn waking(
    near: &End,
    far: &mut End,
    cores: [usize; 2],
    idle_ns: u64,
    pass: &Pass<Work>,
) -> io::Result<[f64; 4]> {
    let (there, mut chore) = (far.address, Chore::new());
    let [woken_ns, refill_ns, done_ns] = [0; 3].map(AtomicU64::new);
    let wake = || {
        spin(idle_ns, || false);
        let began_ns = monotonic_ns();
        let sent_ns = timed(|| near.send(there, SIZES[0]))?;
        spin(WAIT_MAX.tv_nsec.unsigned_abs(), || done_ns.load(SeqCst) > began_ns);
        Ok([sent_ns, refill_ns.load(SeqCst), woken_ns.load(SeqCst).saturating_sub(began_ns)])
    };
    let samples = beside(
        cores,
        || sample(6 + 8 * idle_ns / 1_000_000, wake),
        || {
            if far.wait() && far.receive() {
                woken_ns.store(monotonic_ns(), SeqCst);
                refill_ns.store(chore.refill_ns(), SeqCst);
                done_ns.store(monotonic_ns(), SeqCst);
            }
        },
    )?;
    let [sent_ns, refill_ns, _] = means(&samples);
    let known_ns = pass.sum_ns(&[Work::Send, Work::Receive, Work::Look, Work::Switch]);
    let woken = quiet_times(samples.iter().map(|[.., woken_ns]| *woken_ns));
    let [median_ns, p99_ns] = [0.5, 0.985].map(|share| woken.quantile_ns(share) as f64 - known_ns);
    Ok([sent_ns - pass.sum_ns(&[Work::Send]), refill_ns, median_ns, p99_ns])
}

fn spin(time_max_ns: u64, is_done: impl Fn() -> bool) {
    let until_ns = monotonic_ns() + time_max_ns;
    while monotonic_ns() < until_ns && !is_done() {}
}

/// A socket that is called as the transport calls its own.
struct End {
    socket: UdpSocket,
    state: UdpSocketState,
    address: SocketAddr,
    buffer: Vec<u8>,
}

impl End {
    fn bind() -> io::Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        let (state, address) = (UdpSocketState::new((&socket).into())?, socket.local_addr()?);
        Ok(Self { socket, state, address, buffer: vec![1; BATCH_SIZE * SIZES[1]] })
    }

    fn send(&self, destination: SocketAddr, bytes: usize) -> io::Result<()> {
        let segment_size =
            (bytes > SEGMENT_BYTES && self.state.max_gso_segments() > 1).then_some(SEGMENT_BYTES);
        let transmit =
            Transmit { destination, ecn: None, contents: &self.buffer[..bytes], segment_size, src_ip: None };
        self.state.send((&self.socket).into(), &transmit)
    }

    /// Whether something had arrived.
    fn receive(&mut self) -> bool {
        let mut buffers = Vec::from_iter(self.buffer.chunks_mut(SIZES[1]).map(IoSliceMut::new));
        self.state.recv((&self.socket).into(), &mut buffers, &mut [RecvMeta::default(); BATCH_SIZE]).is_ok()
    }

    /// Whether something arrives in time.
    fn wait(&self) -> bool {
        poll(&mut [PollFd::new(&self.socket, PollFlags::IN)], Some(&WAIT_MAX)) == Ok(1)
    }
}

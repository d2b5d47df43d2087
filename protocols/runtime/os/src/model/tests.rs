//! The model against arithmetic. The times are so long that the real work of the tests does not count.

use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use rustix::time::ClockId;

use super::*;
use crate::clock::monotonic_ns;
use crate::real_clock::real_ns;
use crate::sync::receive;
use crate::thread::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Three machines with one core, a link of 1,000 B/s and a disk of 1,000 B/s whose syncs take 2 s. They are 5 s apart.
fn three() -> Hardware {
    let seat = |place: usize| Seat {
        cores: place..place + 1,
        link: place,
        disk: place,
        address: [10, 0, 0, place as u8].into(),
        delays_ns: vec![5_000_000_000; 3],
    };
    Hardware {
        core_speeds: vec![1.0; 3],
        links: vec![Link { bytes_per_s: 1000.0, flow_bytes_per_s: f64::INFINITY, mtu: 1500 }; 3],
        disks: vec![
            Disk {
                sync: Times(vec![2_000_000_000]),
                syncs_per_s: f64::INFINITY,
                bytes_per_s: 1000.0,
                ..Disk::default()
            };
            3
        ],
        seats: (0..3).map(seat).collect(),
        ..Hardware::default()
    }
}

/// A process, and the seconds after which it has ended.
struct Timed(Process, Receiver<f64>);

fn start(seat: usize, main: impl FnOnce() + Send + 'static) -> Timed {
    let ((sender, ended), began_ns) = (mpsc::channel(), monotonic_ns());
    let on_end = Box::new(move |has_panicked: bool| {
        let _ = sender.send(if has_panicked { -1.0 } else { (monotonic_ns() - began_ns) as f64 / 1e9 });
    });
    let (main, on_line) = (Box::new(main), Box::new(drop));
    Timed(Process::start(Launch { seat, main, on_line, on_end }), ended)
}

impl Timed {
    fn seconds(self) -> f64 {
        receive(&self.1, 1000 * SECOND).map_or(f64::INFINITY, f64::round)
    }
}

/// Sends 1,000 bytes with their framing.
fn send(port: &Port, to: u16) {
    port.send(|| Datagrams {
        remote: ([10, 0, 0, 0], to).into(),
        contents: vec![0; 868],
        segment_bytes: 434,
        ecn: 0,
    });
}

fn listen(seat: usize, port: u16, mut arrivals: usize) -> Timed {
    start(seat, move || {
        let port = Port::bind(port).unwrap();
        while arrivals > 0 {
            port.wait(Duration::MAX);
            arrivals -= port.receive(1, |_, _| {});
        }
    })
}

#[test]
fn threads_share_a_core_equally_and_a_slow_core_takes_longer() {
    let hardware = Hardware { core_speeds: vec![1.0, 1.0, 0.25], ..three() };
    let ends =
        run(hardware, 0, || [0, 0, 1, 2].map(|seat| start(seat, || compute(3 * SECOND))).map(Timed::seconds));
    assert_eq!(ends, [6.0, 6.0, 3.0, 12.0]);
}

#[test]
fn an_elastic_core_has_its_speed_for_light_work_and_never_fills() {
    let hardware = Hardware { elastic_cores: 0..1, ..three() };
    let work = |rest| {
        move || {
            for _ in 0..10_000 {
                compute(SECOND / 1000);
                sleep(rest);
            }
        }
    };
    run(hardware, 0, || {
        assert_eq!(start(0, work(SECOND / 1000)).seconds(), 20.0);
        // The rests take one second, and are a quarter of the time.
        assert_eq!([0, 1].map(|seat| start(seat, work(SECOND / 10_000))).map(Timed::seconds), [4.0, 11.0]);
        assert!(start(0, || compute(10 * SECOND)).seconds() < 0.1, "it also speeds up within a step");
    });
}

#[test]
fn real_work_is_scaled_to_the_reference_and_charged_without_a_real_pause() {
    let work = || {
        let until_ns = real_ns(ClockId::ThreadCPUTime) + 50_000_000;
        while real_ns(ClockId::ThreadCPUTime) < until_ns {}
        std::thread::park_timeout(SECOND / 4);
    };
    let hardware = Hardware { core_speeds: vec![0.05; 3], ..three() };
    let steps = Steps::Timed(Some(Reference { run_ns: || 1000, time_ns: 3000 }));
    let seconds = |hardware| run(hardware, 0, || start(0, work).seconds());
    assert_eq!([hardware.clone(), Hardware { steps, ..hardware }].map(seconds), [1.0, 3.0]);
}

#[test]
fn datagrams_leave_after_the_work_before_them_and_wait_for_both_links() {
    let sender = |seat, ports: [u16; 2]| {
        start(seat, move || {
            let port = Port::bind(0).unwrap();
            with(|model| model.charge(10_000_000_000));
            ports.into_iter().for_each(|to| send(&port, to));
        })
    };
    run(three(), 0, || {
        let (receivers, _sender) = ([listen(1, 1, 1), listen(2, 2, 1)], sender(0, [1, 2]));
        assert_eq!(receivers.map(Timed::seconds), [16.0, 17.0]);
        let (before, receiver, _senders) =
            (Usage::now(), listen(0, 3, 4), [1, 2].map(|seat| sender(seat, [3, 3])));
        assert_eq!(receiver.seconds(), 19.0);
        let used = Usage::now().since(&before);
        assert_eq!(
            [used[0].link_in, used[1].link_out, used[1].main_thread].map(|it| (19.0 * it).round()),
            [4.0, 2.0, 10.0]
        );
    });
}

#[test]
fn a_socket_knows_what_still_waits_for_its_link() {
    run(three(), 0, || {
        let _receiver = listen(1, 1, 2);
        let sender = start(0, || {
            let port = Port::bind(0).unwrap();
            [1, 1].into_iter().for_each(|to| send(&port, to));
            let all = port.unsent_bytes();
            sleep(3 * SECOND / 2);
            assert!(all > 0 && port.unsent_bytes() == all / 2);
        });
        assert!(sender.seconds() > 0.0);
    });
}

#[test]
fn each_flow_has_its_own_limit() {
    let mut hardware = three();
    hardware.links[0].flow_bytes_per_s = 100.0;
    run(hardware, 0, || {
        let (before, receivers) = (Usage::now(), [listen(1, 1, 3), listen(2, 2, 1)]);
        let _sender = start(0, || {
            let port = Port::bind(0).unwrap();
            [1, 1, 1, 2].into_iter().for_each(|to| send(&port, to));
        });
        assert_eq!(receivers.map(Timed::seconds), [35.0, 16.0]);
        let used = Usage::now().since(&before)[0];
        assert_eq!([used.flow, used.link_out].map(|it| (35.0 * it).round()), [30.0, 4.0]);
    });
}

#[test]
fn writers_share_the_bandwidth_and_the_syncs_of_a_disk() {
    let ends = |hardware, bytes| {
        let writer = |(seat, delay)| {
            start(seat, move || {
                sleep(delay);
                disk::write_synced(bytes, false);
            })
        };
        // Of two writers that begin together, the real times of their steps decide which reaches the disk first.
        let writers = [(0, Duration::ZERO), (0, SECOND / 4), (1, Duration::ZERO)];
        run(hardware, 0, || writers.map(writer).map(Timed::seconds))
    };
    assert_eq!(ends(three(), 4000), [6.0, 10.0, 6.0]);
    let mut limited = three();
    limited.disks[0].syncs_per_s = 0.1;
    assert_eq!(ends(limited, 0), [2.0, 12.0, 2.0]);
    let mut serial = three();
    serial.disks[0].is_serial = true;
    assert_eq!(ends(serial, 4000), [9.0, 10.0, 6.0]);
}

#[test]
fn a_killed_process_sends_nothing_more_and_frees_its_port() {
    struct Farewell(Port);
    impl Drop for Farewell {
        fn drop(&mut self) {
            send(&self.0, 1);
        }
    }
    run(three(), 0, || {
        let receiver = listen(1, 1, 1);
        let victim = start(0, || {
            let port = Farewell(Port::bind(7).unwrap());
            with(|model| model.charge(2_000_000_000));
            send(&port.0, 1);
            catch_up();
        });
        sleep(SECOND);
        assert_eq!(listen(0, 7, 0).seconds(), -1.0, "the port is in use");
        drop(victim);
        assert_eq!([listen(0, 7, 0), receiver].map(Timed::seconds), [0.0, f64::INFINITY]);
    });
}

#[test]
fn a_paused_process_reads_its_input_when_it_continues() {
    run(three(), 0, || {
        let reader = start(0, || {
            let line = crate::thread::spawn("reader", crate::process::read_line).unwrap().join().unwrap();
            assert_eq!(line.unwrap(), "go");
        });
        sleep(SECOND);
        reader.0.set_paused(true);
        reader.0.tell("go".into());
        sleep(86_400 * SECOND);
        reader.0.set_paused(false);
        assert_eq!(reader.seconds(), 86_401.0);
    });
}

fn counted() -> Hardware {
    Hardware { steps: Steps::Counted, ..three() }
}

#[test]
fn a_counted_step_takes_the_time_of_its_reported_work_alone() {
    let signature = Work::Signatures(1);
    let run_with = |real_work: Duration| {
        run(Hardware { core_speeds: vec![0.5; 3], ..counted() }, 0, || {
            let signatures = 1_000_000_000 / signature.time_ns();
            let process = start(0, move || {
                let until_ns = real_ns(ClockId::ThreadCPUTime) + real_work.as_nanos() as u64;
                while real_ns(ClockId::ThreadCPUTime) < until_ns {}
                (0..signatures).for_each(|_| count(signature));
            });
            (process.seconds(), monotonic_ns(), crate::clock::wall_ns(), Digest::now())
        })
    };
    let (quick, slow) = (run_with(Duration::ZERO), run_with(SECOND / 20));
    assert_eq!(quick.0, 2.0);
    assert_eq!(quick, slow);
}

#[test]
fn the_digest_changes_with_a_nanosecond_of_work_and_with_a_line_of_output() {
    let digest = |bytes: usize, line: &'static str| {
        run(counted(), 0, || {
            let main = move || {
                count(Work::Bytes(bytes));
                crate::process::write_line(line.to_owned()).unwrap();
            };
            start(0, main).seconds();
            Digest::now()
        })
    };
    assert_eq!(digest(20, "a"), digest(20, "a"));
    assert_ne!(digest(20, "a"), digest(40, "a"));
    assert_ne!(digest(20, "a"), digest(20, "b"));
}

#[test]
fn only_the_thread_of_a_counted_model_gets_seeded_bytes() {
    let drawn = |seed| run(counted(), seed, || [seeded_bytes::<16>(), seeded_bytes()]);
    assert!(drawn(1)[0].is_some() && drawn(1)[0] != drawn(1)[1]);
    assert_eq!(drawn(1), drawn(1));
    assert_ne!(drawn(1), drawn(2));
    let beside = run(counted(), 1, || std::thread::spawn(seeded_bytes::<16>).join().unwrap());
    let (in_prediction, afterwards) = (run(three(), 1, seeded_bytes::<16>), seeded_bytes::<16>());
    assert_eq!([beside, in_prediction, afterwards], [None; 3]);
}

#[test]
fn a_period_has_the_reports_of_its_own_time_even_of_a_process_that_was_killed() {
    let periods = run(counted(), 0, || {
        census::begin_period();
        let process = start(0, || {
            loop {
                sleep(SECOND);
                census::report(|census| census.retries += 1);
                census::report_message("Probe", 10);
            }
        });
        sleep(SECOND * 5 / 2);
        census::begin_period();
        sleep(3 * SECOND);
        drop(process);
        sleep(3 * SECOND);
        census::periods()
    });
    let sums = periods.iter().map(|period| (period.sum().retries, period.traffic["Probe"].bytes));
    assert_eq!(Vec::from_iter(sums), [(2, 20), (3, 30)]);
}

//! For the tests of other crates that check limits of time.

use qlab_os::model::{self, Disk, Hardware, Link, Seat, Steps};

/// Runs a test on a modelled machine with two cores. Work is counted and random values are seeded, so every
/// run is the same.
pub(crate) fn in_virtual_time<T: Send + 'static>(test: impl FnOnce() -> T + Send + 'static) -> T {
    let hardware = Hardware {
        steps: Steps::Counted,
        core_speeds: vec![1.0; 2],
        links: vec![Link { bytes_per_s: f64::INFINITY, flow_bytes_per_s: f64::INFINITY, mtu: 9000 }],
        disks: vec![Disk::default()],
        seats: vec![Seat {
            cores: 0..2,
            link: 0,
            disk: 0,
            address: [127, 0, 0, 1].into(),
            delays_ns: vec![0],
        }],
        ..Hardware::default()
    };
    model::run(hardware, 0, || qlab_os::thread::spawn("test", test).unwrap().join()).expect("the test passes")
}

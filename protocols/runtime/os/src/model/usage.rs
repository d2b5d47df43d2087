//! For how long each resource was busy.

use std::collections::BTreeMap;

use super::network::Flow;
use super::{Model, with};

/// The busy times since the model began.
#[derive(Clone, Debug)]
pub struct Usage {
    at_ns: u64,
    /// Without their flows.
    seats: Vec<SeatUsage>,
    flows: BTreeMap<Flow, u64>,
}

/// The use of the resources of a seat. Of those that seats share, it counts the use by all.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SeatUsage {
    /// The processor time of its main thread.
    pub main_thread: f64,
    /// The processor time of its other threads.
    pub other_threads: f64,
    /// The mean of its cores.
    pub cores: f64,
    /// The use of its disk's bandwidth.
    pub disk_bandwidth: f64,
    /// The use of its disk's limit on syncs.
    pub disk_syncs: f64,
    /// Waiting for the disk.
    pub syncing: f64,
    /// Its own syncs in a nanosecond.
    pub syncs_per_ns: f64,
    /// The use of its link for sending.
    pub link_out: f64,
    /// The use of its link for receiving.
    pub link_in: f64,
    /// The busiest of the flows that it sends.
    pub flow: f64,
}

impl Usage {
    /// The use since the model began. The caller must run in a model.
    pub fn now() -> Self {
        with(|model| {
            (0..model.cores.len()).for_each(|core| model.account(core));
            let seats = (0..model.hardware.seats.len()).map(|seat| model.busy_ns(seat)).collect();
            let flows = model.network.flows.iter().map(|(flow, queue)| (*flow, queue.busy_ns(model.now_ns)));
            Self { at_ns: model.now_ns, seats, flows: flows.collect() }
        })
    }

    /// The use of each seat, as shares of the time since an earlier reading.
    pub fn since(&self, before: &Self) -> Vec<SeatUsage> {
        let passed_ns = (self.at_ns - before.at_ns).max(1) as f64;
        let shares = |(seat, (now, then)): (usize, (&SeatUsage, &SeatUsage))| {
            let share = |of: fn(&SeatUsage) -> f64| (of(now) - of(then)) / passed_ns;
            let flows = self.flows.iter().filter(|(flow, _)| flow.seat == seat);
            let flow_ns = flows.map(|(flow, busy_ns)| busy_ns - before.flows.get(flow).unwrap_or(&0)).max();
            SeatUsage {
                main_thread: share(|it| it.main_thread),
                other_threads: share(|it| it.other_threads),
                cores: share(|it| it.cores),
                disk_bandwidth: share(|it| it.disk_bandwidth),
                disk_syncs: share(|it| it.disk_syncs),
                syncing: share(|it| it.syncing),
                syncs_per_ns: share(|it| it.syncs_per_ns),
                flow: flow_ns.unwrap_or_default() as f64 / passed_ns,
                link_out: share(|it| it.link_out),
                link_in: share(|it| it.link_in),
            }
        };
        self.seats.iter().zip(&before.seats).enumerate().map(shares).collect()
    }
}

impl Model {
    fn busy_ns(&self, place: usize) -> SeatUsage {
        let (seat, now_ns) = (&self.hardware.seats[place], self.now_ns);
        let cpu_ns = |is_main: bool| {
            let processes = self.processes.iter().filter(|process| process.seat == place);
            let threads = processes
                .flat_map(|it| it.threads.iter().enumerate())
                .filter(|(at, _)| (*at == 0) == is_main);
            threads.map(|(_, thread)| self.threads[thread.0].cpu_ns as f64).fold(0.0, |sum, ns| sum + ns)
        };
        let cores = &self.cores[seat.cores.clone()];
        SeatUsage {
            main_thread: cpu_ns(true),
            other_threads: cpu_ns(false),
            cores: cores.iter().map(|core| core.busy_ns as f64).sum::<f64>() / cores.len() as f64,
            disk_bandwidth: self.disks[seat.disk].transfers.busy_ns(now_ns) as f64,
            disk_syncs: self.disks[seat.disk].flushes.busy_ns(now_ns) as f64,
            syncing: self.syncing[place].waits.busy_ns(now_ns) as f64,
            syncs_per_ns: self.syncing[place].syncs as f64,
            link_out: self.network.outgoing[seat.link].busy_ns(now_ns) as f64,
            link_in: self.network.incoming[seat.link].busy_ns(now_ns) as f64,
            flow: 0.0,
        }
    }
}

//! A cluster in which all machines have twice as much of one resource.

use qlab_os::model::Hardware;
use qlab_report::format::prediction::Doubled;

pub(super) fn double(hardware: &mut Hardware, resource: Doubled) {
    let Hardware { core_speeds, elastic_cores, links, disks, seats, site_delays_ns, costs, .. } = hardware;
    match resource {
        Doubled::Speed => core_speeds.iter_mut().for_each(|speed| *speed *= 2.0),
        Doubled::Cores => {
            *core_speeds = core_speeds.iter().flat_map(|speed| [*speed; 2]).collect();
            for cores in seats.iter_mut().map(|seat| &mut seat.cores).chain([elastic_cores]) {
                *cores = 2 * cores.start..2 * cores.end;
            }
        }
        Doubled::Bandwidth => {
            for link in links {
                link.bytes_per_s *= 2.0;
                link.flow_bytes_per_s *= 2.0;
            }
        }
        Doubled::Nearness => seats
            .iter_mut()
            .map(|seat| &mut seat.delays_ns)
            .chain(site_delays_ns)
            .flatten()
            .for_each(|ns| *ns /= 2),
        Doubled::Syncs => {
            // The kernel's work is most of a fast sync.
            costs.synced_write.call_ns /= 2.0;
            for disk in disks {
                disk.syncs_per_s *= 2.0;
                disk.sync
                    .0
                    .iter_mut()
                    .chain([&mut disk.allocation_ns, &mut disk.waking_ns])
                    .for_each(|ns| *ns /= 2);
            }
        }
        Doubled::DiskBandwidth => disks.iter_mut().for_each(|disk| disk.bytes_per_s *= 2.0),
    }
}

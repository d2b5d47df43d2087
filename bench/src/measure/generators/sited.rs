//! Divides a load among generators at several sites.
//!
//! Each site has its own load generator, with its share of the connections and of the arrivals of one tape. In a closed loop, it has its
//! share of the outstanding requests. One history is judged.

use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::portion::Portion;
use qlab_loadgen::run::Spec;

use crate::agent::generator::{Load, Target};
use crate::plan::{Placement, Schedule};

/// Gives the generators the sites in turn, each with its share of the `whole` load and the times in which it is lost.
pub(super) fn place(loads: &mut [Load], whole: &Spec, placement: &Placement, faults: &Schedule) {
    let (count, sites) = (loads.len(), placement.clients.len());
    let shares = Vec::from_iter(
        (0..count).map(|number| placement.clients[number % sites].share / (count / sites) as f64),
    );
    let before = |number: usize| if number == count { 1.0 } else { shares[..number].iter().sum() };
    let connections = apportion(loads.iter().map(|load| load.connections).sum(), &shares);
    for ((number, load), view) in loads.iter_mut().enumerate().zip(placement.views().cycle()) {
        let losses =
            faults.losses().filter(|(_, site)| placement.clients_at(site).contains(&(number % sites)));
        let at_ns = |time| nanoseconds(whole.warmup + time);
        load.spec.portion = Portion {
            lots: Some(before(number)..before(number + 1)),
            absent_ns: losses.map(|(fault, _)| at_ns(fault.start)..at_ns(fault.end())).collect(),
        };
        (load.connections, load.spec.sessions) = (connections[number], connections[number]);
        // However small its share, a generator may write every key before the load.
        load.spec.history_operations_max =
            whole.keys as usize + (whole.history_operations_max as f64 * shares[number]) as usize;
        if let Offered::Closed { outstanding } = whole.load {
            // Near sites get ahead of far ones. With positions in turn, `conflict` still gives them different keys.
            load.spec.portion.lots = None;
            load.spec.load =
                Offered::Closed { outstanding: apportion(outstanding as usize, &shares)[number] as u32 };
        }
        if let Target::Fleet(contact) = &mut load.target {
            contact.placement = Some(view);
        }
    }
}

/// Each share gets one of `total` things. Each further thing goes to the share that lacks most.
pub(super) fn apportion(total: usize, shares: &[f64]) -> Vec<usize> {
    let mut parts = vec![1; shares.len()];
    for _ in shares.len()..total {
        let lack = |at: &usize| shares[*at] * total as f64 - parts[*at] as f64;
        let neediest = (0..shares.len()).max_by(|a, b| lack(a).total_cmp(&lack(b)));
        parts[neediest.expect("there is a generator")] += 1;
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_follow_the_shares_and_every_site_gets_one() {
        assert_eq!(apportion(16, &[0.75, 0.25]), [12, 4]);
        assert_eq!(apportion(16, &[0.98, 0.01, 0.01]), [14, 1, 1]);
    }
}

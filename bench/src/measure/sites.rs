//! The figures of a row for each site of clients.
//!
//! For the loss of a site, each other site has its longest time without an answer, and its latency in the last third of the loss. The
//! clients of the lost site finish the operations that they have begun, so that these can be judged.

use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::mix::Class;
use qlab_loadgen::recorder::{Recorder, Silence};
use qlab_report::Quantiles;
use qlab_report::format::by_site::{AtSite, SiteLoss};
use qlab_report::format::quantiles::samples;

use super::Measurement;
use super::expected::{expected_at, expected_without};
use super::generators::together;
use super::nemesis::Strike;
use crate::plan::{Kind, Placement, Point};

/// None without sites.
pub(super) fn figures(point: &Point, measured: &Measurement) -> Vec<AtSite> {
    let per_request = measured.outcome.counters.operations_per_request();
    let of_site = |(site, (view, recorder)): (usize, (Placement, &Recorder))| {
        let total = recorder.total();
        let (failed, response) = (total.offered() - total.answered, total.response);
        let [read_ns, write_ns] = reads_and_writes(recorder, per_request);
        let [expected_read_ns, expected_write_ns] =
            expected_at(point, &view, leader(measured)).map(|time| time.map(nanoseconds));
        AtSite {
            site: view.clients[site].name.clone(),
            mean_ns: (!response.is_empty()).then(|| response.mean() as u64),
            response_ns: Quantiles::of_samples(&response, samples(response.len(), per_request)),
            read_ns,
            write_ns,
            expected_read_ns,
            expected_write_ns,
            failed: Some(failed),
            losses: measured
                .strikes
                .iter()
                .filter_map(|strike| loss(point, strike, site, &view, measured))
                .collect(),
        }
    };
    point
        .placement
        .iter()
        .flat_map(Placement::views)
        .zip(&measured.by_site)
        .enumerate()
        .map(of_site)
        .collect()
}

/// The response times of reads, and those of writes and read-modify-writes.
pub(super) fn reads_and_writes(recorder: &Recorder, per_request: Option<f64>) -> [Quantiles; 2] {
    let response = |class| &recorder.class(class).response;
    let writes = response(Class::Write).clone() + response(Class::ReadModifyWrite);
    [response(Class::Read), &writes].map(|it| Quantiles::of_samples(it, samples(it.len(), per_request)))
}

/// The replica that led at the end of the window, or before the first loss of a site.
pub(super) fn leader(measured: &Measurement) -> Option<usize> {
    let at_end = measured.window.used.iter().position(|used| used.leads == Some(true));
    at_end.or_else(|| measured.strikes.iter().find_map(|strike| strike.leader_before))
}

/// The measurements of the sites that no fault takes; `None` if no site is lost, or each at some time.
pub(super) fn survivors(point: &Point, measured: &Measurement) -> Option<Recorder> {
    let lost = lost(point);
    let left =
        measured.by_site.iter().enumerate().filter(|(site, _)| !lost.is_empty() && !lost.contains(site));
    together(left.map(|(_, recorder)| recorder))
}

/// The sites of clients that a fault takes.
pub(super) fn lost(point: &Point) -> Vec<usize> {
    let Some(placement) = &point.placement else { return Vec::new() };
    point.faults.losses().flat_map(|(_, site)| placement.clients_at(site)).collect()
}

/// The part of a silence that is due to the clients at some sites. Load generators have the sites in turn.
pub(super) fn client_ns(
    measured: &Measurement,
    silence: &Silence,
    has_site: impl Fn(usize) -> bool,
) -> Option<u64> {
    let sites = measured.by_site.len().max(1);
    measured.explained.as_ref()?.arrivals.client_ns(silence, |generator| has_site(generator % sites))
}

/// What a fault did to the clients at `site`, if it is the loss of a site.
fn loss(
    point: &Point,
    strike: &Strike,
    site: usize,
    placement: &Placement,
    measured: &Measurement,
) -> Option<SiteLoss> {
    let (fault, recorder) = (strike.fault, &measured.by_site[site]);
    let Kind::LoseSite(lost) = fault.kind else { return None };
    let takes_site = |other: &Strike| matches!(other.fault.kind, Kind::LoseSite(it) if placement.clients_at(it).contains(&site));
    let overlaps = |other: &&Strike| other.fault.start < fault.end() && fault.start < other.fault.end();
    let (window, is_lost) = (recorder.window(), measured.strikes.iter().filter(overlaps).any(takes_site));
    let slice = |time| recorder.slices().len().min((nanoseconds(time) / recorder.slice_ns()) as usize);
    let last_third = &recorder.slices()[slice(fault.end() - fault.duration / 3)..slice(fault.end())];
    // Without a majority, these operations are answered only once the site is back.
    let is_served = !is_lost && last_third.iter().any(|slice| slice.completed > 0);
    let mut after = hdrhistogram::Histogram::<u64>::new(3).expect("three digits are a valid precision");
    for value in last_third.iter().filter(|_| is_served).flat_map(|slice| slice.response.iter_recorded()) {
        after
            .record_n(value.value_iterated_to(), value.count_at_value().into())
            .expect("the histogram grows");
    }
    let end_ns = window.end_ns.min(window.start_ns + nanoseconds(fault.end()));
    let at_ns = strike.at_ns.filter(|at_ns| !is_lost && *at_ns < end_ns);
    let silence = at_ns.map(|at_ns| recorder.longest_silence(at_ns, end_ns));
    // Byzantine protocols take their leaders in a fixed order.
    let is_chance = strike.leader_before.is_some_and(|leader| strike.victims.contains(&leader))
        && !point.system.about().tolerates_byzantine;
    let losses =
        measured.strikes.iter().filter(overlaps).filter(|it| matches!(it.fault.kind, Kind::LoseSite(_)));
    let gone = Vec::from_iter(losses.flat_map(|it| it.victims.iter().copied()));
    let successors =
        (0..point.replicas as usize).filter(|node| is_chance && !is_lost && !gone.contains(node));
    let with_leader = |node: usize| {
        Some((
            placement.replicas[node].clone(),
            nanoseconds(expected_without(point, placement, &gone, node)?),
        ))
    };
    Some(SiteLoss {
        expected_by_leader_ns: successors.filter_map(with_leader).collect(),
        lost_site: lost.to_owned(),
        is_lost,
        leader_site: strike.leader_after.map(|leader| placement.replicas[leader].clone()),
        unavailable_ns: silence.as_ref().map(Silence::len_ns),
        client_ns: silence.and_then(|silence| client_ns(measured, &silence, |other| other == site)),
        after_ns: Quantiles::of_samples(
            &after,
            samples(after.len(), measured.outcome.counters.operations_per_request()),
        ),
    })
}

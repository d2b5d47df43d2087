use qlab_loadgen::{recorder::Times, window::Window};
use qlab_report::format::by_site::AtSite;
use qlab_report::format::place::{Place, Step};
use qlab_report::{Clock, FaultEffect, Quantiles};

use super::*;

const MS: u64 = 1_000_000;

fn after(ms: u64) -> Times {
    Times { intended_ns: 0, sent_ns: 0, completed_ns: ms * MS }
}

/// So many reads that were answered in 1 ms, and so many other operations.
fn recorded(reads: u64, others: u64, other: fn(&mut Recorder)) -> Recorder {
    let mut recorder = Recorder::new(Window { start_ns: 0, end_ns: 1_000 * MS }, 1_000 * MS);
    (0..reads).for_each(|_| recorder.answered(Class::Read, after(1), false));
    (0..others).for_each(|_| other(&mut recorder));
    recorder
}

fn misses(slo: &str, recorder: &Recorder, row: &Cell) -> String {
    let total = recorder.total();
    let [response_ns, service_ns] = [&total.response, &total.service].map(Quantiles::of);
    let mut cell = Cell {
        response_ns,
        service_ns,
        errors: total.errors + total.unsent,
        unknown: total.unknown,
        ..row.clone()
    };
    slo.parse::<Slo>().unwrap().check(&mut cell, recorder).join("; ")
}

#[test]
fn each_term_is_kept_up_to_its_bound() {
    let times = Quantiles { p50: Some(MS), p99: Some(9 * MS), ..Quantiles::default() };
    let row = Cell {
        throughput_per_s: Some(1e6),
        cpu_us_per_op: Some(80.0),
        messages_per_op: Some(20.5),
        visible_ns: times,
        clock: Some(Clock { bound_ns: times, ..Clock::default() }),
        counters: [("elections".to_owned(), 2)].into(),
        faults: vec![FaultEffect {
            at_ns: Some(0),
            unavailable_ns: Some(1_000 * MS),
            ..FaultEffect::default()
        }],
        ..Cell::default()
    };
    let recorder = recorded(1_998, 2, |it| it.failed(Class::Write, after(1)));
    for (kept, missed, words) in [
        ("p99=2ms, P95 < 2ms", "p50=999us", "p50=999us is missed: it is 1.00 ms"),
        ("failed=2", "failed<2", "failed=1 is missed: it is 2"),
        ("Failed<=0.1%", "failed=0.09%", "0.09% is missed: it is 0.100 %"),
        ("throughput=1M,throughput>=20K", "throughput=1.1M", "it is 1M"),
        ("unavailable=1s", "unavailable_ns=999ms", "unavailable=999ms is missed: it is 1 s"),
        ("cpu/op=80us", "cpu/op=79us", "it is 80 µs"),
        ("messages/op=20.5", "messages_per_op<20", "it is 20.5"),
        ("p99=2ms+visible=9ms", "p99=2ms + visible=8ms", "it is 9 ms"),
        ("bound-p50=1ms", "bound p99=1ms", "it is 9 ms"),
        ("counter.elections=2,counter.elections>1", "counter.elections>2", ">=3 is missed: it is 2"),
    ] {
        assert_eq!(misses(kept, &recorder, &row), "");
        let miss = misses(missed, &recorder, &row);
        assert!(miss.contains(words), "{missed}: {miss}");
    }
}

#[test]
fn an_operation_without_an_answer_keeps_no_bound_of_latency_and_counts_once() {
    let failures: [fn(&mut Recorder); 4] = [
        |it| it.failed(Class::Write, after(1)),
        |it| it.unknown(Class::Write, after(1)),
        |it| it.unknown(Class::Write, after(900)),
        |it| it.unsent(Class::Write, 0, MS),
    ];
    for failure in failures {
        let misses = |slo, reads, failed| misses(slo, &recorded(reads, failed, failure), &Cell::default());
        assert!(misses("p50=50ms", 121, 179).contains("179 of 300 operations failed"));
        assert_eq!(misses("p99=2ms,read-p99.9=2ms", 1_980, 20), "");
        for slo in ["p99=100h", "response_p99_ns=1h", "p99.99=1h", "max=1h", "write-p50=1h", "visible=1h"] {
            assert!(misses(slo, 1_979, 21).contains("operations failed"), "{slo}");
        }
    }
}

#[test]
fn slow_and_failed_operations_add_up() {
    let both = |it: &mut Recorder| {
        it.answered(Class::Read, after(50), false);
        it.unknown(Class::Read, after(1));
    };
    assert!(
        misses("p99=2ms", &recorded(1_970, 15, both), &Cell::default())
            .contains("it is 50.0 ms, with 15 failed")
    );
}

#[test]
fn with_few_samples_the_longest_must_keep_the_bound() {
    let recorder = recorded(500, 1, |it| it.answered(Class::Read, after(50), false));
    assert!(misses("p99=2ms", &recorder, &Cell::default()).contains("too few"));
    assert_eq!(misses("p99=60ms,max=60ms", &recorder, &Cell::default()), "");
}

#[test]
fn every_figure_can_be_bounded_and_none_is_kept_without_a_measurement() {
    let recorder = recorded(0, 0, |_| ());
    for quantity in Quantity::listed().filter(|it| !it.is_of_counters()) {
        let term = format!("{}={}", quantity.typed(), written(quantity.unit(), 1.0));
        let slo = term.parse::<Slo>().unwrap();
        assert!(
            slo.check_load(quantity.is_of_search()).is_ok()
                && slo.check_load(!quantity.is_of_search()).is_err()
        );
        let miss = slo.check(&mut Cell::default(), &recorder).concat() + &slo.misses_of_search(None).concat();
        assert!(miss.starts_with(&format!("{term} is missed: nothing was measured")), "{term}: {miss}");
    }
    let struck = FaultEffect { at_ns: Some(0), degraded_ns: Some(MS), ..FaultEffect::default() };
    let miss = |fault| {
        misses("recovered=1h", &recorder, &Cell { faults: vec![fault], measure_ms: 1, ..Cell::default() })
    };
    assert!(miss(struck).contains("did not recover"));
    assert_eq!(miss(FaultEffect::default()), "", "a fault that never struck gives exit code 3");
}

#[test]
fn an_outage_that_was_cut_off_keeps_no_upper_bound() {
    let fault = FaultEffect { at_ns: Some(0), unavailable_ns: Some(900 * MS), ..FaultEffect::default() };
    let mut cell = Cell { faults: vec![fault], measure_ms: 900, ..Cell::default() };
    let recorder = recorded(1, 0, |_| {});
    assert_eq!(misses("unavailable=1h", &recorder, &cell), "");
    cell.faults[0].is_cut_off = true;
    assert!(misses("unavailable=1h", &recorder, &cell).contains("it is at least 900 ms"));
}

#[test]
fn a_bound_holds_for_every_site_unless_it_names_one() {
    let site =
        |(site, ms): (&str, u64)| AtSite { site: site.into(), mean_ns: Some(ms * MS), ..AtSite::default() };
    let row = Cell { by_site: [("oslo", 5), ("lima", 90)].map(site).into(), ..Cell::default() };
    let misses = |slo| misses(slo, &recorded(9, 0, |_| ()), &row);
    assert_eq!(misses("site-mean.oslo=5ms,site_mean_ns.lima=90ms,site-mean=90ms"), "");
    assert_eq!(misses("site-mean=5ms"), "site-mean=5ms is missed: it is 90 ms");
    assert!(misses("site-mean.rome=1s").ends_with("the row has only site-mean.oslo, site-mean.lima"));
}

#[test]
fn a_search_is_bounded_by_the_figures_of_its_table() {
    let step = Cell {
        cell: "a/load=open:1000".into(),
        place: Place { cell: "a".into(), steps: vec![Step::Rate], ..Place::default() },
        switches: [("objective".into(), "p99=10ms".into())].into(),
        offered_per_s: Some(1e3),
        response_ns: Quantiles { p99: Some(MS), ..Quantiles::default() },
        verdict: qlab_report::Verdict::Linearizable,
        measure_ms: 8_000,
        ..Cell::default()
    };
    let misses = |slo: &str, recovered_ns| {
        let (kind, at_ns, until_ns, answered) = ("overload".into(), Some(0), Some(2_000 * MS), Some(1_600));
        let faults =
            vec![FaultEffect { kind, at_ns, until_ns, answered, recovered_ns, ..Default::default() }];
        let cells = [step.clone(), Cell { fault_schedule: Some("overload".into()), faults, ..step.clone() }];
        slo.parse::<Slo>()
            .unwrap()
            .misses_of_search(qlab_report::analysis::capacity::capacities(&cells).first())
    };
    assert!(misses("capacity=1k,overload=0.80×,drained=1s,undrained=0", Some(3_000 * MS)).is_empty());
    assert_eq!(misses("capacity=1001,overload=0.81,drained=999ms", Some(3_000 * MS)).len(), 3);
    assert!(misses("drained=1h", None)[0].ends_with("did not recover from the overload"));
}

#[test]
fn a_wrong_objective_is_refused_with_examples() {
    let wrong = "|p99|latency=1ms|throughput<20k|throughput=1m|failed>0|failed<0|failed=few|p99=10ms,|p99>1ms|max=5|capacity<1k|unavailable.0=1s|max.oslo=1s|counter=1|counter.=1";
    for text in wrong.split('|') {
        assert!(text.parse::<Slo>().unwrap_err().contains("p99=10ms,failed=0"), "{text}");
    }
    assert!("messages=30".parse::<Slo>().unwrap_err().contains("choose from messages/op,"));
}

#[test]
fn the_failures_of_a_lost_site_do_not_count_against_the_others() {
    use qlab_report::format::by_site::SiteLoss;

    let site = |is_lost, failed| {
        let after_ns = qlab_report::Quantiles { p99: Some(MS), ..Default::default() };
        let losses = vec![SiteLoss { is_lost, after_ns, ..SiteLoss::default() }];
        AtSite { site: format!("{is_lost}"), failed: Some(failed), losses, ..AtSite::default() }
    };
    let Slo(terms) = "p99-after=10ms".parse().unwrap();
    let term @ Term::Most(quantity, _) = &terms[0] else { panic!("{terms:?}") };
    let misses = |lost, remaining| {
        let by_site = vec![site(true, lost), site(false, remaining)];
        figure_miss(quantity, &Cell { unknown: lost + remaining, by_site, ..Cell::default() }, term).is_some()
    };
    assert_eq!([misses(4, 0), misses(4, 1)], [false, true]);
}

//! A cluster that already runs gets no load that has harmed it. The script connects to no endpoint.

use clap::Parser;

use super::script::{Event, Ran, Script};
use crate::cli::{Cli, Verb};
use crate::plan::Plan;

fn plan(flags: &str) -> Plan {
    let line = format!("qlab run --system etcd --endpoints 127.0.0.1:1 --repeats 2 {flags}");
    let Some(Verb::Run(args)) = Cli::parse_from(line.split(' ')).verb else { panic!("{line}") };
    args.plan().unwrap()
}

fn highest_rate(ran: &Ran) -> f64 {
    ran.cells().iter().filter_map(|cell| cell.offered_per_s).fold(0.0, f64::max)
}

#[test]
fn an_alarm_or_keys_that_are_left_end_the_run_after_that_row() {
    for (event, words) in [(Event::Alarm, "the database is full"), (Event::LeftKeys, "no further keys")] {
        for load in ["open:100", "saturate"] {
            // A disturbed measurement of any other cluster would be repeated.
            let script = Script::steady().with(0, event).with(0, Event::Trouble);
            let ran = script.run(&plan(&format!("--load {load}")));
            assert_eq!((ran.script.measured.len(), ran.cells().len()), (1, 1), "{event:?}, {load}");
            assert!(ran.outcome.unwrap_err().to_string().contains(words), "{event:?}, {load}");
        }
    }
}

#[test]
fn a_disturbed_measurement_that_fails_is_not_repeated() {
    let ran = Script::steady().with(0, Event::Trouble).with(0, Event::Failure).run(&plan("--load open:100"));
    assert_eq!(ran.script.measured.len(), 1);
    assert!(ran.outcome.is_err());
}

#[test]
fn no_rate_exceeds_one_that_cost_the_leader_even_after_resuming() {
    let plan = plan("--load capacity:p99=50ms --overload");
    let whole = Script::steady().with(2, Event::LostLeader).run(&plan);
    assert_eq!(highest_rate(&whole), 4_000.0);
    whole.assert_remark("the search has already cost the cluster its leader");

    let first = Script::steady().with(2, Event::LostLeader).with(3, Event::Interrupt).run(&plan);
    assert_eq!(Script::steady().resume(&plan, first).rows(), whole.rows());
}

#[test]
fn saturate_stays_below_a_closed_loop_that_cost_the_leader() {
    let ran = Script::steady().with(1, Event::LostLeader).run(&plan("--load saturate"));
    let outstanding: Vec<_> = ran.cells().iter().map(|cell| cell.outstanding).collect();
    assert_eq!(outstanding, [Some(32), Some(16)]);
}

#[test]
fn a_search_says_that_it_has_not_looked_above_late_rates() {
    let ran = Script::steady().run(&plan("--load capacity:p99=500us"));
    assert_eq!(highest_rate(&ran), 1_000.0);
    ran.assert_remark("No higher rate was tried");
}

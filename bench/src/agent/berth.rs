//! What an agent runs for one cluster. Each berth has a thread, because some orders take seconds.

use std::io::Write;
use std::path::Path;
use std::sync::mpsc;

use qlab_timed::{lines, path, transfer};

use super::generator::Generator;
use super::processes::Processes;
use super::{Order, Report};
use crate::common::calibration::Calibration;
use crate::common::witness::Witness;
use crate::common::{doctor, machine, resources};

/// Carries out orders until there are no more, and then ends what still runs.
pub(super) fn serve(number: usize, work: &Path, orders: &mpsc::Receiver<Order>) {
    let mut berth = Berth::new(number, work);
    for order in orders {
        if let Err(error) = berth.carry_out(order, work) {
            berth.report(Report::Lost { host: String::new(), reason: format!("{error:#}") });
        }
    }
}

struct Berth {
    generator: Option<Generator>,
    processes: Processes,
    witness: Option<Witness>,
    reports: mpsc::Sender<Report>,
}

impl Berth {
    fn new(number: usize, work: &Path) -> Self {
        let (reports, written) = mpsc::channel();
        std::thread::spawn(move || write_reports(number, &written));
        let processes =
            Processes::new("/proc/self/exe".into(), work.join(format!("replicas-{number}")), reports.clone());
        Self { generator: None, processes, witness: None, reports }
    }

    fn report(&self, report: Report) {
        let _ = self.reports.send(report);
    }

    fn carry_out(&mut self, order: Order, work: &Path) -> anyhow::Result<()> {
        match order {
            Order::Probe { address } => self.report(Report::Probed(path::round_trip(address))),
            Order::Examine => self.report(Report::Examined(Box::new(doctor::examine(work)))),
            Order::Calibrate => {
                let found = Calibration::measure(work).map(Box::new);
                self.report(Report::Calibrated(found.map_err(|error| error.to_string())));
            }
            Order::OfferTransfer { address } => {
                self.report(Report::Ports(Vec::from_iter(transfer::offer(address))))
            }
            Order::TakeTransfer { address } => self.report(Report::Transferred(transfer::take(address).ok())),
            Order::Witness => {
                let mut witness = self.witness.take().map_or_else(|| Witness::begin(work), Ok)?;
                self.report(Report::Witnessed(witness.noise()?));
                self.witness = Some(witness);
            }
            Order::Load(load) => {
                let operations_max = resources::operations_max(machine::memory_limit_bytes());
                self.generator = Some(Generator::start(*load, operations_max, self.reports.clone()));
            }
            Order::BeginLoad { at_ns } => self.generator.iter().for_each(|generator| generator.begin(at_ns)),
            Order::Turn(offer) => self.generator.iter().for_each(|generator| generator.take_turn(offer)),
            Order::EndTurns => self.generator.iter_mut().for_each(Generator::end_turns),
            Order::Settled => self.generator.iter().for_each(Generator::settle),
            Order::EndLoad => self.generator = None,
            order => self.processes.carry_out(order)?,
        }
        Ok(())
    }
}

fn write_reports(berth: usize, reports: &mpsc::Receiver<Report>) {
    let mut output = std::io::stdout();
    for report in reports {
        let line = match report {
            Report::Operations(operations) => lines::of_operations(&operations),
            report => serde_json::to_string(&report).expect("reports are plain data"),
        };
        if writeln!(output, "{berth} {line}").and_then(|()| output.flush()).is_err() {
            return;
        }
    }
}

//! What an agent runs for one cluster, load generator or question. Each berth has a thread, because some orders take seconds.

use std::io::Write;
use std::net::IpAddr;
use std::path::Path;
use std::sync::mpsc::{self, TryRecvError};

use anyhow::{Context, ensure};
use qlab_probes::path::ClockWatch;
use qlab_probes::sampler::Sampler;
use qlab_probes::transfer;
use qlab_workloads::lines;

use super::barrier::{Endpoint, Ticket};
use super::generator::Generator;
use super::paths::{self, Listening};
use super::processes::Processes;
use super::steward::Proxy;
use super::turn::Duty;
use super::{CONTINUE_INTERVAL, LINGER_MAX, Order, Report};
use crate::common::calibration::{Calibration, Parts};
use crate::common::clock::{Stopwatch, wait};
use crate::common::pauses::PauseWatch;
use crate::common::witness::Witness;
use crate::common::{doctor, ports, processors, work};

/// Carries out orders until there are no more, and then ends what still runs.
pub(super) fn serve(number: usize, work: &Path, listen: IpAddr, orders: &mpsc::Receiver<Order>) {
    let (mut berth, mut next) = (Berth::new(number, work), None);
    while let Some(order) = next.take().or_else(|| orders.recv().ok()) {
        let outcome = match order {
            Order::Attend(ticket, duty) => berth.attend(ticket, duty, listen, &mut || {
                next.is_some()
                    || orders.try_recv().map(|order| next = Some(order)) != Err(TryRecvError::Empty)
            }),
            order => berth.carry_out(order, work, listen),
        };
        if let Err(error) = outcome {
            berth.report(Report::Lost { host: String::new(), reason: format!("{error:#}") });
        }
    }
}

/// Writes the reports of a berth on a thread of its own, because a connection that has broken takes none.
pub(super) fn reports(berth: usize) -> mpsc::Sender<Report> {
    let (reports, written) = mpsc::channel();
    std::thread::spawn(move || write_reports(berth, &written));
    reports
}

struct Berth {
    generator: Option<Generator>,
    processes: Processes,
    witness: Option<Witness>,
    pauses: Option<PauseWatch>,
    listening: Option<Listening>,
    clocks: Option<ClockWatch>,
    proxy: Option<Proxy>,
    reports: mpsc::Sender<Report>,
}

impl Berth {
    fn new(number: usize, work: &Path) -> Self {
        let reports = reports(number);
        let processes =
            Processes::new("/proc/self/exe".into(), work.join(format!("replicas-{number}")), reports.clone());
        Self {
            generator: None,
            processes,
            witness: None,
            pauses: None,
            listening: None,
            clocks: None,
            proxy: None,
            reports,
        }
    }

    fn report(&self, report: Report) {
        let _ = self.reports.send(report);
    }

    fn attend(
        &mut self,
        ticket: Ticket,
        duty: Duty,
        listen: IpAddr,
        is_cancelled: &mut dyn FnMut() -> bool,
    ) -> anyhow::Result<()> {
        let measured = self.processes.attend(Endpoint::own(listen)?.join(ticket), duty, is_cancelled)?;
        self.report(Report::Attended { turn: ticket.turn, measured: measured.map(Box::new) });
        Ok(())
    }

    fn carry_out(&mut self, order: Order, work: &Path, listen: IpAddr) -> anyhow::Result<()> {
        match order {
            Order::Listen => {
                let listening =
                    Listening::at(listen).with_context(|| format!("cannot listen at {listen}"))?;
                self.report(Report::Ports(listening.ports.clone()));
                self.listening = Some(listening);
            }
            Order::Probe(destinations) => self.report(Report::Probed(paths::try_all(&destinations)?)),
            Order::WatchClocks(targets) => {
                self.clocks = Some(paths::watch_clocks(targets)?);
                self.carry_out(Order::ReadClocks, work, listen)?;
            }
            Order::ReadClocks => {
                self.clocks.iter().for_each(|it| self.report(Report::Exchanges(it.exchanges())))
            }
            Order::Administer { contact, member } => {
                self.proxy = Some(Proxy::start(*contact, member, self.reports.clone())?);
            }
            Order::Call(call) => self.proxy.as_ref().context("no member is administered")?.call(call),
            Order::AwaitEnd { work } => {
                let waited = Stopwatch::start();
                while work::is_owned(&work) {
                    ensure!(
                        waited.elapsed() < LINGER_MAX,
                        "an earlier agent still runs in {}",
                        work.display()
                    );
                    wait(CONTINUE_INTERVAL);
                }
                self.report(Report::Alone);
            }
            Order::Examine => self.report(Report::Examined(Box::new(doctor::examine(work)))),
            Order::Calibrate => {
                let found = Calibration::measure(work, Parts::ALL).map(Box::new);
                self.report(Report::Calibrated(found.map_err(|error| error.to_string())));
            }
            Order::OfferTransfer => {
                self.report(Report::Ports(Vec::from_iter(ports::tcp(listen).and_then(transfer::offer))))
            }
            Order::TakeTransfer { address } => self.report(Report::Transferred(transfer::take(address).ok())),
            Order::Witness => {
                let mut witness = self.witness.take().map_or_else(|| Witness::begin(work), Ok)?;
                self.report(Report::Witnessed(witness.noise()?));
                self.witness = Some(witness);
            }
            Order::Pauses => {
                let watch = self.pauses.take().map_or_else(PauseWatch::start, Ok)?;
                self.report(Report::Paused(watch.pauses()));
                self.pauses = Some(watch);
            }
            Order::TryPerf => self.report(Report::Attached(Sampler::check().map_err(|it| format!("{it:#}")))),
            Order::ProbeSteal => self.report(Report::Stolen(processors::probe_stolen_share())),
            Order::Load(load) => {
                self.generator = Some(Generator::start(*load, Endpoint::own(listen)?, self.reports.clone()));
            }
            Order::BeginLoad { at_ns } => self.generator.iter().for_each(|generator| generator.begin(at_ns)),
            Order::Turn(booking) => self.generator.iter().for_each(|generator| generator.book(booking)),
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
            Report::Operations(chunk) => lines::of_chunk(&chunk),
            report => serde_json::to_string(&report).expect("reports are plain data"),
        };
        if writeln!(output, "{berth} {line}").and_then(|()| output.flush()).is_err() {
            return;
        }
    }
}

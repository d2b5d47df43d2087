//! A closed loop on a cluster, in virtual time.

use std::ops::AddAssign;
use std::time::Duration;

use qlab_kernel::limits::SESSION_WINDOW;
use qlab_kernel::{NodeId, NodeSet, Request, Time};
use qlab_keys::Prover;
#[cfg(feature = "libraries")]
use qlab_libraries::{Adapter, Library, OmniPaxos, Openraft, RaftRs};
use qlab_loadgen::arrivals;
use qlab_loadgen::driver::{Action, Counters, Driver, DriverConfig, Retry};
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::mix::{Class, Mix};
use qlab_loadgen::share::Share;
use qlab_loadgen::sizes::ValueSizes;
use qlab_loadgen::tape::Tape;
use qlab_loadgen::window::Window;
use qlab_loadgen::workload::Workload;
use qlab_node::systems::NAMES;
use qlab_node::with_system;
use qlab_parts::Votes;
use qlab_parts::parcel::Outbox;
use qlab_system::{Keys, System};

use crate::cluster::{Cluster, Counts, LINKS, SEED, Typed};
use crate::keys;
use crate::steps::{Party, Sent, Step};

/// The time of a message, and of a sync.
const STEP: Duration = Duration::from_micros(100);
/// Each request lengthens its step. That limits the rate to 200,000 per second, so timers fire about as often per operation as in a run.
const REQUEST: Duration = Duration::from_micros(5);
/// Enough for the first election, and for any answer.
const TIMEOUT: Duration = Duration::from_secs(1);
const VALUE_BYTES: u32 = 256;
const SWEEP_OUTSTANDING: u32 = 256;
const TAPE_ENTRIES: usize = 1 << 16;

/// The built-in systems that take a load, and the libraries of this build.
pub fn systems() -> impl Iterator<Item = &'static str> {
    own_systems().chain(LIBRARIES.iter().map(|(name, _)| *name))
}

/// The same without the libraries.
pub fn own_systems() -> impl Iterator<Item = &'static str> {
    NAMES.iter().copied().filter(|name| with_system!(*name, S => S::ABOUT.keys) != Some(Keys::Nothing))
}

type Start = fn(Load, fn() -> u64) -> Harness;

const LIBRARIES: &[(&str, Start)] = &[
    #[cfg(feature = "libraries")]
    (RaftRs::NAME, Harness::of::<Adapter<RaftRs>>),
    #[cfg(feature = "libraries")]
    (OmniPaxos::NAME, Harness::of::<Adapter<OmniPaxos>>),
    #[cfg(feature = "libraries")]
    (Openraft::NAME, Harness::of::<Adapter<Openraft>>),
];

/// A closed loop.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// All are equally likely.
    pub keys: u32,
    /// The operations under way.
    pub outstanding: u32,
    /// The share of reads.
    pub read_fraction: f64,
}

/// What a meter has counted while the replicas ran, and the operations that were answered meanwhile.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    metered: u64,
    pub(crate) operations: u64,
}

impl Cost {
    /// In the unit of the meter.
    #[must_use]
    pub fn per_operation(self) -> f64 {
        self.metered as f64 / self.operations as f64
    }

    /// Those that were answered.
    #[must_use]
    pub const fn operations(self) -> u64 {
        self.operations
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.metered += other.metered;
        self.operations += other.operations;
    }
}

/// One system under load.
pub struct Harness {
    system: &'static str,
    cluster: Box<dyn Cluster>,
    members: NodeSet,
    rotates_leader: bool,
    client: Driver,
    /// Its receivers are a connection and replicas.
    outbox: Outbox<(usize, NodeSet)>,
    /// Only if the system tolerates Byzantine replicas.
    voting: Option<(Votes, Prover)>,
    now: Time,
    meter: fn() -> u64,
    cost: Cost,
}

impl Harness {
    /// Starts one of the [`systems`], writes all keys, and begins the load. Registers that are written once get fresh keys instead.
    /// `meter` reads a quantity that never falls.
    #[must_use]
    pub fn start(system: &str, load: Load, meter: fn() -> u64) -> Self {
        if let Some((_, start)) = LIBRARIES.iter().find(|(name, _)| *name == system) {
            return start(load, meter);
        }
        with_system!(system, S => Self::of::<S>(load, meter)).expect("the system is built in")
    }

    /// Runs until at least so many further operations are answered.
    ///
    /// # Panics
    /// If an operation fails or times out, or reads a value that was never written.
    pub fn run(&mut self, operations: u64) {
        let wanted = self.client.counters().completed + operations;
        self.run_until(|client| client.counters().completed >= wanted);
    }

    /// Sends what the load has outstanding, and nothing after it. Returns the steps until nothing is under way.
    pub fn trace_operation(&mut self) -> Vec<Step> {
        self.rest();
        self.send();
        let (mut steps, mut step) = (Vec::new(), self.cluster.under_way());
        while !(step.messages.is_empty() && step.syncs.is_empty()) {
            steps.push(step);
            self.now = self.now + STEP;
            self.cluster.step(self.now);
            step = self.cluster.under_way();
            self.cluster.take_answers(&mut |from, _, _| {
                step.messages.push(Sent {
                    from: Party::Replica(from),
                    to: Party::Client,
                    kind: "reply".into(),
                });
            });
        }
        steps
    }

    /// The cost since the last call, or since the load began.
    pub fn take_cost(&mut self) -> Cost {
        std::mem::take(&mut self.cost)
    }

    /// What the replicas have done since their start.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.cluster.counts(self.now)
    }

    fn of<S: System + 'static>(load: Load, meter: fn() -> u64) -> Self {
        let (config, members, now) =
            (S::Config::default(), NodeSet::first(S::ABOUT.replicas as usize), Time(1));
        let voting = S::client_rules(&config, members.len()).map(|rules| {
            let votes = Votes::new(members.len(), rules.matching).with_unordered_reads(rules.unordered_reads);
            (votes, keys::prover(rules.authentication, members))
        });
        let mut harness = Self {
            system: S::ABOUT.name,
            cluster: Box::new(Typed::<S>::new(members, now)),
            members,
            rotates_leader: S::rotates_leader(&config),
            client: client(S::ABOUT.keys, load),
            voting,
            outbox: Outbox::new(S::parcel_limits(&config)),
            now,
            meter,
            cost: Cost::default(),
        };
        harness.begin_load(S::ABOUT.keys);
        harness
    }

    fn begin_load(&mut self, kind: Keys) {
        self.rest();
        (0..LINKS).for_each(|link| self.client.link_up(link));
        self.run_until(Driver::is_ready);
        if kind != Keys::WriteOnce {
            self.client.begin_sweep(Class::Write, SWEEP_OUTSTANDING);
            self.run_until(Driver::is_done);
            self.rest();
        }
        // No latency is needed, so the window is empty.
        self.client.begin_load(self.now.0, Window { start_ns: self.now.0, end_ns: self.now.0 }, 1);
        self.take_cost();
    }

    /// Lets the replicas elect a leader, or spread what was written.
    fn rest(&mut self) {
        let end = self.now + TIMEOUT;
        while self.now < end {
            self.now = self.now + STEP;
            self.cluster.step(self.now);
        }
        self.client.advance(self.now.0);
    }

    fn run_until(&mut self, is_done: impl Fn(&Driver) -> bool) {
        let mut answered_at = self.now;
        while !is_done(&self.client) {
            let completed_before = self.client.counters().completed;
            self.step();
            let counters @ Counters { completed, errors, unknown, timeouts, foreign, malformed, .. } =
                *self.client.counters();
            if completed > completed_before {
                self.cost.operations += completed - completed_before;
                answered_at = self.now;
            }
            let has_failed = errors + unknown + timeouts + foreign + malformed > 0;
            assert!(
                !has_failed && self.now < answered_at + TIMEOUT,
                "{} does not serve the load: {counters:?}",
                self.system
            );
        }
    }

    fn step(&mut self) {
        self.send();
        self.now = self.now + STEP;
        self.step_replicas();
        self.receive();
    }

    /// Valgrind counts the instructions of the function with this name.
    #[inline(never)]
    fn step_replicas(&mut self) {
        let before = (self.meter)();
        self.cluster.step(self.now);
        self.cost.metered += (self.meter)() - before;
    }

    fn send(&mut self) {
        self.client.advance(self.now.0);
        let Self { client, cluster, voting, outbox, .. } = self;
        let (mut votes, prover) = voting.as_mut().map(|(votes, prover)| (votes, &*prover)).unzip();
        let seal = |outbox: &mut Outbox<_>, cluster: &mut Box<dyn Cluster>| {
            let Some((link, to)) = outbox.to() else { return };
            let prove = |whole: &Request| prover.map(|prover| prover.prove(whole)).unwrap_or_default();
            outbox.seal(prove, |request, suffix| cluster.request(link, to, request, suffix));
        };
        for action in client.actions() {
            let Action::Send { link, request } = action else {
                panic!("{} redirects its client without a fault", self.system)
            };
            if let Some(readers) = votes.as_mut().and_then(|votes| votes.asked(&request)) {
                for reader in readers.replicas.iter() {
                    cluster.request(
                        link,
                        NodeSet::from_iter([reader]),
                        &request,
                        readers.form(reader).suffix(),
                    );
                }
            } else {
                let server = cluster.leader().unwrap_or(NodeId((link % self.members.len()) as u16));
                let to =
                    (link, if self.rotates_leader { self.members } else { NodeSet::from_iter([server]) });
                if !outbox.has_room(to, &request) {
                    seal(outbox, cluster);
                }
                outbox.push(to, request);
            }
            self.now = self.now + REQUEST;
        }
        seal(outbox, cluster);
    }

    fn receive(&mut self) {
        let mut agreed = Vec::new();
        self.cluster.take_answers(&mut |from, link, frame| match &mut self.voting {
            None => self.client.frame(link, frame, self.now.0),
            Some((votes, _)) => {
                votes.take(from, frame, &mut agreed).expect("a replica has encoded it");
                agreed.drain(..).for_each(|frame| self.client.frame(link, &frame, self.now.0));
            }
        });
    }
}

fn client(kind: Keys, Load { keys, outstanding, read_fraction }: Load) -> Driver {
    let (load, mix) =
        (arrivals::Load::Closed { outstanding }, Mix::reads(read_fraction).expect("that is a share"));
    let distribution =
        if kind == Keys::WriteOnce { KeyDistribution::Fresh } else { KeyDistribution::Uniform };
    let config = DriverConfig {
        client: 0,
        groups: 1,
        links: LINKS,
        sessions: LINKS,
        window: SESSION_WINDOW,
        pack: 1,
        workload: Workload::Store,
        keys,
        values: ValueSizes::fixed(VALUE_BYTES).expect("that is a valid size"),
        first_value_id: 1,
        timeout: TIMEOUT,
        give_up: 2 * TIMEOUT,
        retry: Retry::SameNumber,
        contexts: kind == Keys::Siblings,
        share: Share::WHOLE,
        seed: SEED,
        entropy: SEED,
    };
    Driver::new(config, load, Tape::draw(load, mix, distribution, keys, TAPE_ENTRIES, SEED))
}

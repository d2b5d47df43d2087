//! What can be simulated: a protocol, the configurations that seeds draw for it, and its own laws.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{NodeId, Protocol, Request, Term, Time};
use qlab_machines::MachineKind;
use qlab_system::{Byzantine, System};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use crate::connectivity::Connectivity;
use crate::description::Description;
use crate::extremes::Reach;
use crate::laws::g9_memory::Load;
use crate::laws::{Laws, Verdict};
#[cfg(feature = "mutants")]
use crate::mutants::mutant::Mutant;
use crate::scenario::outcome::Scenarios;
use crate::schedule::Schedule;
use crate::setup::Setup;

/// Reading of a true clock when a world begins.
pub const TRUE_TIME_STARTS: Time = Time(1 << 40);

/// A protocol that can be simulated.
pub trait Subject: System + 'static {
    /// Its own laws, in addition to those of every system.
    type Laws: Laws<Self>;

    /// What it states as a [`System`]. The simulator takes its assumptions from there.
    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    /// Whether it tolerates Byzantine replicas. If so, worlds have some.
    const TOLERATES_BYZANTINE_REPLICAS: bool = Self::ABOUT.tolerates_byzantine;

    /// Probability that a Byzantine replica is a pair of twins, in percent.
    const TWINS_PERCENT: u32 = 0;

    /// Whether only the replica that opened a session knows it.
    const LOCAL_SESSIONS: bool = false;

    /// Whether replicas act by themselves, with [`act`](Self::act), instead of for clients.
    const ACTS: bool = false;

    /// Whether every clock keeps its rate for ever, whichever that is.
    const STEADY_CLOCKS: bool = false;

    /// Runs its scripted scenarios; `None` unless it implements [`ScenarioProtocol`](crate::scenario::protocol::ScenarioProtocol).
    const SCENARIOS: Option<Scenarios> = None;

    /// Further kinds of worlds, for features that its usual worlds leave off.
    const VARIANTS: &'static [Variant<Self>] = &[];

    /// The extremes of its rare worlds.
    const REACH: Reach = Reach::NONE;

    /// Seeded bugs that its laws must find.
    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = &[];

    /// Draws a configuration for this many replicas. Windows and snapshots are small, so that every path is taken often. Every
    /// field is drawn.
    fn config(chance: &mut Pcg32, nodes: usize) -> Self::Config;

    /// Moves limits and windows of a drawn configuration to the ends of their ranges. All worlds with large values do this.
    fn make_extreme(_config: &mut Self::Config, _value_bytes: usize, _chance: &mut Pcg32) {}

    /// Whether a record can exceed 100 KiB although values are small. The simulated journals then take all that real ones do.
    fn has_long_records(_config: &Self::Config) -> bool {
        false
    }

    /// Compares what a correct replica holds with its limits, after each burst.
    fn check_memory(_core: &Self, _load: &Load) -> Verdict {
        Ok(())
    }

    /// What stands for the applied entries in a protocol without a log. A replica may take longer to catch up while it grows.
    fn committed(_core: &Self) -> u64 {
        0
    }

    /// Time within which a healed world must converge.
    fn convergence_timeout(_config: &Self::Config) -> Duration {
        Duration::from_secs(10)
    }

    /// The links under which it answers every request within [`convergence_timeout`](Self::convergence_timeout) while other faults
    /// last; `None` if it promises answers only after all faults have ended.
    fn progress(_nodes: usize, _config: &Self::Config) -> Option<Connectivity> {
        None
    }

    /// The longest time that replicas wait before they replace a leader. If it is given, a correct leader on a timely network must stay
    /// for several times as long.
    fn leader_timeout(_nodes: usize, _config: &Self::Config) -> Option<Duration> {
        None
    }

    /// Whether a correct replica takes full part in the protocol. A leader need not stay while one does not.
    fn takes_part(_core: &Self) -> bool {
        true
    }

    /// Whether a replica has voted against the leader that it still names.
    fn has_left_leader(_core: &Self) -> bool {
        false
    }

    /// Largest difference between the rates of two clocks that is safe, in parts per million. `None` if safety does not depend on
    /// clocks; otherwise no clock jumps.
    fn clock_drift_ppm_max(_config: &Self::Config) -> Option<u32> {
        None
    }

    /// Number of replicas in a world for which `drawn` was drawn, which is 1 to 5, or 7.
    fn nodes(drawn: usize) -> usize {
        drawn
    }

    /// A replica acts without a request of a client.
    fn act(_core: &mut Self, _now: Time, _chance: &mut Pcg32) {}

    /// Replaces commands of a client's request by ones that only this system has. Its own laws judge them.
    fn adapt_request(request: Request) -> Request {
        request
    }

    /// Whether this replica's clock always shows the true time, which the others must find out. It begins at [`TRUE_TIME_STARTS`].
    fn has_true_time(_node: NodeId, _config: &Self::Config) -> bool {
        false
    }

    /// Adapts a schedule that was drawn for any system.
    fn adapt(_schedule: &mut Schedule) {}

    /// How many of this many replicas may be lost for good, or be Byzantine if the system tolerates that. By default,
    /// fewer than half, or fewer than the [matching](Description::matching) answers.
    fn faulty_max(nodes: usize, _config: &Self::Config) -> usize {
        if Self::ABOUT.tolerates_byzantine { Self::DESCRIPTION.matching(nodes) - 1 } else { (nodes - 1) / 2 }
    }

    /// Whether the state may exceed its limit. Then replicas refuse writes. A world must converge all the same if the protocol
    /// promises [`progress`](Self::progress): each write is executed or refused, and each read is answered.
    fn may_fill(_config: &Self::Config) -> bool {
        false
    }

    /// Draws the number of Byzantine replicas in a world that tolerates `most` of them.
    fn byzantine_replicas(most: usize, chance: &mut Pcg32) -> usize {
        chance.random_range(0..=most)
    }

    /// The view whose partition applies to a message that this replica sends; `None` if the message crosses partitions by view.
    fn view_of(_sender: &Self, _message: &Self::Message) -> Option<Term> {
        None
    }

    /// Draws a Byzantine behaviour for this replica; `None` for protocols that trust replicas, whose worlds have no Byzantine ones.
    fn byzantine_behaviour(
        _node: NodeId,
        _nodes: usize,
        _config: &Self::Config,
        _chance: &mut Pcg32,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        None
    }

    /// Time within which another replica must lead after a planned handover without faults; `None` if the protocol has no handover.
    fn handover_max(_config: &Self::Config) -> Option<Duration> {
        None
    }

    /// Proves to replicas that the client with this number sent the request.
    fn proof(_config: &Self::Config, _client: u16, _request: &Request) -> Bytes {
        Bytes::new()
    }
}

/// A kind of world that differs from the usual ones of a system in its faults or its configuration.
#[derive(Debug)]
pub struct Variant<P: Protocol> {
    /// Its name on the command line.
    pub name: &'static str,
    /// Changes the schedule of a seed.
    pub adapt: fn(&mut Schedule),
    /// Changes the configuration that a seed has drawn for this many replicas.
    pub configure: fn(&mut P::Config, &mut Pcg32, usize),
}

impl<S: Subject> Variant<S> {
    /// The system's variant of this name; `None` without a name.
    pub(crate) fn named(name: Option<&str>) -> Option<&'static Self> {
        name.map(|name| {
            S::VARIANTS.iter().find(|variant| variant.name == name).expect("the system has this variant")
        })
    }
}

impl<S: Subject> Default for Setup<S> {
    fn default() -> Self {
        Self {
            machine: MachineKind::Kv,
            config: None,
            twins: 0,
            rejoins_empty: false,
            drift_factor: 1,
            byzantine: |_| None,
            byzantine_replicas: None,
            draw_behaviour: S::byzantine_behaviour,
            byzantine_clients: None,
            checks_own_laws: true,
            records_trace: false,
        }
    }
}

impl<S: Subject> Description<S> {
    /// How many of this many replicas must give the same answer before a client accepts it. The configuration must not
    /// change that.
    #[must_use]
    pub fn matching(&self, nodes: usize) -> usize {
        let any_config = S::config(&mut Pcg32::seed_from_u64(0), nodes);
        S::client_rules(&any_config, nodes).map_or(1, |rules| rules.matching)
    }
}

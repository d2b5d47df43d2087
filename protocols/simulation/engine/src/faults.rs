//! The kinds of faults, by name, and the choice of those that a seed has.

use std::fmt;
use std::str::FromStr;

use rand::{Rng, RngExt};
use strum::{EnumCount, IntoEnumIterator, VariantNames};

/// A kind of fault.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::EnumCount,
    strum::VariantNames,
)]
#[repr(u8)]
#[strum(serialize_all = "kebab-case")]
pub enum Fault {
    /// Up to 30 % of the messages are lost.
    Loss,
    /// Messages arrive twice.
    Duplicate,
    /// Messages arrive again, long after.
    Replay,
    /// Messages overtake each other.
    Reorder,
    /// Messages take up to ten seconds.
    Delay,
    /// Two groups cannot reach each other.
    Partition,
    /// One replica can only send, or only receive.
    OneWay,
    /// Any pairs cannot reach each other: bridges, chains, rings.
    Partial,
    /// A process is killed and started again; its disk keeps what was written.
    Kill,
    /// A host machine loses power: any part of its unsynced data may be lost.
    PowerLoss,
    /// All host machines lose power at once.
    Blackout,
    /// A process stops for a while; its clock goes on.
    Pause,
    /// A process takes a hundred times as long for everything.
    SlowNode,
    /// A disk answers no sync for up to thirty seconds.
    DiskStall,
    /// A disk has no space left for a while.
    DiskFull,
    /// A sync fails.
    SyncError,
    /// Reading the journal fails at a restart.
    ReadError,
    /// A bit of a synced record flips while its replica is down.
    BitFlip,
    /// A disk is replaced by an empty one.
    Wipe,
    /// Clocks run at different rates, within the limits of the configuration.
    ClockDrift,
    /// A clock jumps ahead.
    ClockJump,
    /// A clock runs fast and slow by turns, within the limits of the configuration.
    ClockStrobe,
    /// A leader is asked to hand over leadership.
    Transfer,
    /// A leader is asked to change the voters. A swarm does not draw this kind.
    Reconfigure,
}

impl Fault {
    /// Its name on the command line and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it happens at scheduled moments. The others are properties of the whole fault phase.
    #[must_use]
    pub(crate) const fn is_injected(self) -> bool {
        !matches!(
            self,
            Self::Loss | Self::Duplicate | Self::Replay | Self::Reorder | Self::Delay | Self::ClockDrift
        )
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A set of fault kinds, as a bit mask.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultSet(u32);

impl FaultSet {
    /// Whether a kind is in it.
    #[must_use]
    pub const fn contains(self, fault: Fault) -> bool {
        self.0 >> fault as u8 & 1 == 1
    }

    /// The set with this kind added.
    #[must_use]
    pub const fn with(self, fault: Fault) -> Self {
        Self(self.0 | 1 << fault as u8)
    }

    /// The set with this kind removed.
    #[must_use]
    pub const fn without(self, fault: Fault) -> Self {
        Self(self.0 & !(1 << fault as u8))
    }

    /// The kinds in the set.
    pub fn iter(self) -> impl Iterator<Item = Fault> {
        Fault::iter().filter(move |fault| self.contains(*fault))
    }
}

impl FromIterator<Fault> for FaultSet {
    fn from_iter<I: IntoIterator<Item = Fault>>(faults: I) -> Self {
        faults.into_iter().fold(Self::default(), Self::with)
    }
}

/// Which faults the seeds of a campaign have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// Each seed has a random subset of all kinds (Groce et al., Swarm Testing, ISSTA 2012). A fault that always happens would
    /// hide what happens without it.
    #[default]
    Swarm,
    /// Each seed has exactly these.
    Only(FaultSet),
}

impl Choice {
    /// The faults of one seed.
    pub fn draw(self, chance: &mut impl Rng) -> FaultSet {
        match self {
            Self::Swarm => {
                let is_drawn = |fault: &Fault| *fault != Fault::Reconfigure && chance.random_bool(0.3);
                Fault::iter().filter(is_drawn).collect()
            }
            Self::Only(faults) => faults,
        }
    }
}

/// No fault has this name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no fault {0:?}; choose swarm, none, or some of {names}, separated by commas", names = names())]
pub struct UnknownFault(String);

fn names() -> String {
    Fault::VARIANTS.join(", ")
}

impl FromStr for Choice {
    type Err = UnknownFault;

    fn from_str(text: &str) -> Result<Self, UnknownFault> {
        let whole = [("swarm", Self::Swarm), ("none", Self::Only(FaultSet::default()))];
        match qlab_input::name(text, whole, |(name, _)| *name) {
            Some((_, choice)) => Ok(choice),
            None => text.split(',').map(fault).collect::<Result<_, _>>().map(Self::Only),
        }
    }
}

fn fault(name: &str) -> Result<Fault, UnknownFault> {
    let known = qlab_input::name(name, Fault::iter(), |fault| fault.name());
    known.ok_or_else(|| UnknownFault(name.trim().to_owned()))
}

/// How often each kind took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally([u64; Fault::COUNT]);

impl Tally {
    /// Counts one occurrence.
    pub fn count(&mut self, fault: Fault) {
        self.0[fault as usize] += 1;
    }

    /// Adds another tally.
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(mine, theirs)| *mine += theirs);
    }

    /// Every kind with its count.
    pub fn iter(&self) -> impl Iterator<Item = (Fault, u64)> {
        Fault::iter().zip(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_names_are_parsed_and_errors_for_unknown_names_list_all_faults() {
        for fault in Fault::iter() {
            let only = Choice::Only(FaultSet::default().with(fault));
            assert_eq!(fault.name().parse(), Ok(only));
        }
        assert_eq!("none".parse(), Ok(Choice::Only(FaultSet::default())));
        assert_eq!("loss, kill".parse(), Ok(Choice::Only([Fault::Loss, Fault::Kill].into_iter().collect())));
        let message = "los".parse::<Choice>().unwrap_err().to_string();
        assert!(message.contains("\"los\"") && message.contains("blackout"), "{message}");
    }
}

//! What a fault does, with its victim and its size: the part of `kill:2@3s/1s` before the `@`.

use std::{fmt, str::FromStr, time::Duration};

use qlab_input::written_duration as written;
use qlab_report::{OVERLOAD_KIND, TRANSFER_LEADER};
use qlab_system::Behaviour;

use crate::plan::distances::site_name;

const SLOW_DISK_DEFAULT: Duration = Duration::from_millis(50);
const LOSS_DEFAULT: Share = Share::percent(5);
const DELAY_DEFAULT: Duration = Duration::from_millis(10);
/// The longest delay of a commit or a datagram. A replica may wait for a commit, and must answer the laboratory within twice this time.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// What a fault does, and which replicas it strikes. [`Kind::effects`] has the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A replica is killed, and started again.
    Kill(Victim),
    /// A majority of the replicas is killed.
    KillMajority,
    /// All replicas are killed.
    KillAll,
    /// All replicas are killed, and lose what is not synced.
    PowerLoss,
    /// The replicas at a site are killed, and its clients stop.
    LoseSite(&'static str),
    /// A replica is stopped, and continued.
    Pause(Victim),
    /// A replica is cut off from the other replicas.
    Partition(Victim),
    /// The links between two ends lose everything.
    Cut(End, End),
    /// The same from the first end to the second.
    CutOneWay(End, End),
    /// Every commit of a replica's journal takes this much longer.
    SlowDisk(Victim, Duration),
    /// The leader is ordered to transfer leadership.
    Transfer,
    /// The voters change.
    Change(Change),
    /// A share of the replicas' datagrams is lost.
    Loss(Share),
    /// The replicas' datagrams take this much longer.
    Delay(Duration),
    /// An open loop offers a multiple of its rate.
    Overload(Factor),
    /// A replica becomes Byzantine, and remains so if its role changes. The messages that it has sent stay effective after
    /// the fault, so it counts as faulty for the rest of the run.
    Byzantine(Victim, Behaviour),
    /// The last replicas are killed for good: the option `gossip.kills`.
    Crash {
        /// Their number.
        replicas: u16,
    },
    /// The two halves of the replicas are cut off from each other: the option `gossip.partition`.
    Split,
    /// Replicas lose every datagram that they send: the option `clock.isolated`.
    Isolate {
        /// The first of these replicas; all later ones follow.
        from: u16,
    },
}

/// The replica that a fault strikes. A role is that at the time of the strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    /// The replica that leads.
    Leader,
    /// A replica that does not lead: the first one after the leader, by number, that serves. Without leaders in the system, the
    /// last one that serves.
    Follower,
    /// The replica with this number.
    Replica(u16),
}

/// One end of the links that a cut strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// One replica.
    One(Victim),
    /// Every replica but the leader and the follower.
    Others,
}

/// A change of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A spare takes the place of a follower.
    ReplaceFollower,
    /// A spare takes the place of the leader.
    ReplaceLeader,
    /// A spare is added.
    Grow,
    /// A follower is removed.
    Shrink,
}

/// A share in parts per million, so that it is written as it was typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share(u32);

impl Share {
    pub(super) const fn percent(percent: u32) -> Self {
        Self(percent * 10_000)
    }

    /// From 0 to 1.
    pub fn fraction(self) -> f64 {
        f64::from(self.0) / 1e6
    }
}

/// A multiple of a rate in thousandths, so that it is written as it was typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Factor(u32);

impl Factor {
    /// That of an overload which names none.
    pub const TWICE: Self = Self(2_000);

    /// Above 1.
    pub fn get(self) -> f64 {
        f64::from(self.0) / 1e3
    }
}

impl Kind {
    /// Every name that a schedule may have, and an example of each argument. A kind with several names is written by the first one.
    pub const NAMES: [(&'static str, Self); 47] = [
        ("kill-leader", Self::Kill(Victim::Leader)),
        ("kill-follower", Self::Kill(Victim::Follower)),
        ("kill:2", Self::Kill(Victim::Replica(2))),
        ("kill-majority", Self::KillMajority),
        ("kill-all", Self::KillAll),
        ("power-loss", Self::PowerLoss),
        ("lose-site:virginia", Self::LoseSite("virginia")),
        ("pause-leader", Self::Pause(Victim::Leader)),
        ("pause-follower", Self::Pause(Victim::Follower)),
        ("pause:2", Self::Pause(Victim::Replica(2))),
        ("partition", Self::Partition(Victim::Leader)),
        ("partition-leader", Self::Partition(Victim::Leader)),
        ("partition-follower", Self::Partition(Victim::Follower)),
        ("partition:2", Self::Partition(Victim::Replica(2))),
        ("cut:0-1", Self::Cut(End::One(Victim::Replica(0)), End::One(Victim::Replica(1)))),
        (
            "cut-one-way:leader-follower",
            Self::CutOneWay(End::One(Victim::Leader), End::One(Victim::Follower)),
        ),
        ("slow-disk", Self::SlowDisk(Victim::Leader, SLOW_DISK_DEFAULT)),
        ("slow-disk-leader", Self::SlowDisk(Victim::Leader, SLOW_DISK_DEFAULT)),
        ("slow-disk-follower", Self::SlowDisk(Victim::Follower, SLOW_DISK_DEFAULT)),
        ("slow-disk:2s", Self::SlowDisk(Victim::Leader, Duration::from_secs(2))),
        ("slow-disk:1:2s", Self::SlowDisk(Victim::Replica(1), Duration::from_secs(2))),
        (TRANSFER_LEADER, Self::Transfer),
        ("replace-follower", Self::Change(Change::ReplaceFollower)),
        ("replace-leader", Self::Change(Change::ReplaceLeader)),
        ("grow", Self::Change(Change::Grow)),
        ("shrink", Self::Change(Change::Shrink)),
        ("loss", Self::Loss(LOSS_DEFAULT)),
        ("loss:20%", Self::Loss(Share::percent(20))),
        ("delay", Self::Delay(DELAY_DEFAULT)),
        ("delay:5ms", Self::Delay(Duration::from_millis(5))),
        (OVERLOAD_KIND, Self::Overload(Factor::TWICE)),
        ("overload:5", Self::Overload(Factor(5_000))),
        ("silent-leader", Self::Byzantine(Victim::Leader, Behaviour::Silent)),
        ("silent-follower", Self::Byzantine(Victim::Follower, Behaviour::Silent)),
        ("silent:2", Self::Byzantine(Victim::Replica(2), Behaviour::Silent)),
        ("slow-leader", Self::Byzantine(Victim::Leader, Behaviour::Slow)),
        ("slow-follower", Self::Byzantine(Victim::Follower, Behaviour::Slow)),
        ("slow:2", Self::Byzantine(Victim::Replica(2), Behaviour::Slow)),
        ("equivocating-leader", Self::Byzantine(Victim::Leader, Behaviour::Equivocating)),
        ("equivocating-follower", Self::Byzantine(Victim::Follower, Behaviour::Equivocating)),
        ("equivocating:2", Self::Byzantine(Victim::Replica(2), Behaviour::Equivocating)),
        ("censoring-leader", Self::Byzantine(Victim::Leader, Behaviour::Censoring)),
        ("censoring-follower", Self::Byzantine(Victim::Follower, Behaviour::Censoring)),
        ("censoring:2", Self::Byzantine(Victim::Replica(2), Behaviour::Censoring)),
        ("forging-leader", Self::Byzantine(Victim::Leader, Behaviour::Forging)),
        ("forging-follower", Self::Byzantine(Victim::Follower, Behaviour::Forging)),
        ("forging:2", Self::Byzantine(Victim::Replica(2), Behaviour::Forging)),
    ];

    /// The replicas that it names by role or number.
    pub fn victims(self) -> impl Iterator<Item = Victim> {
        let named = match self {
            Self::Kill(victim)
            | Self::Pause(victim)
            | Self::Partition(victim)
            | Self::SlowDisk(victim, _)
            | Self::Byzantine(victim, _) => vec![victim],
            Self::Cut(from, to) | Self::CutOneWay(from, to) => {
                [from, to].into_iter().flat_map(End::victims).collect()
            }
            Self::Transfer | Self::Change(_) => vec![Victim::Leader],
            _ => Vec::new(),
        };
        named.into_iter()
    }

    /// Whether its victims depend on which replica leads or serves.
    pub fn has_roles(self) -> bool {
        self.victims().any(|victim| !matches!(victim, Victim::Replica(_)))
    }

    /// Whether it ends processes.
    pub fn kills(self) -> bool {
        matches!(
            self,
            Self::Kill(_)
                | Self::KillMajority
                | Self::KillAll
                | Self::PowerLoss
                | Self::LoseSite(_)
                | Self::Crash { .. }
        )
    }

    pub(crate) const fn is_overload(self) -> bool {
        matches!(self, Self::Overload(_))
    }

    pub(crate) fn is_byzantine(self) -> bool {
        matches!(self, Self::Byzantine(..))
    }

    /// Whether it cuts the links between two ends.
    pub fn is_cut(self) -> bool {
        matches!(self, Self::Cut(..) | Self::CutOneWay(..))
    }

    /// Whether links must be emulated for it.
    pub fn needs_links(self) -> bool {
        self.is_cut()
            || matches!(
                self,
                Self::Partition(_) | Self::Loss(_) | Self::Delay(_) | Self::Split | Self::Isolate { .. }
            )
    }
}

impl End {
    fn victims(self) -> Vec<Victim> {
        match self {
            Self::One(victim) => vec![victim],
            Self::Others => vec![Victim::Leader, Victim::Follower],
        }
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let named = |name: &str| qlab_input::name(name, Self::NAMES, |(name, _)| *name).map(|(_, kind)| kind);
        let (name, argument) = text.split_once(':').map_or((text, None), |(name, rest)| (name, Some(rest)));
        let stem = |name: &'static str| name.split_once(':').map_or(name, |(stem, _)| stem);
        let example = qlab_input::name(name, Self::NAMES, |known| stem(known.0));
        let (Some(argument), Some((known, kind))) = (argument, example) else {
            return named(text).ok_or_else(|| {
                let problem = match example {
                    Some((example, _)) => format!("{name} needs its victims, as in {example}"),
                    None if name == "burst" => return "a burst is written as overload:5@2s/200ms".to_owned(),
                    None => format!("unknown fault {name:?}"),
                };
                format!("{problem}; choose one of {}", Self::NAMES.map(|(name, _)| name).join(", "))
            });
        };
        let takes_victim = known.contains(':');
        match kind {
            Self::Kill(_) if takes_victim => argument.parse().map(Self::Kill),
            Self::Pause(_) if takes_victim => argument.parse().map(Self::Pause),
            Self::Partition(_) if takes_victim || known == "partition" => {
                argument.parse().map(Self::Partition)
            }
            Self::Byzantine(_, behaviour) if takes_victim => {
                argument.parse().map(|victim| Self::Byzantine(victim, behaviour))
            }
            // A kind is copied freely, and a plan names few sites.
            Self::LoseSite(_) => Ok(Self::LoseSite(site_name(argument).leak())),
            Self::Cut(..) => ends(argument).map(|(from, to)| Self::Cut(from, to)),
            Self::CutOneWay(..) => ends(argument).map(|(from, to)| Self::CutOneWay(from, to)),
            Self::SlowDisk(_, _)
                if known == "slow-disk"
                    && let Some((victim, time)) = argument.split_once(':') =>
            {
                Ok(Self::SlowDisk(victim.parse()?, delay(time)?))
            }
            Self::SlowDisk(victim, _) => delay(argument).map(|time| Self::SlowDisk(victim, time)),
            Self::Loss(_) => argument.parse().map(Self::Loss),
            Self::Overload(_) => argument.parse().map(Self::Overload),
            Self::Delay(_) => delay(argument).map(Self::Delay),
            _ => Err(format!("{name} takes no argument: remove :{argument}")),
        }
    }
}

/// The name in plans, files and tables.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((name, _)) = Self::NAMES.iter().find(|(_, kind)| kind == self) {
            return f.write_str(name);
        }
        match *self {
            Self::Kill(victim) => write!(f, "kill:{victim}"),
            Self::LoseSite(site) => write!(f, "lose-site:{site}"),
            Self::Pause(victim) => write!(f, "pause:{victim}"),
            Self::Partition(victim) => write!(f, "partition:{victim}"),
            Self::Cut(from, to) => write!(f, "cut:{from}-{to}"),
            Self::CutOneWay(from, to) => write!(f, "cut-one-way:{from}-{to}"),
            Self::SlowDisk(Victim::Leader, time) => write!(f, "slow-disk:{}", written(time)),
            Self::SlowDisk(Victim::Follower, time) => write!(f, "slow-disk-follower:{}", written(time)),
            Self::SlowDisk(victim, time) => write!(f, "slow-disk:{victim}:{}", written(time)),
            Self::Loss(Share(ppm)) => write!(f, "loss:{}%", qlab_input::written_number(f64::from(ppm) / 1e4)),
            Self::Overload(factor) => write!(f, "{OVERLOAD_KIND}:{}", factor.get()),
            Self::Delay(time) => write!(f, "delay:{}", written(time)),
            Self::Byzantine(victim, behaviour) => write!(f, "{}:{victim}", behaviour.name()),
            Self::Crash { .. } => f.write_str("gossip.kills"),
            Self::Split => f.write_str("gossip.partition"),
            Self::Isolate { .. } => f.write_str("clock.isolated"),
            _ => unreachable!("every kind without an argument has a name"),
        }
    }
}

impl FromStr for Victim {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let role =
            qlab_input::name(text, [("leader", Self::Leader), ("follower", Self::Follower)], |(name, _)| {
                *name
            });
        let victim = role.map(|(_, role)| role).or_else(|| text.trim().parse().ok().map(Self::Replica));
        victim
            .ok_or_else(|| format!("{text:?} is no replica: write its number, from 0, or leader or follower"))
    }
}

impl fmt::Display for Victim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("leader"),
            Self::Follower => f.write_str("follower"),
            Self::Replica(number) => write!(f, "{number}"),
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(victim) => victim.fmt(f),
            Self::Others => f.write_str("others"),
        }
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ppm = (qlab_input::share(text)? * 1e6).round();
        let is_valid = (1.0..=1e6).contains(&ppm);
        is_valid
            .then_some(Self(ppm as u32))
            .ok_or_else(|| format!("{text:?} is not a share from 0.0001% to 100%, such as 20%"))
    }
}

impl FromStr for Factor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let factor = qlab_input::number(text.trim().trim_end_matches(['x', '×'])).ok();
        let thousandths = factor.map(|it| (it * 1e3).round()).filter(|it| (1_001.0..=1e9).contains(it));
        thousandths.map(|it| Self(it as u32)).ok_or_else(|| {
            format!("{text:?} is not a factor from 1.001 to a million, as in overload:5@2s/200ms")
        })
    }
}

fn ends(text: &str) -> Result<(End, End), String> {
    let end = |text: &str| match qlab_input::name(text, [("others", End::Others)], |(name, _)| *name) {
        Some((_, others)) => Ok(others),
        None => text.parse().map(End::One).map_err(|reason| reason + " or others"),
    };
    let (from, to) = text
        .split_once('-')
        .ok_or_else(|| format!("{text:?} is no link: write its two ends, as in 0-1 or leader-follower"))?;
    match (end(from)?, end(to)?) {
        (End::One(from), End::One(to)) if from == to => {
            Err(format!("both ends of {text:?} are the same replica: name two"))
        }
        ends => Ok(ends),
    }
}

fn delay(text: &str) -> Result<Duration, String> {
    let time = qlab_input::duration(text)?;
    let is_valid = !time.is_zero() && time <= DELAY_MAX && time.subsec_nanos() % 1_000_000 == 0;
    is_valid.then_some(time).ok_or_else(|| {
        format!("{text:?} is not a whole number of milliseconds from 1ms to {}", written(DELAY_MAX))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_read_as_people_type_them_and_written_in_one_form() {
        for (typed, normal) in [
            ("Kill: 0", "kill:0"),
            ("kill:leader", "kill-leader"),
            ("pause:Follower", "pause-follower"),
            ("partition:1", "partition:1"),
            ("cut_one_way:2-others", "cut-one-way:2-others"),
            ("cut:others-others", "cut:others-others"),
            ("slow-disk-leader:1.5s", "slow-disk:1500ms"),
            ("slow-disk-follower:2s", "slow-disk-follower:2s"),
            ("slow-disk:0:20ms", "slow-disk:0:20ms"),
            ("slow-disk:50ms", "slow-disk"),
            ("Silent: 0", "silent:0"),
            ("slow:1", "slow:1"),
            ("forging:leader", "forging-leader"),
            ("loss:0.3", "loss:30%"),
            ("loss:0.5%", "loss:0.5%"),
            ("delay:2000us", "delay:2ms"),
            ("overload:2", "overload"),
            ("overload:1.25x", "overload:1.25"),
        ] {
            let kind: Kind = typed.parse().unwrap();
            assert_eq!((kind.to_string(), normal.parse()), (normal.to_owned(), Ok(kind)));
        }
        assert!(Kind::NAMES.iter().all(|(name, kind)| name.parse() == Ok(*kind)));
    }

    #[test]
    fn a_wrong_argument_is_refused_with_the_right_form() {
        for (typed, reason) in [
            ("kill", "kill needs its victims, as in kill:2"),
            ("cut", "cut needs its victims, as in cut:0-1"),
            ("kill:", "\"\" is no replica"),
            ("kill:-1", "write its number, from 0, or leader or follower"),
            ("kill:others", "is no replica"),
            ("kill-leader:2", "kill-leader takes no argument: remove :2"),
            ("silent", "silent needs its victims, as in silent:2"),
            ("slow:2s", "is no replica"),
            ("slow-leader:2", "takes no argument"),
            ("power-loss:1", "takes no argument"),
            ("cut:1", "write its two ends"),
            ("cut:1-1", "the same replica"),
            ("cut:1-x", "or follower or others"),
            ("slow-disk:2", "needs a unit"),
            ("slow-disk:6s", "from 1ms to 5s"),
            ("delay:500us", "not a whole number of milliseconds"),
            ("loss:20", "such as 20%"),
            ("loss:0%", "from 0.0001% to 100%"),
            ("los:5%", "unknown fault \"los\""),
        ] {
            let refusal = typed.parse::<Kind>().expect_err(typed);
            assert!(refusal.contains(reason), "{typed}: {refusal}");
        }
    }
}

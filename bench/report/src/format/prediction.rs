//! What a row has if it was predicted in virtual time instead of measured.
//!
//! In `--json` it has four keys beside the fields, and in `cells.csv` four columns.

use serde::{Deserialize, Serialize};

/// Shares are stored with four decimals, which survive every text format.
const SHARE_STEPS: f64 = 1e4;

/// The cluster of a predicted row, and what the row used of it during the window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Prediction {
    /// The name of the described cluster.
    pub cluster: String,
    /// By the number of the replica; empty if the window was never reached.
    #[serde(rename = "use")]
    pub replicas: Vec<ReplicaUse>,
    /// `None` if the window was never reached.
    pub bottleneck: Option<Bottleneck>,
}

/// What one replica used. All shares are from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReplicaUse {
    /// Whether the replica is the leader.
    pub leads: bool,
    /// The main loop's share of one core.
    #[serde(rename = "loop")]
    pub main_loop: f64,
    /// The journal thread's share of one core.
    pub journal: f64,
    /// The share of all cores of its machine.
    pub cores: f64,
    /// The share of the disk's bandwidth or of its syncs per second, whichever is higher.
    pub disk: f64,
    /// The share of the time in which the replica waits for a sync.
    pub syncing: f64,
    /// The share of the link's bandwidth in the busier direction, or of that of its busiest flow.
    pub link: f64,
}

/// What can limit a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "`ReplicaUse` states the meanings of all but the last")]
pub enum Resource {
    Loop,
    Journal,
    Cores,
    Disk,
    Syncs,
    Link,
    Clients,
    Distance,
}

/// What `--what-if` gives all machines twice as much of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr, strum::EnumCount)]
#[strum(serialize_all = "snake_case")]
pub enum Doubled {
    /// The speed of each core.
    Speed,
    /// The number of cores.
    Cores,
    /// That of links and of flows.
    Bandwidth,
    /// All round trips take half of their time.
    Nearness,
    /// A sync takes half of its time, and a disk makes twice as many.
    Syncs,
    /// That of disks.
    DiskBandwidth,
}

impl Doubled {
    /// The parameter and the switch of such a row.
    pub const KEY: &'static str = "doubled";
    /// The value of that parameter.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What limits a row, or else its busiest resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bottleneck {
    /// Its kind.
    pub resource: Resource,
    /// The number of its replica; `None` if it belongs to none.
    pub replica: Option<u16>,
    /// Its use, from 0 to 1. Of syncs and distance, their share of the response time.
    pub share: f64,
    /// Whether it limits the system.
    pub is_saturated: bool,
    /// All this in words: `limited by the leader's link: 96 % of 10 Gbit/s`.
    pub sentence: String,
}

impl Prediction {
    /// With shares of four decimals. One that is not finite becomes 0.
    #[must_use]
    pub fn rounded(mut self) -> Self {
        let shares = self.replicas.iter_mut().flat_map(|it| {
            [&mut it.main_loop, &mut it.journal, &mut it.cores, &mut it.disk, &mut it.syncing, &mut it.link]
        });
        for share in shares.chain(self.bottleneck.as_mut().map(|it| &mut it.share)) {
            let rounded = (*share * SHARE_STEPS).round() / SHARE_STEPS;
            *share = if rounded.is_finite() { rounded } else { 0.0 };
        }
        self
    }
}

/// The keys of a prediction among those of its row. A measured row has none.
pub(super) mod json {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

    use super::Prediction;

    #[derive(Serialize, Deserialize)]
    struct Keys<P> {
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        predicted: bool,
        #[serde(flatten)]
        prediction: Option<P>,
    }

    pub(in crate::format) fn serialize<S: Serializer>(
        prediction: &Option<Prediction>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        Keys { predicted: prediction.is_some(), prediction: prediction.as_ref() }.serialize(to)
    }

    pub(in crate::format) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Prediction>, D::Error> {
        match Keys::deserialize(from)? {
            Keys { predicted: false, .. } => Ok(None),
            Keys { prediction: None, .. } => {
                Err(Error::custom("a predicted row needs a valid cluster, use and bottleneck"))
            }
            Keys { prediction, .. } => Ok(prediction),
        }
    }
}

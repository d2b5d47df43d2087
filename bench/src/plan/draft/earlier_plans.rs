//! Plans of release 1c894132, translated to today's. Each one still works, and says what replaces it.

use std::collections::BTreeMap;

use super::{Draft, PlanError, Setting};
use crate::plan::scalar::{SERIES_SEPARATOR, Scalar};

/// The key by which a plan of release 1c894132 says that it measures gossip or clocks.
pub(crate) const STUDY: &str = "study";

/// The plan of this name that an earlier release had inside.
pub(crate) fn plan(name: &str) -> Option<Result<Draft, PlanError>> {
    qlab_input::name(name, ["consensus"], |name| *name)?;
    let draft = Draft::parse("plans/consensus.toml", include_str!("../../../plans/consensus.toml"));
    Some(draft.map(|mut draft| {
        draft.note("the plan overview replaces consensus, and has all systems".to_owned());
        draft
    }))
}

/// What a plan with the key [`STUDY`] measures. Its cells name no system, and have the options of that system as keys of their own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Study {
    Gossip,
    Clock,
}

type Parameters = BTreeMap<String, Setting>;

impl Study {
    /// Reads the value of the key.
    pub(crate) fn of(given: &Setting) -> Result<Self, PlanError> {
        let known =
            qlab_input::name(&given.values[0].to_string(), [Self::Gossip, Self::Clock], |it| it.system());
        known.ok_or_else(|| given.invalid(STUDY, "choose gossip or clock"))
    }

    const fn system(self) -> &'static str {
        match self {
            Self::Gossip => "gossip",
            Self::Clock => "clock",
        }
    }

    /// Adds what such a plan left unsaid.
    pub(crate) fn complete(self, file: &str, draft: &mut Draft) {
        draft.assume("warmup", vec![Scalar::Text("0s".into())]);
        draft.assume("shuffle", vec![Scalar::Boolean(false)]);
        let system = self.system();
        draft.note(format!(
            "{file}: cells with system = {system:?} replace the key {STUDY}; plan.toml in the run's folder has that form"
        ));
    }

    /// Today's parameters of a cell that begins at `place`.
    pub(crate) fn parameters(self, mut old: Parameters, place: &str) -> Result<Parameters, PlanError> {
        let system = self.system();
        let assumed = |value| Setting { values: vec![value], place: place.to_owned() };
        let mut new = Parameters::from([("system".to_owned(), assumed(Scalar::Text(system.into())))]);
        if let Self::Clock = self {
            let count = |key| match old.get(key).map(|given| &given.values[..]) {
                Some([Scalar::Integer(count)]) => Ok(*count),
                _ => Err(assumed(Scalar::Integer(0))
                    .invalid(key, "a cell of this plan needs one whole number for it")),
            };
            let replicas = count("references")?.saturating_add(count("followers")?);
            old.remove("followers");
            new.insert("replicas".to_owned(), assumed(Scalar::Integer(replicas)));
            for key in ["ahead_us", "fast_ppm"] {
                old.entry(key.to_owned()).or_insert_with(|| assumed(Scalar::Integer(0)));
            }
        }
        for (key, Setting { values, place }) in old {
            let texts = || values.iter().map(Scalar::to_string);
            // These lists have a value for each replica, and not for each row.
            let series =
                || vec![Scalar::Text(texts().collect::<Vec<_>>().join(&SERIES_SEPARATOR.to_string()))];
            let (key, values) = match (self, &key[..]) {
                (Self::Gossip, "nodes") => ("replicas".to_owned(), values),
                (Self::Gossip, "update_bytes") => ("value_bytes".to_owned(), values),
                (Self::Gossip, "updates_per_s") => (
                    "load".to_owned(),
                    texts().map(|rate| Scalar::Text(format!("open:{rate}/constant"))).collect(),
                ),
                (Self::Clock, "expected") if texts().eq(["sound"]) => continue,
                (Self::Clock, "expected") => (key, values),
                (Self::Clock, "false_by_us") => ("clock.references_ahead_us".to_owned(), series()),
                (Self::Clock, "ahead_us" | "fast_ppm") => (format!("clock.{key}"), series()),
                _ => (format!("{system}.{key}"), values),
            };
            new.insert(key, Setting { values, place });
        }
        Ok(new)
    }
}

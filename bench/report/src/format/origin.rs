//! Whether rows were measured or predicted. Sentences take their nouns from here.

use crate::Cell;

/// Where the figures of a run come from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// From real processes.
    #[default]
    Measured,
    /// From virtual time, on the described cluster with this name.
    Predicted(String),
}

impl Origin {
    pub(crate) fn of<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> Self {
        cells
            .into_iter()
            .find_map(|cell| cell.prediction.as_ref())
            .map_or(Self::Measured, |it| Self::Predicted(it.cluster.clone()))
    }

    pub(crate) fn cluster(&self) -> Option<&str> {
        if let Self::Predicted(cluster) = self { Some(cluster) } else { None }
    }

    /// What one row is.
    pub(crate) fn noun(&self) -> &'static str {
        self.cluster().map_or("measurement", |_| "prediction")
    }

    /// What the systems ran on.
    pub(crate) fn hardware(&self) -> &'static str {
        self.cluster().map_or("host", |_| "cluster")
    }

    /// `measured`, or `predicted on cluster lan`, on one line.
    pub(crate) fn words(&self) -> String {
        let predicted = |it: &str| format!("predicted on cluster {}", it.replace(char::is_control, " "));
        self.cluster().map_or("measured".to_owned(), predicted)
    }

    /// The sentence that marks a table or a chart as predicted. The model has no interference, which shapes the tail of real machines.
    pub(crate) fn label(&self) -> Option<String> {
        Some(format!("Predicted on cluster {}; p99 and higher are those of quiet machines.", self.cluster()?))
    }

    /// A text after that sentence.
    pub(crate) fn labelled(&self, text: String) -> String {
        Vec::from_iter(self.label().into_iter().chain((!text.is_empty()).then_some(text))).join(" ")
    }

    /// Ends the plan's name, so that nothing that looks for a plan finds a prediction of it.
    pub(crate) fn plan_suffix(&self) -> String {
        let suffix = |it: &str| format!("-predicted-{}", it.replace(|it: char| !it.is_alphanumeric(), "-"));
        self.cluster().map(suffix).unwrap_or_default()
    }
}

//! The folder of a predicted run: it has a plan name of its own, and its records name the cluster.

use std::fs;

use serde::Serialize;

use super::{BEGUN_FILE, RunError, RunWriter, at, file_name, hlog, write_json};
use crate::{Manifest, Status, format::prediction::Label};

/// A JSON object, with the fields of the label if its run is predicted.
#[derive(Serialize)]
pub(super) struct Labelled<'a, T> {
    #[serde(flatten)]
    record: &'a T,
    #[serde(flatten)]
    label: Option<&'a Label>,
}

impl RunWriter {
    /// Makes this a predicted run, of the plan `PLAN-predicted-CLUSTER`. Call it once, right after [`create`](Self::create): it moves the
    /// folder. If that fails, the next `append` or `finish` returns the error. For the crates of the laboratory only.
    #[doc(hidden)]
    pub fn note_prediction(&mut self, cluster: &str) {
        let label = Label::new(cluster);
        self.label = Some(label.clone());
        self.failure = self.move_folder(&label).and_then(|()| self.label_files(&label)).err();
    }

    fn move_folder(&mut self, label: &Label) -> Result<(), RunError> {
        self.manifest.plan += &label.plan_suffix();
        let runs = self.partial.ancestors().nth(3).expect("a run is below its plan and its host machine");
        let parent = runs.join(&self.manifest.plan).join(&self.manifest.machine_key);
        let partial = parent.join(file_name(&self.partial));
        fs::create_dir_all(&parent)
            .and_then(|()| fs::rename(&self.partial, &partial))
            .map_err(at(&parent))?;
        for created in self.partial.ancestors().skip(1).take(self.created_parents) {
            // This fails if another run uses the folder by now.
            let _ = fs::remove_dir(created);
        }
        (self.partial, self.complete) = (partial, parent.join(&self.manifest.run));
        Ok(())
    }

    fn label_files(&mut self, label: &Label) -> Result<(), RunError> {
        self.hlog.comment(&label.words()).map_err(hlog(&self.partial))?;
        let begun = self.partial.join(BEGUN_FILE);
        fs::remove_file(&begun).map_err(at(&begun))?;
        write_json(&begun, &self.labelled(&Manifest { status: Status::Interrupted, ..self.manifest.clone() }))
    }

    pub(super) fn labelled<'a, T>(&'a self, record: &'a T) -> Labelled<'a, T> {
        Labelled { record, label: self.label.as_ref() }
    }
}

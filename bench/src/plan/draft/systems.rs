//! What `--system` and `--cells` make of a plan's cells, and which systems a plan must do without.

use std::collections::BTreeSet;

use super::{Draft, DraftCell, PlanError, invalid};
use crate::plan::Scalar;
use crate::plan::keys::PERCENT_KEYS;

impl Draft {
    /// Keeps the cells with these names, and those to which their loads in percent refer.
    pub(crate) fn keep_cells(&mut self, names: &[String]) -> Result<(), PlanError> {
        let known = BTreeSet::from_iter(self.cells.iter().map(|cell| cell.name.clone()));
        let mut kept = BTreeSet::from_iter(names.iter().map(|name| name.trim().to_owned()));
        if let Some(name) = kept.difference(&known).next() {
            let known = Vec::from_iter(known.iter().cloned()).join(", ");
            let reason = format!("{} has no cell {name:?}; choose from {known}", self.file);
            return Err(invalid("--cells".to_owned(), &reason));
        }
        let chosen = self.cells.iter().filter(|cell| kept.contains(&cell.name));
        let settings = chosen.flat_map(|cell| PERCENT_KEYS.map(|key| cell.parameters.get(key))).flatten();
        let references = Vec::from_iter(settings.flat_map(|it| &it.values).map(Scalar::to_string));
        kept.extend(references);
        self.cells.retain(|cell| kept.contains(&cell.name));
        self.source = None;
        Ok(())
    }

    /// Fits the cells to the systems that a flag has set. It removes the switches of other systems, and the cells
    /// that had no others. Of several cells with one name, a system stays in those that had it, or else in the first.
    pub fn drop_foreign_switches(&mut self) -> Result<(), PlanError> {
        self.cells.retain_mut(DraftCell::keep_own_switches);
        let planned =
            Vec::from_iter(self.cells.iter().map(|it| (it.name.clone(), it.planned_systems.clone())));
        for (place, cell) in self.cells.iter_mut().enumerate() {
            let is_first = planned[..place].iter().all(|(name, _)| *name != cell.name);
            for system in cell.systems() {
                let has_cell = planned.iter().any(|(name, had)| *name == cell.name && had.contains(&system));
                if !cell.planned_systems.contains(&system) && (has_cell || !is_first) {
                    cell.remove_system(&system, "system");
                }
            }
        }
        self.cells.retain(|cell| !cell.systems().is_empty());
        if self.cells.is_empty() {
            let reason =
                format!("{} has no cell for this system: choose another plan, or no system", self.file);
            return Err(invalid("--system".to_owned(), &reason));
        }
        Ok(())
    }

    /// For a plan that is refused: how to leave out the systems that cause it, if the others work.
    pub(super) fn advice_on_systems(&self) -> Option<String> {
        let works = |systems: &[String]| {
            let mut draft = self.clone();
            // A precision needs two systems, whichever they are.
            draft.header.remove("precision");
            draft.set("system", systems.iter().cloned().map(Scalar::Text).collect());
            draft.drop_foreign_switches().and_then(|()| draft.checked()).is_ok()
        };
        let mut seen = BTreeSet::new();
        let all = self.cells.iter().flat_map(DraftCell::systems).filter(|system| seen.insert(system.clone()));
        let (fit, unfit): (Vec<_>, Vec<_>) = all.partition(|system| works(std::slice::from_ref(system)));
        (!fit.is_empty() && !unfit.is_empty() && works(&fit)).then(|| without(&unfit, &fit))
    }
}

/// How to measure only the `fit` systems, as a sentence.
pub(crate) fn without(unfit: &[String], fit: &[String]) -> String {
    format!("to leave out {}, pass --system {}", unfit.join(", "), fit.join(","))
}

impl DraftCell {
    /// Returns false if it had only switches of other systems.
    fn keep_own_switches(&mut self) -> bool {
        let (systems, is_switch) = (self.systems(), |key: &String| key.contains('.'));
        let had_switches = self.parameters.keys().any(is_switch);
        self.parameters.retain(|key, _| {
            key.split_once('.').is_none_or(|(system, _)| systems.contains(&system.to_owned()))
        });
        !had_switches || self.parameters.keys().any(is_switch)
    }

    /// `cause` is the key of the flag that removes it.
    pub(super) fn remove_system(&mut self, system: &str, cause: &str) {
        let values = self.systems().into_iter().filter(|other| other != system).map(Scalar::Text).collect();
        self.parameters.insert("system".to_owned(), super::Setting { values, place: super::flag(cause) });
        self.parameters.retain(|key, _| key.split_once('.').is_none_or(|(owner, _)| owner != system));
    }
}

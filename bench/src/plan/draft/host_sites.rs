//! Gives the sites of a hosts file to the cells that speak of a site, but have none of their own.
//!
//! The draft itself changes, so the `plan.toml` of the run repeats the run on such host machines.

use super::{Draft, DraftCell, PlanError, Setting};
use crate::plan::distances::site_name;
use crate::plan::sites::{ALL, distinct};
use crate::plan::{CONTROLLER, Distances, Point, Scalar, Schedule, Sites};

/// The keys that name a site, besides `faults`.
const SITE_KEYS: [&str; 2] = ["client_site", Sites::LEADER];

impl Draft {
    /// Whether a cell speaks of a site, but has none.
    pub(crate) fn lacks_sites(&self) -> bool {
        self.cells.iter().any(DraftCell::lacks_sites)
    }

    /// `sites` has that of each host machine. Clients are at the sites of those after the replicas, unless a cell chooses some.
    pub(crate) fn take_sites(&mut self, sites: &[&str]) -> Result<(), PlanError> {
        let mut bare = self.clone();
        for cell in bare.cells.iter_mut().filter(|cell| cell.lacks_sites()) {
            cell.parameters.retain(|key, given| !SITE_KEYS.contains(&&key[..]) && !loses_site(key, given));
        }
        let bare = bare.finish()?;
        let sites = Vec::from_iter(sites.iter().map(|site| site_name(site)));
        let (replicas, generators) = sites.split_at(sites.len().min(bare.replicas_max() as usize));
        let generators = if generators.is_empty() { vec![CONTROLLER] } else { distinct(generators) };
        let usual_clients = if bare.points.iter().all(Point::can_have_several_client_sites) {
            generators.join("+")
        } else {
            generators[0].to_owned()
        };
        let given = |text: &str| Setting { values: vec![Scalar::Text(text.into())], place: "--hosts".into() };
        self.source = None;
        for cell in self.cells.iter_mut().filter(|cell| cell.lacks_sites()) {
            cell.parameters.insert("sites".into(), given(&replicas.join("+")));
            cell.parameters.insert("distances".into(), given(Distances::REAL));
            let clients = cell.parameters.entry("client_site".into()).or_insert(given(&usual_clients));
            for value in clients.values.iter_mut().filter(|value| value.to_string() == ALL) {
                *value = Scalar::Text(generators.join("+"));
            }
        }
        Ok(())
    }
}

impl DraftCell {
    fn lacks_sites(&self) -> bool {
        let has = |key: &str| self.parameters.contains_key(key);
        let names_site = self
            .parameters
            .iter()
            .any(|(key, given)| SITE_KEYS.contains(&&key[..]) || loses_site(key, given));
        names_site && !has("sites") && !has("distances")
    }
}

fn loses_site(key: &str, given: &Setting) -> bool {
    let loses =
        |value: &Scalar| value.word::<Schedule>().is_ok_and(|faults| faults.losses().next().is_some());
    key == "faults" && given.values.iter().any(loses)
}

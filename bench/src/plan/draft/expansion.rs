//! Expands the lists of a cell to their cross product.
//!
//! The lists of a system's options multiply only the points of that system. Of several sizes, a system skips those that it cannot have.

use std::time::Duration;

use qlab_loadgen::keys::KeyDistribution;

use super::{DraftCell, POINTS_MAX, PlanError, Setting};
use crate::plan::distances::Matrices;
use crate::plan::keys::TOLERATE;
use crate::plan::point::REPLICAS_UNSET;
use crate::plan::{Point, Scalar, Schedule, Sites};

/// The keys that give the size of a cluster.
pub(super) const SIZES: [&str; 2] = ["replicas", TOLERATE];

/// What a cell needs to know of its plan.
pub(super) struct Surroundings<'a> {
    pub(super) file: &'a str,
    pub(super) seed: u64,
    pub(super) measure: Option<Duration>,
    pub(super) matrices: &'a Matrices,
}

impl DraftCell {
    /// Adds its points to `points`, and returns notes on those that it skips. The name of each contains the values that vary, except the
    /// system.
    pub(super) fn expand(
        &self,
        plan: &Surroundings<'_>,
        points: &mut Vec<Point>,
    ) -> Result<Vec<String>, PlanError> {
        let Surroundings { file, seed, measure, matrices } = *plan;
        // Counted before any point is made, because the product can be huge.
        let of_system = |system: &String| {
            let lists = self.parameters.iter().filter(|(key, _)| *key != "system" && applies(key, system));
            lists.map(|(_, given)| given.values.len()).fold(1, usize::saturating_mul)
        };
        let count = self.systems().iter().map(of_system).fold(0, usize::saturating_add);
        let total = points.len().saturating_add(count);
        if total > POINTS_MAX {
            let reason = format!(
                "with this cell, the lists multiply to {total} points; a plan has at most {POINTS_MAX}: shorten the lists, or split the plan"
            );
            return Err(self.invalid(file, &reason));
        }
        if SIZES.iter().all(|key| self.parameters.contains_key(*key)) {
            return Err(
                self.invalid(file, "tolerate sets the number of replicas: remove it, or remove replicas")
            );
        }
        let (mut complete, mut refused) = (Vec::new(), Vec::new());
        for mut point in self.cross_product(matrices)? {
            point.choose_defaults(|key| self.parameters.contains_key(key), &self.systems());
            let is_of_sites = |key: &str| Sites::KEYS.contains(&key) || key == Sites::LEADER;
            point.sites.place(1).map_err(|reason| self.invalid_among(file, is_of_sites, &reason))?;
            match point.complete(seed, measure) {
                Ok(()) => complete.push(point),
                Err(reason) => refused.push((point, reason)),
            }
        }
        let is_other_size = |a: &Point, b: &Point| {
            let without_size = |point: &Point| {
                Vec::from_iter(
                    point.place.varied.clone().into_iter().filter(|(key, _)| !SIZES.contains(&&key[..])),
                )
            };
            a.system == b.system && without_size(a) == without_size(b)
        };
        if let Some((_, reason)) =
            refused.iter().find(|(own, _)| !complete.iter().any(|other| is_other_size(own, other)))
        {
            return Err(self.invalid(file, reason));
        }
        let mut notes = notes_on_sizes(&refused);
        let only_writes_new_keys = |point: &Point| {
            point.key_distribution == KeyDistribution::Fresh && point.mix.read_fraction() == 0.0
        };
        if self.parameters.contains_key("keys") && complete.iter().all(only_writes_new_keys) {
            notes.push(
                "with the key distribution fresh, each write has a new key, and keys applies only to reads"
                    .into(),
            );
        }
        points.append(&mut complete);
        Ok(notes)
    }

    /// The points in the order of the keys. The last key varies fastest, but a system's options, its leader's site and the loss of each site
    /// are always later than the system and the sites.
    fn cross_product(&self, matrices: &Matrices) -> Result<Vec<Point>, PlanError> {
        let is_late = |(key, given): &(&String, &Setting)| {
            key.contains('.')
                || *key == Sites::LEADER
                || *key == "faults" && given.values.iter().any(|it| Schedule::losing_all(it).is_some())
        };
        let (mut options, others): (Vec<_>, Vec<_>) = self.parameters.iter().partition(is_late);
        options.sort_by_key(|(key, _)| *key == "faults");
        let mut expanded = vec![Point { sites: Sites::among(matrices), ..Point::new(self.name.clone()) }];
        for (key, given) in others.into_iter().chain(options) {
            given.check_distinct().map_err(|reason| given.invalid(key, &reason))?;
            let mut next = Vec::new();
            for point in expanded {
                if !applies(key, point.system.name()) || key == Sites::LEADER && !point.has(key) {
                    next.push(point);
                    continue;
                }
                let given = given.for_point(key, &point)?;
                for value in &given.values {
                    let mut point = point.clone();
                    point.set(key, value).map_err(|reason| given.invalid(key, &reason))?;
                    if given.values.len() > 1 && key != "system" {
                        point.vary(key, value);
                    }
                    next.push(point);
                }
            }
            if next.len() > POINTS_MAX {
                return Err(given.invalid(
                    key,
                    &format!("the lists multiply to more than {POINTS_MAX} points: shorten them"),
                ));
            }
            expanded = next;
        }
        Ok(expanded)
    }
}

impl Setting {
    /// Replaces `all`, as the leader's site or as a lost one, by the sites of a point.
    fn for_point(&self, key: &str, point: &Point) -> Result<Self, PlanError> {
        let mut own = self.clone();
        let is_usual = point.replicas == REPLICAS_UNSET;
        let replicas = if is_usual { point.system.about().replicas } else { point.replicas };
        match key {
            Sites::LEADER => {
                own.values = self
                    .values
                    .iter()
                    .flat_map(|value| point.sites.leaders(value, replicas as usize))
                    .collect()
            }
            "faults" => {
                // The unreplicated server has one replica, whatever the plan sets for other systems.
                let sites = point.sites.used(if point.system == point.system.floor() { 1 } else { replicas });
                let each = |value: &Scalar| match Schedule::losing_all(value).filter(|_| !sites.is_empty()) {
                    Some(faults) => {
                        sites.iter().map(|site| Scalar::Text(faults.losing(site).to_string())).collect()
                    }
                    None => vec![value.clone()],
                };
                own.values = self.values.iter().flat_map(each).collect();
            }
            _ => return Ok(own),
        }
        own.check_distinct().map_err(|reason| self.invalid(key, &reason)).map(|()| own)
    }

    /// Replaces each range such as `3..15` by its numbers, with both ends.
    pub(super) fn spell_out_ranges(&mut self, most: i64) -> Result<(), String> {
        let numbers = |value: &Scalar| {
            let text = value.to_string();
            let Some((first, last)) = text.split_once("..") else { return Ok(vec![value.clone()]) };
            match [first, last.trim_start_matches('=')].map(|end| end.trim().parse::<i64>()) {
                [Ok(first), Ok(last)] if 0 <= first && first <= last && last <= most => {
                    Ok((first..=last).map(Scalar::Integer).collect())
                }
                _ => Err(format!(
                    "{text:?} is no range: write the least and the most, up to {most}, such as 3..15"
                )),
            }
        };
        self.values = self.values.iter().map(numbers).collect::<Result<Vec<_>, _>>()?.concat();
        Ok(())
    }
}

/// Whether a parameter is no option of another system.
fn applies(key: &str, system: &str) -> bool {
    key.split_once('.').is_none_or(|(owner, _)| owner == system)
}

/// One note for each system, with its first reason.
fn notes_on_sizes(skipped: &[(Point, String)]) -> Vec<String> {
    let mut systems: Vec<(&Point, &String, Vec<String>)> = Vec::new();
    for (point, reason) in skipped {
        let size = point.replicas.to_string();
        match systems.iter_mut().find(|(first, ..)| first.system == point.system) {
            Some((.., sizes)) => sizes.extend((!sizes.contains(&size)).then_some(size)),
            None => systems.push((point, reason, vec![size])),
        }
    }
    let note = |(first, reason, sizes): (&Point, &String, Vec<String>)| {
        format!("{} is left out with {} replicas ({reason})", first.system, sizes.join(", "))
    };
    systems.into_iter().map(note).collect()
}

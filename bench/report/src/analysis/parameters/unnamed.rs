//! The caption of a table whose rows are named only by their system, their cell and their varied values. It has all that these names hide.

use std::collections::{BTreeMap, BTreeSet};

use super::{counted, other_switches, shared_parameters, varying};
use crate::analysis::floors::floor_of;
use crate::format::{cell::ROTATING_ROLES, metrics};
use crate::{Cell, Durability};

/// A label with more names may list the others instead.
const LISTED_MAX: usize = 3;

/// A cell of the plan, and a system in it.
type Group<'a> = (&'a str, &'a str);

/// The shared parameters, and then the others with the rows that have them: `10k keys; raft.reads=lease; large: values of 64 KiB`.
pub(crate) fn parameters_in_words<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> String {
    let cells = Vec::from_iter(cells);
    let mut varying = varying(&cells);
    let are_switches_shared = varying.iter().all(|it| it.metric != metrics::SWITCHES);
    // Tables name the faults in their rows.
    varying.retain(|it| ![metrics::SWITCHES, metrics::FAULT_SCHEDULE].contains(&it.metric));
    let mut parts = vec![shared_parameters(cells.iter().copied())];
    parts.extend(labelled(&cells, |cell| options(cell, !are_switches_shared)));
    parts.extend(labelled(&cells, |cell| varying.iter().filter_map(|it| it.in_words(cell)).collect()));
    let is_replicated = |cell: &Cell| cell.system != floor_of(&cell.system) && cell.replicas > 0;
    let mut sizes = BTreeMap::new();
    // A caption names the size of a system that has only one before all else.
    if cells
        .iter()
        .any(|it| is_replicated(it) && *sizes.entry(&it.system).or_insert(it.replicas) != it.replicas)
    {
        let replicated = Vec::from_iter(cells.iter().copied().filter(|it| is_replicated(it)));
        parts.extend(labelled(&replicated, |cell| vec![counted(&cell.replicas.to_string(), "replica")]));
    }
    parts.retain(|part| !part.is_empty());
    parts.join("; ")
}

/// Only the options that differ from their defaults; empty if there are none.
pub(crate) fn options_in_words<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> String {
    labelled(&Vec::from_iter(cells), |cell| options(cell, true)).join("; ")
}

fn options(cell: &Cell, has_switches: bool) -> Vec<String> {
    let rotation = format!("{}={}", ROTATING_ROLES.0, ROTATING_ROLES.1);
    let durability = cell.durability.filter(|it| *it != Durability::Fdatasync && cell.is_service());
    let switches = other_switches(cell).filter(|it| has_switches && *it != rotation);
    switches.chain(durability.map(|it| format!("durability={}", it.name()))).collect()
}

/// The terms that all rows of a group have, after the names of the groups that have them. One that differs within a group follows from a
/// varied value, which the rows name.
fn labelled(cells: &[&Cell], terms: impl Fn(&Cell) -> Vec<String>) -> Vec<String> {
    let mut fixed = BTreeMap::<Group<'_>, Vec<String>>::new();
    for cell in cells {
        let own = terms(cell);
        fixed
            .entry((&cell.place.cell, &cell.system))
            .or_insert_with(|| own.clone())
            .retain(|it| own.contains(it));
    }
    let mut by_label = BTreeMap::<String, Vec<&str>>::new();
    for term in BTreeSet::from_iter(fixed.values().flatten()) {
        // An option of a system concerns no other.
        let owner =
            fixed.keys().map(|(_, system)| *system).find(|system| term.starts_with(&format!("{system}.")));
        let concerned = fixed.iter().filter(|((_, system), _)| owner.is_none_or(|it| it == *system));
        let (with, without): (Vec<_>, Vec<_>) = concerned.partition(|(_, terms)| terms.contains(term));
        let [with, without] =
            [with, without].map(|all| Vec::from_iter(all.into_iter().map(|(group, _)| *group)));
        by_label.entry(label(&with, &without)).or_default().push(term);
    }
    by_label.into_iter().map(|(label, terms)| label + &terms.join(", ")).collect()
}

/// The shortest name that includes these groups and excludes the others, with a colon; empty if there are no others.
fn label(with: &[Group<'_>], without: &[Group<'_>]) -> String {
    if without.is_empty() {
        return String::new();
    }
    let names: [fn(&Group<'_>) -> String; 3] =
        [|it| it.1.to_owned(), |it| it.0.to_owned(), |(cell, system)| format!("{system} in {cell}")];
    let mut labels = Vec::new();
    for name in names {
        let [own, others] = [with, without].map(|all| BTreeSet::from_iter(all.iter().map(name)));
        if own.is_disjoint(&others) {
            labels.extend(
                (own.len() > LISTED_MAX).then(|| format!("all but {}", Vec::from_iter(others).join(", "))),
            );
            labels.push(Vec::from_iter(own).join(", "));
        }
    }
    labels.into_iter().min_by_key(String::len).unwrap_or_default() + ": "
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    fn row(system: &str, name: &str, switches: &[(&str, &str)]) -> Cell {
        let switches =
            switches.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Cell { switches, ..cell_of(system, 1, 1.0) }.named(name)
    }

    #[test]
    fn a_fixed_option_is_named_beside_a_varied_one() {
        let raft = |size| {
            row("raft", &format!("a/raft.window={size}"), &[("raft.reads", "lease"), ("raft.window", size)])
        };
        let caption = parameters_in_words(&[raft("1"), raft("8"), row("abd", "a", &[])]);
        assert!(caption.ends_with("4 connections; raft.reads=lease"), "{caption}");
    }

    #[test]
    fn what_only_some_rows_have_follows_their_systems_or_their_cells() {
        let mut cells =
            ["large", "plain", "quick"].map(|name| ["raft", "abd"].map(|it| row(it, name, &[]))).concat();
        for cell in &mut cells {
            match (&cell.cell[..], &cell.system[..]) {
                ("large", _) => cell.value_bytes = 1_000,
                ("quick", "raft") => cell.replicas = 7,
                ("quick", "abd") => cell.durability = Some(Durability::Memory),
                ("plain", "raft") => _ = cell.switches.insert("raft.reads".into(), "log".into()),
                _ => {}
            }
        }
        let caption = parameters_in_words(&cells);
        let parts = [
            "abd in quick: durability=memory",
            "raft in quick: 7 replicas",
            "plain: raft.reads=log",
            "plain, quick: values of 256 B",
            "; large: values of 1",
        ];
        crate::testing::assert_has(&caption, &parts);
    }
}

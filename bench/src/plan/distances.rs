//! Round-trip times between sites: published measurements inside the program, and files of the user.
//!
//! A file has one line for each site, with the times to the sites after it, in milliseconds:
//!
//! ```toml
//! paris = { berlin = 20, madrid = 25 }
//! berlin = { madrid = 40 }
//! ```
//!
//! A square matrix is accepted if it is symmetric and has zeros from each site to itself. [`table`] reads CSV and other tables.
//! Only the pairs that a run uses need a time.

mod matrices;
mod measured;
mod names;
mod regions;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use qlab_input::text;
use serde::{Deserialize, Serialize};
use toml::de::{DeTable, DeValue};

pub(super) use self::matrices::Matrices;
pub(super) use self::names::site_name;
use crate::common::files::{self, is_path, read_file, toml_fault};

/// The matrices inside the program, by name.
const EMBEDDED: [(&str, &str, regions::Aliases); 3] = [
    ("azure", include_str!("../../distances/azure.toml"), regions::AZURE),
    ("aws", include_str!("../../distances/aws.toml"), regions::AWS),
    ("ibm", include_str!("../../distances/ibm.toml"), &[]),
];
/// The longest round-trip time between two sites, in milliseconds.
const ROUND_TRIP_MS_MAX: f64 = 1000.0;
/// Most edits between an unknown site and a name that is suggested for it.
const EDITS_MAX: usize = 2;
const FORM: &str = "a matrix is a TOML file with a line for each site, such as paris = { berlin = 20, madrid = 25 }, \
                    a .csv file with the sites in its heading and its first column, or a list of pairs such as paris berlin 20";

/// The round-trip times between the sites of a matrix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Distances {
    sites: BTreeSet<String>,
    /// By the names of the two sites, see [`pair`].
    round_trips: BTreeMap<String, Duration>,
    /// The site that each further name means.
    #[serde(default)]
    aliases: BTreeMap<String, String>,
    /// Why a pair has no time although its table has an entry, by [`pair`].
    #[serde(skip)]
    errors: BTreeMap<String, String>,
}

impl Distances {
    /// The matrix of a cell that names none.
    pub const DEFAULT: &str = EMBEDDED[0].0;

    /// Stands for the times between the host machines of a run. Nothing is emulated.
    pub(crate) const REAL: &str = "real";

    /// The name of a matrix inside the program, however it was typed.
    pub(super) fn name(text: &str) -> Option<&'static str> {
        qlab_input::name(text, EMBEDDED.map(|(name, ..)| name), |name| *name)
    }

    /// The name or path of the matrix that a plan or a cluster file names. A file that the working folder lacks may lie beside that `file`.
    pub(crate) fn locate(name_or_path: &str, file: &str) -> String {
        if Self::name(name_or_path).is_some() {
            name_or_path.to_owned()
        } else {
            files::locate(name_or_path, file)
        }
    }

    /// The name of a matrix, or its absolute path.
    pub(crate) fn from_anywhere(name_or_path: &str) -> String {
        let path = qlab_input::path(name_or_path).ok().and_then(|path| std::path::absolute(path).ok());
        path.filter(|_| Self::name(name_or_path).is_none())
            .map_or(name_or_path.to_owned(), |it| it.display().to_string())
    }

    /// Reads a matrix by name, or from a file.
    pub fn read(name_or_path: &str) -> Result<Self, String> {
        match EMBEDDED.iter().find(|(name, ..)| *name == name_or_path) {
            Some((name, text, aliases)) => {
                let aliases = aliases.iter().map(|&(alias, site)| (alias.to_owned(), site.to_owned()));
                Ok(Self { aliases: aliases.collect(), ..Self::parse(name, text)? })
            }
            None if is_path(name_or_path) => Self::parse(name_or_path, &read_file(name_or_path)?),
            None => {
                let names = EMBEDDED.map(|(name, ..)| name).join(", ");
                Err(format!(
                    "unknown distances {name_or_path:?}; choose one of {names}, or give the path of a .toml or .csv file"
                ))
            }
        }
    }

    /// The same sites with only the times from and to these. A placement needs no others.
    pub(super) fn around<'a>(&self, own: impl Iterator<Item = &'a str>) -> Self {
        let mut part = Self { sites: self.sites.clone(), aliases: self.aliases.clone(), ..Self::default() };
        for site in BTreeSet::from_iter(own.map(|site| self.resolve(site).to_owned())) {
            for name in self.sites.iter().map(|other| pair(&site, other)) {
                if let Some(time) = self.round_trips.get(&name) {
                    part.round_trips.insert(name, *time);
                } else if let Some(error) = self.errors.get(&name) {
                    part.errors.insert(name, error.clone());
                }
            }
        }
        part
    }

    /// Stand-ins for the times between these sites, until the real ones are measured.
    pub(super) fn unmeasured(sites: &[&str]) -> Self {
        let time = |site, other| Duration::from_millis(u64::from(site != other));
        let pairs = sites.iter().flat_map(|site| sites.iter().map(move |other| (*site, *other)));
        Self::longest_of(pairs.map(|(site, other)| (site.to_owned(), other.to_owned(), time(site, other))))
    }

    /// The longest of the times that were measured between each two sites.
    pub(super) fn longest_of(times: impl Iterator<Item = (String, String, Duration)>) -> Self {
        let mut distances = Self::default();
        for (site, other, time) in times {
            let longest = distances.round_trips.entry(pair(&site, &other)).or_default();
            *longest = time.max(*longest);
            distances.sites.insert(site);
        }
        distances
    }

    fn parse(file: &str, text: &str) -> Result<Self, String> {
        if table::is_table(file, text) {
            return table::parse(file, text);
        }
        let at = |start: usize, reason: &str| format!("{file}:{}: {reason}", text::line_at(text, start));
        let tree = DeTable::parse(text).map_err(|error| {
            let (place, reason) = toml_fault(file, text, &error);
            format!("{place}: {reason}; {FORM}")
        })?;
        let (mut distances, mut shown) = (Self::default(), Vec::<&str>::new());
        for (site, others) in tree.get_ref() {
            for (other, time) in others.get_ref().as_table().ok_or_else(|| at(site.span().start, FORM))? {
                shown.extend([&site.get_ref()[..], other.get_ref()]);
                let (site, other) = (site_name(site.get_ref()), site_name(other.get_ref()));
                let added = milliseconds(time.get_ref()).and_then(|ms| distances.add(&site, &other, ms));
                added.map_err(|reason| at(time.span().start, &format!("{site} to {other}: {reason}")))?;
            }
        }
        distances.name_sites(shown);
        if distances.sites.is_empty() {
            return Err(format!("{file}: it names no site; {FORM}"));
        }
        Ok(distances)
    }

    fn add(&mut self, site: &str, other: &str, ms: f64) -> Result<(), String> {
        check_time(ms)?;
        let round_trip = Duration::from_secs_f64(ms / 1000.0);
        if site == other {
            return if round_trip.is_zero() {
                Ok(())
            } else {
                Err("the time within a site must be 0".into())
            };
        }
        match self.round_trips.insert(pair(site, other), round_trip) {
            Some(back) if back != round_trip => {
                Err(format!("it is {round_trip:?}, but {back:?} the other way: a round trip takes one time"))
            }
            _ => Ok(()),
        }
    }

    /// Sets the sites, from their names in a file. A part of a name that only one site has becomes an alias.
    fn name_sites<'a>(&mut self, shown: impl IntoIterator<Item = &'a str>) {
        let mut meant: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for shown in shown {
            names::short_names(shown)
                .for_each(|part| _ = meant.entry(part).or_default().insert(site_name(shown)));
            self.sites.insert(site_name(shown));
        }
        self.sites.remove("");
        meant.retain(|_, sites| sites.len() == 1);
        self.aliases =
            meant.into_iter().filter_map(|(part, mut sites)| Some((part, sites.pop_first()?))).collect();
    }

    /// Refuses two sites without a valid time between them. `file` names the matrix.
    pub(super) fn check_pair(&self, file: &str, site: &str, other: &str) -> Result<(), String> {
        if self.known_round_trip(site, other).is_some() {
            return Ok(());
        }
        let error = self.errors.get(&pair(self.resolve(site), self.resolve(other))).cloned();
        Err(error.unwrap_or_else(|| {
            format!("{file}: the time from {site} to {other} is missing: add it, or choose other sites")
        }))
    }

    /// Refuses a site that the matrix does not have.
    pub fn check_site(&self, site: &str) -> Result<(), String> {
        if self.sites.contains(self.resolve(site)) {
            return Ok(());
        }
        let known: Vec<&str> = self.sites.iter().map(String::as_str).collect();
        let nearest = self.nearest(site).join(", ");
        let hint = if nearest.is_empty() { nearest } else { format!(" (nearest: {nearest})") };
        Err(format!("unknown site {site:?}{hint}; choose from {}", known.join(", ")))
    }

    /// The site that an alias means. Any other name stays as it is.
    fn resolve<'a>(&'a self, name: &'a str) -> &'a str {
        if self.sites.contains(name) {
            return name;
        }
        let alias = qlab_input::name(name, self.aliases.keys().map(String::as_str), |alias| *alias);
        alias.map_or(name, |alias| self.aliases[alias].as_str())
    }

    /// The names that the fewest edits make of `typed`.
    fn nearest(&self, typed: &str) -> Vec<&str> {
        let names = self.sites.iter().chain(self.aliases.keys()).map(String::as_str);
        let edits = |name: &str| strsim::osa_distance(typed, name);
        let fewest = names.clone().map(edits).fold(EDITS_MAX, usize::min);
        names.filter(|name| edits(name) == fewest).collect()
    }

    /// The round-trip time between two sites whose pair was checked; zero within a site.
    pub fn round_trip(&self, site: &str, other: &str) -> Duration {
        self.known_round_trip(site, other).unwrap_or_default()
    }

    /// The same for any two sites; `None` if the matrix has no time for them.
    pub(super) fn known_round_trip(&self, site: &str, other: &str) -> Option<Duration> {
        let (site, other) = (self.resolve(site), self.resolve(other));
        if site == other { Some(Duration::ZERO) } else { self.round_trips.get(&pair(site, other)).copied() }
    }
}

/// A number of milliseconds, or a time with its unit.
fn milliseconds(time: &DeValue<'_>) -> Result<f64, String> {
    let number = |text: &str| text.parse().map_err(|_| format!("{text} is not a decimal number"));
    match time {
        DeValue::Integer(ms) if ms.radix() == 10 => number(ms.as_str()),
        DeValue::Float(ms) => number(ms.as_str()),
        DeValue::String(text) => typed_milliseconds(text),
        _ => Err("expected a number of milliseconds".into()),
    }
}

fn typed_milliseconds(text: &str) -> Result<f64, String> {
    if text.ends_with(char::is_alphabetic) {
        return Ok(qlab_input::duration(text)?.as_nanos() as f64 / 1e6);
    }
    Ok(qlab_input::number(text)?)
}

fn check_time(ms: f64) -> Result<(), String> {
    if (0.0..=ROUND_TRIP_MS_MAX).contains(&ms) {
        return Ok(());
    }
    Err(format!("the time must be 0 to {ROUND_TRIP_MS_MAX} ms, not {ms}"))
}

/// The names of two sites in alphabetical order. Names contain no space.
fn pair(site: &str, other: &str) -> String {
    format!("{} {}", site.min(other), site.max(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_embedded_matrix_is_complete() {
        for (name, ..) in EMBEDDED {
            let distances = Distances::read(name).unwrap_or_else(|error| panic!("{name}: {error}"));
            let sites = distances.sites.len();
            assert!(sites >= 5 && distances.round_trips.len() == sites * (sites - 1) / 2, "{name}");
        }
    }

    #[test]
    fn a_distance_is_the_same_in_both_directions_and_zero_within_a_site() {
        let distances = Distances::read(Distances::DEFAULT).unwrap();
        let ms = |site, other| distances.round_trip(site, other).as_millis();
        assert_eq!([ms("virginia", "ireland"), ms("ireland", "virginia"), ms("tokyo", "tokyo")], [74, 74, 0]);
    }

    #[test]
    fn a_symmetric_square_is_the_same_matrix_as_its_half() {
        let half = Distances::parse("half", "new-york = { oslo = 90.5 }").unwrap();
        let square = "New_York = { New_York = 0, Oslo = 90.5 }\nOslo = { New_York = \"90.5 ms\", Oslo = 0 }";
        assert_eq!(Distances::parse("square", square), Ok(half));
    }

    #[test]
    fn errors_in_a_matrix_name_the_sites() {
        for (text, reason) in [
            ("a = { b = 1 }\nb = { a = 2 }", "m.toml:2: b to a: it is 2ms, but 1ms the other way"),
            ("a = { a = 1 }", "a to a: the time within a site must be 0"),
            ("a = { b = -1 }", "a to b: the time must be 0 to 1000 ms, not -1"),
            ("a = { b = nan }", "a to b: the time must be 0 to 1000 ms"),
            ("a = 1", "m.toml:1: a matrix is a TOML file"),
            (",a,b\na,0,1\nb,1,0", "a matrix is a TOML file"),
        ] {
            let error = Distances::parse("m.toml", text).expect_err(text);
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn errors_for_unknown_names_list_the_valid_ones() {
        let error = Distances::read("asure").unwrap_err();
        assert!(error.contains("unknown distances \"asure\"; choose one of azure, aws, ibm, or"), "{error}");
        assert!(Distances::read("./none.toml").unwrap_err().starts_with("./none.toml: "));
        for (site, hint) in [
            ("irland", " (nearest: ireland)"),
            ("us-east-3", " (nearest: us-east-1, us-east-2)"),
            ("atlantis", ""),
        ] {
            let error = Distances::read("aws").unwrap().check_site(site).unwrap_err();
            assert!(
                error.starts_with(&format!("unknown site {site:?}{hint}; choose from bahrain, ")),
                "{error}"
            );
        }
    }

    #[test]
    fn every_region_also_has_the_name_that_its_provider_uses() {
        for (name, virginia, oregon, ms) in
            [("aws", "us-east-1", "us-west-2", 72), ("azure", "east-us", "westus2", 76)]
        {
            let distances = Distances::read(name).unwrap();
            assert!(distances.sites.len() >= 15, "{name}");
            assert_eq!(distances.aliases.values().cloned().collect::<BTreeSet<_>>(), distances.sites);
            assert_eq!(distances.check_site(virginia), Ok(()));
            assert_eq!(distances.round_trip(virginia, oregon).as_millis(), ms);
            assert_eq!(distances.round_trip(virginia, "virginia"), Duration::ZERO);
        }
    }
}

//! A plan's text: read with line numbers, changed by the command line, and written again.

mod added_faults;
mod expansion;
mod host_sites;
mod reader;
pub(super) mod systems;
mod unused;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use qlab_report::format::manifest::FLAGS;

use self::expansion::{SIZES, Surroundings};
use self::reader::Reader;
use super::distances::Matrices;
use super::groups::GROUPS_MAX;
use super::keys::{
    MEASURE_LENGTH_KEY, MEASURE_MIN, PERCENT_KEYS, REPLICAS_MAX, ROUNDS_MAX, ROUNDS_MAX_KEY, TURN_LENGTH_KEY,
    TURN_MIN, WARMUP_LENGTH_KEY, duration,
};
use super::point::option_table;
use super::{Plan, Point, Preset, Scalar, Subject, System};
use crate::common::files;

/// Default duration of a measurement; longer where faults last longer.
const MEASURE_DEFAULT: Duration = Duration::from_secs(5);
const TURN_DEFAULT: Duration = Duration::from_millis(200);
/// The finest precision of a capacity: half of the widest step of a search.
const CAPACITY_PRECISION_MIN: f64 = 0.08;
/// The time that a precision may take by default.
const MAX_TIME_DEFAULT: Duration = Duration::from_secs(600);
/// Highest number of points of a plan after expansion.
const POINTS_MAX: usize = 1000;
/// Stands for the file of a plan that flags describe.
const COMMAND_LINE: &str = "command line";
/// The keys of a plan.
pub const PLAN_KEYS: [&str; 12] = [
    "name",
    "description",
    "rounds",
    "warmup",
    "measure",
    "confirm",
    "turns",
    "precision",
    "max_time",
    "seed",
    "shuffle",
    "cell",
];

/// Why a plan cannot run.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PlanError(pub(super) String);

/// A plan before its expansion, which the command line may still change.
#[derive(Clone, Debug)]
pub struct Draft {
    file: String,
    /// The text it was read from; `None` once it was changed.
    source: Option<String>,
    header: BTreeMap<&'static str, Setting>,
    cells: Vec<DraftCell>,
    notes: Vec<String>,
    matrices: Matrices,
}

/// A cell before it is expanded.
#[derive(Clone, Debug)]
struct DraftCell {
    name: String,
    line: usize,
    /// By parameter; switches as `raft.reads`.
    parameters: BTreeMap<String, Setting>,
    /// Its systems before a flag has replaced them; none until then.
    planned_systems: Vec<String>,
}

/// One or several values and where they were written.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) values: Vec<Scalar>,
    /// `FILE:LINE`, or the flag.
    pub(crate) place: String,
}

impl Setting {
    fn is_flag(&self) -> bool {
        self.place.starts_with("--")
    }

    /// Says what is wrong with a value. A flag already names its parameter.
    pub(crate) fn invalid(&self, key: &str, reason: &str) -> PlanError {
        let is_named = self.is_flag() && !key.contains('.');
        let parameter = if is_named { String::new() } else { format!("{key}: ") };
        invalid(self.place.clone(), &format!("{parameter}{reason}"))
    }

    /// Gives its values the form that results have.
    fn normalise(&mut self, key: &str) -> Result<(), PlanError> {
        if SIZES.contains(&key) || key == "groups" {
            let most = if key == "groups" { GROUPS_MAX } else { REPLICAS_MAX };
            self.spell_out_ranges(most).map_err(|reason| self.invalid(key, &reason))?;
        }
        // All of them must hold, so they make no further rows.
        if key == "slo" {
            self.values =
                vec![Scalar::Text(Vec::from_iter(self.values.iter().map(Scalar::to_string)).join(","))];
        }
        let values: Result<_, _> = self.values.iter().map(|value| Point::normal(key, value)).collect();
        self.values = values.map_err(|reason| self.invalid(key, &reason))?;
        Ok(())
    }

    /// Refuses values that are written alike: they would name the same cell twice.
    fn check_distinct(&self) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        let twice = self.values.iter().map(Scalar::to_string).find(|value| !seen.insert(value.clone()));
        twice.map_or(Ok(()), |value| Err(format!("{value} is listed twice")))
    }
}

impl Draft {
    /// Reads a plan. `file` names it in errors.
    pub fn parse(file: &str, text: &str) -> Result<Self, PlanError> {
        let mut draft = Reader { file, text }.read()?;
        let matrices = draft.cells.iter_mut().filter_map(|cell| cell.parameters.get_mut("distances"));
        for matrix in matrices.flat_map(|setting| &mut setting.values) {
            if let Scalar::Text(named) = matrix {
                *named = super::Distances::locate(named, file);
            }
        }
        let disks =
            draft.cells.iter_mut().filter_map(|cell| cell.parameters.get_mut(super::EmulatedDisk::KEY));
        for disk in disks.flat_map(|setting| &mut setting.values) {
            if let Scalar::Text(named) = disk
                && files::is_path(named)
            {
                *named = files::locate(named, file);
            }
        }
        Ok(draft)
    }

    /// A plan of one cell without any parameter, for the command line to fill.
    pub fn one_cell() -> Self {
        let text = format!("name = \"{FLAGS}\"\n[[cell]]\nname = \"cell\"\n");
        let mut draft = Self::parse(COMMAND_LINE, &text).expect("the text is a valid plan");
        draft.source = None;
        draft
    }

    /// Adds a remark on how the plan was read.
    pub fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Sets a parameter of every cell, or one of the plan itself, to the values of a flag.
    pub fn set(&mut self, key: &'static str, values: Vec<Scalar>) {
        self.put(key, Setting { values, place: flag(key) });
    }

    /// Sets a parameter to values that the user has not typed.
    pub fn assume(&mut self, key: &'static str, values: Vec<Scalar>) {
        self.put(key, Setting { values, place: self.file.clone() });
    }

    /// Sets a parameter to the values of a flag that takes lists, and may be given several times.
    pub fn set_lists(&mut self, key: &'static str, lists: &[String]) -> Result<(), PlanError> {
        let values: Result<Vec<_>, _> = lists.iter().map(|list| self.list(&flag(key), list)).collect();
        self.set(key, values?.concat());
        Ok(())
    }

    fn list(&mut self, flag: &str, text: &str) -> Result<Vec<Scalar>, PlanError> {
        // A share such as 0,5 has a decimal comma. As one value, it is refused with that reason.
        let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if flag.ends_with("-fraction")
            && text.split_once(',').is_some_and(|(a, b)| is_digits(a) && is_digits(b.trim_end_matches('%')))
        {
            return Ok(vec![Scalar::Text(text.to_owned())]);
        }
        let values =
            qlab_input::list(text).map_err(|reason| invalid(flag.to_owned(), &reason.to_string()))?;
        if let Some(number) = qlab_input::grouped_number(text) {
            self.note(format!("{flag}: {text} is read as a list; for one number, write {number}"));
        }
        Ok(values.into_iter().map(|value| Scalar::Text(value.to_owned())).collect())
    }

    fn put(&mut self, key: &'static str, given: Setting) {
        self.source = None;
        if PLAN_KEYS.contains(&key) {
            let replaced = match key {
                "rounds" | "precision" => Some(ROUNDS_MAX_KEY),
                "turns" => Some(TURN_LENGTH_KEY),
                "warmup" => Some(WARMUP_LENGTH_KEY),
                "measure" => Some(MEASURE_LENGTH_KEY),
                _ => None,
            };
            if let Some(replaced) = replaced.filter(|_| given.is_flag()) {
                self.cells.iter_mut().for_each(|cell| _ = cell.parameters.remove(replaced));
            }
            self.header.insert(key, given);
            return;
        }
        for cell in &mut self.cells {
            if key == "system" {
                cell.planned_systems = cell.systems();
            }
            if key == "load" && !given.values.iter().any(|load| load.to_string().contains('%')) {
                cell.parameters.retain(|key, _| !PERCENT_KEYS.contains(&&key[..]));
            }
            if SIZES.contains(&key) {
                cell.parameters.retain(|key, own| own.is_flag() || !SIZES.contains(&&key[..]));
            }
            if key == "workload" {
                cell.parameters.retain(|key, own| own.is_flag() || !Preset::SETS.contains(&&key[..]));
            }
            cell.parameters.insert(key.to_owned(), given.clone());
        }
    }

    /// What the plan says that it measures; empty if it says nothing.
    pub(crate) fn description(&self) -> Result<String, PlanError> {
        self.header("description", String::new(), Scalar::word)
    }

    /// Whether a cell measures several systems.
    pub fn compares_systems(&self) -> bool {
        self.cells.iter().any(|cell| cell.systems().len() > 1)
    }

    /// Sets an option of a protocol, written `raft.batching=true,false`, in every cell that measures it.
    pub fn set_option(&mut self, text: &str) -> Result<(), PlanError> {
        let place = "--option".to_owned();
        let parts = text.split_once('=').and_then(|(key, values)| Some((key.split_once('.')?, values)));
        let Some(((system, name), values)) = parts else {
            let reason = format!("{text:?} is no option: write one like raft.batching=true,false");
            return Err(invalid(place, &reason));
        };
        let system = system.parse::<System>().map_err(|reason| invalid(place.clone(), &reason))?.name();
        let key = option_key(system, name);
        let given = Setting { values: self.list(&place, values)?, place };
        let mut measuring: Vec<_> =
            self.cells.iter_mut().filter(|cell| cell.systems().iter().any(|name| name == system)).collect();
        if measuring.is_empty() {
            let reason = format!("{key}: no cell measures {system}: add --system {system}");
            return Err(invalid(given.place, &reason));
        }
        for cell in &mut measuring {
            cell.parameters.insert(key.clone(), given.clone());
        }
        self.source = None;
        Ok(())
    }

    /// Checks and expands the plan. An error has the notes so far, because one of them may explain it.
    pub fn finish(self) -> Result<Plan, PlanError> {
        let notes: String = self.notes.iter().map(|note| format!("\n{note}")).collect();
        self.clone().checked().map_err(|error| {
            let advice = self.advice_on_systems().map(|advice| format!("\n{advice}")).unwrap_or_default();
            PlanError(error.0 + &advice + &notes)
        })
    }

    fn checked(mut self) -> Result<Plan, PlanError> {
        for (key, given) in self.cells.iter_mut().flat_map(|cell| &mut cell.parameters) {
            given.normalise(key)?;
        }
        for (key, given) in
            self.header.iter_mut().filter(|(key, _)| ["rounds", "seed", "shuffle"].contains(key))
        {
            given.normalise(key)?;
        }
        let seed = self.header("seed", 7, |value| value.whole((0, i64::MAX)))?;
        let given_measure = self.header("measure", None, |value| duration(value, MEASURE_MIN).map(Some))?;
        let (mut points, mut ranges, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        let plan = Surroundings { file: &self.file, seed, measure: given_measure, matrices: &self.matrices };
        for cell in &self.cells {
            cell.check_parameters()?;
            let first = points.len();
            notes.extend(cell.expand(&plan, &mut points)?);
            ranges.push(first..points.len());
        }
        if self.remove_unused(&Vec::from_iter(ranges.iter().map(|range| &points[range.clone()])))? {
            return self.checked();
        }
        self.notes.extend(notes);
        // The cell of each point.
        let cells = self.cells.iter().zip(ranges).flat_map(|(cell, range)| range.map(move |_| cell));
        let file = || self.file.clone();
        if points.is_empty() {
            return Err(invalid(file(), "the plan has no cell: add at least one [[cell]]"));
        }
        let usual = points.iter().filter(|point| point.measure_length.is_none());
        let faults_need = usual.map(|point| point.faults.window()).max().unwrap_or_default();
        let measure = given_measure.unwrap_or(MEASURE_DEFAULT.max(faults_need));
        points.iter_mut().for_each(|point| point.faults.fit(point.measure(measure)));
        let warmup =
            self.header("warmup", Duration::from_secs(2), |value| duration(value, Duration::ZERO))?;
        for (point, cell) in points.iter().zip(cells) {
            if point.measure_length.is_some() && point.objective.is_some() {
                let reason = "measure_length does not apply to a capacity: remove it, or pass --measure";
                return Err(cell.invalid(&self.file, reason));
            }
            let (warmup, measure) = (point.warmup_length.unwrap_or(warmup), point.measure(measure));
            let checked = point.faults.check_window(measure).and_then(|()| check_reference(point, &points));
            let checked = checked.and_then(|()| point.check_set_size(warmup + measure));
            checked.map_err(|reason| cell.invalid(&self.file, &reason))?;
        }
        super::notes::of(&points).for_each(|note| self.note(note));
        let drawn = points.iter().filter(|point| point.random.is_some() && !point.faults.is_empty());
        self.notes.extend(drawn.map(|point| {
            format!("{}, {}: random has drawn --faults {}", point.cell, point.system, point.faults)
        }));
        let confirm = self.header("confirm", None, |value| duration(value, MEASURE_MIN).map(Some))?;
        let has_search = points.iter().any(|point| point.objective.is_some());
        if confirm.is_some() && !has_search {
            if self.source.is_some() {
                return Err(
                    self.header["confirm"].invalid("confirm", "no cell searches a capacity: remove it")
                );
            }
            // Flags have removed the searches.
            self.header.remove("confirm");
            self.note("confirm has no effect, because no cell searches a capacity".to_owned());
        }
        let precision = self.header("precision", None, |value| precision(value, &points).map(Some))?;
        let implied_turns = precision.filter(|_| has_ratios(&points)).map(|_| TURN_DEFAULT);
        let longest = points.iter().filter_map(|point| point.measure_length).fold(measure, Duration::max);
        let turns = self.header("turns", implied_turns, turn)?.map(|turn| turn.min(longest));
        // A short turn cannot show a queue that grows slowly.
        let is_searched_in_parts =
            |point: &Point| point.objective.is_some() && point.turn_length.is_none_or(|turn| turn < measure);
        let confirm = confirm.or(turns.filter(|_| points.iter().any(is_searched_in_parts)).map(|_| measure));
        Ok(Plan {
            turns,
            precision,
            max_time: self.header("max_time", precision.map(|_| MAX_TIME_DEFAULT), |value| {
                Ok(Some(qlab_input::duration(&value.to_string())?))
            })?,
            name: self.header("name", String::new(), plan_name)?,
            description: self.description()?,
            rounds: self.header("rounds", 1, |value| value.whole((1, ROUNDS_MAX)))?,
            warmup,
            measure,
            confirm: confirm.filter(|_| has_search).map(|window| window.max(measure)),
            seed,
            shuffle: self.header("shuffle", true, Scalar::boolean)?,
            max_rate_per_s: None,
            points,
            source: self.source.clone().unwrap_or_else(|| self.to_toml()),
            notes: self.notes,
            disks: BTreeMap::new(),
        })
    }

    fn header<T>(
        &self,
        key: &str,
        fallback: T,
        read: impl Fn(&Scalar) -> Result<T, String>,
    ) -> Result<T, PlanError> {
        match self.header.get(key) {
            None if key == "name" => {
                Err(invalid(self.file.clone(), "the plan has no name: add the key \"name\""))
            }
            None => Ok(fallback),
            Some(given) => read(&given.values[0]).map_err(|reason| given.invalid(key, &reason)),
        }
    }

    /// The plan as TOML without the cells' own rounds and times, for `qlab ab`: the other version may refuse these keys.
    pub(crate) fn into_uniform_toml(mut self) -> String {
        for cell in &mut self.cells {
            for key in [ROUNDS_MAX_KEY, TURN_LENGTH_KEY, WARMUP_LENGTH_KEY, MEASURE_LENGTH_KEY] {
                if cell.parameters.remove(key).is_some() {
                    self.source = None;
                }
            }
        }
        self.source.clone().unwrap_or_else(|| self.to_toml())
    }

    /// The plan as TOML, after changes.
    fn to_toml(&self) -> String {
        let one_or_list = |values: &[Scalar]| match values {
            [one] => one.to_toml(),
            many => format!("[{}]", many.iter().map(Scalar::to_toml).collect::<Vec<_>>().join(", ")),
        };
        let line = |key: &str, given: &Setting| format!("{key} = {}\n", one_or_list(&given.values));
        let mut text: String = self.header.iter().map(|(key, given)| line(key, given)).collect();
        for cell in &self.cells {
            text += &format!("\n[[cell]]\nname = {}\n", Scalar::Text(cell.name.clone()).to_toml());
            text.extend(cell.parameters.iter().map(|(key, given)| line(key, given)));
        }
        text
    }
}

impl DraftCell {
    /// Checks that every parameter has a meaning for one of the systems, and every switch for its own. Whether they are compatible
    /// is checked later, for the whole cell.
    fn check_parameters(&self) -> Result<(), PlanError> {
        let systems = self.systems();
        let is_simulated = self.parameters.contains_key("gossip.simulated_nodes");
        let has = |system: System, key: &str| system.has(key, is_simulated && system == System::GOSSIP);
        let is_foreign =
            |key: &str| systems.iter().all(|system| system.parse().is_ok_and(|system| !has(system, key)));
        for (key, given) in &self.parameters {
            let Some((system, switch)) = key.split_once('.') else {
                if is_foreign(key) {
                    let reason = format!("{key} has no meaning for {}: remove it", systems.join(", "));
                    return Err(invalid(given.place.clone(), &reason));
                }
                continue;
            };
            for value in &given.values {
                Subject::of(system, option_table([(switch, &value.to_string()[..])]))
                    .map_err(|reason| invalid(given.place.clone(), &reason))?;
            }
        }
        Ok(())
    }

    fn systems(&self) -> Vec<String> {
        let name = |value| Point::normal("system", value).as_ref().unwrap_or(value).to_string();
        match self.parameters.get("system") {
            Some(given) => given.values.iter().map(name).collect(),
            None => vec![System::DEFAULT.name().to_owned()],
        }
    }

    /// Says that parameters do not fit together. The error names the cell's line, and the flags that have changed the cell.
    fn invalid(&self, file: &str, reason: &str) -> PlanError {
        self.invalid_among(file, |_| true, reason)
    }

    /// The same if only some of the parameters can be the cause.
    fn invalid_among(&self, file: &str, is_cause: impl Fn(&str) -> bool, reason: &str) -> PlanError {
        let places =
            self.parameters.iter().filter(|(key, _)| is_cause(key)).map(|(_, given)| &given.place[..]);
        let flags: BTreeSet<&str> = places.filter(|place| place.starts_with("--")).collect();
        let flags = Vec::from_iter(flags).join(", ");
        let reason =
            if file == COMMAND_LINE { reason.to_owned() } else { format!("cell {:?}: {reason}", self.name) };
        match &flags[..] {
            "" => invalid(format!("{file}:{}", self.line), &reason),
            _ if file == COMMAND_LINE => invalid(flags, &reason),
            _ => invalid(format!("{file}:{} with {flags}", self.line), &reason),
        }
    }
}

/// The flag that sets a key.
pub fn flag(key: &str) -> String {
    match key {
        "rounds" => "--repeats".to_owned(),
        "client_timeout_ms" => "--client-timeout".to_owned(),
        _ => format!("--{}", key.replace('_', "-")),
    }
}

/// The key of an option of a system, however its name was typed.
fn option_key(system: &str, name: &str) -> String {
    format!("{system}.{}", name.trim().to_lowercase().replace('-', "_"))
}

/// Checks that a load in percent refers to a cell with one load of its own.
fn check_reference(point: &Point, points: &[Point]) -> Result<(), String> {
    let Some(name) = &point.percent_of else { return Ok(()) };
    let is_reference =
        |other: &Point| other.cell == *name && other.percent_of.is_none() && other.objective.is_none();
    if points.iter().any(is_reference) {
        if point.percent_of_own
            && !points.iter().any(|other| is_reference(other) && other.system == point.system)
        {
            return Err(format!("percent_of_own: the cell {name:?} lacks {}: add that system", point.system));
        }
        return Ok(());
    }
    Err(format!(
        "percent_of: {name:?} is not a cell that has a fixed load and no list but that of its systems"
    ))
}

/// Says what is wrong in a plan, and what is valid. `place` is `FILE:LINE`, the file, or the flag that set the value.
pub(crate) fn invalid(place: String, reason: &str) -> PlanError {
    PlanError(format!("{place}: {reason}"))
}

/// The name of a plan or a cell. It is part of folder names, tables and tags.
fn plan_name(value: &Scalar) -> Result<String, String> {
    let name: String = value.word()?;
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.is_empty() || name.len() > 40 || !name.chars().all(allowed) {
        return Err(format!("invalid name {name:?}: use 1 to 40 lower-case letters, digits and dashes"));
    }
    Ok(name)
}

fn turn(value: &Scalar) -> Result<Option<Duration>, String> {
    if qlab_input::switch(&value.to_string()).is_ok_and(|is_on| !is_on) {
        return Ok(None);
    }
    duration(value, TURN_MIN)
        .map(Some)
        .map_err(|reason| format!("{reason}; for continuous windows, write off"))
}

/// Whether a precision applies to the ratios of these points, and not to their capacities.
pub(crate) fn has_ratios(points: &[Point]) -> bool {
    points.iter().filter(|point| point.is_service() && point.objective.is_none()).count() >= 2
}

fn precision(value: &Scalar, points: &[Point]) -> Result<f64, String> {
    let text = value.to_string();
    match qlab_input::share(&text)? {
        _ if !has_ratios(points) && points.iter().all(|point| point.objective.is_none()) => {
            Err("it applies to ratios, which need two rows, or to capacities: add a system".to_owned())
        }
        share if !has_ratios(points) && share < CAPACITY_PRECISION_MIN => {
            Err("the rates of a search are up to 16 % apart, so the finest precision is 8%".to_owned())
        }
        share if share > 0.0 && share < 1.0 => Ok(share),
        _ => Err(format!("{text:?} is not between 0 and 100 %: write one like 5%")),
    }
}

#[cfg(test)]
mod tests;

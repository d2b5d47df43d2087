//! Reads a draft from TOML. It knows the position of every value, so that an error names the line and the valid values.

use std::collections::BTreeMap;

use toml::de::{DeTable, DeValue};

use super::{Draft, DraftCell, PLAN_KEYS, PlanError, Setting, invalid, option_key, plan_name};
use crate::common::files::toml_fault;
use crate::plan::distances::Matrices;
use crate::plan::{Point, Scalar, System};

/// Reads the text of a plan.
pub(super) struct Reader<'a> {
    pub(super) file: &'a str,
    pub(super) text: &'a str,
}

/// A key or a value with its position in the text.
type Spanned<T> = toml::Spanned<T>;

impl Reader<'_> {
    pub(super) fn read(&self) -> Result<Draft, PlanError> {
        let tree = DeTable::parse(self.text).map_err(|error| {
            let (place, reason) = toml_fault(self.file, self.text, &error);
            invalid(place, &reason)
        })?;
        let mut header = BTreeMap::new();
        let mut cells = Vec::new();
        for (key, value) in tree.get_ref() {
            let known = PLAN_KEYS.into_iter().find(|known| known == key.get_ref());
            match known.ok_or_else(|| self.unknown(key, &PLAN_KEYS))? {
                "cell" => cells = self.cells(value)?,
                known => _ = header.insert(known, self.single(value)?),
            }
        }
        let (file, source) = (self.file.to_owned(), Some(self.text.to_owned()));
        Ok(Draft { file, source, header, cells, notes: Vec::new(), matrices: Matrices::default() })
    }

    fn cells(&self, value: &Spanned<DeValue<'_>>) -> Result<Vec<DraftCell>, PlanError> {
        let not_cells = || self.invalid(value, "begin each cell with [[cell]]");
        let array = value.get_ref().as_array().ok_or_else(not_cells)?;
        let mut cells: Vec<DraftCell> = Vec::new();
        for value in array.iter() {
            let table = value.get_ref().as_table().ok_or_else(not_cells)?;
            let cell = self.cell(value.span().start, table)?;
            // Cells of one name may give different systems different values.
            let shares_system =
                |other: &DraftCell| other.systems().iter().any(|it| cell.systems().contains(it));
            if cells.iter().any(|other| other.name == cell.name && shares_system(other)) {
                return Err(
                    self.invalid(value, &format!("two cells have the name {:?}: rename one", cell.name))
                );
            }
            cells.push(cell);
        }
        Ok(cells)
    }

    fn cell(&self, start: usize, table: &DeTable<'_>) -> Result<DraftCell, PlanError> {
        let mut cell = DraftCell {
            name: String::new(),
            line: self.line(start),
            parameters: BTreeMap::new(),
            planned_systems: Vec::new(),
        };
        for (key, value) in table {
            match (&key.get_ref()[..], value.get_ref()) {
                ("name", _) => {
                    let given = self.single(value)?;
                    cell.name =
                        plan_name(&given.values[0]).map_err(|reason| invalid(given.place, &reason))?;
                }
                (system, DeValue::Table(switches)) if let Ok(system) = system.parse::<System>() => {
                    self.switches(system.name(), switches, &mut cell)?;
                }
                (known, _) if Point::KEYS.contains(&known) => {
                    cell.parameters.insert(known.to_owned(), self.setting(value)?);
                }
                _ => {
                    let systems = System::names();
                    let keys = [&["name"][..], &Point::KEYS, &systems].concat();
                    return Err(self.unknown(key, &keys));
                }
            }
        }
        self.check_cell(start, cell)
    }

    /// Adds the switches of a table whose own key is `outer`.
    fn switches(&self, outer: &str, table: &DeTable<'_>, cell: &mut DraftCell) -> Result<(), PlanError> {
        for (name, value) in table {
            let key = option_key(outer, name.get_ref());
            if let DeValue::Table(inner) = value.get_ref() {
                self.switches(&key, inner, cell)?;
            } else if cell.parameters.insert(key.clone(), self.setting(value)?).is_some() {
                return Err(self.invalid(value, &format!("{key} is set twice: remove one")));
            }
        }
        Ok(())
    }

    fn check_cell(&self, start: usize, cell: DraftCell) -> Result<DraftCell, PlanError> {
        if cell.name.is_empty() {
            return Err(invalid(self.place(start), "the cell has no name: add the key \"name\""));
        }
        let systems = cell.systems();
        let owner = |key: &String| key.split_once('.').map(|(system, _)| system.to_owned());
        let foreign = cell
            .parameters
            .iter()
            .find(|(key, _)| owner(key).is_some_and(|system| !systems.contains(&system)));
        match foreign {
            Some((key, given)) => {
                let reason = format!(
                    "{key} is set, but the cell {:?} measures {}: remove the key or add its system",
                    cell.name,
                    systems.join(", ")
                );
                Err(invalid(given.place.clone(), &reason))
            }
            None => Ok(cell),
        }
    }

    fn single(&self, value: &Spanned<DeValue<'_>>) -> Result<Setting, PlanError> {
        Ok(Setting { values: vec![self.scalar(value)?], place: self.place(value.span().start) })
    }

    fn setting(&self, value: &Spanned<DeValue<'_>>) -> Result<Setting, PlanError> {
        let Some(list) = value.get_ref().as_array() else { return self.single(value) };
        let values: Vec<Scalar> = list.iter().map(|value| self.scalar(value)).collect::<Result<_, _>>()?;
        if values.is_empty() {
            return Err(self.invalid(value, "the list is empty: write at least one value"));
        }
        Ok(Setting { values, place: self.place(value.span().start) })
    }

    fn scalar(&self, value: &Spanned<DeValue<'_>>) -> Result<Scalar, PlanError> {
        let out_of_range = || self.invalid(value, "the number is out of range");
        match value.get_ref() {
            DeValue::String(text) => Ok(Scalar::Text(text.to_string())),
            DeValue::Boolean(value) => Ok(Scalar::Boolean(*value)),
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
                .map(Scalar::Integer)
                .map_err(|_| out_of_range()),
            // Its digits show whether it is ambiguous, as in 10.000.
            DeValue::Float(number) => Ok(Scalar::Text(number.as_str().to_owned())),
            _ => Err(self.invalid(value, "expected a text, a number, true or false")),
        }
    }

    fn unknown(&self, key: &Spanned<toml::de::DeString<'_>>, valid: &[&str]) -> PlanError {
        let reason = format!("unknown key {:?}; valid keys: {}", key.get_ref(), valid.join(", "));
        invalid(self.place(key.span().start), &reason)
    }

    fn invalid(&self, value: &Spanned<DeValue<'_>>, reason: &str) -> PlanError {
        invalid(self.place(value.span().start), reason)
    }

    fn place(&self, start: usize) -> String {
        format!("{}:{}", self.file, self.line(start))
    }

    fn line(&self, start: usize) -> usize {
        qlab_input::text::line_at(self.text, start)
    }
}

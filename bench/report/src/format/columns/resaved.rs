//! A `cells.csv` that a spreadsheet or a script has saved again: with another separator, lines above the heading, or other forms of numbers.

use super::{Column, find, fixed, read_row};
use crate::Cell;
use crate::format::{lines::TableLine, metrics::Unit};

/// Every heading has these names.
const NEEDED: [&str; 3] = ["system", "cell", "round"];
/// Separate thousands in any notation.
const SPACES: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];
/// A floating-point number holds every whole number up to this.
const EXACT_MAX: f64 = (1_u64 << 53) as f64;

/// How a file writes its numbers.
#[derive(Clone, Copy)]
struct Notation {
    decimal: char,
    thousands: char,
}

const POINT: Notation = Notation { decimal: '.', thousands: ',' };
const COMMA: Notation = Notation { decimal: ',', thousands: '.' };

/// Reads the cells. The error names the line and the cause.
pub(crate) fn read(text: &str) -> Result<Vec<Cell>, String> {
    let table = |separator| {
        let mut lines = TableLine::split(text, separator);
        Some((separator, lines.find(is_heading)?, Vec::from_iter(lines)))
    };
    let (separator, heading, rows) = TableLine::SEPARATORS.into_iter().find_map(table).ok_or(
        "no line names the columns system, cell and round, with commas, semicolons or tabs between them: give the cells.csv of a run",
    )?;
    let columns = columns(&heading).map_err(|reason| format!("line {}: {reason}", heading.number))?;
    rows.iter().try_for_each(|row| check_length(row, &columns))?;
    let notation = Notation::of(&rows, &columns, separator)?;
    let cell = |row: &TableLine| {
        let plain = |(column, text): (&Option<Column>, &String)| {
            column.as_ref().and_then(|column| notation.plain(column, text)).unwrap_or_else(|| text.clone())
        };
        let mut record: csv::StringRecord = columns.iter().zip(&row.fields).map(plain).collect();
        record.set_position(Some(csv::Position::new().set_line(row.number as u64).clone()));
        read_row(&record, &columns)
            .map_err(|error| format!("{error}; correct the line, or remove it if it is no measurement"))
    };
    rows.iter().map(cell).collect()
}

fn is_heading(line: &TableLine) -> bool {
    NEEDED.iter().all(|name| line.fields.iter().any(|field| field.eq_ignore_ascii_case(name)))
}

/// A column without a name is left out: scripts number their rows in one.
fn columns(heading: &TableLine) -> Result<Vec<Option<Column>>, String> {
    let (fixed, mut columns) = (Vec::from_iter(fixed()), Vec::new());
    for name in &heading.fields {
        let known = find(&fixed, name).or_else(|_| find(&fixed, &name.to_lowercase().replace(' ', "_")));
        columns.push(match known {
            Ok(column) if column.is_some() && columns.contains(&column) => {
                return Err(format!("two columns are named {name:?}: remove one"));
            }
            Ok(column) => column,
            Err(_) if name.is_empty() => None,
            Err(_) => {
                return Err(format!(
                    "unknown column {name:?}: restore its name or remove it, unless a newer qlab wrote it"
                ));
            }
        });
    }
    Ok(columns)
}

fn check_length(row: &TableLine, columns: &[Option<Column>]) -> Result<(), String> {
    let (has, needs) = (row.fields.len(), columns.len());
    if columns.iter().skip(has).all(Option::is_none) && row.fields.iter().skip(needs).all(String::is_empty) {
        return Ok(());
    }
    Err(format!(
        "line {} has {has} fields, and the heading has {needs}: it is cut off, lacks quotes, or is no measurement",
        row.number
    ))
}

const fn is_number(column: &Column) -> bool {
    !matches!(column.unit, Unit::Text | Unit::Words)
}

impl Notation {
    /// The notation that the numbers show. Fails if they show both, or if that leaves the value of one open.
    fn of(rows: &[TableLine], columns: &[Option<Column>], separator: char) -> Result<Self, String> {
        let (mut with_point, mut with_comma, mut ambiguous) = (None, None, None);
        for row in rows {
            for (column, text) in columns.iter().zip(&row.fields) {
                let Some(column) = column.as_ref().filter(|column| is_number(column)) else { continue };
                let example = match (POINT.number(text), COMMA.number(text)) {
                    (Some(_), None) => &mut with_point,
                    (None, Some(_)) => &mut with_comma,
                    (one, other) if one != other => &mut ambiguous,
                    _ => continue,
                };
                example.get_or_insert_with(|| format!("{text:?} ({} in line {})", column.name, row.number));
            }
        }
        match (with_point, with_comma, ambiguous) {
            (Some(one), Some(other), _) => Err(format!(
                "{one} and {other} use points and commas differently, so a spreadsheet may have misread numbers: import the original \
                 with the point as its decimal separator"
            )),
            (None, Some(_), _) => Ok(COMMA),
            (None, None, Some(number)) if separator != ',' => Err(format!(
                "{number} may have a fraction or thousands: save the file with decimal points, and with commas between the fields"
            )),
            _ => Ok(POINT),
        }
    }

    /// A field as a run writes it; `None` if it stays as it is.
    fn plain(self, column: &Column, text: &str) -> Option<String> {
        if !is_number(column) {
            return ["true", "false"]
                .into_iter()
                .find(|word| word.eq_ignore_ascii_case(text))
                .map(str::to_owned);
        }
        let plain = self.number(text)?;
        // A whole number may be written as 12.0 or 1.2E+01.
        Some(
            plain
                .parse::<f64>()
                .ok()
                .filter(|value| *value < EXACT_MAX)
                .map_or(plain, |value| value.to_string()),
        )
    }

    /// The number with a decimal point and without separators of thousands, if it is one in this notation.
    fn number(self, text: &str) -> Option<String> {
        let (whole, fraction) = text.split_at(text.find(self.decimal).unwrap_or(text.len()));
        let groups = Vec::from_iter(whole.split(|c| c == self.thousands || SPACES.contains(&c)));
        let first = groups[0].trim_start_matches('-');
        let is_grouped = (1..=3).contains(&first.len())
            && !first.starts_with('0')
            && groups[1..]
                .iter()
                .all(|group| group.len() == 3 && group.bytes().all(|byte| byte.is_ascii_digit()));
        let plain = groups.concat() + &fraction.replace(self.decimal, ".");
        ((groups.len() == 1 || is_grouped) && plain.parse::<f64>().is_ok()).then_some(plain)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::format::columns::tests::write;
    use crate::testing::cell;

    fn written(cell: &Cell) -> String {
        let switches = Vec::from_iter(cell.switches.keys().cloned());
        String::from_utf8(write(std::slice::from_ref(cell), &switches).unwrap()).unwrap()
    }

    fn sample() -> Cell {
        Cell {
            keys: 12_345,
            seed: u64::MAX,
            throughput_per_s: Some(2003.5),
            switches: [("pack".into(), "true".into())].into(),
            ..cell()
        }
    }

    #[test]
    fn the_forms_of_spreadsheets_give_the_same_cell() {
        let text = written(&sample());
        let (heading, row) = text.split_once('\n').unwrap();
        let german = row.replace(',', ";").replace('.', ",").replace("12345", "12.345");
        for form in [
            text.replace(',', "\t").replace("2003.5", "2,003.5").replace("true", "TRUE"),
            text.replace(',', " , ").replace("12345", "1.2345E+04"),
            format!("sep=;\nNightly run;;\n;;\n{}\n{german};;;\n", heading.replace(',', ";").to_uppercase()),
            format!(",{heading},\n0,{}", row.replace("12345", "12345.0")),
        ] {
            assert_eq!(read(&form), Ok(vec![sample()]), "{form}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_refused_with_its_cause() {
        let text = written(&sample());
        for (form, cause) in [
            (text.replace(',', ":"), "no line names the columns"),
            (text.replace(",keys,", ",Remarks,"), "line 1: unknown column \"Remarks\""),
            (text.replace(",keys,", ",seed,"), "two columns are named \"seed\""),
            (text.replace("2003.5", "2.003.333.333"), "use points and commas differently"),
            (text.replace("12345", "12.5"), ":2: keys is \"12.5\""),
            (format!("{text}Total,5\n"), "line 3 has 2 fields"),
            ("system;cell;round;throughput_per_s\na;b;1;1,234".into(), "may have a fraction or thousands"),
        ] {
            let error = read(&form).expect_err(&form);
            assert!(error.contains(cause) && error.len() < 300, "{error}");
        }
    }

    proptest! {
        #[test]
        fn the_numbers_of_an_unchanged_file_keep_their_values(real in proptest::num::f64::NORMAL, thousandths in 0..999_999, seed: u64) {
            let cell = Cell { throughput_per_s: Some(real), cpu_us_per_op: Some(f64::from(thousandths) / 1e3), seed, ..cell() };
            prop_assert_eq!(read(&written(&cell)), Ok(vec![cell]));
        }
    }
}

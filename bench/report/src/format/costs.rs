//! `results/costs.csv`: what an operation costs in the core of each system, in counts that do not depend on the machine.

use serde::{Deserialize, Serialize};

/// The table, from the root of the repository.
pub const COSTS_PATH: &str = "results/costs.csv";
const FORMAT: u32 = 1;

/// The cost of an operation of one system under one load, for all replicas together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CostRow {
    /// The name of the system.
    pub system: String,
    /// Such as `closed:1`.
    pub load: String,
    /// The share of reads.
    pub read_fraction: f64,
    /// Among the replicas, and with the client.
    pub messages_per_op: f64,
    /// Those of the messages, without the transport's own.
    pub bytes_per_op: f64,
    /// Disk syncs.
    pub fsyncs_per_op: f64,
    /// Those of the records, without the journal's own.
    pub record_bytes_per_op: f64,
    /// Made or verified.
    pub signatures_per_op: f64,
    /// On the heap.
    pub allocations_per_op: f64,
    /// `None` if they were not counted. They hold only for the next three fields.
    pub instructions_per_op: Option<u64>,
    /// What `rustc --version` prints.
    pub compiler: String,
    /// Such as `x86_64`.
    pub architecture: String,
    /// With its version.
    pub c_library: String,
}

/// The first column of each line.
#[derive(Serialize, Deserialize)]
struct Version {
    format: u32,
}

/// Why a text is no table of costs.
#[derive(Debug, thiserror::Error)]
pub enum CostsError {
    /// A column is missing, or a value is wrong.
    #[error("this is no table of costs, as scripts/costs.sh writes it: {0}")]
    Csv(#[from] csv::Error),
    /// A later version has written it.
    #[error("the table has format {0}, and this version reads only format {FORMAT}: use a later qlab")]
    Format(u32),
    /// It has only a header, or nothing.
    #[error("the table has no rows: write it with scripts/costs.sh")]
    Empty,
    /// The name of the row.
    #[error("the table has two rows for {0}: write it again with scripts/costs.sh")]
    Twice(String),
    /// The name of the row.
    #[error("a cost of {0} is negative or no number: write the table again with scripts/costs.sh")]
    NoCost(String),
}

impl CostRow {
    /// The rows of a table.
    pub fn parse(text: &[u8]) -> Result<Vec<Self>, CostsError> {
        let mut reader = csv::ReaderBuilder::new().trim(csv::Trim::All).from_reader(text);
        let (headers, mut rows) = (reader.headers()?.clone(), Vec::<Self>::new());
        for record in reader.records() {
            let record = record?;
            let Version { format } = record.deserialize(Some(&headers))?;
            if format != FORMAT {
                return Err(CostsError::Format(format));
            }
            let row: Self = record.deserialize(Some(&headers))?;
            let per_op = [
                row.messages_per_op,
                row.bytes_per_op,
                row.fsyncs_per_op,
                row.record_bytes_per_op,
                row.signatures_per_op,
                row.allocations_per_op,
            ];
            if per_op.iter().any(|cost| !(0.0..f64::INFINITY).contains(cost)) {
                return Err(CostsError::NoCost(row.name()));
            }
            if rows.iter().any(|earlier| earlier.is_same_case(&row)) {
                return Err(CostsError::Twice(row.name()));
            }
            rows.push(row);
        }
        if rows.is_empty() { Err(CostsError::Empty) } else { Ok(rows) }
    }

    /// The table of these rows.
    pub fn to_csv(rows: &[Self]) -> Vec<u8> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        for row in rows {
            writer.serialize((Version { format: FORMAT }, row)).expect("a row has only plain values");
        }
        writer.into_inner().expect("a vector takes every write")
    }

    pub(crate) fn is_same_case(&self, other: &Self) -> bool {
        (&self.system, &self.load, self.read_fraction) == (&other.system, &other.load, other.read_fraction)
    }

    /// Such as `closed:1, 50 % reads`.
    pub(crate) fn load_in_words(&self) -> String {
        format!("{}, {:.0} % reads", self.load, 100.0 * self.read_fraction)
    }

    pub(crate) fn name(&self) -> String {
        format!("{} at {}", self.system, self.load_in_words())
    }

    /// What its instructions hold for.
    pub(crate) fn toolchain(&self) -> String {
        format!("{}, {}, {}", self.compiler, self.architecture, self.c_library)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_read_as_it_was_written_and_a_wrong_one_is_refused_with_its_cause() {
        let row = CostRow { system: "raft".into(), messages_per_op: 6.25, ..CostRow::default() };
        let rows = [row.clone(), CostRow { read_fraction: 1.0, instructions_per_op: Some(9), ..row.clone() }];
        let text = String::from_utf8(CostRow::to_csv(&rows)).unwrap();
        assert_eq!(CostRow::parse(text.as_bytes()).unwrap(), rows);
        let of_spreadsheet = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(CostRow::parse(of_spreadsheet.as_bytes()).unwrap(), rows);

        let error = |text: &str| CostRow::parse(text.as_bytes()).unwrap_err().to_string();
        assert!(error(&text.replace("\n1,", "\n2,")).contains("has format 2"));
        assert!(error(&text.replace("6.25", "many")).contains("line: 2"));
        assert!(error(&text.replace("fsyncs_per_op", "syncs")).contains("fsyncs_per_op"));
        assert!(error("").contains("no rows"));
        assert!(error(str::from_utf8(&CostRow::to_csv(&[row.clone(), row])).unwrap()).contains("two rows"));
    }
}

//! The property files of the core workload of YCSB and go-ycsb. Keys that do not describe the operations are ignored, such as `operationcount`: the plan
//! says how long a load lasts.

use std::collections::BTreeMap;

use qlab_loadgen::keys::{KEYS_MAX, KeyDistribution, YCSB_SKEW};
use qlab_loadgen::mix::Mix;
use qlab_loadgen::sizes::{VALUE_BYTES_MIN, ValueSizes};

use super::{NO_SCANS, Preset};

/// The name of the core workload in go-ycsb.
const GO_CORE: &str = "core";
/// The shares of the operations, with YCSB's defaults. They are weights: their sum need not be 1.
const PROPORTIONS: [(&str, f64); 6] = [
    ("readproportion", 0.95),
    ("readmodifywriteproportion", 0.0),
    ("insertproportion", 0.0),
    ("updateproportion", 0.05),
    ("scanproportion", 0.0),
    // Only forks of YCSB have it.
    ("deleteproportion", 0.0),
];

/// The workload in the text of a file.
pub(super) fn workload(file: &str, text: &str) -> Result<Preset, String> {
    let properties = Properties::parse(file, text);
    let is_core = properties
        .text("workload")
        .map(|class| class.ends_with("CoreWorkload") || class.eq_ignore_ascii_case(GO_CORE));
    if is_core != Some(true) && !PROPORTIONS.iter().any(|(key, _)| properties.values.contains_key(*key)) {
        return Err(format!(
            "{file}: this is no workload of YCSB, because it has no line such as readproportion=0.5"
        ));
    }
    if is_core == Some(false) {
        return Err(properties.wrong("workload", "only CoreWorkload is supported, which go-ycsb calls core"));
    }
    properties.check_unknown_proportions()?;
    let (mix, delete_fraction) = properties.mix()?;
    Ok(Preset {
        delete_fraction,
        keys: properties.text("recordcount").map(|_| properties.count("recordcount", 0)).transpose()?,
        key_distribution: Some(properties.key_distribution(mix)?),
        values: Some(properties.values()?),
        ..Preset::of(file, mix)
    })
}

struct Properties<'a> {
    file: &'a str,
    /// Each with the number of its line.
    values: BTreeMap<String, (usize, String)>,
}

impl<'a> Properties<'a> {
    /// Reads the lines as Java does: `=`, `:` or a blank ends a key, a backslash continues a line, and the last value of a key counts.
    fn parse(file: &'a str, text: &str) -> Self {
        let (mut lines, mut values) = ((1..).zip(text.lines().map(str::trim)), BTreeMap::new());
        while let Some((number, first)) = lines.find(|(_, line)| !line.starts_with(['#', '!'])) {
            let mut line = first.to_owned();
            while line.ends_with('\\') {
                line.pop();
                line += lines.next().map_or("", |(_, next)| next);
            }
            let is_separator = |c: char| c == '=' || c == ':' || c.is_whitespace();
            let (key, value) = line.split_once(is_separator).unwrap_or((&line, ""));
            values.insert(key.to_owned(), (number, value.trim_start_matches(is_separator).to_owned()));
        }
        Self { file, values }
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(|(_, value)| &value[..])
    }

    /// Says what is wrong with a key that the file has.
    fn wrong(&self, key: &str, reason: &str) -> String {
        let (line, value) = &self.values[key];
        format!("{}:{line}: {key}={value}: {reason}", self.file)
    }

    fn count(&self, key: &str, default: u32) -> Result<u32, String> {
        let Some(text) = self.text(key) else { return Ok(default) };
        let count = text.parse().ok().filter(|count| (1..=KEYS_MAX).contains(count));
        count.ok_or_else(|| self.wrong(key, &format!("write a whole number from 1 to {KEYS_MAX}")))
    }

    fn number(&self, key: &str, default: f64, max: f64) -> Result<f64, String> {
        let Some(text) = self.text(key) else { return Ok(default) };
        let number = text.parse().ok().filter(|number| (0.0..=max).contains(number));
        number.ok_or_else(|| self.wrong(key, &format!("write a number from 0 to {max}, such as 0.5")))
    }

    /// Without an operation of the file, the others would have larger shares.
    fn check_unknown_proportions(&self) -> Result<(), String> {
        for (key, (_, value)) in &self.values {
            let is_unknown = key.to_lowercase().contains("proportion")
                && PROPORTIONS.iter().all(|(known, _)| known != key);
            if is_unknown && value.parse() != Ok(0.0) {
                let known = PROPORTIONS.map(|(known, _)| known).join(", ");
                return Err(self.wrong(key, &format!("unknown proportion: set it to 0, or use {known}")));
            }
        }
        Ok(())
    }

    /// The mix, in which deletions are still writes, and their share.
    fn mix(&self) -> Result<(Mix, f64), String> {
        let [read, modify, insert, update, scan, delete] =
            PROPORTIONS.map(|(key, default)| self.number(key, default, 100.0));
        if scan? > 0.0 {
            return Err(self.wrong("scanproportion", &format!("{NO_SCANS}: set it to 0")));
        }
        let (read, modify, insert, delete) = (read?, modify?, insert?, delete?);
        if delete > 0.0 && insert > 0.0 {
            return Err(self
                .wrong("deleteproportion", "a load cannot both insert and delete: set one of the two to 0"));
        }
        let sum = read + modify + insert + update? + delete;
        let mix = Mix::of(read / sum, modify / sum, insert / sum)
            .ok_or_else(|| format!("{}: all proportions are 0: set one above that", self.file))?;
        // Rows show this share, and 0.1 of 0.7 + 0.2 + 0.1 would be 0.10000000000000002.
        Ok((mix, (delete / sum * 1e12).round() / 1e12))
    }

    fn key_distribution(&self, mix: Mix) -> Result<KeyDistribution, String> {
        match &*self.text("requestdistribution").unwrap_or("uniform").to_lowercase() {
            "uniform" => Ok(KeyDistribution::Uniform),
            "latest" if mix.insert_fraction() > 0.0 => Ok(KeyDistribution::Latest { skew: YCSB_SKEW }),
            "zipfian" => Ok(KeyDistribution::Zipfian),
            // Without inserts, the latest keys stay the same. YCSB does not hash their ranks.
            "latest" => Ok(KeyDistribution::Zipf { skew: YCSB_SKEW }),
            "hotspot" => Ok(KeyDistribution::Hotspot {
                keys: self.number("hotspotdatafraction", 0.2, 1.0)?,
                operations: self.number("hotspotopnfraction", 0.8, 1.0)?,
            }),
            _ => Err(self
                .wrong("requestdistribution", "not supported; choose uniform, zipfian, latest or hotspot")),
        }
    }

    /// A value is a whole record. Uniform fields become uniform values with the same bounds and mean.
    fn values(&self) -> Result<ValueSizes, String> {
        let (fields, longest) = (self.count("fieldcount", 10)?, self.count("fieldlength", 100)?);
        let shortest = match &*self.text("fieldlengthdistribution").unwrap_or("constant").to_lowercase() {
            "constant" => longest,
            "uniform" => self.count("minfieldlength", 1)?,
            _ => {
                return Err(
                    self.wrong("fieldlengthdistribution", "not supported; choose constant or uniform")
                );
            }
        };
        let [smallest, largest] = [shortest, longest].map(|length| fields.saturating_mul(length));
        // A value must hold the number that makes it unique.
        ValueSizes::uniform(smallest.max(VALUE_BYTES_MIN.min(largest))..=largest)
            .map_err(|error| format!("{}: fieldcount × fieldlength is {largest}, but {error}", self.file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_java_and_ycsb_read_it() {
        let text = "# A comment \\\n! another\n\n  recordcount : 50\nreadproportion=9\nreadproportion 2\nupdateproportion=0\n\
                    insertproportion = \\\n  1\nreadmodifywriteproportion=1\nthreadcount=4\nrequestdistribution=latest  \n\
                    fieldcount=4\nfieldlengthdistribution=uniform\n";
        let read = workload("w", text).unwrap();
        assert_eq!((Some(read.mix), read.keys), (Mix::of(0.5, 0.25, 0.25), Some(50)));
        assert_eq!(
            (read.key_distribution, read.values),
            ("latest".parse().ok(), ValueSizes::uniform(8..=400).ok())
        );
        let defaults = workload("w", "scanproportion=0\nrequestdistribution=Hotspot").unwrap();
        assert_eq!(
            (Some(defaults.mix), defaults.keys, defaults.values),
            (Mix::reads(0.95), None, ValueSizes::fixed(1000).ok())
        );
        assert_eq!(defaults.key_distribution, "hotspot:0.2:0.8".parse().ok());
    }

    #[test]
    fn deletions_have_their_share_of_all_proportions() {
        for (read, update, delete, shares) in [(0.3, 0.3, 0.4, (0.3, 0.4)), (0.0, 0.0, 2.0, (0.0, 1.0))] {
            let text = format!(
                "readproportion={read}\nupdateproportion={update}\ndeleteproportion={delete}\nappendproportion=0"
            );
            let preset = workload("w", &text).unwrap();
            assert_eq!((preset.mix.read_fraction(), preset.delete_fraction), shares);
        }
    }

    #[test]
    fn what_is_not_supported_is_refused_with_its_line() {
        for (line, reason) in [
            ("scanproportion=0.95", "w:2: scanproportion=0.95: scans are not supported"),
            ("readproportion=0,5", "w:2: readproportion=0,5: write a number"),
            ("readproportion=0", "w: all proportions are 0"),
            ("appendproportion=0.1", "w:2: appendproportion=0.1: unknown proportion"),
            ("ReadProportion=1", "w:2: ReadProportion=1: unknown proportion"),
            ("deleteproportion=1\ninsertproportion=1", "w:2: deleteproportion=1: a load cannot both"),
            ("recordcount=0", "w:2: recordcount=0: write a whole number"),
            ("requestdistribution=sequential", "w:2: requestdistribution=sequential: not supported"),
            ("fieldlengthdistribution=zipfian", "choose constant or uniform"),
            ("fieldlength=100000", "fieldcount × fieldlength is 1000000, but a value has 8 bytes"),
            ("workload=site.ycsb.workloads.TimeSeriesWorkload", "only CoreWorkload"),
        ] {
            let refusal = workload("w", &format!("updateproportion=0\n{line}")).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
        assert!(workload("w", "name = \"plan\"").unwrap_err().contains("no workload of YCSB"));
    }
}

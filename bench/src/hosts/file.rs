//! Files that describe host machines: TOML, or a plain list with one name in each line.

use anyhow::{Context, anyhow, ensure};

use super::{Host, Hosts, ranges};
use crate::common::files::{read_file, toml_fault};

/// What a spreadsheet may have above the names.
const HEADINGS: [&str; 10] =
    ["host", "hosts", "hostname", "hostnames", "name", "ip", "ips", "address", "addresses", "nodelist"];

/// Reads a file in either form. Errors name the line.
pub(super) fn read(path: &str) -> anyhow::Result<Hosts> {
    let text = read_file(path).map_err(|error| anyhow!(error))?;
    if path.ends_with(".toml") || text.contains("[[host]]") {
        return toml::from_str(&text).map_err(|error| {
            let (place, reason) = toml_fault(path, &text, &error);
            anyhow!("{place}: {reason}")
        });
    }
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim()).zip(1..);
    let lines: Vec<(&str, u32)> = lines.filter(|(line, _)| !line.is_empty()).collect();
    let hosts = |(line, number): &(&str, u32)| {
        let place =
            || format!("{path}:{number}: write one name in each line, or tables [[host]] in a .toml file");
        let is_heading = qlab_input::name(line, HEADINGS, |name| *name).is_some() && *number == lines[0].1;
        let is_section = line.starts_with('[') && !ranges::is_ipv6(line);
        ensure!(!is_heading && !is_section, "{}: {line:?} is a heading; put # before it", place());
        // Several lines with commas are a table, whose other columns are no host machines.
        ensure!(
            lines.len() == 1 || ranges::entries(line).count() == 1,
            "{}: {line:?} has several columns",
            place()
        );
        Host::listed(line).with_context(place)
    };
    Ok(Hosts::named(lines.iter().map(hosts).collect::<anyhow::Result<Vec<_>>>()?.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Result<Vec<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let hosts =
            Hosts::parse(file.path().to_str().unwrap(), None, None).map_err(|error| format!("{error:#}"))?;
        Ok(hosts.host.into_iter().map(|host| host.name).collect())
    }

    #[test]
    fn a_plain_list_may_have_comments_and_any_line_ends() {
        for text in ["\u{feff}# rack 1\r\nalpha  # fast\r\n\r\nme@beta", "alpha, me@beta\n"] {
            assert_eq!(names(text).unwrap(), ["alpha", "me@beta"]);
        }
    }

    #[test]
    fn a_line_may_have_a_range() {
        assert_eq!(names("alpha\nn[1,3]\n").unwrap(), ["alpha", "n1", "n3"]);
    }

    #[test]
    fn lines_with_more_than_a_name_are_refused_with_their_number() {
        for text in [
            "\nHost name\nalpha\n",
            "alpha\n[servers]\n",
            "alpha\n[servers:children]\n",
            "\nIP\n10.0.0.1\n",
            "alpha\nbeta slots=4\n",
            "alpha\nbeta,10.0.0.2\n",
            "alpha\nbeta\u{200b}\n",
        ] {
            assert!(names(text).unwrap_err().contains(":2: write one name in each line"), "{text}");
        }
    }
}

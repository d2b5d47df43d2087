//! Lists of hosts as Slurm and pdsh write them, such as `n[01-02,05],gpu3`. Ansible's `n[01:02]` works too.

use std::net::Ipv6Addr;

use anyhow::{Context, ensure};

/// Most names that one entry may stand for.
const NAMES_MAX: usize = 4096;

/// The entries of a list. A comma within brackets separates none.
pub(super) fn entries(list: &str) -> impl Iterator<Item = &str> {
    let mut is_in_brackets = false;
    list.split(move |character| {
        is_in_brackets = character == '[' || is_in_brackets && character != ']';
        character == ',' && !is_in_brackets
    })
}

/// The names for which an entry stands, in their order.
pub(super) fn names(entry: &str) -> anyhow::Result<Vec<String>> {
    let Some((before, rest)) = entry.split_once('[').filter(|_| !is_ipv6(entry)) else {
        return Ok(vec![entry.to_owned()]);
    };
    let wrong = || format!("{:?} is no range of hosts: write one like n[01-04,07]", entry.trim());
    let (ranges, after) = rest.split_once(']').with_context(wrong)?;
    let (endings, mut names) = (names(after)?, Vec::new());
    for range in ranges.split(',').map(str::trim) {
        let (first, last) = range.split_once(['-', ':']).unwrap_or((range, range));
        let (Ok(from), Ok(to)) = (first.parse::<u32>(), last.parse::<u32>()) else { anyhow::bail!(wrong()) };
        ensure!(from <= to, wrong());
        for number in from..=to {
            ensure!(names.len() < NAMES_MAX, "{:?} has over {NAMES_MAX} hosts: name fewer", entry.trim());
            let digits = first.len();
            names.extend(endings.iter().map(|ending| format!("{before}{number:0digits$}{ending}")));
        }
    }
    Ok(names)
}

/// Whether a name is an address in brackets, with or without a user.
pub(super) fn is_ipv6(name: &str) -> bool {
    let host = name.trim().rsplit('@').next().unwrap_or_default();
    let address = host.strip_prefix('[').and_then(|rest| rest.split([']', '%']).next());
    address.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(list: &str) -> anyhow::Result<String> {
        Ok(entries(list).map(names).collect::<anyhow::Result<Vec<_>>>()?.concat().join(" "))
    }

    #[test]
    fn ranges_keep_their_zeros_and_their_order() {
        for (list, names) in [
            ("n[01-02,05,09-10],gpu3", "n01 n02 n05 n09 n10 gpu3"),
            ("r[1-2]n[9-10].lan", "r1n9.lan r1n10.lan r2n9.lan r2n10.lan"),
            ("me@www[01:02]", "me@www01 me@www02"),
            ("me@[fd00::1],[::1]", "me@[fd00::1] [::1]"),
        ] {
            assert_eq!(expanded(list).unwrap(), names);
        }
    }

    #[test]
    fn anything_else_in_brackets_is_refused() {
        for list in ["n[01-02", "n[2-1]", "n[a-c]", "n[]", "[servers:children]", "n[1:9:2]", "n[0-99999]"] {
            assert!(expanded(list).is_err(), "{list}");
        }
    }
}

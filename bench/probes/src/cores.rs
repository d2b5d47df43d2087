//! The processors on which the programs of a host machine run.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, ensure};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use serde::Deserialize;

/// Numbers of processors, written like `0-3,8`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Cores {
    numbers: BTreeSet<usize>,
    text: String,
}

impl Cores {
    /// The processor on which this thread runs now.
    pub fn current() -> Self {
        Self::of(&[sched_getcpu()])
    }

    /// The processors with these numbers.
    pub fn of(numbers: &[usize]) -> Self {
        let text = Vec::from_iter(numbers.iter().map(usize::to_string)).join(",");
        Self { numbers: numbers.iter().copied().collect(), text }
    }

    /// The processors that this thread may use; none if the kernel does not say.
    pub fn allowed() -> Vec<usize> {
        let allowed = sched_getaffinity(None).unwrap_or_default();
        (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect()
    }

    /// Restricts this thread to these processors, and with it all threads and processes that it starts from now on. Fails if one of them
    /// does not exist or must not be used.
    pub fn pin(&self) -> anyhow::Result<()> {
        let (mut chosen, allowed) = (CpuSet::new(), Self::allowed());
        for core in &self.numbers {
            ensure!(
                allowed.contains(core),
                "cores {self}: this host has no CPU {core} for this program, but {}",
                allowed.iter().map(usize::to_string).collect::<Vec<_>>().join(",")
            );
            chosen.set(*core);
        }
        sched_setaffinity(None, &chosen).with_context(|| format!("cannot use only the CPUs {self}"))
    }
}

impl FromStr for Cores {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let range = |part: &str| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let (first, last) = (first.parse::<usize>().ok()?, last.parse::<usize>().ok()?);
            (first <= last && last < CpuSet::MAX_CPU).then_some(first..=last)
        };
        let ranges: Option<Vec<_>> = text.split(',').map(range).collect();
        let ranges = ranges.ok_or_else(|| {
            format!("invalid cores {text:?}: write numbers of CPUs and ranges, such as 0-3,8")
        })?;
        Ok(Self { numbers: ranges.into_iter().flatten().collect(), text: text.to_owned() })
    }
}

impl TryFrom<String> for Cores {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Cores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_are_numbers_and_ranges() {
        let cores: Cores = "0-2,7".parse().unwrap();
        assert_eq!(
            (cores.numbers.iter().copied().collect::<Vec<_>>(), &cores.to_string()[..]),
            (vec![0, 1, 2, 7], "0-2,7")
        );
        for wrong in ["", "a", "3-1", "0..3", "0, 1", "-1", "99999"] {
            assert!(wrong.parse::<Cores>().unwrap_err().contains("such as 0-3,8"), "{wrong}");
        }
    }

    #[test]
    fn only_existing_processors_can_be_chosen() {
        std::thread::spawn(|| {
            let first = (0..).find(|core| sched_getaffinity(None).unwrap().is_set(*core)).unwrap();
            first.to_string().parse::<Cores>().unwrap().pin().unwrap();
            assert_eq!(sched_getaffinity(None).unwrap().count(), 1);
            let error = format!("{first},1023").parse::<Cores>().unwrap().pin().unwrap_err().to_string();
            assert!(error.contains(&format!("no CPU 1023 for this program, but {first}")), "{error}");
        })
        .join()
        .unwrap();
    }
}

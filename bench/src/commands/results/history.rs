//! The runs that the git repository around the working directory has stored. They are read from git, without a checkout.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use qlab_report::format::conditions::Conditions;
use qlab_report::format::network::{Hardware, Network};
use qlab_report::format::run_dir::MANIFEST_FILE;
use qlab_report::format::run_dir::stored::of_contents;
use qlab_report::pages::trend::{Stored, commit_under_test};
use rayon::prelude::*;

use crate::common::code::{git, git_bytes};
use crate::common::console;

/// Most names that an error lists.
const LISTED_MAX: usize = 30;
/// Most commits that an error lists.
const COMMITS_LISTED_MAX: usize = 5;

/// The folder of results whose runs repeat published ones.
const REPEATS: &str = "repeats";

/// The folder of a run in a commit.
struct Folder {
    commit: String,
    /// From the root of the repository, ending in `runs/PLAN/MACHINE/RUN`.
    path: String,
}

impl Folder {
    /// The folder of this file, if the file is the manifest of a run.
    fn of(commit: &str, file: &str) -> Option<Self> {
        let path = file.strip_suffix(MANIFEST_FILE)?.strip_suffix('/')?;
        (path.rsplit('/').nth(3) == Some("runs"))
            .then(|| Self { commit: commit.to_owned(), path: path.to_owned() })
    }

    /// Its name, which sorts by time, its host machine and its plan.
    fn parts(&self) -> [&str; 3] {
        [0, 1, 2].map(|level| self.path.rsplit('/').nth(level).unwrap_or_default())
    }

    fn is_of(&self, plan: &str) -> bool {
        self.parts()[2] == plan
    }

    fn read(&self) -> anyhow::Result<Stored> {
        let place = format!("{}:{}", self.commit, self.path);
        let read = |file: &str| {
            git_bytes(&["cat-file", "blob", &format!("{place}/{file}")]).map_err(std::io::Error::other)
        };
        let run = of_contents(Path::new(&place), &read)?;
        let network = (!run.manifest.hosts.is_empty()).then(|| Network::of_contents(&read)).flatten();
        let (measured, conditions) =
            (commit_under_test(&run).and_then(commit_of), Conditions::of_contents(&read));
        Ok(Stored { commit: self.commit.clone(), is_cut_off: false, measured, run, conditions, network })
    }

    /// Whether it is in a folder `repeats`, beside the published runs.
    fn is_repeat(&self) -> bool {
        self.path.rsplit('/').nth(4) == Some(REPEATS)
    }
}

pub(super) fn commit_of(revision: &str) -> Option<String> {
    git(&["rev-parse", "--verify", "--quiet", "--end-of-options", &format!("{revision}^{{commit}}")]).ok()
}

/// The newest run of a plan in each of two revisions; a repeat only if there is no other. The first is of the same host machine or
/// cluster as the second, if there is such a run.
pub(super) fn pair(plan: &str, [before, after]: [&str; 2]) -> anyhow::Result<[Stored; 2]> {
    check_repository()?;
    let after = newest(plan, after, None)?;
    Ok([newest(plan, before, Some(after.hardware()))?, after])
}

fn newest(plan: &str, revision: &str, like: Option<Hardware<'_>>) -> anyhow::Result<Stored> {
    let commit = commit_of(revision)
        .ok_or_else(|| anyhow!("{revision:?} is no git revision here; {}", what_there_is(plan)))?;
    let files = git(&["ls-tree", "-r", "-z", "--full-tree", "--name-only", &commit])?;
    let folders = files.split('\0').filter_map(|file| Folder::of(&commit, file));
    let mut folders = Vec::from_iter(folders.filter(|folder| folder.is_of(plan)));
    let has_key = |folder: &Folder| like.is_some_and(|like| like.manifest.machine_key == folder.parts()[1]);
    folders.sort_by_cached_key(|folder| (has_key(folder), !folder.is_repeat(), folder.parts()[0].to_owned()));
    let mut other = None;
    for folder in folders.iter().rev() {
        if other.is_some() && !has_key(folder) {
            break;
        }
        match folder.read()? {
            stored if !stored.run.manifest.is_usable() => {}
            stored if like.is_some_and(|like| like.is_like(&stored.hardware())) => return Ok(stored),
            stored => other = other.or(Some(stored)),
        }
    }
    other.ok_or_else(|| {
        anyhow!("{revision} has no complete run of the plan {plan:?}; {}", what_there_is(plan))
    })
}

/// All complete runs of a plan that were not withdrawn, in the order of the commits that added them; a repeat follows its original.
pub(super) fn all(plan: &str) -> anyhow::Result<Vec<Stored>> {
    check_repository()?;
    let mut folders = changed_manifests()?;
    folders.retain(|folder| folder.is_of(plan));
    ensure!(!folders.is_empty(), "no commit has a run of the plan {plan:?}; {}", what_there_is(plan));
    let read: Vec<_> = folders.par_iter().map(Folder::read).collect();
    // A later version of a manifest may withdraw its run.
    let unusable = read.iter().flatten().map(|it| &it.run).filter(|run| !run.manifest.is_usable());
    let mut passed = BTreeSet::from_iter(unusable.map(|run| run.manifest.run.clone()));
    let cut_off =
        if is_shallow() { git(&["rev-list", "--max-parents=0", "HEAD", "--"])? } else { String::new() };
    let mut stored = Vec::new();
    for found in read {
        match found {
            Ok(found) if passed.insert(found.run.manifest.run.clone()) => {
                stored.push(Stored { is_cut_off: cut_off.lines().any(|it| it == found.commit), ..found })
            }
            Ok(_) => {}
            Err(error) => console::note(format!("left out: {error:#}")),
        }
    }
    ensure!(
        !stored.is_empty(),
        "every stored run of the plan {plan:?} is interrupted, withdrawn or unreadable"
    );
    Ok(Stored::in_order_of_code(stored))
}

/// The runs whose manifests a commit up to `HEAD` has added or changed, oldest first.
fn changed_manifests() -> anyhow::Result<Vec<Folder>> {
    let files = format!(":(top,glob)**/runs/*/*/*/{MANIFEST_FILE}");
    let flags = [
        // A merge lists the files that it has from none of its parents.
        "-c",
        "--full-history",
        "--root",
        "--reverse",
        "--topo-order",
        "--diff-filter=AM",
        "--no-renames",
        "--no-relative",
        "--no-show-signature",
    ];
    let log = git(&[&["log", "-z", "--name-only", "--format=%x01%H"], &flags[..], &["--", &files]].concat())?;
    let of_commit = |entry: &str| {
        let mut parts = entry.split('\0').map(|part| part.trim_start_matches('\n'));
        let commit = parts.next().unwrap_or_default();
        let mut folders = Vec::from_iter(parts.filter_map(|file| Folder::of(commit, file)));
        // Git sorts them by host machine first.
        folders.sort_by(|a, b| a.parts().cmp(&b.parts()));
        folders
    };
    Ok(log.split('\u{1}').flat_map(of_commit).collect())
}

/// The commits with runs of a plan, or else the plans with runs, in words.
fn what_there_is(plan: &str) -> String {
    let folders = changed_manifests().unwrap_or_default();
    let mut commits =
        Vec::from_iter(folders.iter().rev().filter(|it| it.is_of(plan)).map(|it| &it.commit[..8]));
    commits.dedup();
    commits.truncate(COMMITS_LISTED_MAX);
    let plans = Vec::from_iter(
        BTreeSet::from_iter(folders.iter().map(|folder| folder.parts()[2])).into_iter().take(LISTED_MAX),
    );
    let found = match (&commits[..], &plans[..]) {
        ([], []) => "no run is committed: commit a folder that qlab run --out has written".to_owned(),
        ([], plans) => format!("the plans with committed runs are {}", plans.join(", ")),
        (commits, _) => format!("the latest commits that stored a run of {plan} are {}", commits.join(", ")),
    };
    if is_shallow() { format!("{found}, but this clone is shallow: git fetch --unshallow") } else { found }
}

/// Whether the clone lacks the commits before some commit.
pub(super) fn is_shallow() -> bool {
    git(&["rev-parse", "--is-shallow-repository"]).is_ok_and(|answer| answer == "true")
}

fn check_repository() -> anyhow::Result<()> {
    let head = git(&["rev-parse", "--verify", "--quiet", "HEAD"]).map(drop).ok();
    head.context("git finds no repository with commits here: change to the one that stores the runs")
}

//! The programs that are compared: given as files, or built from git revisions.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};

use crate::common::child;
use crate::common::code::git;
use crate::common::console;
use crate::common::work::WorkDir;

/// The folder of the programs that were built, in the folder that cargo uses.
const FOLDER: &str = "target/ab";
/// The folder in which cargo has built the working tree.
const RELEASE: &str = "target/release";

/// A version as the command line names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Version {
    /// A program.
    Program(PathBuf),
    /// The full name of a git commit.
    Commit(String),
    /// The command of a node, which this program measures.
    Node(String),
}

impl Version {
    /// Looks for a program or a git revision of this name.
    pub fn find(name: &str) -> anyhow::Result<Self> {
        let path = qlab_input::path(name)?;
        if path.is_file() {
            return Ok(Self::Program(path.canonicalize().with_context(|| name.to_owned())?));
        }
        let commit = git(&["rev-parse", "--verify", "--quiet", &format!("{name}^{{commit}}")]);
        commit.map(Self::Commit).map_err(|_| {
            anyhow!(
                "{name:?} is neither a program nor a git revision here; a shallow clone lacks revisions: git fetch --unshallow"
            )
        })
    }

    /// The running program.
    pub fn running() -> Self {
        // Even if its file has been replaced meanwhile.
        Self::Program("/proc/self/exe".into())
    }

    /// The program of this version. A commit is built unless an earlier call has done it.
    pub fn program(&self) -> anyhow::Result<PathBuf> {
        let commit = match self {
            Self::Program(path) => return Ok(path.clone()),
            Self::Node(_) => return Self::running().program(),
            Self::Commit(commit) => commit,
        };
        let root = PathBuf::from(git(&["rev-parse", "--show-toplevel"])?);
        let program = root.join(FOLDER).join(format!("qlab-{commit}"));
        if !program.exists() {
            console::note(format!("building {}", self.in_words()));
            build(commit, &root, &program).with_context(|| format!("cannot build {commit}"))?;
        }
        Ok(program)
    }

    /// The flag of `qlab run` that selects this version, if it needs one.
    pub fn flags(&self) -> Option<String> {
        if let Self::Node(command) = self { Some(format!("--program={command}")) } else { None }
    }

    /// The name for people: a path, or the first digits of a commit.
    pub fn in_words(&self) -> String {
        match self {
            Self::Program(_) if *self == Self::running() => "this program".to_owned(),
            Self::Program(path) => path.display().to_string(),
            Self::Node(command) => command.clone(),
            Self::Commit(commit) => commit.chars().take(8).collect(),
        }
    }
}

/// Builds a commit in a worktree of its own. All builds share a folder, so that they compile most dependencies only once.
fn build(commit: &str, root: &Path, program: &Path) -> anyhow::Result<()> {
    let folder = root.join(FOLDER);
    // Everything temporary is in this folder, so no other file is replaced or removed.
    let work = WorkDir::create(&folder)?;
    // One build at a time, if the file system has locks. Cargo would take the packages of a later checkout for those of this one.
    let turn = File::open(&folder)?;
    let _ = turn.lock();
    let target = folder.join("build");
    copy_build(&root.join(RELEASE), &work.path().join("build"), &target)?;
    let source = work.path().join("source");
    let source_text = source.to_str().context("the path of the repository is not valid UTF-8")?;
    git(&["worktree", "add", "--detach", source_text, commit])?;
    let status = child::command("cargo")
        .args(["build", "--release", "--bin", "qlab", "--target-dir"])
        .arg(&target)
        .current_dir(&source)
        .status()
        .context("cannot start cargo");
    git(&["worktree", "remove", "--force", source_text])?;
    ensure!(status?.success(), "cargo build failed");
    // Renamed once it is complete: a later call takes the file as it is.
    let partial = work.path().join("qlab");
    fs::copy(target.join("release/qlab"), &partial)?;
    Ok(fs::rename(&partial, program)?)
}

/// Fills a new `target` with the build of the working tree, whose dependencies are already compiled. Cargo compiles the packages of
/// the workspace again, because the files of a new worktree are newer. Building in the original folder would be wrong: cargo would
/// later take the revision's packages for those of the working tree. The copy is named `partial` until it is complete.
fn copy_build(release: &Path, partial: &Path, target: &Path) -> anyhow::Result<()> {
    if target.exists() || !release.exists() {
        return Ok(());
    }
    fs::create_dir(partial)?;
    // Unlike `fs::copy`, this keeps the modification times, which cargo compares.
    let status =
        child::command("cp").arg("-RLp").arg(release).arg(partial).status().context("cannot start cp")?;
    ensure!(status.success(), "cannot copy {} to {}", release.display(), partial.display());
    Ok(fs::rename(partial, target)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_a_program_or_a_revision() {
        let program = std::env::current_exe().unwrap().canonicalize().unwrap();
        let version = Version::find(program.to_str().unwrap()).unwrap();
        assert_eq!((version.program().unwrap(), version), (program.clone(), Version::Program(program)));
        let error = Version::find("no-such-version").unwrap_err().to_string();
        assert!(error.starts_with("\"no-such-version\" is neither a program nor a git revision"), "{error}");
    }
}

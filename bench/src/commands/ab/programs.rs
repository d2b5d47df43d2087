//! The programs that are compared: given as files, or built from git revisions.

use std::path::PathBuf;

use anyhow::{Context, anyhow};

use super::worktree::{FOLDER, build};
use crate::common::code::git;
use crate::common::console;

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
        let commit =
            git(&["rev-parse", "--verify", "--quiet", "--end-of-options", &format!("{name}^{{commit}}")]);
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

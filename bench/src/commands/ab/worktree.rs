//! Builds git revisions, all in one worktree and one build folder.
//!
//! Cargo compiles a crate again only if one of its files is newer than its last build, and git writes only
//! the files in which two revisions differ. So a further revision costs as much as an edit. That is correct
//! only if the build folder gets no crates from other sources while the worktree exists.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::common::child;
use crate::common::work::WorkDir;

/// The folder of the programs that were built, in the folder that cargo uses.
pub(super) const FOLDER: &str = "target/ab";
/// The folder in which cargo has built the user's working tree.
const RELEASE: &str = "target/release";
/// The file which proves that qlab has made the folder of the worktree.
const MARKER: &str = "README";
const MARKER_TEXT: &str = "qlab ab builds revisions in this folder, and discards all changes in it.\n";

/// Builds a commit of the repository at `root`, and stores it as `program`.
pub(super) fn build(commit: &str, root: &Path, program: &Path) -> anyhow::Result<()> {
    let folder = root.join(FOLDER);
    // Files and folders are made here and renamed once they are complete, so an interrupt damages nothing.
    let work = WorkDir::create(&folder)?;
    let lock = File::open(&folder)?;
    // Without locks, another call could switch a shared worktree during this build.
    let parent = if lock.lock().is_ok() { &folder } else { work.path() };
    let own = parent.join("revision");
    claim(&own, &work)?;

    let (source, target) = (own.join("source"), own.join("build"));
    if !target.exists() || switch(&source, commit).is_err() {
        if source.exists() {
            fs::remove_dir_all(&source).with_context(|| format!("cannot remove {}", source.display()))?;
        }
        copy_build(&root.join(RELEASE), &target, &work)?;
        // Git still lists a worktree that `cargo clean` has removed.
        succeed(git_in(root).args(["worktree", "add", "--force", "--detach"]).arg(&source).arg(commit))?;
    }
    let status = command_in("cargo", &source)
        .args(["build", "--release", "--bin", "qlab", "--target-dir"])
        .arg(&target)
        .status()
        .context("cannot start cargo")?;
    ensure!(status.success(), "cargo build failed");
    let partial = work.path().join("qlab");
    fs::copy(target.join("release/qlab"), &partial)?;
    Ok(fs::rename(&partial, program)?)
}

/// Makes the folder with its marker, or checks that an earlier call has made it.
fn claim(folder: &Path, work: &WorkDir) -> anyhow::Result<()> {
    if !folder.exists() {
        let partial = work.path().join("marked");
        fs::create_dir(&partial)?;
        fs::write(partial.join(MARKER), MARKER_TEXT)?;
        fs::rename(partial, folder)?;
    }
    let is_marked = fs::read_to_string(folder.join(MARKER)).is_ok_and(|text| text == MARKER_TEXT);
    ensure!(
        is_marked,
        "qlab builds revisions in {}, but has not made that folder: move it",
        folder.display()
    );
    Ok(())
}

/// Gives an existing worktree exactly the files of a commit.
fn switch(source: &Path, commit: &str) -> anyhow::Result<()> {
    // In a damaged worktree, git would find the user's repository. In a copied one, it would find the
    // original.
    let git_dir = succeed(git_in(source).args(["rev-parse", "--absolute-git-dir"]))?;
    let git_dir = Path::new(&git_dir);
    let registered = git_dir.join(fs::read_to_string(git_dir.join("gitdir"))?.trim_end());
    let is_own = !source.is_symlink() && registered.canonicalize()? == source.join(".git").canonicalize()?;
    ensure!(is_own, "{} is not the worktree that git has registered", source.display());
    succeed(git_in(source).args(["checkout", "--force", "--detach", commit]))?;
    succeed(git_in(source).args(["clean", "--force", "-dx"]))?;
    Ok(())
}

/// Fills a new `target` with the build of the user's working tree, whose dependencies are already compiled.
/// Cargo compiles the crates of the workspace again, because the files of a new worktree are newer.
fn copy_build(release: &Path, target: &Path, work: &WorkDir) -> anyhow::Result<()> {
    if target.exists() || !release.exists() {
        return Ok(());
    }
    let partial = work.path().join("build");
    fs::create_dir(&partial)?;
    // Unlike `fs::copy`, this keeps the modification times, which cargo compares.
    succeed(child::command("cp").arg("-RLp").arg(release).arg(&partial))?;
    Ok(fs::rename(partial, target)?)
}

fn git_in(dir: &Path) -> Command {
    command_in("git", dir)
}

/// In a git hook, these variables would direct git to the user's working tree and index.
fn command_in(program: &str, dir: &Path) -> Command {
    let mut command = child::command(program);
    command.current_dir(dir).env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    command
}

/// Runs a command that must succeed, and returns what it prints.
fn succeed(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot start {program}"))?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

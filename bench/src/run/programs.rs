//! The files behind the commands that start a user's nodes.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use rustix::fs::{Access, access};

use crate::plan::{Plan, Point};

/// Fails if a command names no file that can be started.
pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    for command in plan.points.iter().filter_map(Point::command) {
        let program = &command[0];
        let path = locate(program).with_context(|| {
            format!("--program: {program} does not exist: give the path of a node, such as ./node.py")
        })?;
        ensure!(
            access(&path, Access::EXEC_OK).is_ok(),
            "--program: {program} is not executable: run chmod +x on it, or put its interpreter before it"
        );
    }
    Ok(())
}

/// The hash of each program, and of each script that is an interpreter's first file, by its word in the command.
/// Later arguments may be files that the program itself writes.
pub(super) fn hashes(plan: &Plan) -> BTreeMap<String, String> {
    let mut hashes = BTreeMap::new();
    for command in plan.points.iter().filter_map(Point::command) {
        let is_on_path = !command[0].contains('/');
        let script = command[1..].iter().find(|word| is_on_path && PathBuf::from(word).is_file());
        let files =
            [(&command[0], locate(&command[0]))].into_iter().chain(script.map(|it| (it, Some(it.into()))));
        hashes.extend(files.filter_map(|(word, path)| Some((word.clone(), hash(path?)?))));
    }
    hashes
}

fn hash(path: PathBuf) -> Option<String> {
    Some(blake3::Hasher::new().update_reader(File::open(path).ok()?).ok()?.finalize().to_string())
}

/// The file that a shell would start.
fn locate(program: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(|path| path.is_file());
    }
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders).map(|folder| folder.join(program)).find(|path| path.is_file())
}

//! The folders in which replicas keep their journals, among the files of the user.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use laboratory::common::work::WorkDir;

use crate::{program, temp_dir};

/// Starts an agent in an empty folder and kills it. Returns the folder that it leaves.
fn leftover(data: &Path) -> PathBuf {
    let mut agent = program("agent").arg(data).stdin(Stdio::piped()).spawn().unwrap();
    BufReader::new(agent.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    agent.kill().unwrap();
    agent.wait().unwrap();
    let folder = fs::read_dir(data).unwrap().next().unwrap().unwrap().path();
    fs::create_dir_all(folder.join("1-0/journal-0")).unwrap();
    folder
}

#[test]
fn folders_of_killed_processes_are_removed_by_the_next_process() {
    let out = temp_dir();
    let folder = leftover(out.path());
    drop(WorkDir::create(out.path()).unwrap());
    assert!(!folder.exists());
}

#[test]
fn folders_that_the_user_made_or_renamed_are_left_unchanged() {
    let out = temp_dir();
    let [saved, notes, locked, other, link] =
        [".work-saved", ".work-notes", ".work-locked", "other", ".work-link"]
            .map(|name| out.path().join(name));
    fs::rename(leftover(out.path()), &saved).unwrap();
    [&notes, &locked, &other].iter().for_each(|folder| fs::create_dir(folder).unwrap());
    fs::write(notes.join("notes.txt"), "notes").unwrap();
    fs::write(locked.join("lock"), "").unwrap();
    symlink(&other, &link).unwrap();
    drop(WorkDir::create(out.path()).unwrap());
    let entries = |folder: &PathBuf| fs::read_dir(folder).map(Iterator::count).ok();
    assert_eq!([&saved, &notes, &locked, &link].map(entries), [2, 1, 1, 0].map(Some));
}

#[test]
fn keeping_the_logs_does_not_follow_symbolic_links() {
    let [out, other] = [(); 2].map(|()| temp_dir());
    let notes = other.path().join("notes.txt");
    fs::write(&notes, "notes").unwrap();
    let work = WorkDir::create(out.path()).unwrap();
    symlink(other.path(), work.path().join("link")).unwrap();
    assert_eq!(work.keep_logs(), None);
    assert!(notes.exists());
}

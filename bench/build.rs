//! Tells the program what it was built from and with: results name the commit, the compiler and the profile.

use std::{env, fs, path::Path, process::Command};

/// The files of the repository that the program is made of, as pathspecs of git.
const SOURCES: [&str; 9] = [
    "Cargo.toml",
    "Cargo.lock",
    "bench",
    "loadgen",
    "protocols",
    ":!*.md",
    ":!*/tests/*",
    ":!*/benches/*",
    ":!*/scenarios/*",
];

fn main() {
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let version = printed(Command::new(rustc).arg("--version"));
    println!("cargo::rustc-env=QLAB_RUSTC={}", version.unwrap_or_default());
    println!("cargo::rustc-env=QLAB_PROFILE={}", env::var("PROFILE").unwrap_or_default());
    println!("cargo::rerun-if-changed=build.rs");

    let (commit, is_dirty) = of_package().or_else(of_checkout).unwrap_or((String::new(), true));
    println!("cargo::rustc-env=QLAB_COMMIT={commit}");
    println!("cargo::rustc-env=QLAB_DIRTY={is_dirty}");
}

/// The commit that `cargo package` has recorded, and whether the sources differed from it.
fn of_package() -> Option<(String, bool)> {
    let record = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let commit = record.split('"').skip_while(|word| *word != "sha1").nth(2)?;
    Some((commit.to_owned(), record.contains("\"dirty\": true")))
}

/// The same for a checkout. Sources that are unpacked within another repository have no commit.
fn of_checkout() -> Option<(String, bool)> {
    git(&["rev-parse", "--show-prefix"]).filter(String::is_empty)?;
    let commit = git(&["rev-parse", "HEAD"])?;
    let branch = git(&["symbolic-ref", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = Path::new("..").join(git(&["rev-parse", "--git-path", name])?);
        // A path that does not exist would start this script for every build.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    // Files are named one by one, because cargo would watch everything in a folder.
    for file in git(&[&["ls-files", "-z", "--"][..], &SOURCES].concat())?.split_terminator('\0') {
        println!("cargo::rerun-if-changed=../{file}");
    }
    let changes = git(&[&["status", "--porcelain", "--untracked-files=no", "--"][..], &SOURCES].concat());
    Some((commit, changes.is_none_or(|changes| !changes.is_empty())))
}

/// Runs git in the root of the workspace.
fn git(arguments: &[&str]) -> Option<String> {
    printed(Command::new("git").current_dir("..").arg("--no-optional-locks").args(arguments))
}

fn printed(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

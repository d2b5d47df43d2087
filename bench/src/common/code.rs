//! The code behind a result: its commit, and the compiler and profile of the build.

use anyhow::{Context, ensure};
use qlab_report::Code;

use crate::common::child;

/// These facts of this program. If it was built neither from a checkout nor from a package, the commit is empty and counts as changed.
pub fn code() -> Code {
    Code {
        git_dirty: env!("QLAB_DIRTY") == "true",
        git_commit: env!("QLAB_COMMIT").to_owned(),
        rustc: env!("QLAB_RUSTC").to_owned(),
        profile: env!("QLAB_PROFILE").to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

/// The commit of this program, as one word that also says whether its sources were changed.
pub(crate) fn commit_and_changes() -> String {
    let Code { version, git_commit, git_dirty, .. } = code();
    format!("{version}-{git_commit}{}", if git_dirty { "-changed" } else { "" })
}

/// Runs git in the working directory, and returns what it prints.
pub fn git(arguments: &[&str]) -> anyhow::Result<String> {
    Ok(String::from_utf8_lossy(&git_bytes(arguments)?).trim().to_owned())
}

/// The same, unchanged.
pub fn git_bytes(arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
    let output = child::command("git").args(arguments).output().context("cannot start git")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git {}: {}", arguments.join(" "), error.trim());
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_knows_its_compiler_profile_and_commit() {
        let code = code();
        assert!(code.rustc.starts_with("rustc ") && !code.profile.is_empty());
        assert!(code.git_dirty || code.git_commit.len() >= 40, "a clean checkout has a commit");
    }
}

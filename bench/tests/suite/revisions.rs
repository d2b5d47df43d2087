//! How `qlab ab` builds git revisions. A tiny package with the name `qlab` stands in for the laboratory.

use crate::{End, Ended, shell, temp_dir};

/// Runs a script in a repository whose last three commits print 1, 2 and 3, and share a library. `built`
/// lets `qlab ab` build a revision, and runs that program.
fn with_three_revisions(script: &str) -> Ended {
    let set_up = r#"
        built() { qlab ab $1 $1 || target/ab/qlab-$(git rev-parse $1); }
        cargo new --quiet --vcs git qlab
        cd qlab
        cargo new --quiet --lib library
        echo "library = { path = 'library' }" >> Cargo.toml
        cargo generate-lockfile --quiet
        for n in 1 2 3; do echo "fn main() { print!(\"$n\") }" > src/main.rs; commit; done
    "#;
    let dir = temp_dir();
    let mut command = shell(dir.path(), &format!("{set_up}{script}"));
    command.env_remove("CARGO_TARGET_DIR").env("CARGO_TERM_COLOR", "never").end()
}

#[test]
fn a_further_revision_compiles_only_the_crates_that_differ() {
    let ended = with_three_revisions("built HEAD~1; built HEAD; built HEAD~2; git worktree list | wc -l");
    assert_eq!(ended.stdout, "2312\n", "{ended}");
    assert_eq!(ended.stderr.matches("Compiling library").count(), 1, "{ended}");
}

#[test]
fn a_damaged_worktree_gives_the_right_program_and_leaves_the_changes_of_the_user() {
    for damage in [
        "rm -r target",
        "rm target/ab/revision/source/.git",
        "rm -r .git/worktrees",
        "touch .git/worktrees/source/index.lock",
        "echo wrong | tee target/ab/revision/source/{build.rs,src/main.rs} >&2",
        "cargo build --quiet --release; rm -r target/ab/revision/build",
        "export GIT_DIR=$PWD/.git GIT_INDEX_FILE=$PWD/.git/index",
    ] {
        let ended = with_three_revisions(&format!(
            "echo 'fn main() {{}}' > src/main.rs; built HEAD~1; rm target/ab/qlab-*
             {damage}; built HEAD~1; git status --short"
        ));
        assert_eq!(ended.stdout, "22 M src/main.rs\n", "{damage}: {ended}");
    }
}

#[test]
fn a_copy_of_a_repository_leaves_the_worktree_of_the_original() {
    let ended = with_three_revisions(
        "built HEAD; cp -a . ../copy; (cd ../copy; built HEAD~1)
         git -C target/ab/revision/source status --short",
    );
    assert_eq!(ended.exits(0).stdout, "32");
}

#[test]
fn a_folder_of_the_user_in_the_place_of_the_worktree_is_refused() {
    let ended = with_three_revisions(
        "mine=target/ab/revision/source; mkdir -p $mine; echo mine > $mine/notes
         qlab ab HEAD HEAD || cat $mine/notes",
    );
    assert_eq!(ended.says("has not made that folder: move it").stdout, "mine\n");
}

#[test]
fn building_a_revision_changes_no_worktree_and_no_file_of_the_user() {
    let dir = temp_dir();
    let script = r#"
        cargo new --quiet --vcs git qlab
        cd qlab
        commit
        git worktree add --quiet --detach target/ab/source
        program=target/ab/qlab-$(git rev-parse HEAD)
        echo uncommitted > target/ab/source/notes
        echo mine > $program.partial
        qlab ab HEAD HEAD || $program
        cat target/ab/source/notes $program.partial
        git worktree list | grep -vc ab/revision/source"#;
    let ended = shell(dir.path(), script).end();
    assert_eq!(ended.stdout, "Hello, world!\nuncommitted\nmine\n2\n", "{ended}");
}

#[test]
fn a_revision_is_built_from_its_own_sources_with_the_compiled_dependencies_of_the_working_tree() {
    let dir = temp_dir();
    let script = r#"
        cargo new --quiet --vcs git --lib library
        (cd library && commit)
        cargo new --quiet --vcs git qlab
        cd qlab
        echo "library = { git = 'file://$PWD/../library' }" >> Cargo.toml
        echo 'fn main() { eprint!("the revision") }' > src/main.rs
        commit
        echo 'fn main() { print!("the working tree") }' > src/main.rs
        cargo build --quiet --release
        qlab ab HEAD HEAD || cargo run --quiet --release"#;
    let mut command = shell(dir.path(), script);
    command.env_remove("CARGO_TARGET_DIR").env("CARGO_TERM_COLOR", "never");
    command.env_remove("CARGO_NET_OFFLINE").env("CARGO_HOME", dir.path().join("cargo"));
    let ended = command.end().says("Compiling qlab").never_says("Compiling library");
    assert_eq!(ended.says("printed no results: the revision").stdout, "the working tree");
}

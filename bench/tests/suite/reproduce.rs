//! `qlab results witness` and `scripts/reproduce.sh`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use qlab_report::{Run, Status};
use tempfile::TempDir;

use crate::{End, in_repository, qlab_in, shell, temp_dir};

/// The program, without its doctor, and with a witness that does not depend on the other tests: it rejects a run for each line of the
/// file `rejections`. If the file `killing` exists, a run is killed after its first row.
const STAND_IN: &str = r#"#!/usr/bin/env bash
case $1-${2-} in
    doctor-) ;;
    results-witness) if [[ -s rejections ]]; then sed -i 1d rejections; echo "a run: rejected"; exit 3; fi ;;
    run-*second.toml)
        [[ -e killing ]] || exec "$REAL" "$@"
        "$REAL" "$@" &
        until grep -qs '"rows":[1-9]' qlab-results/reproduce/run-second.toml/runs/*/*/*/resume.json; do kill -0 $! || exit; sleep 0.01; done
        kill -KILL $! && rm killing && wait $! ;;
    *) exec "$REAL" "$@" ;;
esac
"#;

/// With the script, and the plans `first.toml` of one round and `second.toml` of several.
fn repository(files: &[(&str, &str)]) -> TempDir {
    let root = temp_dir();
    let write = |name: &str, text: &str| fs::write(root.path().join(name), text).unwrap();
    for (name, rounds) in [("first", 1), ("second", 6)] {
        let cell = "[[cell]]\nname = 'a'\nsystem = 'unreplicated'\nkeys = 10\nload = 'closed:1'";
        let plan = format!("name = '{name}'\nrounds = {rounds}\nwarmup = '50ms'\nmeasure = '200ms'\n{cell}");
        write(&format!("{name}.toml"), &plan);
    }
    files.iter().chain([&("stand-in", STAND_IN)]).for_each(|(name, text)| write(name, text));
    fs::set_permissions(root.path().join("stand-in"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::create_dir(root.path().join("scripts")).unwrap();
    fs::copy(in_repository("scripts/reproduce.sh"), root.path().join("scripts/reproduce.sh")).unwrap();
    root
}

fn reproduce(root: &TempDir, plans: &str) -> crate::ended::Ended {
    shell(root.path(), &format!("REAL=$0 QLAB=./stand-in scripts/reproduce.sh {plans}")).end()
}

fn runs(root: &TempDir, dir: &str) -> Vec<Run> {
    Run::read_all(&root.path().join(dir)).unwrap()
}

#[test]
fn a_rejected_run_is_noted_and_repeated_but_not_for_ever() {
    let root = repository(&[("rejections", "1\n2\n3\n4\n")]);
    reproduce(&root, "first.toml").exits(3).says("first.toml ended with code 3");
    assert!(runs(&root, "results").is_empty());
    reproduce(&root, "first.toml").exits(0);
    assert_eq!([runs(&root, "results").len(), runs(&root, "qlab-results/reproduce/rejected").len()], [1, 4]);
    assert_eq!(fs::read_to_string(root.path().join("results/rejected.txt")).unwrap().lines().count(), 4);
}

#[test]
fn a_second_call_skips_the_finished_run_and_resumes_the_killed_one() {
    let root = repository(&[("killing", "")]);
    reproduce(&root, "first.toml second.toml").fails();
    reproduce(&root, "first.toml second.toml")
        .exits(0)
        .says("finished earlier")
        .says("the run was resumed after");
    let found = runs(&root, "results");
    assert_eq!(Vec::from_iter(found.iter().map(|run| run.cells.len())), [1, 6]);
    assert!(found.iter().all(|run| run.manifest.status == Status::Complete));
    reproduce(&root, "first.toml").exits(0).never_says("finished earlier");
}

#[test]
fn the_witness_rejects_a_stored_run_that_other_programs_have_disturbed() {
    let samples = in_repository("bench/tests/releases/later/results");
    let witness = |dir: &Path| qlab_in(&samples, &format!("results witness '{}'", dir.display()));
    witness(&samples)
        .exits(3)
        .prints("rejected, with 8 of 8 cycles and windows disturbed")
        .prints("accepted, with 0 of 1 ");
    witness(temp_dir().path()).exits(2).says("found no finished run");
    witness(&in_repository("bench/tests/releases/1c894132/results")).exits(3).prints("no row has a record");
    witness(&in_repository("results")).exits(0).prints("accepted, because it ran in virtual time");
}

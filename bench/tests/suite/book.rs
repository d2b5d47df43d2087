//! `qlab book` from outside, and the published runs.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use qlab_report::Run;
use qlab_report::View;
use qlab_report::pages::terminal::short;

use crate::{End, entries, in_repository, printed_in, shell, temp_dir};

#[test]
fn a_document_keeps_its_text_if_it_cannot_be_written_and_its_link_and_permissions_if_it_can() {
    const TEXT: &str = "My text.\n<!-- qlab:begin runs -->\nstale\n<!-- qlab:end runs -->\n";
    let root = temp_dir();
    let [document, link] = ["document", "README.md"].map(|name| root.path().join(name));
    fs::create_dir(root.path().join("results")).unwrap();
    fs::write(&document, TEXT).unwrap();
    fs::set_permissions(&document, fs::Permissions::from_mode(0o640)).unwrap();
    symlink(&document, &link).unwrap();
    // Every write fails, as on a full disk.
    shell(root.path(), "trap '' XFSZ; ulimit -f 0; qlab book").end().fails().says("README.md");
    assert_eq!(fs::read_to_string(&document).unwrap(), TEXT);
    printed_in(root.path(), "book");
    let rewritten = fs::read_to_string(&document).unwrap();
    assert!(rewritten.starts_with("My text.\n") && !rewritten.contains("stale"), "{rewritten}");
    assert_eq!(fs::metadata(&document).unwrap().permissions().mode() & 0o777, 0o640);
    assert!(link.is_symlink());
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 3, "no temporary file stays");
}

#[test]
fn the_short_table_of_every_published_run_fits_80_columns() {
    let plans = entries(&in_repository("results/runs"));
    for dir in plans.iter().flat_map(|plan| entries(plan)).flat_map(|machine| entries(&machine)) {
        let text = short(&View::of(&Run::read(&dir).unwrap().cells), None);
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{}\n{text}", dir.display());
        assert!(text.starts_with("system ") && !text.contains(['?', '*']), "{}\n{text}", dir.display());
    }
}

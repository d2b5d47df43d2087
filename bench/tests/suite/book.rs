//! `qlab book` from outside.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use crate::text;

#[test]
fn a_document_keeps_its_text_if_it_cannot_be_written_and_its_link_and_permissions_if_it_can() {
    const TEXT: &str = "My text.\n<!-- qlab:begin runs -->\nstale\n<!-- qlab:end runs -->\n";
    let root = tempfile::tempdir().unwrap();
    let [document, link] = ["document", "README.md"].map(|name| root.path().join(name));
    fs::create_dir(root.path().join("results")).unwrap();
    fs::write(&document, TEXT).unwrap();
    fs::set_permissions(&document, fs::Permissions::from_mode(0o640)).unwrap();
    symlink(&document, &link).unwrap();
    let book = |limit: &str| {
        let script = format!("{limit} exec \"$0\" book");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_qlab")]).current_dir(root.path()).output().unwrap()
    };
    // Every write fails, as on a full disk.
    let failed = book("trap '' XFSZ; ulimit -f 0;");
    assert!(!failed.status.success() && text(&failed.stderr).contains("README.md"), "{failed:?}");
    assert_eq!(fs::read_to_string(&document).unwrap(), TEXT);
    assert!(book("").status.success());
    let rewritten = fs::read_to_string(&document).unwrap();
    assert!(rewritten.starts_with("My text.\n") && !rewritten.contains("stale"), "{rewritten}");
    assert_eq!(fs::metadata(&document).unwrap().permissions().mode() & 0o777, 0o640);
    assert!(link.is_symlink());
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 3, "no temporary file stays");
}

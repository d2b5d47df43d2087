//! `protocols/INVARIANTS.md` lists the laws of the simulator with the same codes and names as the source files.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The text of all files in a folder and its subfolders.
fn text_of(folder: &Path) -> String {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| if path.is_dir() { text_of(&path) } else { fs::read_to_string(path).unwrap() }).collect()
}

/// Whether a string is a law: a code such as `A2`, `L` or `W`, a space and a name in lower case.
fn is_law(text: &str) -> bool {
    let Some((code, name)) = text.split_once(' ') else { return false };
    let letter = code.trim_end_matches(|digit: char| digit.is_ascii_digit());
    let is_code =
        matches!(letter.as_bytes(), [b'A'..=b'Z']) && (code != letter || matches!(letter, "L" | "W"));
    is_code && name.starts_with(|first: char| first.is_lowercase())
}

#[test]
fn laws_in_the_document_and_in_the_source_files_are_the_same() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let source = fs::read_dir(root.join(".."))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .map(|folder| {
            folder.join(if folder.ends_with("simulation") { "engine/src" } else { "src/simulation" })
        })
        .filter(|folder| folder.is_dir())
        .map(|folder| text_of(&folder))
        .collect::<String>();
    let strings = source.lines().flat_map(|line| line.split('"').skip(1).step_by(2));
    let in_source: BTreeSet<String> = strings.filter(|text| is_law(text)).map(str::to_owned).collect();

    let document = fs::read_to_string(root.join("../INVARIANTS.md")).unwrap();
    let tables = document.split("\n\n").filter(|block| block.starts_with("| code | name |"));
    let rows = tables.flat_map(str::lines).filter_map(|line| line.strip_prefix("| "));
    let laws = rows.map(|row| row.split(" | ").take(2).collect::<Vec<_>>().join(" "));
    let in_document: BTreeSet<String> = laws.filter(|law| law != "code name").collect();

    let missing: Vec<_> = in_source.difference(&in_document).collect();
    let unknown: Vec<_> = in_document.difference(&in_source).collect();
    assert!(missing.is_empty(), "add these laws to protocols/INVARIANTS.md: {missing:#?}");
    assert!(unknown.is_empty(), "no source file has these laws of protocols/INVARIANTS.md: {unknown:#?}");
}

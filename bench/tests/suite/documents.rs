//! The commands in the documents work, and their links lead somewhere.
//!
//! A code block whose first line ends with `file=NAME` becomes that file for the commands after it. A command must succeed unless its
//! comment has `exit code N`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{End, entries, hosts, in_repository, printed_in, shell, temp_dir};

/// Makes the folder in which the commands of a document run: a repository with two revisions, each of which adds one of the pair of
/// sample runs, the table of costs, the scenarios, and a user's nodes. A tag stands for the README's revision.
/// `$1` is the root of this repository.
const SET_UP: &str = "git init -q -b main .
    mkdir -p results/runs protocols/raft bench/tests
    cp -R \"$1\"/bench/tests/samples bench/tests
    cp -R bench/tests/samples/runs/requests results/runs
    cp \"$1\"/results/costs.csv results
    for run in results/runs/requests/*/*; do commit results/costs.csv $run; done
    git tag a9cce771 HEAD~1
    cp -R \"$1\"/protocols/raft/scenarios protocols/raft
    cp -R \"$1\"/scripts .
    for name in node old new; do cp \"$1\"/bench/tests/nodes/uneven.py $name.py; done";

/// The Markdown files of the repository, each with its text.
fn documents() -> Vec<(PathBuf, String)> {
    let dirs = [
        "",
        "docs",
        "docs/how-to",
        "docs/method",
        "docs/reference",
        "results",
        "scripts",
        "protocols",
        "protocols/simulation/checker",
    ];
    let files = dirs.into_iter().flat_map(|dir| entries(&in_repository(dir)));
    let paths = files.filter(|path| path.extension() == Some("md".as_ref()));
    paths.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

/// The command for a shell, with which a line of a document is tried; `None` if the line does not start `qlab`. Measurements become dry
/// runs, simulations have one world, stored plans are the sample, and other host machines are addresses of this one.
fn trial(line: &str, dir: &Path) -> Option<String> {
    let line = line.split(" # ").next()?.replace("cargo sim", "qlab sim");
    let line = line.replace("cargo run --release --", "qlab").replace("cargo run --release", "qlab");
    let mut words: Vec<String> = line.split_whitespace().map(String::from).collect();
    let mut replace = |flag: &str, value: &dyn Fn() -> String| {
        words.iter().position(|word| word == flag).map(|at| words[at + 1] = value()).is_some()
    };
    let has_seeds =
        replace("--seeds", &|| "0..1".into()) || line.contains("--seed ") || line.contains("--scenario ");
    if line.starts_with("qlab doctor") {
        replace("--hosts", &|| hosts::hosts(dir, hosts::LOGIN));
    }
    replace("--plan", &|| "requests".into());
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (verb, added, rest) = match words[..] {
        ["mkdir", ..] => return Some(words.join(" ")),
        ["qlab"] => ("run", "comparison --dry-run", &[][..]),
        ["qlab", verb @ ("run" | "capacity" | "predict" | "ab"), ref rest @ ..]
            if !rest.contains(&"--dry-run") =>
        {
            (verb, "--dry-run", rest)
        }
        ["qlab", "sim", ref rest @ ..] if !has_seeds => ("sim", "--seeds 0..1", rest),
        ["qlab", "study", ref rest @ ..] => ("study", "--worlds 1", rest),
        ["qlab", verb, ref rest @ ..] => (verb, "", rest),
        _ => return None,
    };
    Some(format!("qlab {verb} {added} {}", rest.join(" ")))
}

/// The folder that [`SET_UP`] makes.
pub(crate) fn repository() -> tempfile::TempDir {
    let dir = temp_dir();
    shell(dir.path(), SET_UP).arg(in_repository("")).end().exits(0);
    dir
}

#[test]
fn the_commands_in_the_documents_work() {
    let (mut tried, mut doctors) = (0, BTreeSet::new());
    for (_, document) in documents().into_iter().filter(|(_, document)| document.contains("```sh")) {
        let dir = repository();
        for (kind, content) in
            document.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
        {
            if let Some((_, name)) = kind.split_once("file=") {
                fs::write(dir.path().join(name), content).unwrap();
            }
            // A block that changes the folder is about the example, which `.ci/run` builds.
            for line in content.lines().filter(|_| kind == "sh" && !content.starts_with("cd ")) {
                let Some(command) = trial(line, dir.path()) else { continue };
                // These load the processors and the disk for seconds, and their trials can differ only in the folder.
                let is_doctor = line.starts_with("qlab doctor");
                if is_doctor && !doctors.insert(command.replace(dir.path().to_str().unwrap(), "")) {
                    continue;
                }
                let expected =
                    line.split_once("exit code ").map_or(0, |(_, code)| code[..1].parse().unwrap());
                shell(dir.path(), &command).env("HOME", dir.path()).end().exits(expected);
                tried += 1;
            }
        }
    }
    assert!(tried > 50, "only {tried} commands were found");
}

#[test]
#[ignore = "needs Python with pandas and matplotlib"]
fn the_example_for_pandas_draws_the_export_of_its_page() {
    let (dir, page) =
        (repository(), fs::read_to_string(in_repository("docs/how-to/make-a-figure.md")).unwrap());
    let export = page.lines().find_map(|line| line.strip_prefix("qlab report ")).unwrap();
    printed_in(dir.path(), &format!("report {export}"));
    let example = page.split("```").find_map(|block| block.strip_prefix("python")).unwrap();
    let script = format!("{example}assert rates.shape == (2, 3) and (rates > 0).all(axis=None), rates");
    Command::new("python3").args(["-c", &script]).current_dir(dir.path()).end().exits(0);
    assert!(dir.path().join("throughput.pdf").exists());
}

/// The name by which a link refers to a heading.
fn anchor(heading: &str) -> String {
    let is_kept = |character: &char| character.is_alphanumeric() || " -_".contains(*character);
    heading
        .trim_start_matches('#')
        .trim()
        .to_lowercase()
        .chars()
        .filter(is_kept)
        .collect::<String>()
        .replace(' ', "-")
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    for (path, document) in documents() {
        let links = document.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.starts_with("https://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            let has_heading =
                |text: String| text.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            if !(target.exists() && (heading.is_empty() || fs::read_to_string(target).is_ok_and(has_heading)))
            {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}

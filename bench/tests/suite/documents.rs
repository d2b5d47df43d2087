//! The commands in the documents and in the help work as typed, in a clone of this repository. The links of the documents lead somewhere.
//!
//! A code block whose first line ends with `file=NAME` becomes that file for the commands after it. A command must succeed unless its
//! comment has `exit code N`. A trial may shorten a command and supply hosts, but changes no plan, file or revision.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Parser;
use laboratory::cli::{Cli, manual};
use tempfile::TempDir;

use crate::{End, RUNS_MAX, entries, hosts, in_repository, shell, temp_dir};

/// Makes a repository with the history of `$1` and the files of its working tree. An archive has no history.
const CLONE: &str = r#"git clone -q --shared --no-checkout "$1" . || git init -q .
    for entry in "$1"/*; do [[ $entry == */target ]] || cp -R "$entry" .; done
    git branch -M main 2>/dev/null || git switch -qC main
    commit -f"#;
/// The oldest revision that a command names.
const OLDEST_REVISION: &str = "a9cce771";
/// What the examples of the README may print.
const LINES_MAX: usize = 25;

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

/// A clone in which commands are tried.
struct Checkout {
    dir: TempDir,
    has_history: bool,
    /// The commands that were tried. A repeated one is left out.
    tried: BTreeSet<String>,
}

impl Checkout {
    fn new() -> Self {
        let dir = temp_dir();
        shell(dir.path(), CLONE).arg(in_repository("")).end().exits(0);
        let has_history =
            shell(dir.path(), &format!("git cat-file -e {OLDEST_REVISION}")).end().code == Some(0);
        Self { dir, has_history, tried: BTreeSet::new() }
    }

    /// Removes what earlier commands have written.
    fn clean(&self) {
        shell(self.dir.path(), "git reset -q --hard; git clean -qfdx").end().exits(0);
    }

    fn try_line(&mut self, line: &str) {
        let Some(command) = self.trial(line).filter(|command| self.tried.insert(command.clone())) else {
            return;
        };
        let expected = line.split_once("exit code ").map_or(0, |(_, code)| code[..1].parse().unwrap());
        shell(self.dir.path(), &command).env("HOME", self.dir.path()).end().exits(expected);
    }

    /// The command for a shell; `None` if the line does not start `qlab`. Measurements become dry runs, which check their plans, files,
    /// programs and revisions. Simulations have one seed, and other hosts are addresses of this one.
    fn trial(&self, line: &str) -> Option<String> {
        let line = line.split(" # ").next()?.replace("cargo sim", "qlab sim");
        let line = line.replace("cargo run --release --", "qlab").replace("cargo run --release", "qlab");
        let mut words: Vec<String> = line.split_whitespace().map(String::from).collect();
        let mut replace = |flag: &str, value: &dyn Fn() -> String| {
            words.iter().position(|word| word == flag).map(|at| words[at + 1] = value()).is_some()
        };
        let has_seeds =
            replace("--seeds", &|| "0..1".into()) || line.contains("--seed ") || line.contains("--scenario ");
        let has_worlds = replace("--worlds", &|| "1".into());
        if line.starts_with("qlab doctor") {
            replace("--hosts", &|| hosts::hosts(self.dir.path(), hosts::LOGIN));
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (verb, added, rest) = match words[..] {
            ["mkdir", ..] => return Some(words.join(" ")),
            ["qlab"] => ("run", "comparison --dry-run", &[][..]),
            ["qlab", "ab" | "compare" | "trend", ..] if !self.has_history => return None,
            // Even its dry run connects to the cluster.
            ["qlab", "clean", ..] => return Cli::try_parse_from(&words).map(|_| None).unwrap(),
            ["qlab", verb @ ("run" | "capacity" | "predict" | "ab"), ref rest @ ..]
                if !rest.contains(&"--dry-run") =>
            {
                (verb, "--dry-run", rest)
            }
            ["qlab", "sim", ref rest @ ..] if !has_seeds => ("sim", "--seeds 0..1", rest),
            ["qlab", "study", ref rest @ ..] if !has_worlds => ("study", "--worlds 1", rest),
            ["qlab", verb, ref rest @ ..] => (verb, "", rest),
            _ => return None,
        };
        Some(format!("qlab {verb} {added} {}", rest.join(" ")))
    }
}

/// The kind and the content of each code block.
fn blocks(document: &str) -> impl Iterator<Item = (&str, &str)> {
    document.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
}

#[test]
fn the_commands_in_the_documents_work() {
    let mut checkout = Checkout::new();
    for (_, document) in documents().into_iter().filter(|(_, document)| document.contains("```sh")) {
        checkout.clean();
        for (kind, content) in blocks(&document) {
            if let Some((_, name)) = kind.split_once("file=") {
                fs::write(checkout.dir.path().join(name), content).unwrap();
            }
            // A block that changes the folder is about the example, which `.ci/run` builds.
            if kind == "sh" && !content.starts_with("cd ") {
                content.lines().for_each(|line| checkout.try_line(line));
            }
        }
    }
    assert!(checkout.tried.len() > 50, "only {:?} were found", checkout.tried);
}

#[test]
fn the_examples_in_the_help_work() {
    let mut checkout = Checkout::new();
    for command in manual::commands() {
        for text in [command.get_after_help(), command.get_after_long_help()].into_iter().flatten() {
            for example in text.to_string().lines().filter(|line| line.starts_with("  qlab")) {
                // Two spaces end the command.
                let (command, words) = example.trim().split_once("  ").unwrap_or((example.trim(), ""));
                checkout.try_line(&format!("{command} # {words}"));
            }
        }
    }
    assert!(checkout.tried.len() > 50, "only {:?} were found", checkout.tried);
}

#[test]
fn the_runs_of_the_readme_print_a_short_table() {
    let (readme, out) = (fs::read_to_string(in_repository("README.md")).unwrap(), temp_dir());
    let lines = blocks(&readme).flat_map(|(_, content)| content.lines());
    let mut runs = Vec::from_iter(lines.filter_map(|line| line.split(" # ").next()));
    runs.retain(|line| {
        line.starts_with("qlab run") && !line.contains("--hosts") && !line.contains("--endpoints")
    });
    assert!(runs.len() >= 3, "{runs:?}");
    for run in runs {
        let window = if run.contains("--faults") { "4s" } else { "500ms" };
        let command = format!("{run} --warmup 100ms --measure {window} --out '{}'", out.path().display());
        // A stall of the machine can keep a fault from striking.
        let mut tries = (0..RUNS_MAX).map(|_| shell(&in_repository(""), &command).end());
        let printed = tries.find(|ended| ended.code != Some(3)).unwrap().exits(0).stdout;
        let lines = Vec::from_iter(printed.lines());
        let (path, text) = lines.split_last().unwrap();
        let fits = lines.len() <= LINES_MAX && text.iter().all(|line| line.chars().count() <= 80);
        assert!(fits && printed.starts_with("system ") && Path::new(path).is_file(), "{printed}");
    }
}

#[test]
#[ignore = "needs Python with pandas and matplotlib"]
fn the_example_for_pandas_draws_the_export_of_its_page() {
    let (dir, page) =
        (Checkout::new().dir, fs::read_to_string(in_repository("docs/how-to/make-a-figure.md")).unwrap());
    let export = page.lines().find_map(|line| line.strip_prefix("qlab report ")).unwrap();
    shell(dir.path(), &format!("qlab report {export}")).end().exits(0);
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

//! The generated blocks in `docs/reference` agree with the code. With `QLAB_GOLDEN=write` in the environment, the test writes them.

mod options;
mod source;

use std::fs;

use laboratory::cli::manual;
use laboratory::plan::{Draft, Kind, PLAN_KEYS, Plan, Point, System, flag};
use qlab_report::analysis::quantity::Quantity;
use qlab_report::format::{columns, metrics};
use qlab_report::tables::layout::on_one_line;
use qlab_report::tables::markdown::Blocks;

use self::source::Source;
use crate::in_repository;

#[test]
fn the_references_agree_with_the_code() {
    let pages = fs::read_dir(in_repository("docs/reference")).unwrap().map(|entry| entry.unwrap().path());
    for path in pages {
        let text = fs::read_to_string(&path).unwrap();
        let generated = Blocks::parse(&text).unwrap().render(block);
        if std::env::var("QLAB_GOLDEN").is_ok_and(|mode| mode == "write") {
            fs::write(&path, generated).unwrap();
        } else {
            let advice = "QLAB_GOLDEN=write cargo test --workspace --test suite reference::";
            assert!(text == generated, "{} is stale; update it with {advice}", path.display());
        }
    }
}

fn block(name: &str) -> String {
    let results = || {
        let files = "cell cell/durability cell/figures cell/validity cell/verdict course fault_effect faults limits manifest \
                     operations output slices tail";
        Source::read(
            &Vec::from_iter(files.split(' ').map(|file| format!("bench/report/src/format/{file}.rs"))),
            "empty",
        )
    };
    match name.split(' ').collect::<Vec<_>>()[..] {
        ["commands"] => commands(),
        ["systems"] => systems(),
        ["plans"] => plans(),
        ["plan-keys"] => keys(&PLAN_KEYS),
        ["cell-keys"] => keys(&Point::KEYS),
        ["options"] => options::all(),
        ["faults"] => faults(),
        ["headings"] => headings(),
        ["figures"] => figures(),
        ["counters"] => counters(),
        ["columns"] => cell_columns(),
        ["fields", of] => table(
            &["name", "meaning"],
            results().fields(of).into_iter().map(|field| [code([field.name]), field.doc]),
        ),
        ["values", of] => table(
            &["value", "meaning"],
            results().values(of).into_iter().map(|(value, doc)| [code([value]), doc]),
        ),
        _ => panic!("unknown block {name:?}"),
    }
}

/// A table in Markdown. Every row needs its last entry, which is the meaning.
fn table<const N: usize>(headings: &[&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |entries: [String; N]| {
        assert!(!entries[N - 1].is_empty(), "{} has no description", entries[0]);
        format!("| {} |\n", entries.map(|entry| entry.replace('|', "\\|")).join(" | "))
    };
    [headings.map(String::from), [(); N].map(|()| "---".to_owned())]
        .into_iter()
        .chain(rows)
        .map(line)
        .collect()
}

fn code(names: impl IntoIterator<Item: std::fmt::Display>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// `capacity` and `predict` have the flags of `run` only where they differ.
fn commands() -> String {
    let all = manual::commands();
    let run = all.iter().find(|command| command.get_name() == "run").unwrap();
    let is_of_run = |flag: &clap::Arg| {
        run.get_arguments().any(|it| it.get_long() == flag.get_long() && long_help(it) == long_help(flag))
    };
    let section = |command: &clap::Command| {
        let name = command.get_bin_name().unwrap_or(command.get_name());
        let shares_flags = ["capacity", "predict"].contains(&command.get_name());
        let shown = |flag: clap::Arg| {
            let (is_hidden, help) =
                (flag.is_hide_set() || shares_flags && is_of_run(&flag), long_help(&flag));
            flag.hide(is_hidden).hide_short_help(false).help(help).long_help(None::<&str>)
        };
        // The short form has no blank line between flags.
        let below = command.get_after_long_help().or(command.get_after_help()).cloned();
        let mut whole = command.clone().mut_args(shown).term_width(100);
        if let Some(below) = below {
            whole = whole.after_help(below);
        }
        let help = whole.render_help().to_string();
        let lines: Vec<&str> = help.trim_end().lines().map(str::trim_end).collect();
        let shared = if shares_flags {
            "It also has the flags of [`qlab run`](#qlab-run) that describe and measure a cell.\n\n"
        } else {
            ""
        };
        format!("## {name}\n\n{shared}```text\n{}\n```\n", lines.join("\n"))
    };
    all.iter().map(section).collect::<Vec<_>>().join("\n")
}

fn long_help(flag: &clap::Arg) -> String {
    flag.get_long_help().or(flag.get_help()).map(ToString::to_string).unwrap_or_default()
}

fn systems() -> String {
    let row = |system: System| {
        let leader = if system.has_leader() { "yes" } else { "no" };
        [code([system]), system.about().replicas.to_string(), leader.into(), system.about().tolerates.into()]
    };
    table(&["system", "replicas by default", "leader", "tolerates"], System::all().map(row))
}

fn plans() -> String {
    let row = |name: &str| {
        let plan = Plan::draft(name).and_then(Draft::finish).unwrap();
        [format!("[`{name}`](../../bench/plans/{name}.toml)"), plan.description]
    };
    table(&["plan", "measures"], Plan::names().map(row))
}

/// A key means what the flag of `qlab run` does that sets it. A key without a flag has the documentation of its field.
fn keys(keys: &[&str]) -> String {
    let files = ["plan.rs", "plan/point.rs", "plan/keys.rs", "plan/machine.rs"]
        .map(|file| format!("bench/src/{file}"));
    let source = Source::read(&files, "not set");
    let run = manual::commands().into_iter().find(|command| command.get_name() == "run").unwrap();
    let row = |key: &&str| {
        let flag = flag(key);
        match run.get_arguments().find(|argument| argument.get_long() == flag.strip_prefix("--")) {
            Some(argument) => {
                let help = long_help(argument);
                let words = [
                    "; see below",
                    "; may be given several times, for one row each",
                    "; may be given several times",
                ];
                [
                    code([key]),
                    code([flag]),
                    words.iter().fold(help, |help, words| help.replace(words, "")) + ".",
                ]
            }
            None => {
                let doc = ["Plan", "Point", "Machine"].iter().find_map(|of| source.field_doc(of, key));
                [code([key]), String::new(), doc.unwrap_or_default()]
            }
        }
    };
    table(&["key", "flag", "meaning"], keys.iter().filter(|key| **key != "cell").map(row))
}

fn faults() -> String {
    table(&["fault", "effect"], Kind::effects().into_iter().map(|it| [code(it.names), it.meaning.to_owned()]))
}

/// The headings that the table of metrics lacks. Those with one meaning share a row.
fn headings() -> String {
    let mut rows: Vec<(Vec<String>, &str)> = Vec::new();
    let listed: Vec<_> = Quantity::listed().map(|it| it.metric()).collect();
    for metric in metrics::all() {
        let is_listed = listed.iter().any(|it| (it.heading, it.meaning) == (metric.heading, metric.meaning));
        if metric.heading.is_empty() || is_listed {
            continue;
        }
        let heading = on_one_line(metric.heading);
        match rows.iter_mut().find(|(_, meaning)| *meaning == metric.meaning) {
            Some((headings, _)) if headings.contains(&heading) => {}
            Some((headings, _)) => headings.push(heading),
            None => rows.push((vec![heading], metric.meaning)),
        }
    }
    table(
        &["heading", "meaning"],
        rows.into_iter().map(|(headings, meaning)| [code(headings), meaning.to_owned()]),
    )
}

fn figures() -> String {
    let row = |it: Quantity| {
        let (name, better) = (it.typed(), it.better().to_string());
        [
            code([name]),
            code([it.id()]),
            code(Some(on_one_line(it.metric().heading)).filter(|heading| !heading.is_empty())),
            it.unit().name().into(),
            better,
            it.statistic().into(),
            it.rule().into(),
            it.metric().meaning.into(),
        ]
    };
    table(
        &["name", "id", "heading", "unit", "better", "rounds", "rule", "meaning"],
        Quantity::listed().map(row),
    )
}

fn counters() -> String {
    let rows = |system: System| {
        system
            .counters()
            .iter()
            .map(move |it| [code([system]), code([format!("counter.{}", it.name)]), it.meaning.to_owned()])
    };
    table(&["system", "column", "meaning"], System::all().flat_map(rows))
}

/// Neighbours with one meaning, such as the quantiles of a time, share a row.
fn cell_columns() -> String {
    let row = |same: &[columns::Column]| {
        let columns::Column { path, unit, meaning, .. } = &same[0];
        let key = if same.len() == 1 { path.join(".") } else { path[..path.len() - 1].join(".") + ".…" };
        [
            code(same.iter().map(|column| &column.name)),
            code([key]),
            unit.name().to_owned(),
            (*meaning).to_owned(),
        ]
    };
    let all: Vec<_> = columns::fixed().collect();
    table(
        &["column", "key in `--json`", "unit", "meaning"],
        all.chunk_by(|a, b| a.meaning == b.meaning).map(row),
    )
}

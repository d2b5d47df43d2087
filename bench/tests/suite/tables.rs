//! A table says what was measured, and a comparison says in what two runs differ. The runs are predicted, which makes them quick.

use std::fs;
use std::path::Path;

use crate::{qlab_in, temp_dir};

const BRIEF: &str = "--warmup 100ms --measure 200ms";

/// What a prediction prints, on one line for each row or sentence, and the folder of its run.
fn predict(dir: &Path, flags: &str, code: i32) -> (String, String) {
    let printed = qlab_in(dir, &format!("predict {BRIEF} {flags}")).exits(code).stdout;
    let page = printed.split_whitespace().find(|word| word.ends_with("report.html")).unwrap();
    let run = dir.join(page).parent().unwrap().display().to_string();
    (printed, run)
}

fn first_words<'a>(printed: &'a str, system: &str) -> Vec<&'a str> {
    let rows =
        printed.lines().take_while(|line| !line.is_empty()).filter_map(|line| line.strip_prefix(system));
    rows.filter_map(|row| row.split_whitespace().find(|word| !word.starts_with('('))).collect()
}

#[test]
fn operations_that_did_nothing_stand_beside_the_throughput() {
    for (flags, words) in [
        ("--keys 20 --read-fraction 0.8 --delete-fraction 0.2", Some("empty reads:")),
        ("--machine locks --acquire try --keys 1", Some("failed tries:")),
        ("--workload f --keys 2", Some("failed swaps:")),
        ("--system dynamo --keys 20 --read-fraction 0.8 --delete-fraction 0.2", Some("empty reads:")),
        ("--workload f --keys 2000", None),
        ("--system gossip --workload g-counter", None),
    ] {
        let system = if flags.contains("--system") { "" } else { "--system unreplicated" };
        let flags = format!("--cluster reference {system} --load closed:12 {flags}");
        let printed = predict(temp_dir().path(), &flags, 0).0.replace('\n', " ");
        let shown =
            ["empty reads:", "failed tries:", "failed swaps:"].into_iter().find(|it| printed.contains(it));
        assert_eq!(shown, words, "{printed}");
    }
}

#[test]
fn a_sweep_keeps_its_order_and_its_first_value_is_the_base() {
    for (flag, values) in
        [("congestion", ["newreno", "cubic", "bbr"]), ("delete-fraction", ["0.5", "0", "0.25"])]
    {
        let flags = format!(
            "--cluster reference --system unreplicated --load open:500 --keys 20 --{flag} {}",
            values.join(",")
        );
        let (dir, order) = (temp_dir(), values.map(|it| format!("={it}")));
        let (printed, run) = predict(dir.path(), &flags, 0);
        assert_eq!(first_words(&printed, "unreplicated")[..3], values, "{printed}");
        assert!(
            printed.lines().find(|it| it.starts_with("unreplicated")).unwrap().contains("1.00×"),
            "{printed}"
        );
        let stored = qlab_in(dir.path(), &format!("report '{run}'")).exits(0).stdout;
        let rows = Vec::from_iter(
            stored.lines().filter_map(|it| it.split_whitespace().next()).filter(|it| it.contains('=')),
        );
        assert!(
            rows.iter().zip(&order).all(|(row, value)| row.ends_with(value)) && rows.len() >= 3,
            "{stored}"
        );
    }
}

#[test]
fn a_fixed_option_and_a_missed_slo_are_on_the_first_screen() {
    let flags = "--cluster cloud --system raft,abd --load open:2000 --keys 100 --read-fraction 0.9 --repeats 1 \
                 --option raft.reads=lease --option raft.window_entries=1,8 --slo p50=1ms";
    let dir = temp_dir();
    let (printed, run) = predict(dir.path(), flags, 1);
    let page = fs::read_to_string(Path::new(&run).join("report.html")).unwrap();
    for text in [&printed.replace('\n', " ")[..], page.split("<section").next().unwrap()] {
        for words in ["raft.reads=lease", "The SLO is missed in 1 of 3 rows", "margin"] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }
    let results =
        |system, result| printed.lines().filter(|it| it.starts_with(system) && it.contains(result)).count();
    assert_eq!([results("raft", " met "), results("abd", " missed ")], [2, 1], "{printed}");
}

#[test]
fn compare_names_an_edit_of_the_distances_the_cluster_or_a_disk() {
    let dir = temp_dir();
    let run = |ms: u32| {
        let machines = "processor = 'reference'\ndisk_bandwidth = '400 MB/s'";
        fs::write(dir.path().join("sites.toml"), format!("x = {{ y = {ms}, z = 9 }}\ny = {{ z = 10 }}\n"))
            .unwrap();
        fs::write(
            dir.path().join("own.toml"),
            format!("{machines}\nsync = '200us'\nround_trip = '{ms}us'\n"),
        )
        .unwrap();
        fs::write(dir.path().join("disk.toml"), format!("{machines}\nsync = '{ms}ms'\n")).unwrap();
        let flags = "--cluster own.toml --system raft --sites x+y+z --distances sites.toml --disk disk.toml --load open:100 --keys 10";
        predict(dir.path(), flags, 0).1
    };
    let (before, again, after) = (run(8), run(8), run(24));
    qlab_in(dir.path(), &format!("compare '{before}' '{again}'")).prints("No recorded condition differs");
    qlab_in(dir.path(), &format!("compare '{before}' '{after}'"))
        .prints("round trip x–y of sites.toml 24 ms instead of 8 ms")
        .prints("the cluster's round_trip 24us instead of 8us")
        .prints("emulated disk disk.toml sync = \"24ms\"");
}

#[test]
fn costs_that_a_table_lacks_are_named_and_one_that_is_no_number_is_refused() {
    let (dir, costs) = (temp_dir(), fs::read(crate::in_repository("results/costs.csv")).unwrap());
    let rows = qlab_report::format::costs::CostRow::parse(&costs).unwrap();
    let write = |name: &str, edit: fn(&mut qlab_report::format::costs::CostRow)| {
        let mut rows = rows.clone();
        rows.iter_mut().for_each(edit);
        fs::write(dir.path().join(name), qlab_report::format::costs::CostRow::to_csv(&rows)).unwrap();
    };
    write("whole.csv", |_| ());
    write("uncounted.csv", |row| row.instructions_per_op = None);
    write("nan.csv", |row| row.bytes_per_op = f64::NAN);
    qlab_in(dir.path(), "compare --costs uncounted.csv whole.csv")
        .exits(3)
        .prints("instructions, which the first table lacks");
    qlab_in(dir.path(), "compare --costs whole.csv nan.csv").exits(2).says("no number");
}

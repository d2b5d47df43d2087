//! What `docs/protocols.md` has from the cores: a diagram of each system's write, and its costs.

use std::fs;

use anyhow::Context;
use qlab_cores::{Harness, Load, own_systems};
use qlab_report::format::costs::CostRow;
use qlab_report::format::numbers::count;
use qlab_report::tables::layout::{Layout, number, word};
use qlab_report::tables::markdown::{self, Blocks};

use super::{ROOT, diagram};

const PAGE: &str = "docs/protocols.md";
const ONE_WRITE: Load = Load { keys: 1, outstanding: 1, read_fraction: 0.0 };
const BATCHED: &str = "closed:256";

/// The page and its diagrams, each with its path in the repository.
pub(crate) fn files(costs: &[CostRow]) -> anyhow::Result<Vec<(String, String)>> {
    let page = fs::read_to_string(format!("{ROOT}/{PAGE}")).context(PAGE)?;
    let mut files =
        vec![(PAGE.to_owned(), Blocks::parse(&page).context(PAGE)?.render(|system| block(system, costs)))];
    for system in own_systems() {
        anyhow::ensure!(
            page.contains(&format!("qlab:begin {system} ")),
            "{PAGE} needs a section on {system}"
        );
        let replicas = qlab_node::systems::about(system)?.replicas as usize;
        let steps = Harness::start(system, ONE_WRITE, || 0).trace_operation();
        files.push((format!("docs/diagrams/{system}.svg"), diagram::draw(&steps, replicas)));
    }
    Ok(files)
}

fn block(system: &str, costs: &[CostRow]) -> String {
    let row = |cost: &CostRow| {
        let load = match (cost.load == BATCHED, cost.read_fraction == 0.0) {
            (true, _) => "256 at once, half reads",
            (false, true) => "one write",
            (false, false) => "one read",
        };
        let instructions = cost.instructions_per_op.unwrap_or_default() as f64;
        let counts = [cost.messages_per_op, cost.fsyncs_per_op, cost.signatures_per_op];
        let counts = counts.map(|it| number(if it == 0.0 { "0".to_owned() } else { format!("{it:.2}") }));
        [word(load)].into_iter().chain(counts).chain([number(count(instructions))]).collect()
    };
    let table = Layout {
        headings: ["per operation", "messages", "fsyncs", "signatures", "instructions"]
            .map(String::from)
            .into(),
        rows: costs.iter().filter(|cost| cost.system == system).map(row).collect(),
        caption: String::new(),
    };
    format!(
        "![the messages and fsyncs of one write in {system}](diagrams/{system}.svg)\n\n{}",
        markdown::table(&table)
    )
}

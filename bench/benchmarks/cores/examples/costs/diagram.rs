//! The sequence diagram of a write: a line for the client and for each replica, and a column for each step.

use std::collections::BTreeSet;

use qlab_cores::{Party, Step};

const LEFT: usize = 84;
const STEP_WIDTH: usize = 92;
const LANE_HEIGHT: usize = 34;
const LINE_HEIGHT: usize = 14;
const INK: &str = "#1f2328";
const MESSAGE: &str = "#1f77b4";
const SYNC: &str = "#d65f0e";

/// As SVG.
pub(crate) fn draw(steps: &[Step], replicas: usize) -> String {
    let labels = Vec::from_iter(steps.iter().map(labels));
    let top = 22 + LINE_HEIGHT * labels.iter().map(Vec::len).max().unwrap_or(0);
    let (width, height) = (LEFT + STEP_WIDTH * steps.len() + 16, top + LANE_HEIGHT * replicas + 16);
    let y = |party: Party| match party {
        Party::Client => top,
        Party::Replica(id) => top + LANE_HEIGHT * (usize::from(id.0) + 1),
    };
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <marker id=\"head\" refX=\"7\" refY=\"3\" markerWidth=\"7\" markerHeight=\"6\" orient=\"auto\">\
         <path d=\"M0,0L7,3L0,6\" fill=\"{MESSAGE}\"/></marker>\n<rect width=\"{width}\" height=\"{height}\" fill=\"#fff\"/>\n"
    );
    for lane in 0..=replicas {
        let name = if lane == 0 { "client".to_owned() } else { format!("replica {}", lane - 1) };
        let y = top + LANE_HEIGHT * lane;
        svg += &format!("<text x=\"8\" y=\"{}\" fill=\"{INK}\">{name}</text>\n", y + 4);
        svg += &format!("<path d=\"M{},{y}H{}\" stroke=\"#999\"/>\n", LEFT - 8, width - 8);
    }
    for (column, (step, labels)) in steps.iter().zip(&labels).enumerate() {
        let (left, right) = (LEFT + STEP_WIDTH * column, LEFT + STEP_WIDTH * (column + 1));
        svg += &format!("<path d=\"M{right},8V{}\" stroke=\"#e4e4e4\"/>\n", height - 8);
        for (line, (label, colour)) in labels.iter().enumerate() {
            let (x, y) = (left + STEP_WIDTH / 2, 18 + LINE_HEIGHT * line);
            svg += &format!(
                "<text x=\"{x}\" y=\"{y}\" text-anchor=\"middle\" fill=\"{colour}\">{label}</text>\n"
            );
        }
        for id in &step.syncs {
            let y = y(Party::Replica(*id));
            svg += &format!(
                "<path d=\"M{},{y}H{}\" stroke=\"{SYNC}\" stroke-width=\"6\"/>\n",
                left + 4,
                right - 4
            );
        }
        for (from, to) in BTreeSet::from_iter(step.messages.iter().map(|it| (y(it.from), y(it.to)))) {
            svg += &format!(
                "<path d=\"M{left},{from}L{right},{to}\" stroke=\"{MESSAGE}\" marker-end=\"url(#head)\"/>\n"
            );
        }
    }
    svg + "</svg>\n"
}

/// The kinds of a step's messages, and its sync, each with its colour.
fn labels(step: &Step) -> Vec<(&str, &'static str)> {
    let kinds = BTreeSet::from_iter(step.messages.iter().map(|it| (&it.kind[..], MESSAGE)));
    kinds.into_iter().chain((!step.syncs.is_empty()).then_some(("fsync", SYNC))).collect()
}

//! What only the laboratory uses. This may change in any release.

pub use crate::analysis::{
    comparison::{of_stored as compare_stored, within},
    costs::CostComparison,
    differences::Setup,
    disturbance::{Disturbance, noise_share},
    interval::{TurnFigure, paired_turns, ratio_of_rounds, ratio_of_turns},
    quantity::{Better, Quantity},
    selection::select,
};
pub use crate::format::{
    by_site::{AtSite, SiteLoss},
    cell::Server,
    conditions::{Conditions, Probed, SYNC_NS_MIN},
    congestion::{CONGESTION, limiting_share},
    costs::{COSTS_PATH, CostRow},
    faults::has_struck,
    groups::{Busiest, GROUPS, NO_COMMON_ORDER},
    lines::TableLine,
    memory::MemoryReading,
    network::{Hardware, Network, NetworkHost},
    operations::{Kind, Outcome, Sample, Sampled},
    origin::Origin,
    prediction::{Bottleneck, Doubled, Prediction, ReplicaUse, Resource},
    recovery::{DEGRADED_SHARE, Recovery},
    run_dir::{
        compressed::compress,
        stored::{of_contents, read_any},
        writer::resume::{Mark, Unfinished},
    },
    turn::{Noise, Turn},
};
pub use crate::pages::{
    export::{others as other_exports, write as export},
    page::write_of as write_page,
    terminal::{short, tables},
    trend::{Stored, Trend, commit_under_test},
};
pub use crate::tables::{
    answer::{invalid_rows, sentence},
    builder::Table,
    capacity::listed as capacities,
    comparison::{Conclusion, Preface, conclusion, json, markdown, text},
    groups::{Sweep, sweeps},
    ratio_list::{ListedRatio, is_precise, ratios, reach},
    what_if::{WhatIf, gains},
};

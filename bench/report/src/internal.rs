//! What only the laboratory uses. This may change in any release.

pub use crate::{
    added::{Added, Server},
    answer::{invalid_rows, sentence},
    comparison::{
        outcome::{Conclusion, conclusion, json, markdown, text},
        within,
    },
    export::{others as other_exports, write as export},
    operations::{Kind, Outcome, Sample, Sampled},
    page::write_of as write_page,
    run_dir::stored::{of_contents, read_any},
    selection::select,
    terminal::{brief, tables},
    trend::{Stored, Trend},
};

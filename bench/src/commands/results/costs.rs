//! `qlab compare --costs`: finds a table of costs.

use std::path::Path;

use anyhow::{Context, anyhow};
use qlab_report::format::costs::{COSTS_PATH, CostRow};

use super::history::commit_of;
use crate::common::code::git_bytes;

/// The table in a file, or else in a git revision.
pub(super) fn read(source: &Path) -> anyhow::Result<Vec<CostRow>> {
    let name = source.to_string_lossy();
    if source.is_file() {
        let text = qlab_input::text::read(source).with_context(|| name.to_string())?;
        return CostRow::parse(text.as_bytes()).with_context(|| name.to_string());
    }
    let commit =
        commit_of(&name).ok_or_else(|| anyhow!("{name:?} is neither a file nor a git revision here"))?;
    let text = git_bytes(&["cat-file", "blob", &format!("{commit}:{COSTS_PATH}")])
        .map_err(|_| anyhow!("{name} has no {COSTS_PATH}: name a revision that has it, or a file"))?;
    CostRow::parse(&text).with_context(|| format!("{name}:{COSTS_PATH}"))
}

//! Whole runs with their tables and charts: for browsers, for the terminal, and as files for a paper.

pub mod export;
pub mod page;
pub mod terminal;
pub mod trend;

#[cfg(test)]
mod tests;

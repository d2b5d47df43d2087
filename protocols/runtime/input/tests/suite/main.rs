//! Values as people type them, and files as editors save them.

mod files;
mod values;

//! What a process has from its parent.

use std::io::{self, BufRead, Write};

use crate::model;

/// The next line of standard input; `None` at its end.
pub fn read_line() -> Option<String> {
    if model::is_active() {
        Some(model::process::read_line())
    } else {
        io::stdin().lock().lines().next()?.ok()
    }
}

/// Writes a line to standard output at once.
pub fn write_line(line: String) -> io::Result<()> {
    if model::is_active() {
        model::process::write_line(line);
        return Ok(());
    }
    let mut output = io::stdout();
    writeln!(output, "{line}").and_then(|()| output.flush())
}

/// Has the kernel kill this process when its parent ends, however that ends. A model kills all its processes when it ends.
pub fn die_with_parent() -> io::Result<()> {
    if !model::is_active() {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    }
    Ok(())
}

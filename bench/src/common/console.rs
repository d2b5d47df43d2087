//! Output for a person at the terminal. A closed terminal or pipe is not a failure.

use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use qlab_report::tables::layout::Layout;
use qlab_report::tables::table;

/// Prints a line on standard error, beside the results.
pub fn note(line: impl Display) {
    if cfg!(test) {
        // The test harness captures only what this macro prints.
        return eprintln!("qlab: {line}");
    }
    let _ = writeln!(io::stderr(), "qlab: {line}");
}

/// Prints why the program failed, with advice for errors of the operating system that contain none.
pub fn fail(error: &anyhow::Error) {
    let error = format!("{error:#}");
    let advice = if error.contains("(os error 24)") {
        "\nraise the hard limit of open files on that host, which `ulimit -Hn` shows, and start again"
    } else if error.contains("(os error 28)") {
        "\nmake space, or name a folder on another disk with --out"
    } else {
        ""
    };
    note(format!("{error}{advice}"));
}

/// Prints results on standard output. A reader that closes the pipe early, such as `head`, causes no error.
pub fn print(text: &str) -> io::Result<()> {
    match io::stdout().lock().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// A progress bar on standard error. `rest` is the part of its template after the number of finished steps.
pub fn progress(steps: u64, rest: &str) -> ProgressBar {
    let template = format!("{{elapsed_precise}} {{bar:10}} {{pos}}/{{len}} {rest}");
    let style = ProgressStyle::with_template(&template).expect("a valid template");
    let bar = ProgressBar::new(steps).with_style(style);
    if io::stderr().is_terminal() {
        bar.enable_steady_tick(Duration::from_millis(500));
    }
    bar
}

/// Renders a table to fit the terminal, or in full width if standard output is a file or a pipe.
pub fn table(layout: &Layout) -> String {
    table::render(layout, width())
}

/// Ends a paragraph with a line break, and breaks it between words to fit the terminal.
pub fn paragraph(text: &str) -> String {
    table::wrapped(text, width().map_or(usize::MAX, usize::from)) + "\n"
}

/// The width of the terminal that shows the results; `None` for a file or a pipe.
pub fn width() -> Option<u16> {
    columns(&io::stdout())
}

/// The width of a terminal, if the stream is one and its width is known.
pub fn columns(stream: &(impl IsTerminal + AsFd)) -> Option<u16> {
    let size = stream.is_terminal().then(|| rustix::termios::tcgetwinsize(stream).ok())?;
    size.map(|size| size.ws_col).filter(|columns| *columns > 0)
}

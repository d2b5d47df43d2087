//! Event log of a world, for people: one line for each event, with its time.

mod readable;

use qlab_kernel::Time;

pub(crate) use self::readable::readable;

/// The log. It records nothing unless it was requested.
#[derive(Debug)]
pub(crate) struct Trace {
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self { lines: is_enabled.then(Vec::new) }
    }

    pub(crate) fn log(&mut self, now: Time, line: impl FnOnce() -> String) {
        if let Some(lines) = &mut self.lines {
            push(lines, now, line());
        }
    }

    pub(crate) fn take(&mut self) -> Vec<String> {
        self.lines.take().unwrap_or_default()
    }
}

/// Outside of [`Trace::log`], so that it is not compiled again for each caller.
fn push(lines: &mut Vec<String>, now: Time, line: String) {
    let (ms, ns) = (now.0 / 1_000_000, now.0 % 1_000_000);
    lines.push(format!("{ms:>6}.{ns:06} ms  {line}"));
}

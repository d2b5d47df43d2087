//! The quick probes that precede every measured run.

use std::path::Path;

use qlab_probes::checks;
use qlab_report::format::conditions::Probed;

use super::child;

/// Probes this host machine, and the disk of `dir`. What cannot be probed is unknown.
pub(crate) fn probe(dir: &Path) -> Probed {
    let segments = checks::offload_segments().ok();
    Probed {
        sync_ns: checks::quick_fdatasync_ns(dir).ok(),
        send_segments: segments.map(|(sent, _)| sent),
        receive_segments: segments.map(|(_, received)| received),
        c_library: c_library(),
    }
}

fn c_library() -> Option<String> {
    if cfg!(target_env = "musl") {
        return Some("musl".to_owned());
    }
    let output = child::command("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

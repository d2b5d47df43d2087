//! Names that options had in earlier releases, translated to today's. Each one still works, and says what replaces it.

/// Options that have another name now: the systems that had it, the old name and today's.
const OPTIONS: [(&[&str], &str, &str); 5] = [
    (&["paxos"], "tell_interval_ms", "decision_interval_ms"),
    (&["paxos", "abd", "dynamo"], "commands_max", "limits.commands_max"),
    (&["paxos", "abd", "dynamo"], "rewrite_log_bytes", "limits.rewrite_log_bytes"),
    (&["paxos", "abd"], "registers_bytes_max", "limits.store_bytes_max"),
    (&["dynamo"], "store_bytes_max", "limits.store_bytes_max"),
];

/// Today's name of an option, if it has another one.
pub(crate) fn option(system: &str, name: &str) -> Option<&'static str> {
    OPTIONS.iter().find(|(systems, old, _)| systems.contains(&system) && *old == name).map(|(_, _, new)| *new)
}

/// Today's form of a key `SYSTEM.OPTION`, if it has another one.
fn renamed(key: &str) -> Option<String> {
    let (system, name) = key.split_once('.')?;
    Some(format!("{system}.{}", option(system, name)?))
}

/// Whether the key `old` is now written `new`.
pub(crate) fn is_renamed(old: &str, new: &str) -> bool {
    renamed(old).is_some_and(|renamed| renamed == new)
}

/// What to tell a user who has set an option by its old key.
pub(crate) fn note_on_option(key: &str) -> Option<String> {
    Some(format!("{key} is now called {}", renamed(key)?))
}

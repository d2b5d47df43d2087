//! Under which heading `--help` lists each flag of a run, and which flags `-h` shows.

use clap::Arg;

const TOPICS: [(&str, &[&str]); 9] = [
    (
        "Systems",
        &["system", "option", "replicas", "tolerate", "groups", "durability", "disk", "machine", "program"],
    ),
    (
        "Workload",
        &[
            "load",
            "workload",
            "value-bytes",
            "read-fraction",
            "delete-fraction",
            "cas-fraction",
            "keys",
            "key-distribution",
            "acquire",
            "max-rate",
        ],
    ),
    ("Faults and SLOs", &["faults", "slo"]),
    (
        "Clients and network",
        &[
            "connections",
            "generators",
            "client-timeout",
            "pack",
            "gather-us",
            "spin-us",
            "datagram-bytes",
            "congestion",
        ],
    ),
    ("Regions", &["sites", "client-site", "leader-site", "distances"]),
    (
        "Measurement",
        &[
            "cells",
            "warmup",
            "measure",
            "repeats",
            "turns",
            "precision",
            "max-time",
            "seed",
            "profile",
            "resume",
        ],
    ),
    ("Several hosts", &["hosts", "launcher", "ports", "wait-for-hosts"]),
    ("Output", &["all", "json", "live", "open", "out", "dry-run"]),
    ("Prediction", &["cluster", "what-if", "validate"]),
];

/// The flags of `-h`, each with a text that fits on its line.
const USUAL: [(&str, &str); 11] = [
    ("system", "Such as raft,pbft; see qlab list"),
    ("load", "closed:64, open:20k or saturate"),
    ("faults", "Such as kill-leader@2s"),
    ("option", "Such as raft.batching=false,true"),
    ("replicas", "Replicas [default: 3; BFT: 4]"),
    ("value-bytes", "Size of a value [default: 256]"),
    ("read-fraction", "Share of reads [default: 0]"),
    ("measure", "Window after a warm-up of 2s [default: 5s]"),
    ("repeats", "Rounds (alias --rounds); a CI needs 2 or more"),
    ("all", "Print the full tables"),
    ("cluster", "reference, lan, cloud, here or a file"),
];

/// A flag of `run` or `predict` under its heading, and in `-h` only if it is a usual one.
pub(super) fn of_run(flag: Arg) -> Arg {
    arranged(flag, &USUAL)
}

pub(super) fn of_capacity(flag: Arg) -> Arg {
    let own = [
        ("measure", "Window of each rate [default: 2s]"),
        ("slo", "Latency SLO"),
        ("precision", "Add rounds until within, such as 10%"),
    ];
    arranged(flag, &[&own, &USUAL[..]].concat())
}

fn arranged(mut flag: Arg, usual: &[(&str, &'static str)]) -> Arg {
    let Some(name) = flag.get_long().map(str::to_owned) else { return flag };
    if let Some((heading, _)) = TOPICS.iter().find(|(_, flags)| flags.contains(&&name[..])) {
        flag = flag.help_heading(*heading);
    }
    let Some((_, short)) = usual.iter().find(|(own, _)| *own == name) else {
        return flag.hide_short_help(true);
    };
    let long = flag.get_help().cloned().unwrap_or_default();
    flag.help(*short).long_help(long)
}

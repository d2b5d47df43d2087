#!/usr/bin/env bash
# Writes or checks results/costs.csv: see the usage below.
set -euo pipefail

if (($# > 1)) || [[ ${1---check} != --check ]]; then
    cat >&2 <<'USAGE'
usage: scripts/costs.sh [--check]

Counts what an operation costs in the core of each system, writes results/costs.csv, and prints what has changed.
It also writes the diagrams and the tables of docs/protocols.md.
With --check it writes nothing, and fails if the table is out of date. It needs Valgrind.
Exit code: 0, 1 for a table that is out of date or a failure, or 2 for invalid arguments.
USAGE
    exit 2
fi

cd "$(dirname "$0")/.."
# With the package qlab, the build shares the libraries of `cargo build --release`.
QLAB_COSTS_RUSTC=$("${RUSTC:-rustc}" --version) cargo build --release --package qlab --package qlab-cores --example costs
exec "${CARGO_TARGET_DIR:-target}/release/examples/costs" "$@"

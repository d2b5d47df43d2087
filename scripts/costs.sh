#!/usr/bin/env bash
# Writes or checks results/costs.csv: see the usage below.
set -euo pipefail

check=()
if [[ ${1-} == --check ]]; then check=(--check) && shift; fi
if (($# > 0)) && [[ $1 != -- ]]; then
    cat >&2 <<'USAGE'
usage: scripts/costs.sh [--check] [-- FLAGS...]

Counts what an operation costs in the core of each system, writes results/costs.csv, and prints what has changed.
It also writes the diagrams and the tables of docs/protocols.md.
With --check it writes nothing, and fails if the table is out of date. It needs Valgrind.
FLAGS go to `cargo build`: with those of your last release build, such as --features libraries, less is compiled.
Exit code: 0, 1 for a table that is out of date or a failure, or 2 for invalid arguments.
USAGE
    exit 2
fi

cd "$(dirname "$0")/.."
# With the package qlab, the build shares the libraries of `cargo build --release`.
QLAB_COSTS_RUSTC=$("${RUSTC:-rustc}" --version) cargo build --release --package qlab --package qlab-cores --example costs "${@:2}"
exec "${CARGO_TARGET_DIR:-target}/release/examples/costs" "${check[@]}"

#!/usr/bin/env bash
# Runs a plan in the same way as the published runs: see the usage below.
set -euo pipefail

usage() {
    cat <<'USAGE'
usage: scripts/reproduce.sh [--predict] PLAN

Builds qlab, tests this host machine, runs PLAN, compresses and validates the result files, and updates the generated tables.
PLAN is the name of a plan (quick, floor) or the path of a .toml file.

  --predict  predict PLAN for a machine each, as the plan PLAN-predicted-reference

The run is written to results/runs/PLAN/MACHINE/. Nothing is committed. Do not use the host machine for anything else meanwhile.
Exit code: 0, the code of the first step that failed, or 2 for invalid arguments.
USAGE
}

refuse() {
    printf 'reproduce.sh: %s\n\n' "$1" >&2
    usage >&2
    exit 2
}

announce() {
    printf '\n== %s\n' "$1" >&2
}

verb=(run)
if [[ ${1-} == --predict ]]; then
    verb=(predict --cluster reference)
    shift
fi
case ${1-} in
    -h | --help) usage; exit 0 ;;
    '') refuse 'missing PLAN' ;;
    -*) refuse "unknown option $1" ;;
esac
(($# == 1)) || refuse "expected one PLAN, but found more arguments: ${*:2}"
plan=$1
if [[ $plan == */* || $plan == *.toml ]]; then
    [[ -r $plan ]] || refuse "cannot read the plan $plan"
    plan=$(realpath "$plan")
fi
command -v cargo >/dev/null || refuse 'cargo is not on the PATH: install the Rust version that Cargo.toml requires (rust-version)'

cd "$(dirname "$0")/.."
if [[ -n $(git status --porcelain --untracked-files=no -- ':!results' ':!README.md' 2>/dev/null || echo unknown) ]]; then
    printf 'reproduce.sh: this is not a clean checkout; run.json will record this\n' >&2
fi

announce build
cargo build --release --bin qlab
qlab=${CARGO_TARGET_DIR:-target}/release/qlab

announce 'host machine (resolve every WARN before you publish)'
"$qlab" doctor

announce "plan $1"
"$qlab" "${verb[@]}" "$plan" --out results

announce 'result files of all runs'
"$qlab" results compress results
"$qlab" results validate results

announce 'generated tables'
"$qlab" book

#!/usr/bin/env bash
# Tests qlab ab with known regressions: see the usage below.
set -euo pipefail

turns=()
if [[ ${1-} == --turns ]]; then
    turns=(--turns)
    shift
fi
if [[ ! "$* " =~ ^((same|[0-9]+)\ )+$ ]]; then
    cat >&2 <<'USAGE'
usage: scripts/ab-trials.sh [--turns] TRIAL...

Prints a line of results/ab-trials.csv for each TRIAL, which takes 100 seconds.
The trial "same" compares the program of HEAD with itself. A number compares it
with a program that does this number of additional steps for every write.
With --turns, a trial takes two minutes, the change is that of the throughput,
and the noise is empty. At the end, findings and false alarms are counted.
Needs jq. Do not use the host machine for anything else meanwhile.
USAGE
    exit 2
fi
hash jq cargo

cd "$(dirname "$0")/.."
commit=$(git rev-parse --short=8 HEAD)
export CARGO_TARGET_DIR=$PWD/target/ab-trials
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet . "$work"
cd "$work"

build() {
    cargo build --release --bin qlab
    cp "$CARGO_TARGET_DIR/release/qlab" "$1"
}
build same
git apply scripts/extra-work.patch
build patched

for trial in "$@"; do
    if [[ $trial == same ]]; then new=same steps=0; else new=patched steps=$trial; fi
    # The exit codes 1 and 3 are answers, too.
    EXTRA_STEPS=$steps ./same ab ./same "./$new" --json "${turns[@]}" >answer.json || (($? == 1 || $? == 3))
    jq --raw-output '"\(.answer): \(.reason)"' answer.json >&2
    jq --raw-output --arg trial "$commit,$new,$steps" '
        def tenths: . * 10 | round / 10;
        [(.rounds.together // .rows[0].rounds)[] | .old, .old_again | .cpu_us_per_op | values | log] as $old
        | [$trial, .answer] + if .figures == [] then [range(5) | null] else
            [$old | add / length | exp | tenths]
            + [.figures[0] | .change, .interval[], (.noise // [] | map(fabs) | max) | if . then 100 * . | tenths else . end]
        end
        | join(",")' answer.json | tee -a trials.csv
done
jq --raw-input --null-input --raw-output '
    def count(answer): map(select(.[3] == answer)) | length;
    [inputs | split(",")] | group_by(.[1:3])[]
    | if .[0][1] == "same" then "the same program: false alarms in \(count("SLOWER") + count("FASTER"))"
      else "\(.[0][2]) more steps: found in \(count("SLOWER"))" end
      + " of \(length) trials, CANNOT TELL in \(count("CANNOT TELL"))"' trials.csv >&2

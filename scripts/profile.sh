#!/usr/bin/env bash
# Prints where the processor time goes under two loads, as a table.
# Needs perf, the right to sample all processors, and a host machine without other work.
set -euo pipefail
cd "$(dirname "$0")/.."

out=$(mktemp -d)
trap 'wait; rm -rf "$out"' EXIT
if ! perf record --quiet --all-cpus --output "$out/perf.data" true; then
    echo "profile.sh: cannot sample all processors; install perf, and run this script as root" >&2
    exit 1
fi
cargo build --quiet --release

# Reads lines of "time|thread|file|function", and prints each part's share of the busy time. The first rule that matches counts.
shares() {
    awk -F'|' '
        /^#/ || NF < 4 { next }
        $2 ~ /^swapper/ && $4 ~ /halt|idle/ { next }
        { busy += $1 }
        $4 ~ /^\[k\]/ { part[1] += $1; next }
        $4 ~ /quinn|rustls|[ <]ring(::|_core)|qlab_transport/ { part[2] += $1; next }
        $4 ~ /blake3|25519|sha2|crc32/ { part[3] += $1; next }
        $2 ~ /^load/ { part[4] += $1; next }
        { part[5] += $1 }
        END { for (i = 1; i <= 5; i++) printf " %.0f %% |", 100 * part[i] / busy }'
}

# row SYSTEM LOAD CONNECTIONS: samples 4 s in the middle of a run.
row() {
    cargo run --quiet --release -- run --system "$1" --load "$2" --connections "$3" --measure 12s --repeats 1 --out "$out" >&2 &
    sleep 7
    perf record --quiet --all-cpus --output "$out/perf.data" sleep 4
    wait $!
    local figures
    figures=$(perf report --input "$out/perf.data" --stdio --fields period,comm,dso,sym --field-separator '|' | shares)
    echo "| \`$1\`, \`$2\` |$figures"
}

{
    echo "| run | kernel | transport | hashes, signatures | load generator | rest |"
    echo "| --- | ---: | ---: | ---: | ---: | ---: |"
    row raft closed:64 64
    row pbft open:2000 16
    printf '\nShares of the busy processor time in one sample of 4 s, commit %s.\n' "$(git describe --always --dirty --abbrev=8)"
} > "$out/table.md"
cat "$out/table.md"

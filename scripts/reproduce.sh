#!/usr/bin/env bash
# Repeats the published runs: see the usage below.
set -euo pipefail
shopt -s nullglob

# The arguments of qlab for each published run.
published=(
    'run headline'
    'run workloads'
    'run fault-grid'
    'run faults --cells links-and-disks --warmup 1s'
    'run membership'
    'run byzantine --warmup 500ms'
    'run partitions'
    'run regions --warmup 1s --measure 6s'
    'run conflicts'
    'run lost-region'
    'run congestion'
    'run products-tuned'
    'run products-faults'
    'run single --cells one-client,64-clients,512-clients,4-connections'
    'run layers'
    'run connections --connections 16,1024,5000'
    'run pipelining'
    'run ablation --repeats 4'
    'run quorum --cells mixed,contended,one-copy,two-copies'
    'run locks'
    'run groups --system raft,pbft,gossip --groups 1,2,4 --key-distribution uniform --repeats 4'
    'run gossip --cells spread,loss,partition'
    'run gossip-worlds'
    'run crdts'
    'run clock --measure 16s'
    'run endurance --system raft,pbft'
    'predict processors --cluster reference'
    'predict scaling --cluster reference'
    'predict groups --cluster reference --system raft,pbft,gossip --groups 1,2,4 --key-distribution uniform --load closed:8192 --warmup 300ms --measure 1s --repeats 4'
)
# Most attempts at a run that the witness rejects.
attempts=3
# Has the runs that are not in results: those in progress, and those that failed or were rejected.
work=qlab-results/reproduce

usage() {
    cat <<'USAGE'
usage: scripts/reproduce.sh [--predict] [PLAN...]

Builds qlab, tests this host machine, runs plans as they were published, and updates the generated tables.
PLAN is the name of a plan (quick, floor) or the path of a .toml file. Without one, all published runs are made.
On two cores, the build and these runs take about four hours, without the repeats of rejected runs.

  --predict  predict PLAN for a machine each, as the plan PLAN-predicted-reference
  QLAB       in the environment: the path of a qlab that is already built

A run that the witness rejects is noted in results/rejected.txt, and repeated up to twice. An accepted one is compressed, validated
and moved to results/runs/PLAN/MACHINE/. Nothing is committed or removed. Do not use the host machine for anything else meanwhile.

After an interruption or a failure, the same command skips the finished runs, and resumes the unfinished one.
Exit code: 0; 3 if every attempt at a run was rejected; the code of the first step that failed; or 2 for invalid arguments.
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

# Moves the runs of a folder of results into another one.
move_runs() {
    local run place
    for run in "$1"/runs/*/*/*; do
        place=$2/$(dirname "${run#"$1"/}")
        mkdir -p "$place" && mv "$run" "$place" || return
    done
}

# measure OUT ARGUMENT…: resumes the run in OUT if qlab can, and otherwise begins it anew.
measure() {
    local out=$1 begun=("$1"/runs/*/*/*)
    shift
    if ((${#begun[@]} == 1)) && "$qlab" run --resume "${begun[0]}" --dry-run > /dev/null; then
        "$qlab" run --resume "${begun[0]}"
    else
        move_runs "$out" "$work/failed" && "$qlab" "$@" --out "$out"
    fi
}

# publish OUT ARGUMENT…: measures until the witness accepts a run, and moves that one to results.
publish() {
    local out=$1 attempt answer status
    for ((attempt = 1; attempt <= attempts; attempt++)); do
        announce "qlab ${*:2}"
        measure "$@" || return
        status=0
        answer=$("$qlab" results witness "$out") || status=$?
        echo "$answer"
        case $status in
            0) "$qlab" results compress "$out" && "$qlab" results validate "$out" && move_runs "$out" results; return ;;
            3) echo "$answer" >> results/rejected.txt && move_runs "$out" "$work/rejected" || return ;;
            *) return "$status" ;;
        esac
    done
    return 3
}

verb=run
plans=()
for argument in "$@"; do
    case $argument in
        -h | --help) usage; exit 0 ;;
        --predict) verb=predict ;;
        '') refuse 'an empty PLAN' ;;
        -*) refuse "unknown option $argument" ;;
        */* | *.toml)
            [[ -r $argument ]] || refuse "cannot read the plan $argument"
            plans+=("$(realpath "$argument")")
            ;;
        *) plans+=("$argument") ;;
    esac
done
[[ $verb == run || ${#plans[@]} != 0 ]] || refuse 'missing PLAN after --predict'
[[ -n ${QLAB-} ]] || command -v cargo > /dev/null ||
    refuse 'cargo is not on the PATH: install the Rust version that Cargo.toml requires (rust-version)'

# A verb and a plan for each run.
jobs=("${plans[@]/#/$verb }")
if ((${#plans[@]} == 0)); then
    for line in "${published[@]}"; do jobs+=("$(cut -d ' ' -f 1,2 <<< "$line")"); done
fi

cd "$(dirname "$0")/.."
if [[ -n $(git status --porcelain --untracked-files=no -- ':!results' ':!README.md' 2> /dev/null || echo unknown) ]]; then
    printf 'reproduce.sh: this is not a clean checkout; run.json will record this\n' >&2
fi

qlab=${QLAB:-${CARGO_TARGET_DIR:-target}/release/qlab}
if [[ -z ${QLAB-} ]]; then
    announce build
    cargo build --release --bin qlab
fi

announce 'host machine (resolve every WARN before you publish)'
"$qlab" doctor

# qlab gets the signal too, and keeps what it has measured.
trap 'exit 130' INT
mkdir -p "$work" results
finished=$work/finished.txt
touch "$finished"
code=0
for job in "${jobs[@]}"; do
    if grep -qxF "$job" "$finished"; then
        announce "$job: finished earlier, by $finished"
        continue
    fi
    arguments=("${job%% *}" "${job#* }")
    if [[ ${arguments[0]} == predict ]]; then arguments+=(--cluster reference); fi
    for line in "${published[@]}"; do
        if [[ "$line " == "$job "* ]]; then read -ra arguments <<< "$line"; fi
    done
    status=0
    publish "$work/${arguments[0]}-$(basename "${arguments[1]}")" "${arguments[@]}" || status=$?
    if ((status == 0)); then
        echo "$job" >> "$finished"
    else
        printf 'reproduce.sh: %s ended with code %d; its files are in %s\n' "$job" "$status" "$work" >&2
        ((code != 0)) || code=$status
    fi
done
((code == 0)) || exit "$code"
# The next call begins these runs anew.
others=$(printf '%s\n' "${jobs[@]}" | grep -vxFf - "$finished" || true)
echo "$others" > "$finished"

announce 'result files of all runs'
"$qlab" results validate results

announce 'generated tables'
"$qlab" book

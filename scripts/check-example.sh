#!/usr/bin/env bash
# Builds the example protocol of a release against this repository, and runs what the release documents: see the usage below.
set -euo pipefail

usage() {
    cat >&2 <<'USAGE'
usage: scripts/check-example.sh compile|quick|all [REVISION]

Takes protocols/example of REVISION (default: the last release, ba9cc8c8), and changes only its dependencies: they become git
dependencies on the commit HEAD of this repository. Changes that are not committed do not count.

  compile   checks that the example and its tests compile
  quick     runs the commands of REVISION's page on the example, and those of its README with the example's program. Of its plans,
            those whose names end in quick run, and the others are checked with --dry-run
  all       the same, but every plan runs, for one round. This takes hours

Some plans need etcd, ZooKeeper and Valkey. The build is kept in target/released-example; results are removed.
Exit code: 0, 1 if a command failed, or 2 for invalid arguments.
USAGE
    exit 2
}

mode=${1-}
revision=${2-ba9cc8c8}
[[ $mode =~ ^(compile|quick|all)$ ]] && (($# <= 2)) || usage
cd "$(dirname "$0")/.."
if ! commit=$(git rev-parse --quiet --verify "$revision^{commit}"); then
    echo "check-example.sh: $revision is no commit of this repository: name one, or fetch it" >&2
    exit 2
fi
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}/released-example")
export CARGO_TARGET_DIR
mkdir -p "$CARGO_TARGET_DIR"
# Replicas need a real disk, which the folder of temporary files may not be.
release=$(mktemp -d "$CARGO_TARGET_DIR/release.XXXXXX")
trap 'rm -rf "$release"' EXIT

git archive "$commit" README.md docs/how-to/add-a-protocol.md protocols/example bench/plans scripts/raft-node.py |
    tar --extract --touch --directory "$release"
dependency="git = \"file://$PWD\", rev = \"$(git rev-parse HEAD)\""
cd "$release/protocols/example"
sed -i "/^qlab/s|path = \"[^\"]*\"|$dependency|" Cargo.toml
cargo check --all-targets --features mutants || exit 1
if [[ $mode == compile ]]; then
    echo "the example of $revision compiles"
    exit
fi

count=0
failed=()
attempt() {
    printf '\n== %s\n' "$1"
    count=$((count + 1))
    bash -c "$1" < /dev/null || failed+=("$1")
}

# commands FILE PROGRAM: the lines of a page's shell blocks that start the program.
commands() {
    sed -n '/^```sh/,/^```$/p' "$release/$1" | grep -E "^$2( |$)" || echo "echo '$1 has no command of $2'; false"
}

cargo build --release || exit 1
while read -r command; do attempt "$command"; done < <(commands docs/how-to/add-a-protocol.md cargo)

PATH=$CARGO_TARGET_DIR/release:$PATH
cp "$release/scripts/raft-node.py" node.py
while read -r command; do
    if [[ $command == *--endpoints* ]]; then
        printf '\n== left out, because it needs a cluster of the reader: %s\n' "$command"
    else
        attempt "$command"
    fi
done < <(commands README.md qlab)

for plan in ../../bench/plans/*.toml; do
    if [[ $mode == all || $plan == *quick.toml ]]; then flags='--repeats 1'; else flags=--dry-run; fi
    attempt "qlab run $plan $flags"
done
attempt 'qlab results validate qlab-results'

if ((${#failed[@]} > 0)); then
    printf 'failed: %s\n' "${failed[@]}" >&2
    exit 1
fi
echo "the example of $revision compiles, and all $count commands succeed"

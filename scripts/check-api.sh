#!/usr/bin/env bash
# Looks for changes that break a program written against a release: see the usage below.
set -euo pipefail

if (($# > 1)) || [[ ${1-} == -* ]]; then
    cat >&2 <<'USAGE'
usage: scripts/check-api.sh [REVISION]

Compares the public items and the features of all library crates with those of REVISION (default: the last release, 5d937c44).
It needs jq and `cargo install --locked cargo-semver-checks@0.51.0`. The crate `laboratory` is left to scripts/check-example.sh.
The description of REVISION is made once, and kept in target/api.
Exit code: 0, 1 for a break or a failed build, or 2 for invalid arguments or a missing tool.
USAGE
    exit 2
fi
refuse() {
    echo "check-api.sh: $1" >&2
    exit 2
}

cd "$(dirname "$0")/.."
revision=${1-5d937c44}
commit=$(git rev-parse --quiet --verify "$revision^{commit}") || refuse "$revision is no commit of this repository: name one, or fetch it"
cargo semver-checks --version > /dev/null 2>&1 || refuse 'the tool is missing: run cargo install --locked cargo-semver-checks@0.51.0'
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
released=$CARGO_TARGET_DIR/api/$commit
mkdir -p "$CARGO_TARGET_DIR/api"
work=$(mktemp -d "$CARGO_TARGET_DIR/api/work.XXXXXX")
trap 'rm -rf "$work"' EXIT

# JSON is an unstable output of rustdoc. Only rustdoc is allowed to be unstable, so that other builds keep their dependencies.
cat > "$work/rustdoc" <<'RUSTDOC'
#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc "$@"
RUSTDOC
chmod +x "$work/rustdoc"

# describe DIR [FLAG…]: writes the JSON of each library of this workspace to DIR, and a line with its name and features to DIR/crates.
describe() {
    local out=$1 crate
    shift
    mkdir "$out"
    cargo tree --workspace --all-features --depth 0 --prefix none --format '{lib} {f}' | grep '^[a-z]' | grep -v '^laboratory ' > "$out/crates"
    RUSTDOC=$work/rustdoc RUSTDOCFLAGS='-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow' \
        cargo doc --quiet --workspace --exclude qlab --lib --no-deps --all-features "$@" || exit 1
    while read -r crate _; do mv "$CARGO_TARGET_DIR/doc/$crate.json" "$out"; done < "$out/crates"
}

if [[ ! -d $released ]]; then
    mkdir "$work/source"
    git archive "$commit" | tar --extract --touch --directory "$work/source"
    # With a profile of their own, the crates of the release do not replace those of this tree. The other dependencies are shared.
    (cd "$work/source" && describe "$work/released" --config profile.dev.overflow-checks=false)
    mv "$work/released" "$released"
fi
describe "$work/current"

broken=()
while read -r crate features; do
    echo "== $crate"
    current=$(grep "^$crate " "$work/current/crates") || { broken+=("$crate (the crate is missing)") && continue; }
    for feature in ${features//,/ }; do
        [[ ,${current#* }, == *,$feature,* ]] || broken+=("$crate (the feature $feature is missing)")
    done
    cargo semver-checks --release-type minor --baseline-rustdoc "$released/$crate.json" --current-rustdoc "$work/current/$crate.json" ||
        broken+=("$crate")
done < "$released/crates"

if ((${#broken[@]} > 0)); then
    printf 'broken: %s\n' "${broken[@]}" >&2
    echo "Restore what $revision had, and carry new data in a new type: see Releases in CONTRIBUTING.md." >&2
    exit 1
fi
echo "no break since $revision in $(wc -l < "$released/crates") crates"

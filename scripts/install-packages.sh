#!/usr/bin/env bash
# Installs qlab from the packages of this workspace alone, as from a registry: see the usage below.
set -euo pipefail

if (($# != 1)) || [[ $1 == -* ]]; then
    cat >&2 <<'USAGE'
usage: scripts/install-packages.sh DIR

Installs DIR/bin/qlab from the packages that `cargo package --workspace` has written.
USAGE
    exit 2
fi
root=$(realpath -m "$1")
cd "$(dirname "$0")/.."
id=$(cargo pkgid --package qlab)
version=${id##*[@#]}
packages=$(realpath -m "${CARGO_TARGET_DIR:-target}/package")
if [[ ! -f $packages/qlab-$version.crate ]]; then
    echo "install-packages.sh: $packages has no package of qlab $version: run cargo package --workspace" >&2
    exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
patches=()
for package in "$packages"/*-"$version".crate; do
    tar -xzf "$package"
    name=$(basename "$package" "-$version.crate")
    [[ $name == qlab ]] || patches+=(--config "patch.crates-io.$name.path='$work/$name-$version'")
done
cargo install --path "qlab-$version" --root "$root" "${patches[@]}"

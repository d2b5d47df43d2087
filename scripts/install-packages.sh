#!/usr/bin/env bash
# Installs qlab from the packages of this workspace alone, as from a registry: see the usage below.
set -euo pipefail

if (($# == 0)) || [[ $1 == -* ]]; then
    cat >&2 <<'USAGE'
usage: scripts/install-packages.sh DIR [FLAGS...]

Installs DIR/bin/qlab from the packages that `cargo package --workspace` has written. FLAGS go to `cargo install`.
USAGE
    exit 2
fi
root=$(realpath -m "$1")
shift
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
tar -xzf "$packages/qlab-$version.crate"
patches=()
while read -r name; do
    tar -xzf "$packages/$name-$version.crate"
    patches+=(--config "patch.crates-io.$name.path='$work/$name-$version'")
done < <(sed -n 's/^name = "\(qlab-.*\)"$/\1/p' "qlab-$version/Cargo.lock")
# Points the lock file of the package to these folders. The versions of all other crates stay.
cargo fetch --manifest-path "qlab-$version/Cargo.toml" "${patches[@]}"
cargo install --locked --path "qlab-$version" --root "$root" "${patches[@]}" "$@"

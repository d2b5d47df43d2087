#!/usr/bin/env bash
# Makes the archive of a release: see the usage below.
set -euo pipefail
shopt -s nullglob nocaseglob

usage() {
    cat <<'USAGE'
usage: scripts/release.sh [--tag TAG] DIR

Builds qlab with the libraries for this machine, and writes DIR/qlab-VERSION-TARGET.tar.gz and its checksum, with the ending .sha256.
The archive has one folder, with the stripped program in bin, and its manual page, completions and licences in share.

  --tag TAG  fail unless TAG is vVERSION, the changelog has a section for VERSION, and all changes are committed

Exit code: 0, 1 if a step failed or the tag does not fit, or 2 for invalid arguments.
USAGE
}

fail() {
    echo "release.sh: $1" >&2
    exit 1
}

tag=
if [[ ${1-} == -h || ${1-} == --help ]]; then usage && exit; fi
if [[ ${1-} == --tag && -n ${2-} ]]; then tag=$2 && shift 2; fi
if (($# != 1)) || [[ -z $1 || $1 == -* ]]; then usage >&2 && exit 2; fi
out=$(realpath -m "$1")
cd "$(dirname "$0")/.."

id=$(cargo pkgid --package qlab)
version=${id##*[@#]}
name=qlab-$version-$(rustc --print host-tuple)
if [[ -n $tag ]]; then
    [[ $tag == "v$version" ]] || fail "the tag is $tag, but Cargo.toml has the version $version: use the tag v$version"
    grep -qE "^## $version( |$)" CHANGELOG.md || fail "CHANGELOG.md has no section \"## $version\": add it"
    changes=$(git status --porcelain --untracked-files=no)
    [[ -z $changes ]] || fail 'the checkout has changes: commit them, so that results name the right commit'
fi
[[ ! -e $out/$name.tar.gz ]] || fail "$out/$name.tar.gz exists: remove it, or name another folder"

cargo build --release --locked --features libraries --bin qlab

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
root=$work/$name
docs=$root/share/doc/qlab
mkdir -p "$docs" "$root"/{bin,share/{man/man1,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}}
qlab=$root/bin/qlab
strip -o "$qlab" "${CARGO_TARGET_DIR:-target}/release/qlab"
"$qlab" man > "$root/share/man/man1/qlab.1"
"$qlab" completions bash > "$root/share/bash-completion/completions/qlab"
"$qlab" completions zsh > "$root/share/zsh/site-functions/_qlab"
"$qlab" completions fish > "$root/share/fish/vendor_completions.d/qlab.fish"
cp docs/crates.md "$docs/README.md"
cp CHANGELOG.md LICENSE-APACHE LICENSE-MIT "$docs"

# The licences of the libraries require their notices beside a binary. Crates of this workspace have a path after their version.
cargo tree --locked --package qlab --features libraries --edges normal --prefix none --format '{p}|{l}' | grep -v ' (/' | sed 's/ (\*)$//' | sort -u > "$work/crates"
while IFS='| ' read -r crate release licence; do
    printf '======== %s %s: %s\n\n' "$crate" "$release" "${licence#(proc-macro)|}"
    sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$crate-${release#v}"/)
    ((${#sources[@]} > 0)) || fail "the source of $crate $release is not in cargo's registry folder: run cargo fetch"
    for notice in "${sources[0]}"{licen[cs]e,copyright,notice}*; do
        [[ ! -f $notice ]] || cat "$notice"
    done
    echo
done < "$work/crates" > "$docs/THIRD-PARTY-LICENSES"

# The same program gives the same archive.
time=$(git log -1 --format=%ct 2> /dev/null || echo 0)
tar --create --sort=name --owner=0 --group=0 --numeric-owner --mode=a+rX,go-w --mtime="@$time" --directory "$work" "$name" |
    gzip --best --no-name > "$work/$name.tar.gz"
(cd "$work" && sha256sum "$name.tar.gz" > "$name.tar.gz.sha256")
mkdir -p "$out"
mv "$work/$name.tar.gz" "$work/$name.tar.gz.sha256" "$out"
echo "$out/$name.tar.gz"

# For a tag such as v0.5.0, builds the archives for x86-64 and ARM, and attaches them to a draft of the release.
# actionlint checks this file, but it has not run on a hosted service.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  archive:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    # The program needs a C library that is at least as new as that of its build.
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
      - name: Let git read a checkout of another user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/release.sh --tag "$GITHUB_REF_NAME" dist
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: dist
          if-no-files-found: error

  draft:
    needs: archive
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - name: Take the notes from the changelog
        run: awk -v version="${GITHUB_REF_NAME#v}" '/^## / { is_own = $2 == version; next } is_own' CHANGELOG.md > notes.md
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md dist/*
        env:
          GH_TOKEN: ${{ github.token }}

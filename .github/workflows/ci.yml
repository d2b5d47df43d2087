# Runs the parts of `.ci/run` in parallel, on x86-64 and ARM.
# actionlint checks this file, but it has not run on a hosted service.
name: ci

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 4 * * 1" # Advisories appear without a commit.

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  list:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "parts=$(.ci/run --list | jq --compact-output --null-input --raw-input '[inputs]')" >> "$GITHUB_OUTPUT"

  part:
    needs: list
    name: ${{ matrix.part }} on ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container:
      # `.ci/run` installs packages of Debian 12. Tests make network namespaces, and kill processes whose
      # children an init process must reap.
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - name: Let git read a checkout of another user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - if: contains(fromJSON('["lint", "products", "hosts"]'), matrix.part)
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.part }}-${{ matrix.runner }}
      - run: .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          rust-version: "1.95.0"
          command: check advisories

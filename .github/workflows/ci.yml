name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # Pinned, because each new Rust brings warnings, which the checks deny.
  RUSTUP_TOOLCHAIN: "1.95.0"

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          # The released commits are built from the history.
          fetch-depth: 0
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update --component clippy,rustfmt
      # As root, for the network namespaces, and with the Rust and Python from above.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      # Tests compare files byte for byte, and the crates link to the licences.
      - run: git config --global core.autocrlf false
      - run: git config --global core.symlinks true
      - uses: actions/checkout@v5
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - run: cargo test --locked

name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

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
      # As root, for the network namespaces, and with the runner's own Rust and Python.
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
      - run: cargo test --locked

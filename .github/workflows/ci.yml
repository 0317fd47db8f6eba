name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # Pinned, because each new Rust brings warnings, which the checks deny.
  RUSTUP_TOOLCHAIN: "1.100.1"

jobs:
  format:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update --component rustfmt
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run locks format

  lints:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update --component clippy
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run lints

  # It takes longest, so it starts only if the quick checks pass.
  gate:
    needs: [format, lints]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          # The oldest version that the package supports, and the latest, which becomes the default.
          python-version: |
            3.11
            3.15
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update --component clippy,rustfmt
      # The tests run without privileges, as the owner of root's files.
      - run: sudo chmod o+x "$HOME" && sudo chown -R root . "$HOME/.cargo"
      # As root, for the network namespaces, and with the Rust and Python from above.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked

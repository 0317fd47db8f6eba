name: Advisories

# An advisory can appear without any change here, so this also runs every week.
on:
  schedule:
    - cron: "17 5 * * 1"
  pull_request:
    paths: ["**/Cargo.lock", deny.toml, .github/workflows/advisories.yml]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100.1"

jobs:
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: cargo install --debug --locked cargo-deny
      - run: cargo deny --locked check advisories
      - run: cargo deny --locked --manifest-path crates/tidings-python/Cargo.toml check advisories

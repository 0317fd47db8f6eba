name: Steps

# The steps of .ci/run that are not in the gate, one job each. Every change gets the cheap ones. All others run every week,
# and on request.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Pinned, because each new Rust brings warnings, which the checks deny.
  RUSTUP_TOOLCHAIN: "1.100.1"

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        env:
          GROUP: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'cheap' || 'scheduled' }}
        run: .ci/run --list "$GROUP" | jq --raw-input --null-input --raw-output '"steps=\([inputs])"' >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The steps install Debian's packages, and build hosts from namespaces.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The released commits are read from the history.
          fetch-depth: 0
      # git refuses to read a repository that belongs to another user.
      - run: chown -R root .
      - run: apt-get update && apt-get install -y iproute2 jq nftables procps python3-venv
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update --component clippy,rustfmt
      - id: python
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          environment-name: python
          create-args: python=3.15
          init-shell: none
      - run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          TIDINGS_PYTHON: ${{ steps.python.outputs.environment-path }}/bin/python

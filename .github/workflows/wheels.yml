name: Wheels

on:
  push:
    tags: ["v*"]
  pull_request:
    paths: [crates/tidings-python/**, .github/workflows/wheels.yml]
  workflow_dispatch:

permissions:
  contents: read

env:
  # Pinned, because each new Rust brings warnings, which the checks deny.
  RUSTUP_TOOLCHAIN: "1.100.1"

# One wheel serves CPython 3.11 and all later versions. Each free-threaded version needs its own.
jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm]
        python: ["3.11", "3.14t", "3.15t"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - run: .ci/run wheel
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.os }}-${{ matrix.python }}
          path: target/wheels/*.whl
          if-no-files-found: error

  # For systems without a wheel, such as FreeBSD.
  source:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - run: .ci/run sdist
      - uses: actions/upload-artifact@v7
        with:
          name: sdist
          path: target/sdist/*.tar.gz
          if-no-files-found: error

  notices:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: .ci/run notices
      - uses: actions/upload-artifact@v7
        with:
          name: notices
          path: target/notices/python
          if-no-files-found: error

  musl:
    needs: notices
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, target: x86_64-unknown-linux-musl }
          - { os: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update --target "$TARGET"
      - uses: actions/download-artifact@v8
        with:
          name: notices
          path: crates/tidings-python
      - run: pip install maturin==1.17.3 ziglang==0.17.1
      - run: >-
          maturin build --locked --release --zig --compatibility musllinux_1_2 --target "$TARGET"
          --manifest-path crates/tidings-python/Cargo.toml --out target/wheels
      - name: Test on Alpine
        run: >-
          docker run --rm --volume "$PWD:/tidings" --workdir /tidings/crates/tidings-python python:3.15-alpine sh -ec
          'pip install --constraint tests/requirements.txt ../../target/wheels/*.whl pytest trustme;
          pytest --quiet tests/test_blocking.py'
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.target }}
          path: target/wheels/*.whl
          if-no-files-found: error

  others:
    needs: notices
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: macos-latest
            target: universal2-apple-darwin
          - os: windows-latest
            target: x86_64-pc-windows-msvc
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      # The package links to the licences.
      - run: git config --global core.symlinks true
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --no-self-update
      - if: runner.os == 'macOS'
        run: rustup target add aarch64-apple-darwin x86_64-apple-darwin
      - uses: actions/download-artifact@v8
        with:
          name: notices
          path: crates/tidings-python
      - run: pip install "maturin>=1.9.4,<2"
      - run: >-
          maturin build --locked --release --target ${{ matrix.target }}
          --manifest-path crates/tidings-python/Cargo.toml --out target/wheels
      - run: pip install target/wheels/*.whl
      - name: Two nodes meet
        shell: python
        run: |
          from tidings.blocking import Cluster

          with Cluster("one") as one, Cluster("two", seeds=[one.address]) as two:
              two.wait_for_members(2, timeout=30)
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.os }}
          path: target/wheels/*.whl
          if-no-files-found: error

name: Agents

on:
  push:
    tags: ["v*"]
  pull_request:
    paths: [.github/workflows/agents.yml]
  workflow_dispatch:

permissions:
  contents: read

env:
  # Pinned, because each new Rust brings warnings, which the checks deny.
  RUSTUP_TOOLCHAIN: "1.100.1"

jobs:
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
          path: target/notices/agent
          if-no-files-found: error

  build:
    needs: notices
    strategy:
      fail-fast: false
      matrix:
        include:
          # Static, so that they run on any Linux.
          - { os: ubuntu-latest, target: x86_64-unknown-linux-musl }
          - { os: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl }
          - { os: macos-latest, target: aarch64-apple-darwin }
          - { os: windows-latest, target: x86_64-pc-windows-msvc, suffix: .exe }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
    env:
      TARGET: ${{ matrix.target }}
      PROGRAM: target/${{ matrix.target }}/dist/tidings${{ matrix.suffix }}
    steps:
      # The crates link to the licences and to pages of the manual.
      - run: git config --global core.symlinks true
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update --target "$TARGET"
      - if: runner.os == 'Linux'
        run: |
          sudo apt-get update && sudo apt-get install -y musl-tools
          echo "CC_${TARGET//-/_}=musl-gcc" >>"$GITHUB_ENV"
      - run: cargo build --locked --profile dist -p tidings --target "$TARGET"
      - name: Three nodes meet
        run: '"$PROGRAM" demo --plain --for 12s'
      - uses: actions/download-artifact@v8
        with:
          name: notices
          path: tidings-${{ matrix.target }}
      - name: Pack the agent with its licences
        run: |
          cp "$PROGRAM" LICENSE-APACHE LICENSE-MIT "tidings-$TARGET"
          [[ $TARGET != *-musl ]] || cp /usr/share/doc/musl/copyright "tidings-$TARGET/LICENSE-MUSL.txt"
          tar -czf "tidings-$TARGET.tar.gz" "tidings-$TARGET"
      - uses: actions/upload-artifact@v7
        with:
          name: agent-${{ matrix.target }}
          path: tidings-*.tar.gz
          if-no-files-found: error

  release:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: agent-*
          merge-multiple: true
      - run: sha256sum tidings-*.tar.gz >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "" tidings-*.tar.gz SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

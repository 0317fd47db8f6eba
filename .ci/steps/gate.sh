# The steps of the gate, which every change must pass, except for the one in python.sh.

# What a contributor runs before each change. It is a part of the gate, and needs only Rust with rustfmt and clippy.
step_check() {
    step_format
    run cargo test --locked "${workspace[@]}" -- --skip "$corpus_test"
    step_lints
    step_api
}

# What is resolved is what is checked in.
step_locks() {
    run cargo metadata --locked --format-version 1 >/dev/null ||
        fail "Cargo.lock does not fit the manifests; run 'cargo check' and commit it"
    run cargo metadata --locked --format-version 1 --manifest-path fuzz/Cargo.toml >/dev/null ||
        fail "fuzz/Cargo.lock does not fit the manifests; run 'cargo update -w --manifest-path fuzz/Cargo.toml' and commit it"
    run cargo metadata --locked --format-version 1 --manifest-path "$bench" >/dev/null ||
        fail "the Cargo.lock of tidings-bench does not fit the manifests; run 'cargo update -w --manifest-path $bench' and commit it"
    run cargo metadata --locked --format-version 1 --manifest-path "$python" >/dev/null ||
        fail "the Cargo.lock of tidings-python does not fit the manifests; run 'cargo update -w --manifest-path $python' and commit it"
}

step_format() {
    run cargo fmt --all --check
    run cargo fmt --manifest-path fuzz/Cargo.toml --check
    run cargo fmt --manifest-path "$bench" --all --check
    run cargo fmt --manifest-path "$python" --check
    run rustfmt --check --edition 2024 "$sensor/src/main.rs" "$wasm_probe/src/main.rs"
}

# The README's command, and then the suites' own tests, which open the stored samples. One command for both runs
# nothing twice.
step_tests() {
    run cargo test --locked --no-run
    build
    with_few_resources cargo test --locked "${workspace[@]}" --no-fail-fast -- --skip "$corpus_test"
}

# What `cargo test` leaves out: all conformance scenarios on each runtime, and the agent's flags, routes and limits. It
# needs IPv6 on loopback, and a hard limit of 4,096 open files.
step_matrix() {
    local tests=(cargo test --locked "${workspace[@]}" --no-fail-fast)
    run cargo build --locked "${workspace[@]}" --examples
    (
        ulimit -Sn 4096 || fail "the step matrix needs 4,096 open files; raise 'ulimit -Hn'"
        # They wait most of the time.
        run "${tests[@]}" --test 'on_*' --test exit --test mixed --test slow_tasks --test program -- --test-threads 8

        # These assert "never" or "within", or flood an agent.
        run "${tests[@]}" --test busy --test mio -- --test-threads 1
        run "${tests[@]}" --test program -- --test-threads 1 --ignored --skip hundred_kills --skip agent::renewal \
            --skip agent::one_host --skip agent::disk::strace --skip released::
    )
}

# With the real aiocluster; the command makes its own Python environment.
step_interop() {
    program tidings-interop record --check
    program tidings-interop run --scenario={everyone-live,python-keys,our-keys,python-crash,our-crash,leaving,mtls}
}

# Real agents on hosts made of network namespaces.
step_faults() {
    need_network_tools
    program tidings-faults run --program "$target/debug/tidings" --scenario={forming,late-seed,one-file,ipv6,leaving,partition}
}

# The documentation's pages, with every link and command in them, and the tests of xtask.
step_site() {
    run cargo test --locked -p xtask --no-default-features
    xtask site check
}

# Clusters in virtual time.
step_simulation() {
    simulate
    # The tests have built it.
    run "$target/simulation/tidings-sim" users --seeds 50 --jobs 2
    run "$target/simulation/tidings-sim" swarm --kind large --seeds 2 --jobs 2 --keep-going
    run "$target/simulation/tidings-sim" swarm --kind recovery --seeds 8 --jobs 2 --keep-going
    run "$target/simulation/tidings-sim" ordinary --from 10 --seeds 7 --jobs 2
}

# What each library with an api.txt offers, held against that file, so that reviewers see each change of it.
step_api() {
    local file crate listing packages=() rustdoc=$target/tools/rustdoc
    for file in crates/*/api.txt; do
        packages+=(--package "$(basename "$(dirname "$file")")")
    done
    # rustdoc's JSON is unstable. Only rustdoc is allowed that, so that the step docs compiles nothing again.
    mkdir -p "$target/tools"
    printf '#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n' >"$rustdoc"
    chmod +x "$rustdoc"
    RUSTDOC=$rustdoc RUSTDOCFLAGS="-Z unstable-options --output-format json --cap-lints allow" \
        run cargo doc --locked --no-deps --all-features --lib "${packages[@]}"
    for file in crates/*/api.txt; do
        crate=$(basename "$(dirname "$file")")
        listing=$(xtask api "$target/doc/${crate//-/_}.json") || fail "the public API of $crate cannot be listed"
        if [[ ${API-} == write ]]; then
            printf '%s\n' "$listing" >"$file"
        else
            diff -u "$file" <(printf '%s\n' "$listing") ||
                fail "the public API of $crate has changed; if that is meant, run 'API=write .ci/run api' and commit it"
        fi
    done
}

step_lints() {
    lint_workspace
    PYO3_NO_PYTHON=1 PYO3_BUILD_EXTENSION_MODULE=1 CARGO_TARGET_DIR=$target lint --manifest-path "$python"
}

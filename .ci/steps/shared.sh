# What the steps share. .ci/run sources each file in this folder, and provides $target, run and fail.

# Workspaces of their own, as fuzz/ is.
bench=crates/suites/bench/Cargo.toml
python=crates/tidings-python/Cargo.toml
sensor=crates/examples/embassy
wasm_probe=crates/tidings-core/tests/wasm_probe

# With these, other packages would get more features than `cargo test` gives them, and all would be compiled again.
workspace=(--workspace --exclude xtask --exclude tidings-examples --exclude tidings-turmoil)

# It replays the whole fuzz corpus, which takes minutes.
corpus_test=every_target_holds_for_its_corpus

# The systems for which the step `systems` compiles.
systems=(x86_64-pc-windows-msvc aarch64-apple-darwin)

# Builds the programs of the workspace as the tests have compiled them. With only some packages, or without the tests, cargo
# would compile those again whose features differ.
build() {
    run cargo build --locked "${workspace[@]}" --bins --tests
}

# Runs a command with the 256 open files of macOS. If the caller is root, the command also gets no privileges, and a
# network that has only IPv4 loopback.
with_few_resources() (
    ulimit -n 256
    if [[ $(id -u) != 0 ]]; then
        run "$@"
        return
    fi
    need_network_tools
    run unshare --net bash -ec '
        ip link set lo up
        [[ ! -e /proc/sys/net/ipv6 ]] || echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6
        exec unshare --user --map-user=1000 --map-group=1000 "$@"' bash "$@"
)

# Runs one of these programs.
program() {
    build
    run "$target/debug/$1" "${@:2}"
}

# Runs a command of tidings-operations that has hundreds of nodes in one process, or measures the agent.
operations_in_release() {
    run cargo build --locked --release -p tidings -p tidings-operations
    run "$target/release/tidings-operations" "$@"
}

# `cargo xtask`, without the generator of code, which takes longer to compile than all other tools together.
xtask() {
    run cargo run --locked --quiet -p xtask --no-default-features -- "$@"
}

lint() {
    run cargo clippy --locked "$@" -- -D warnings -D clippy::incompatible_msrv
}

lint_workspace() {
    lint "${workspace[@]}" --all-targets
    # Tests that run only by name are none of "all targets".
    lint "${workspace[@]}" --test '*'
}

simulate() {
    run cargo test --locked --profile simulation -p tidings-core -p tidings-sim -p tidings-driver-tests -p tidings-services \
        --features tidings-services/history --no-fail-fast \
        --test model --test work --test memory --test allocation --test clusters --test simulated --test history -- "$@"
}

# The crates that are published. The Python package is none of them.
published() {
    local crate
    for crate in crates/tidings*; do
        [[ $crate/Cargo.toml -ef $python ]] || basename "$crate"
    done
}

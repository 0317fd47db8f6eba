# The steps for other systems and processors. The step elsewhere has its toolchains in ../elsewhere.sh.

# What is published compiles for Windows and macOS without a warning, and so do its tests and examples.
step_systems() {
    local folder system links
    folder=$(rust_for "${systems[@]}")
    # The build script of ring needs a C compiler for the system. Nothing is linked here, so cargo is told to leave it out.
    links=$(cargo metadata --locked --format-version 1 | grep -o '"links":"ring_core[^"]*' | cut -d '"' -f 4)
    # So does that of SQLite, unless it is told that the system has the library.
    local -x LIBSQLITE3_SYS_USE_PKG_CONFIG=1 SQLITE3_LIB_DIR=$target
    for system in "${systems[@]}"; do
        PATH=$folder:$PATH CARGO_TARGET_DIR=$target/systems run cargo check --locked --all-features --all-targets --keep-going \
            --ignore-rust-version $(published | sed 's/^/--package=/') \
            --target "$system" --config "target.$system.$links.rustc-link-lib=[]" --config "target.$system.rustflags=['-Dwarnings']"
    done
}

# Tests, a simulation and an agent with 32 bits, under Wine, with musl and on Arm. SYSTEMS chooses among them.
step_elsewhere() (
    local system rustlib
    build
    need_other_systems

    # One system's build takes gigabytes. So the step runs before most others, and deletes its builds.
    trap 'rm -rf "$target/elsewhere"' EXIT
    for system in ${SYSTEMS:-${other_systems[*]}}; do
        TIMEFORMAT="$system: %0U s user, %0S s system"
        time run_elsewhere "$system" "$target/debug"
        rm -r "$target/elsewhere/$system"
    done
)

# The core for a Cortex-M4F, which has no std: it compiles with and without its features.
step_no-std() (
    local options=(--ignore-rust-version --target thumbv7em-none-eabihf "-Zbuild-std=core,alloc") rustlib
    need_rust_source
    export RUSTC_BOOTSTRAP=1 CARGO_TARGET_DIR=$target/no-std
    run cargo check --locked "${options[@]}" -p tidings-core --no-default-features
    run cargo check --locked "${options[@]}" -p tidings-core --no-default-features --features json,key,record
)

# The example for a Cortex-M4F under qemu, beside three agents. DEVICE_SECONDS shortens its five minutes.
step_device() {
    local firmware=$target/no-std/thumbv7em-none-eabihf/release/sensor
    [[ $(id -u) == 0 ]] || fail "the device step needs root, for a network namespace with a tap device"
    need_network_tools
    need_qemu_system_arm
    build_sensor
    size "$firmware" | awk 'NR == 2 { print $1 + $2, "bytes of flash, and", $2 + $3, "of statics, with the heap" }'
    build
    run unshare --net .ci/device-cluster "$target/debug/tidings" "$firmware"
}

build_sensor() (
    local options=(--locked --ignore-rust-version --release "-Zbuild-std=core,alloc") rustlib
    need_rust_source
    export RUSTC_BOOTSTRAP=1 CARGO_TARGET_DIR=$target/no-std
    # Only there does cargo read the example's .cargo/config.toml.
    cd "$sensor"
    run cargo build "${options[@]}"
    run cargo clippy "${options[@]}" -- -D warnings
)

# A seeded cluster of endpoints on wasm32-unknown-unknown, under Node.js. Every packet must be the same as natively.
step_wasm() (
    local system=wasm32-unknown-unknown options=(--ignore-rust-version --manifest-path "$wasm_probe/Cargo.toml")
    local seeds=(1 2 3) folder native in_wasm
    need_node
    folder=$(rust_for "$system")
    export PATH=$folder:$PATH CARGO_TARGET_DIR=$target/wasm
    cp Cargo.lock "$wasm_probe"
    run cargo build "${options[@]}" --target "$system"
    in_wasm=$(run node "$wasm_probe/run.mjs" "$CARGO_TARGET_DIR/$system/debug/wasm-probe.wasm" "${seeds[@]}") ||
        fail "the cluster fails in wasm"
    native=$(run cargo run "${options[@]}" -- "${seeds[@]}") || fail "the cluster fails natively"
    printf 'natively:\n%s\nin wasm:\n%s\n' "$native" "$in_wasm"
    [[ -n $native && $native == "$in_wasm" ]] || fail "the fingerprints differ"
)

# The steps that check the source without running a node: its documentation, features, dependencies and tools.

# rustdoc links to another crate only if that one has a folder already, and cargo documents crates at the same time. So those
# that others lead to come first, and once only: cargo empties the folder of what it documents again.
step_docs() {
    local doc=$target/doc others
    mapfile -t others < <(published | grep -vxE 'tidings-(core|driver|services)' | sed 's/^/--package=/')
    local -x RUSTDOCFLAGS="-D warnings"
    rm -rf "$doc"
    run cargo doc --locked --no-deps --all-features -p tidings-core
    run cargo doc --locked --no-deps --all-features -p tidings-driver
    run cargo doc --locked --no-deps --all-features -p tidings-services
    run cargo doc --locked --no-deps --all-features "${others[@]}"
    xtask site reference --at "$doc"
}

# The documentation of the crates that are not published. It links to that of the others.
step_suite-docs() {
    local others
    mapfile -t others < <(published | sed 's/^/--exclude=/')
    [[ -d $target/doc/tidings_core ]] || step_docs
    RUSTDOCFLAGS="-D warnings" run cargo doc --locked --no-deps --all-features --workspace "${others[@]}"
    xtask site reference --at "$target/doc"
}

# Each published crate alone, with and without its default features: in the workspace another crate may turn on what it lacks.
# Features that a crate merely passes on are checked where their code is.
step_features() {
    run cargo clippy --locked -p tidings-core --no-default-features --all-targets -- -D warnings
    # As `cargo demo` builds it.
    run cargo clippy --locked -p tidings --no-default-features -- -D warnings
    local manifest crate feature
    for crate in $(published); do
        manifest=crates/$crate/Cargo.toml
        run cargo check --locked --quiet -p "$crate"
        run cargo check --locked --quiet -p "$crate" --no-default-features
        for feature in data-dir dns dnssrv durations history json key record runtime serde settings tls tls-no-provider; do
            # A feature that only passes another one on needs no check, but for this one: it is what most people use.
            if grep -q "^$feature = \[" "$manifest" &&
                { [ "$feature" = tls ] || grep -rq "feature = \"$feature\"" "crates/$crate/src"; }; then
                run cargo check --locked --quiet -p "$crate" --features "$feature"
            fi
        done
    done
}

# A user of one runtime gets none of the others: neither tokio beside smol nor the other way round. Who uses the library
# and did not ask for TLS or recording gets nothing of them; only the tests always have both. The program has TLS unless
# it is built without.
step_runtimes() {
    local crate tls='rustls|ring|x509-cert'
    for crate in tidings-driver tidings-tokio tidings-smol tidings-async-std; do
        ! cargo tree --locked --edges normal -p "$crate" | grep -wE "$tls" ||
            fail "$crate needs these without its feature tls"
        ! cargo tree --locked --edges normal -p "$crate" | grep -wE 'cbor4ii|lz4_flex|postcard|xxhash-rust' ||
            fail "$crate needs these without its feature record"
        ! cargo tree --locked --edges normal --no-default-features -p "$crate" | grep -wE 'blake2|chacha20poly1305|curve25519-dalek|snow' ||
            fail "$crate, or the core, needs these without the feature key"
        ! cargo tree --locked --edges normal -p "$crate" | grep -w hickory-resolver ||
            fail "$crate needs this without its feature dnssrv"
        ! cargo tree --locked --edges normal -p "$crate" | grep -wE 'jiff|serde|toml' ||
            fail "$crate needs these without its features serde and settings"
        ! cargo tree --locked --edges normal -p "$crate" | grep -w serde_json ||
            fail "$crate needs this without its feature json"
        ! cargo tree --locked --edges normal --all-features -p "$crate" | grep -w tidings-services ||
            fail "$crate needs this, even in programs without services"
    done
    for crate in tidings-tokio tidings-smol tidings-async-std; do
        cargo tree --locked --edges normal -p "$crate" | grep -w snow >/dev/null || fail "$crate has no key by default"
    done
    ! cargo tree --locked --edges normal -p tidings-tower | grep -w tidings-services ||
        fail "tidings-tower needs this without its feature services"
    ! cargo tree --locked --edges normal -p tidings --no-default-features | grep -wE "$tls" ||
        fail "tidings needs these without its feature tls"
    cargo tree --locked --edges normal -p tidings | grep -qw rustls || fail "tidings has no TLS by default"
    without tidings-tokio async-std smol async-executor async-io
    without tidings-smol async-std tokio
    ! cargo tree --locked --edges normal --all-features -p tidings-services | grep -wE 'axum|tokio' ||
        fail "tidings-services needs these"
    without tidings-async-std smol tokio
}

# CRATE and the names of packages that it may not need here, not even for its tests.
without() {
    local crate=$1 packages unwanted
    shift
    packages=$(cargo tree --locked --prefix none --format '{p}' -p "$crate" | cut -d ' ' -f 1 | sort -u)
    grep -qx "$crate" <<<"$packages" || fail "cargo tree does not list $crate itself"
    for unwanted in "$@"; do
        ! grep -qx "$unwanted" <<<"$packages" ||
            fail "$crate needs $unwanted; 'cargo tree -p $crate -i $unwanted' shows why"
    done
    echo "$crate: nothing of $*"
}

# The libraries and their tests, with the lowest versions that the manifests allow.
step_lowest() {
    local copy=$target/lowest lowest whole
    local manifest=(--manifest-path "$copy/Cargo.toml") pins=$copy/crates/tidings-pins
    rm -rf "$copy"
    mkdir -p "$copy/crates/suites"
    cp -r .cargo Cargo.toml deny.toml LICENSE-* README.md docs proto "$copy"
    cp -rL crates/tidings-{core,driver,http,services,sim,tokio,tower,smol,async-std} "$copy/crates"

    # Only what users depend on is to be lowest, so tests and their dependencies come in afterwards.
    sed -i 's/^members = .*/members = ["crates\/tidings*"]/; /^default-members = /d' "$copy/Cargo.toml"
    sed -i.whole '/^\[dev-dependencies/,/^$/d' "$copy"/crates/tidings*/Cargo.toml
    RUSTC_BOOTSTRAP=1 run cargo generate-lockfile --quiet -Z direct-minimal-versions "${manifest[@]}" ||
        fail "other packages need a higher version than a manifest states; state that one"
    lowest=$(cargo tree --quiet "${manifest[@]}" --all-features --edges normal --depth 1 --no-dedupe --prefix none --format '{p}' |
        grep ' v' | grep -v ^tidings | sort -u | sed -E 's/^([^ ]*) v([0-9]+\.([0-9]+)[^ +]*).*/\1-\3 = { package = "\1", version = "=\2", default-features = false }/' | uniq)
    echo "$lowest"
    need_cargo_deny
    run cargo deny "${manifest[@]}" check bans ||
        fail "a manifest allows a version that deny.toml bans; raise the version there"
    for whole in "$copy"/crates/tidings*/Cargo.toml.whole; do
        mv "$whole" "${whole%.whole}"
    done
    cp -r crates/suites/{conformance,harness,released} "$copy/crates/suites"
    # Only an example needs it, and it needs a later futures-core.
    sed -i '/^axum = /d' "$copy/crates/tidings-tokio/Cargo.toml"
    # One more member asks for exactly these versions, so that the dependencies of the tests cannot raise them.
    mkdir -p "$pins/src"
    touch "$pins/src/lib.rs"
    printf '[package]\nname = "pins"\nedition = "2024"\n[dependencies]\n%s\n' "$lowest" >"$pins/Cargo.toml"

    CARGO_TARGET_DIR=$target run cargo test "${manifest[@]}" --all-features --no-fail-fast --lib --test conformance --test all --test quick ||
        fail "the lowest version that a manifest allows does not work; mend the code, or raise the version there"
}

# The same with the newest versions of all that it depends on.
step_newest() {
    local packages=$target/newest
    unpack_packages "$packages"
    run cargo update --quiet --manifest-path "$packages/Cargo.toml"
    CARGO_TARGET_DIR=$target run cargo check --workspace --all-features --manifest-path "$packages/Cargo.toml" ||
        fail "a dependency has a newer version that does not work; see 'cargo update' for which are new"
}

# What others wrote: from where, under which licences, and what is known against it. deny.toml has the rules.
step_supply() {
    need_cargo_deny
    local today until manifest
    today=$(date +%F)
    while read -r until; do
        [[ $until > $today ]] || fail "an exception in deny.toml ended at $until; replace the crate, or say why it stays"
    done < <(sed -n 's/.*reason = "until \([0-9-]*\):.*/\1/p' deny.toml)
    run cargo deny --locked check bans licenses sources
    run cargo deny --locked --manifest-path "$python" check bans licenses sources
    step_notices
    for manifest in Cargo.toml "$python"; do
        run cargo deny --locked --manifest-path "$manifest" check advisories ||
            fail "a dependency has an advisory, or RustSec's database on GitHub is out of reach"
    done
}

# What the gate leaves out because its dependencies take long to compile: the generator of the protobuf types, and the
# lints of xtask and of the test of the Kubernetes manifest.
step_tools() {
    run cargo test --locked -p xtask
    lint -p xtask --all-targets
    lint "${workspace[@]}" --features tidings-operations/kubernetes --all-targets
}

# The scripts of the web UI: their types, which JSDoc comments state, and their lints.
step_scripts() {
    local scripts=crates/tidings-http/src/router/page/script
    need_node
    run npx --yes --package=typescript@7.1.2 tsc --project "$scripts"
    run npx --yes oxlint@1.101.0 --deny-warnings --config "$scripts/.oxlintrc.json" "$scripts"
}

step_workflow() {
    need_actionlint
    run actionlint .github/workflows/*.yml
}

# The steps of .ci/run, which sources this file and provides $target, run and fail. The step NAME is the function step_NAME.

# Workspaces of their own, as fuzz/ is.
bench=crates/suites/bench/Cargo.toml
python=crates/tidings-python/Cargo.toml
sensor=crates/examples/embassy
wasm_probe=crates/tidings-core/tests/wasm_probe

# With these, other packages would get more features than `cargo test` gives them, and all would be compiled again.
workspace=(--workspace --exclude xtask --exclude tidings-examples --exclude tidings-turmoil)

# It replays the whole fuzz corpus, which takes minutes.
corpus_test=every_target_holds_for_its_corpus

# The other systems, and a Rust for which conda-forge has their standard libraries.
systems=(x86_64-pc-windows-msvc aarch64-apple-darwin)
rust_for_systems=1.94.0

# What a contributor runs before each change. It is a part of the gate, and needs only Rust with rustfmt and clippy.
step_check() {
    step_format
    run cargo test --locked
    lint_workspace
}

### The gate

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

# The README's command, and then the suites' own tests, which include the comparison with the released APIs. One command
# for both runs nothing twice.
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
        run "${tests[@]}" --test 'on_*' --test mixed --test slow_tasks --test program -- --test-threads 8

        # These assert "never" or "within", or flood an agent.
        run "${tests[@]}" --test busy --test mio -- --test-threads 1
        run "${tests[@]}" --test program -- --test-threads 1 --ignored --skip hundred_kills --skip agent::renewal
    )
}

# The commands, flags, settings, routes and metrics of the released programs, as they were recorded.
step_interface() {
    program tidings-released interface --recorded --program "$target/debug/tidings" --simulator "$target/debug/tidings-sim"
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

# The Python package as its users build and install it, beside the real aiocluster.
step_python() {
    local interpreter older requirements=crates/tidings-python/tests/requirements.txt environment=$target/python wheel sources
    older=$(python_since 11) && interpreter=$(python_since 13) ||
        fail "aiocluster needs Python 3.13 or later; install it, or name one with TIDINGS_PYTHON"
    rm -rf "$environment"
    run "$interpreter" -m venv "$environment"
    local -x PATH=$environment/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1
    run pip install --quiet --requirement "$requirements"
    wheel=$(debug_wheel "$environment")
    echo "$(basename "$wheel"): $(stat --format %s "$wheel") bytes"
    (($(stat --format %s "$wheel") <= 7500000)) || fail "the wheel is larger than 7.5 MB; what has it come to contain?"
    run pip install --quiet "$wheel"

    # The same wheel is for older versions, too, on which aiocluster does not run. Tests mostly wait, so these run meanwhile.
    (
        run "$older" -m venv "$environment/older"
        run "$environment/older/bin/pip" install --quiet --constraint "$requirements" "$wheel" pytest trustme
        run "$environment/older/bin/pytest" --quiet crates/tidings-python/tests/test_{blocking,cluster,forks,groups,process}.py
    ) >"$environment/older.log" 2>&1 &
    local older_tests=$!

    sources=$(xtask released source)
    mapfile -t sources <<<"$sources"
    run python crates/suites/released/python_api.py "${sources[@]}"
    (
        cd crates/tidings-python
        run ruff format --check --config pyproject.toml . ../suites/{released,operations}
        run ruff check --config pyproject.toml . ../suites/{released,operations}
        run mypy tests examples ../suites/operations/src/*/*.py
        run mypy --package tidings
        run python -m mypy.stubtest tidings._native
        run pytest --quiet
    )
    wait "$older_tests" || fail "with $older: $(<"$environment/older.log")"
    cat "$environment/older.log"
}

# The documentation's pages and its site, with every link and command in them.
step_site() {
    run cargo test --locked -p xtask --no-default-features
    xtask site build --to "$target/site"
}

# Clusters in virtual time.
step_simulation() {
    simulate
    # The tests have built it.
    run "$target/simulation/tidings-sim" users --seeds 50 --jobs 2
    run "$target/simulation/tidings-sim" swarm --edition 4 --dialect tidings --seeds 2 --jobs 2 --keep-going
    run "$target/simulation/tidings-sim" swarm --edition 5 --dialect tidings --seeds 8 --jobs 2 --keep-going
    run "$target/simulation/tidings-sim" ordinary --from 10 --seeds 7 --jobs 2
}

# What each library with an api.txt offers, held against that file, so that no change of it goes unnoticed. The tests of
# tidings-released hold that file against the released ones.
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

# Of the oldest Rust that we promise this sees only that nothing of std is younger; the step oldest has the rest.
step_lints() {
    lint_workspace
    PYO3_NO_PYTHON=1 CARGO_TARGET_DIR=$target lint --manifest-path "$python"
}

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

### The rest

# The programs for the long runs of real nodes, whose peers have little of two cores left where ours take much.
step_optimised() {
    run cargo build --locked --profile simulation -p tidings -p tidings-interop -p tidings-faults -p tidings-released \
        -p tidings-browser
}

step_faults-all() {
    need_network_tools
    command -v openssl >/dev/null || ! can_install || install openssl
    optimised tidings-faults run --program "$target/simulation/tidings"
    optimised tidings-faults storm --program "$target/simulation/tidings"
}

step_interop-all() {
    optimised tidings-interop run
}

# With the programs of all releases, built from the repository's history. It also checks the recordings.
step_interface-all() {
    program tidings-released interface --program "$target/debug/tidings" --simulator "$target/debug/tidings-sim"
}

# Agents of the released versions and of this one in one cluster.
step_upgrade-all() {
    optimised tidings-released upgrade --program "$target/simulation/tidings"
    optimised tidings-released broadcasts --program "$target/simulation/tidings"
    optimised tidings-released shared-keys --program "$target/simulation/tidings"
    run cargo build --locked "${workspace[@]}" --examples
    run cargo test --locked "${workspace[@]}" --test mio -- --ignored
}

# Some cycles of load and faults, after each of which the agents give back what they took. The cluster is small, to leave the
# processor to the steps beside it.
step_soak() {
    need_network_tools
    optimised tidings-faults soak --minutes 2 --agents 6 --program "$target/simulation/tidings"
}

# Agents whose certificates last 30 s, for five minutes.
step_renewal() {
    run cargo test --locked "${workspace[@]}" --test program -- --ignored agent::renewal
}

# The page in headless Chromium; the screenshots are in target/browser.
step_browser() {
    if ! optimised tidings-browser env >/dev/null 2>&1; then
        ! can_install || install chromium chromium-driver
    fi
    # Where something is missing still, this says what, and fails.
    optimised tidings-browser run --program "$target/simulation/tidings"
}

# The files of docs/operations, by the programs that are to read them.
step_operations() {
    local environment=$target/operations wheel
    run cargo test --locked "${workspace[@]}" --features tidings-operations/kubernetes --test kubernetes
    need_systemd_and_openssl
    need_prometheus
    program tidings-operations run --program "$target/debug/tidings"

    wheel=$(wheel_in_new_environment "$environment")
    run "$environment/bin/pip" install --quiet "$wheel"
    program tidings-operations endings --program "$target/debug/tidings" --python "$environment/bin/python"
}

# The operator's tutorial and the recipes that go on from it, on hosts that run systemd. Then the tutorial's nginx
# through faults of agents, hosts and a service.
step_nginx() {
    local wheel
    need_nginx
    need_network_tools
    need_debian_image
    wheel=$(wheel_in_new_environment "$target/tutorial")
    program tidings-operations tutorial --program "$target/debug/tidings" --image "$target/tools/debian" --wheel "$wheel"
    program tidings-operations nginx --program "$target/debug/tidings"
}

# The tutorial's deploys, under requests through HAProxy and nginx without retries.
step_deploys() {
    need_network_tools
    need_debian_image
    program tidings-operations deploys --program "$target/debug/tidings" --image "$target/tools/debian"
}

# The deploys and faults of the two steps above, with a current nginx.
step_current-nginx() (
    need_network_tools
    need_image_with_current_nginx
    program tidings-operations deploys --rounds 1 --program "$target/debug/tidings" --image "$target/tools/debian-current-nginx"
    program tidings-operations nginx --program "$target/debug/tidings"
)

# The manual's recipes for DNS: dig, three resolvers and HAProxy, with 3 and 200 instances.
step_dns() {
    need_dns_clients
    need_network_tools
    operations_in_release dns
}

# HAProxy and nginx under requests, while agents restart after a scale-down and during a cut. DNS behind thin links.
step_holding() {
    need_nginx
    need_dns_clients
    need_network_tools
    program tidings-operations holding --program "$target/debug/tidings"
    program tidings-operations late-keys --program "$target/debug/tidings"
}

# The list of problems against the page and Prometheus, and the recipe for roles.
step_alarms() {
    need_prometheus
    need_postgresql
    if ! command -v chromium >/dev/null; then
        can_install || fail "the alarms step needs chromium; install it"
        install chromium
    fi
    program tidings-operations week --program "$target/debug/tidings"
    program tidings-operations roles --program "$target/debug/tidings"
}

# Services of agents, of a released agent, and of programs in Rust and Python, in one cluster.
step_library() {
    local environment=$target/library wheel released
    need_dns_clients
    need_network_tools
    released=$(xtask released program | tail -n 1)
    wheel=$(wheel_in_new_environment "$environment")
    run "$environment/bin/pip" install --quiet "$wheel"
    program tidings-operations library --program "$target/debug/tidings" --python "$environment/bin/python" \
        --released "$released"
}

# The processor time of a DNS query, beside Consul.
step_dns-cost() {
    need_consul
    need_network_tools
    operations_in_release dns-cost
}

# An agent with a data directory is killed 200 times while it writes, and 100 times among drains.
step_kills() {
    run cargo test --locked "${workspace[@]}" --test program -- --ignored hundred_kills
}

# A hundred simulated rolling restarts, and as many runs of the balancer through random faults. The runtime for turmoil,
# and the balancer and the examples with tonic: under turmoil, and as real processes.
step_services() {
    run cargo test --locked "${workspace[@]}" --test library -- --ignored
    run env HISTORY_SEEDS=3..30 cargo test --locked "${workspace[@]}" --test history days::
    local with_tonic=(-p tidings-examples -p tidings-tower -p tidings-turmoil --features tidings-tower/tonic)
    run cargo test --locked "${with_tonic[@]}" --no-fail-fast
    run cargo test --locked "${with_tonic[@]}" --test balancer -- --ignored
    lint "${with_tonic[@]}" --all-targets
}

# The calls that faults cost the balancer, beside tonic's and grpcio's.
step_calls() {
    local environment=$target/tools/grpcio
    need_network_tools
    run python3 -m venv "$environment"
    run "$environment/bin/pip" install --quiet grpcio
    PATH=$environment/bin:$PATH run cargo run --locked --release -p tidings-examples --bin calls
}

# The processor time of a call through the balancer, beside tower's.
step_call-cost() {
    run cargo run --locked --release -p tidings-examples --bin call-cost
}

# The commands of docs/getting-started.md.
step_first-steps() {
    build
    xtask site play --program "$target/debug/tidings"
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
    run cargo +nightly generate-lockfile --quiet -Z direct-minimal-versions "${manifest[@]}" ||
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

# The recipes of docs/python.md with the real servers, and a real agent as their seed.
step_recipes() (
    enter_recipes
    run mypy recipes
    run pytest --quiet recipes
)

# The recipes for uvicorn and gunicorn under requests, while servers restart and workers are replaced.
step_python-restarts() (
    enter_recipes
    run python recipes/restarts.py
)

# The clients of docs/python.md through a kill and a vanished host, beside clients with their libraries' defaults.
step_python-calls() (
    need_network_tools
    enter_recipes
    run python recipes/calls.py
)

# The source package for Python, in target/sdist. pip must be able to build it away from this repository.
step_sdist() {
    local interpreter environment=$target/sdist-tools
    interpreter=$(python_since 11) || fail "the sdist needs Python 3.11 or later; install it, or name one with TIDINGS_PYTHON"
    rm -rf "$environment" "$target/sdist"
    run "$interpreter" -m venv "$environment"
    local -x PATH=$environment/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1
    run pip install --quiet --constraint crates/tidings-python/tests/requirements.txt maturin==1.17.1 pytest trustme
    run maturin sdist --manifest-path "$python" --out "$target/sdist"
    CARGO_TARGET_DIR=$target MATURIN_PEP517_ARGS=--profile=dev run pip install --quiet --no-cache-dir "$target"/sdist/*.tar.gz
    run pytest --quiet crates/tidings-python/tests/test_blocking.py
}

# The wheel that is published for this processor and any Linux with glibc 2.17 or later, in target/wheels. It is in neither
# list, since it compiles everything once more, optimised; the workflow wheels.yml runs it.
step_wheel() {
    local interpreter environment=$target/wheel-tools wheel policy=manylinux_2_17
    interpreter=$(python_since 11) || fail "the wheel needs Python 3.11 or later; install it, or name one with TIDINGS_PYTHON"
    rm -rf "$target/wheels"
    step_notices
    cp "$target"/notices/python/* crates/tidings-python
    run "$interpreter" -m venv "$environment"
    local -x PATH=$environment/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1 CARGO_TARGET_DIR=$target
    # Zig links against an older glibc than this machine has.
    run pip install --quiet auditwheel==6.8.2 maturin==1.17.1 ziglang==0.17.1
    run maturin build --locked --release --zig --compatibility "$policy" --manifest-path "$python" --out "$target/wheels"
    wheel=$(echo "$target"/wheels/tidings-*.whl)
    run auditwheel show "$wheel" | tee "$environment/audit"
    tr '\n' ' ' <"$environment/audit" | grep -q "consistent with the *following platform tag: *\"${policy}_" ||
        fail "auditwheel does not accept the wheel as $policy"
    python -m zipfile --list "$wheel" | grep /licenses/LICENSE-CRATES || fail "the wheel lacks the notices"
    run pip install --quiet --force-reinstall --constraint crates/tidings-python/tests/requirements.txt "$wheel" pytest trustme
    run pytest --quiet crates/tidings-python/tests/test_{blocking,cluster,forks,groups,process}.py
}

# The licence notices that go with the agent and with the wheels, in target/notices.
step_notices() {
    local product folder
    need_cargo_about
    for product in agent:crates/tidings/Cargo.toml "python:$python"; do
        folder=$target/notices/${product%%:*}
        mkdir -p "$folder"
        run cargo fetch --locked --manifest-path "${product#*:}"
        run cargo about generate --frozen --fail --config .ci/notices/about.toml --manifest-path "${product#*:}" \
            --output-file "$folder/LICENSE-CRATES.txt" .ci/notices/template.hbs
        cp "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" "$folder/LICENSE-RUST.html"
    done
}

# What a new user runs first.
step_demo() {
    run cargo --locked demo --plain --for 12s
}

step_workflow() {
    need_actionlint
    run actionlint .github/workflows/*.yml
}

# What others wrote: from where, under which licences, and what is known against it. deny.toml has the rules.
step_supply() {
    need_cargo_deny
    local today until
    today=$(date +%F)
    while read -r until; do
        [[ $until > $today ]] || fail "an exception in deny.toml ended at $until; replace the crate, or say why it stays"
    done < <(sed -n 's/.*reason = "until \([0-9-]*\):.*/\1/p' deny.toml)
    run cargo deny --locked check bans licenses sources
    run cargo deny --locked --manifest-path "$python" check bans licenses sources
    step_notices
    if git ls-remote --exit-code https://github.com/RustSec/advisory-db HEAD >/dev/null 2>&1; then
        run cargo deny --locked check advisories
    else
        echo "RustSec's database is out of reach, so no advisories were looked up"
    fi
}

# The simulator's longest tests, and many more clusters, each with the sizes and faults of its seed. A part that fails does
# not keep the others from running.
step_swarm() {
    local dialect edition failed=() seeds=${SWARM_SEEDS:-100}
    # The first part builds it.
    local simulator=$target/simulation/tidings-sim
    part() { run "$@" || failed+=("$*"); }

    part simulate --ignored
    part cargo test --locked "${workspace[@]}" --lib -- --ignored long_histories
    part cargo test --locked "${workspace[@]}" --test restarts -- --ignored --nocapture
    for dialect in aiocluster tidings; do
        for edition in 1 2 3; do
            part "$simulator" swarm --seeds "$seeds" --jobs 2 --dialect "$dialect" --edition "$edition"
        done
    done
    part "$simulator" swarm --edition 5 --dialect tidings --seeds "$seeds" --jobs 2 --keep-going
    part "$simulator" users --from 50 --seeds "$((5 * seeds))" --jobs 2
    ((${#failed[@]} == 0)) || fail "these parts have failed:$(printf '\n  %s' "${failed[@]}")"
}

# The README's fuzz command, with only a time limit added. It builds few crates, and unpacks the seeds of both dialects itself.
step_fuzz-readme() {
    need_cargo_fuzz
    local line crates seeds=(fuzz/corpus/packet_decode/{rumours,synack})
    read -ra line < <(grep '^    cargo +nightly fuzz run ' README.md) || fail "the README has no fuzz command"
    crates=$(cargo tree --locked --manifest-path fuzz/Cargo.toml --prefix none | cut -d ' ' -f 1,2 | sort -u | wc -l)
    ((crates <= 80)) || fail "the README's fuzz command builds $crates crates; put the new ones behind the feature full"
    rm -f "${seeds[@]}"
    run "${line[@]}" -- -max_total_time="${FUZZ_SECONDS:-4}"
    run ls "${seeds[@]}" || fail "the README's fuzz command has not unpacked its seeds"
}

# The corpus starts the search; what it finds goes to a folder of its own, so that the tree stays as it is.
step_fuzz() {
    need_cargo_fuzz
    program tidings-fuzz-bodies unpack
    local targets target found
    targets=$(cargo +nightly fuzz list)
    [[ -n $targets ]] || fail "fuzz/ has no targets"
    for target in $targets; do
        found=$(mktemp -d)
        local corpora=("$found" "fuzz/corpus/$target")
        [[ $target != packet_decode ]] || corpora+=(proto/vectors)
        # No crate here has unsafe code, and a sanitizer makes the build much longer. The timeout for one input is generous
        # because this step runs at the lowest priority.
        run cargo +nightly fuzz run --features full --sanitizer none --codegen-units 16 "$target" "${corpora[@]}" -- \
            -max_total_time="${FUZZ_SECONDS:-4}" -timeout=300 -verbosity=0 -seed="${FUZZ_SEED:-1}" -print_final_stats=1 2>&1 |
            grep -v '# Uses: ' ||
            fail "the input that broke $target is in fuzz/artifacts/$target"
        rm -r "$found"
    done
}

# What is published compiles for Windows and macOS without a warning, and so do its tests and examples.
step_systems() {
    local folder system links
    folder=$(other_rust "$rust_for_systems" "${systems[@]}")
    # The build script of ring needs a C compiler for the system. Nothing is linked here, so cargo is told to leave it out.
    links=$(cargo metadata --locked --format-version 1 | grep -o '"links":"ring_core[^"]*' | cut -d '"' -f 4)
    # So does that of SQLite, unless it is told that the system has the library.
    local -x LIBSQLITE3_SYS_USE_PKG_CONFIG=1 SQLITE3_LIB_DIR=$target
    for system in "${systems[@]}"; do
        PATH=$folder:$PATH CARGO_TARGET_DIR=$target/systems run cargo check --locked --all-features --all-targets --keep-going \
            $(published | sed 's/^/--package=/') \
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

# The README's line that installs the agent, from the last commit of this repository. It is not optimised here.
step_install() {
    local line repository=$PWD prefix=$target/installed
    line=$(grep -oE '^ +cargo install [^#]*' README.md) || fail "README.md does not say how to install the agent"
    read -ra line <<<"$(sed -E "s|https://[^ ]*|file://$repository|" <<<"$line")"
    rm -rf "$prefix"
    (cd / && CARGO_TARGET_DIR=$target run "${line[@]}" --debug --root "$prefix")
    run "$prefix/bin/tidings" demo --plain --for 5s
}

# What is published, all crates of the workspace that are in crates/ itself: packed, unpacked, and built in a workspace of its own.
step_packages() {
    unpack_packages "$target/packages"
    CARGO_TARGET_DIR=$target run cargo check --manifest-path "$target/packages/Cargo.toml" --workspace --all-targets --all-features
}

# The same with the newest versions of all that it depends on.
step_newest() {
    local packages=$target/newest
    unpack_packages "$packages"
    run cargo update --quiet --manifest-path "$packages/Cargo.toml"
    CARGO_TARGET_DIR=$target run cargo check --workspace --all-features --manifest-path "$packages/Cargo.toml" ||
        fail "a dependency has a newer version that does not work; see 'cargo update' for which are new"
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
        for feature in data-dir dns dnssrv history json key record runtime serde tls tls-no-provider; do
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
        ! cargo tree --locked --edges normal -p "$crate" | grep -wE 'postcard|xxhash-rust' ||
            fail "$crate needs these without its feature record"
        ! cargo tree --locked --edges normal -p "$crate" | grep -wE 'blake2|chacha20poly1305|curve25519-dalek|snow' ||
            fail "$crate, or the core, needs these without the feature key"
        ! cargo tree --locked --edges normal -p "$crate" | grep -w hickory-resolver ||
            fail "$crate needs this without its feature dnssrv"
        ! cargo tree --locked --edges normal -p "$crate" | grep -w serde_json ||
            fail "$crate needs this without its feature json"
        ! cargo tree --locked --edges normal --all-features -p "$crate" | grep -w tidings-services ||
            fail "$crate needs this, even in programs without services"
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

# The core for a Cortex-M4F, which has no std: it compiles with and without its features.
step_no-std() (
    local options=(--target thumbv7em-none-eabihf "-Zbuild-std=core,alloc") rustlib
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
    local options=(--locked --release "-Zbuild-std=core,alloc") rustlib
    need_rust_source
    export RUSTC_BOOTSTRAP=1 CARGO_TARGET_DIR=$target/no-std
    # Only there does cargo read the example's .cargo/config.toml.
    cd "$sensor"
    run cargo build "${options[@]}"
    run cargo clippy "${options[@]}" -- -D warnings
)

# A seeded cluster of endpoints on wasm32-unknown-unknown, under Node.js. Every packet must be the same as natively.
step_wasm() (
    local system=wasm32-unknown-unknown options=(--manifest-path "$wasm_probe/Cargo.toml") seeds=(1 2 3) rustlib native in_wasm
    need_node
    need_rust_source
    export RUSTC_BOOTSTRAP=1 CARGO_TARGET_DIR=$target/wasm
    cp Cargo.lock "$wasm_probe"
    run cargo build "${options[@]}" --target "$system" "-Zbuild-std=std,panic_abort"
    in_wasm=$(run node "$wasm_probe/run.mjs" "$CARGO_TARGET_DIR/$system/debug/wasm-probe.wasm" "${seeds[@]}") ||
        fail "the cluster fails in wasm"
    native=$(run cargo run "${options[@]}" -- "${seeds[@]}") || fail "the cluster fails natively"
    printf 'natively:\n%s\nin wasm:\n%s\n' "$native" "$in_wasm"
    [[ -n $native && $native == "$in_wasm" ]] || fail "the fingerprints differ"
)

step_corpus() {
    run cargo test --locked "${workspace[@]}" --test corpus -- "$corpus_test"
}

# What the gate leaves out because its dependencies take long to compile: the generator of the protobuf types, and the
# lints of xtask and of the test of the Kubernetes manifest.
step_tools() {
    run cargo test --locked -p xtask
    lint -p xtask --all-targets
    lint "${workspace[@]}" --features tidings-operations/kubernetes --all-targets
}

# The documentation of the crates that are not published. It links to that of the others.
step_suite-docs() {
    local others
    mapfile -t others < <(published | sed 's/^/--exclude=/')
    [[ -d $target/doc/tidings_core ]] || step_docs
    RUSTDOCFLAGS="-D warnings" run cargo doc --locked --no-deps --all-features --workspace "${others[@]}"
    xtask site reference --at "$target/doc"
}

# Beside chitchat, foca and kinship; every benchmark is run, none is timed. As root, the same systems also run as real
# processes for some seconds.
step_bench() {
    # Many of its packages are compiled there already.
    local -x CARGO_TARGET_DIR=$target
    run cargo clippy --locked --manifest-path "$bench" --workspace --all-targets -- -D warnings
    run cargo test --locked --manifest-path "$bench" --workspace --all-targets
}

# The benchmark of deploys, with a few processes of each system.
step_fleet() {
    local -x CARGO_TARGET_DIR=$target
    need_network_tools
    need_serf
    run cargo test --locked --manifest-path "$bench" --test fleet -- --ignored
}

# The oldest Rust that we promise: no dependency in Cargo.lock may say that it needs more. It checks all that is
# published, with the tests and the Python package. An older compiler infers fewer types, which no lint shows.
step_oldest() {
    local stated highest folder
    stated=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
    [[ -n $stated ]] || fail "Cargo.toml states no rust-version"
    highest=$(cargo metadata --locked --format-version 1 |
        grep -o '"rust_version":"[^"]*"' | cut -d '"' -f 4 | sed 's/^\([0-9]*\.[0-9]*\)\.0$/\1/' | sort -V | tail -n 1)
    echo "stated: $stated; the most that a package in Cargo.lock asks for: $highest"
    [[ $(printf '%s\n' "$stated" "$highest" | sort -V | tail -n 1) == "$stated" ]] ||
        fail "a package in Cargo.lock needs Rust $highest; hold it back, or raise rust-version and say so in CHANGELOG.md"
    folder=$(other_rust "$stated.0")
    local -x PATH=$folder:$PATH CARGO_TARGET_DIR=$target/oldest
    run rustc --version
    run cargo check --locked --all-features --all-targets --keep-going $(published | sed 's/^/--package=/')
    PYO3_NO_PYTHON=1 run cargo check --locked --manifest-path "$python"
}

### What the steps share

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

# Runs one of the optimised programs.
optimised() {
    step_optimised
    run "$target/simulation/$1" "${@:2}"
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
    run cargo test --locked --profile simulation -p tidings-core -p tidings-sim --no-fail-fast \
        --test model --test work --test memory --test allocation --test clusters -- "$@"
}

# Packs all that is published, and makes a workspace of the packages in this folder. It has our settings, so that other
# packages are not compiled again.
unpack_packages() {
    local unpacked=$1 package crate published=()
    rm -rf "$target/package" "$unpacked"
    for crate in $(published); do
        published+=(--package "$crate")
    done
    run cargo package --locked --no-verify --allow-dirty "${published[@]}"
    mkdir -p "$unpacked/crates"
    cp Cargo.lock "$unpacked"
    sed 's/^members = .*/members = ["crates\/*"]/; /^exclude = /d' Cargo.toml >"$unpacked/Cargo.toml"
    printf '\n[patch.crates-io]\n' >>"$unpacked/Cargo.toml"
    for package in "$target"/package/*.crate; do
        crate=$(basename "$package" | sed 's/-[0-9].*//')
        mkdir "$unpacked/crates/$crate"
        tar -xmf "$package" --strip-components 1 -C "$unpacked/crates/$crate"
        [[ -s $unpacked/crates/$crate/README.md && -s $unpacked/crates/$crate/LICENSE-MIT ]] ||
            fail "the package of $crate has no README.md or no licence"
        printf '%s = { path = "crates/%s" }\n' "$crate" "$crate" >>"$unpacked/Cargo.toml"
    done
}

# The crates that are published. The Python package is none of them.
published() {
    local crate
    for crate in crates/tidings*; do
        [[ $crate/Cargo.toml -ef $python ]] || basename "$crate"
    done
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

# Installs the Python package beside the servers of its recipes. The rest of the step runs in that environment, so the
# step must be a subshell.
enter_recipes() {
    local interpreter environment=$target/recipes wheel
    interpreter=$(python_since 13) || fail "the recipes need Python 3.13 or later; install it, or name one with TIDINGS_PYTHON"
    build
    rm -rf "$environment"
    run "$interpreter" -m venv "$environment"
    export PATH=$environment/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1 TIDINGS_PROGRAM=$target/debug/tidings
    wheel=$(debug_wheel "$environment")
    run pip install --quiet --requirement crates/tidings-python/recipes/requirements.txt "$wheel"
    cd crates/tidings-python
}

# Makes this folder an empty environment of Python 3.11 or later, builds the package there, and prints the wheel's path.
wheel_in_new_environment() {
    local interpreter
    interpreter=$(python_since 11) || fail "this step needs Python 3.11 or later; install it, or name one with TIDINGS_PYTHON"
    rm -rf "$1"
    run "$interpreter" -m venv "$1" >&2 || return
    PATH=$1/bin:$PATH debug_wheel "$1"
}

# Builds the Python package into this folder, and prints the wheel's path. It is not optimised, and so larger than the one
# that users build: other steps have compiled most of it.
debug_wheel() {
    local arguments="--locked --profile=dev --compression-level=9"
    # Unoptimised generics leave many identical functions. LLD can fold them, and is the default on x86-64 since Rust 1.90.
    if [[ $(uname -m) == x86_64 ]] && (($(rustc --version | cut -d . -f 2) >= 90)); then
        arguments+=" -- -Clink-arg=-Wl,--icf=all"
    fi
    CARGO_TARGET_DIR=$target MATURIN_PEP517_ARGS=$arguments \
        run pip wheel --quiet --no-deps --wheel-dir "$1" ./crates/tidings-python >&2 || return
    echo "$1"/tidings-*.whl
}

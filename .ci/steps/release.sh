# The steps that pack and install what is published.

# What is published, all crates of the workspace that are in crates/ itself: packed, unpacked, and built in a workspace of its own.
step_packages() {
    unpack_packages "$target/packages"
    CARGO_TARGET_DIR=$target run cargo check --manifest-path "$target/packages/Cargo.toml" --workspace --all-targets --all-features
}

# The README's line that installs the agent, from the last commit of this repository. It is not optimised here.
step_install() {
    local line repository=$PWD prefix=$target/installed
    line=$(grep -oE '^ +cargo install [^#]*' README.md) || fail "README.md does not say how to install the agent"
    read -ra line <<<"$(sed -E "s|https://[^ ]*|file://$repository|" <<<"$line")"
    rm -rf "$prefix"
    (cd / && CARGO_TARGET_DIR=$target run "${line[@]}" --debug --root "$prefix")
    run "$prefix/bin/tidings" demo --plain --for 5s
}

# The source package for Python, in target/sdist. pip must be able to build it away from this repository.
step_sdist() {
    local interpreter environment=$target/sdist-tools
    interpreter=$(python_since 11) || fail "the sdist needs Python 3.11 or later; install it, or name one with TIDINGS_PYTHON"
    rm -rf "$environment" "$target/sdist"
    run "$interpreter" -m venv "$environment"
    local -x PATH=$environment/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1
    run pip install --quiet --constraint crates/tidings-python/tests/requirements.txt maturin==1.17.3 pytest trustme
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
    run pip install --quiet auditwheel==6.8.2 maturin==1.17.3 ziglang==0.17.1
    run maturin build --locked --release --zig --compatibility "$policy" --interpreter python \
        --manifest-path "$python" --out "$target/wheels"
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

# The steps that test the Python package, and the functions that build it.

# The Python package as its users build and install it, beside the real aiocluster.
step_python() {
    local interpreter older requirements=crates/tidings-python/tests/requirements.txt environment=$target/python wheel
    older=$(TIDINGS_PYTHON=python3.11 python_since 11) && interpreter=$(python_since 13) ||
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

    (
        cd crates/tidings-python
        run ruff format --check --config pyproject.toml . ../suites/operations
        run ruff check --config pyproject.toml . ../suites/operations
        run mypy tests examples ../suites/operations/src/*/*.py
        run mypy --package tidings
        run python -m mypy.stubtest tidings._native
        run pytest --quiet
    )
    wait "$older_tests" || fail "with $older: $(<"$environment/older.log")"
    cat "$environment/older.log"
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
    # Unoptimised generics leave many identical functions. LLD can fold them, and is the default on x86-64.
    # They also leave 2 MB of relocations, whose packed form needs glibc 2.36.
    if [[ $(uname -m) == x86_64 ]]; then
        arguments+=" -- -Clink-arg=-Wl,--icf=all,-z,pack-relative-relocs"
    fi
    CARGO_TARGET_DIR=$target MATURIN_PEP517_ARGS=$arguments \
        run pip wheel --quiet --no-deps --wheel-dir "$1" ./crates/tidings-python >&2 || return
    echo "$1"/tidings-*.whl
}

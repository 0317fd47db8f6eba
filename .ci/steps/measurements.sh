# The steps that measure tidings beside other systems.

# The processor time of a DNS query, beside Consul.
step_dns-cost() {
    need_consul
    need_network_tools
    operations_in_release dns-cost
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

# The processor time of each call and route, at 1, 10 and 100 times a usual size. Python's package is not optimised,
# so only its growth counts.
step_growth() {
    local environment=$target/growth wheel
    wheel=$(wheel_in_new_environment "$environment")
    run "$environment/bin/pip" install --quiet "$wheel"
    operations_in_release growth --python "$environment/bin/python"
}

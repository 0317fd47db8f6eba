# The steps that run real nodes for minutes: under faults, and beside aiocluster and the released versions.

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

# Agents of the released versions and of this one in one cluster.
step_upgrade-all() {
    optimised tidings-released upgrade --program "$target/simulation/tidings"
    optimised tidings-released commands --program "$target/simulation/tidings"
    optimised tidings-released broadcasts --program "$target/simulation/tidings"
    optimised tidings-released shared-keys --program "$target/simulation/tidings"
    run cargo build --locked "${workspace[@]}" --examples
    run cargo test --locked "${workspace[@]}" --test mio -- --ignored
    run cargo test --locked "${workspace[@]}" --test program -- --ignored released::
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

# An agent with a data directory is killed 200 times while it writes, and 100 times among drains.
step_kills() {
    run cargo test --locked "${workspace[@]}" --test program -- --ignored hundred_kills
}

# The agent's disk fails at each write and each flush in turn, is slow, and hangs.
step_disk-faults() {
    need_strace
    run cargo test --locked "${workspace[@]}" --test program -- --test-threads 1 --ignored agent::disk::strace
}

# Hosts are moved, renamed, cloned, restored and given new keys at random, between two clusters.
step_moves() {
    run env MOVES_SEEDS=1..9 cargo test --locked "${workspace[@]}" --test program random_moves
}

# One host has thousands of services, a table of tombstones, a former key, or a huge settings file.
step_one-host() {
    run cargo test --locked "${workspace[@]}" --test program -- --test-threads 1 --ignored agent::one_host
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

# Runs one of the optimised programs.
optimised() {
    step_optimised
    run "$target/simulation/$1" "${@:2}"
}

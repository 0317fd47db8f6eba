# The steps that follow the manual as a user does, with the programs that it names.

# The commands of docs/getting-started.md.
step_first-steps() {
    build
    xtask site play --program "$target/debug/tidings"
}

# What a new user runs first.
step_demo() {
    run cargo --locked demo --plain --for 12s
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

# Times and PEM files mean what they mean to Go, systemd and OpenSSL.
step_oracles() (
    need_systemd_and_openssl
    need_go
    run cargo test --locked "${workspace[@]}" --test oracles
)

# The clusters of both tutorials against other hosts, users and clusters.
step_closed() {
    need_network_tools
    need_systemd_and_openssl
    run cargo build --locked "${workspace[@]}" --examples
    program tidings-operations closed --program "$target/debug/tidings" --orders "$target/debug/examples/orders"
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
    if ! { command -v chromium && command -v chromedriver; } >/dev/null; then
        can_install || fail "the alarms step needs Chromium and its driver; install them"
        install chromium chromium-driver
    fi
    program tidings-operations week --program "$target/debug/tidings"
    program tidings-operations roles --program "$target/debug/tidings"
}

# Services of agents, of a released agent, and of programs in Rust and Python, in one cluster.
step_library() {
    local environment=$target/library wheel released
    need_dns_clients
    need_network_tools
    released=$(xtask released | tail -n 1)
    wheel=$(wheel_in_new_environment "$environment")
    run "$environment/bin/pip" install --quiet "$wheel"
    program tidings-operations library --program "$target/debug/tidings" --python "$environment/bin/python" \
        --released "$released"
}

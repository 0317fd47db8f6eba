# Finds or installs the tools that the steps need. .ci/run sources this file and provides $target, run and fail.
# After need_NAME, the tool is on the PATH. If it cannot be installed, the step fails and says what to do.

### The tools

# Prints the first Python found that is version 3.$1 or later.
python_since() {
    local candidate
    for candidate in ${TIDINGS_PYTHON:+"$TIDINGS_PYTHON"} python3 python3.{13..16} ~/.pyenv/versions/*/bin/python; do
        "$candidate" -c "import sys; sys.version_info < (3, $1) and sys.exit(1); print(sys.executable)" 2>/dev/null &&
            return
    done
    return 1
}

need_network_tools() {
    if ! { command -v ip && command -v nft; } >/dev/null; then
        can_install ||
            fail "the faults suite needs root, iproute2 (ip) and nftables (nft); install these two packages and run it as root"
        install iproute2 nftables
    fi
}

need_strace() {
    if ! command -v strace >/dev/null; then
        can_install || fail "this step needs strace; install that package"
        install strace
    fi
}

need_systemd_and_openssl() {
    if ! { command -v systemd-analyze && command -v openssl; } >/dev/null; then
        can_install || fail "the operations step needs systemd-analyze and openssl; install systemd and openssl"
        install --no-install-recommends systemd openssl
    fi
}

need_go() {
    local folder
    if ! command -v go >/dev/null; then
        folder=$(from_conda go go-nocgo) || fail "the oracles step needs Go; install it, or micromamba, which gets it"
        PATH=$PATH:$folder
    fi
}

need_prometheus() {
    if ! { command -v promtool && command -v prometheus; } >/dev/null; then
        can_install || fail "the operations step needs promtool and prometheus; install Prometheus"
        unpack_server prometheus
        PATH=$target/tools/prometheus/usr/bin:$PATH
    fi
}

need_postgresql() {
    local folder
    for folder in /usr/lib/postgresql/*/bin; do
        PATH=$PATH:$folder
    done
    if ! command -v initdb >/dev/null; then
        can_install || fail "the alarms step needs PostgreSQL's server and psql; install them"
        install postgresql
        need_postgresql
    fi
}

need_nginx() {
    PATH=$PATH:/usr/sbin:$target/tools/nginx/usr/sbin
    if ! command -v nginx >/dev/null; then
        can_install || fail "the nginx step needs nginx; install it"
        unpack_server nginx
    fi
}

# conda-forge's nginx, whose defaults differ from those of Debian's. It comes first on the PATH, and uses Debian's paths.
need_current_nginx() {
    local folder
    folder=$(from_conda nginx-current 'nginx>=1.30') || fail "the current-nginx step needs micromamba, which gets nginx"
    folder=${folder%/bin}/system
    mkdir -p "$folder"
    cat >"$folder/nginx" <<'END'
#!/bin/sh
exec "$(dirname "$(readlink -f "$0")")/../sbin/nginx" -p / -c /etc/nginx/nginx.conf -e stderr "$@"
END
    chmod +x "$folder/nginx"
    PATH=$folder:$PATH
}

need_dns_clients() {
    local server
    PATH=$PATH:/usr/sbin:/lib/systemd
    if ! { command -v dig && command -v dnsmasq; } >/dev/null; then
        can_install || fail "the dns step needs dig and dnsmasq; install them"
        install --no-install-recommends bind9-dnsutils dnsmasq-base
    fi
    for server in haproxy unbound systemd-resolved; do
        PATH=$PATH:$target/tools/$server/usr/sbin:$target/tools/$server/lib/systemd:$target/tools/$server/usr/lib/systemd
        if ! command -v "$server" >/dev/null; then
            can_install || fail "the dns step needs $server; install it"
            unpack_server "$server"
            run flock "$target/install.lock" apt-get satisfy -y -qq --no-install-recommends \
                "$(dpkg-deb --field "$target/tools/$server"/*.deb Depends)" >/dev/null
        fi
    done
}

# Containers, and in $target/tools/debian a system for them. It has this machine's release, so it can run our programs.
need_debian_image() {
    local image=$target/tools/debian
    local packages=bind9-dnsutils,curl,dbus,gunicorn,haproxy,iproute2,jq,nginx,openssl,passwd,python3-flask,ssh,systemd
    if ! { command -v systemd-nspawn && command -v mmdebstrap; } >/dev/null; then
        can_install || fail "the nginx step needs root on Debian, with systemd-container and mmdebstrap"
        install --no-install-recommends systemd-container mmdebstrap
    fi
    if ! grep -sqx "$packages" "$image/packages"; then
        rm -rf "$image"
        mkdir -p "$target/tools"
        run flock "$target/install.lock" apt-get update -qq
        apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Origin: Debian' | sort -u |
            run mmdebstrap --variant=essential --dpkgopt=force-unsafe-io --include="$packages" \
                "$(source /etc/os-release && echo "$VERSION_CODENAME")" "$image" -
        rm "$image/etc/hostname"
        echo "$packages" >"$image/packages"
    fi
}

# The same system in $target/tools/debian-current-nginx, with conda-forge's nginx in place of Debian's.
need_image_with_current_nginx() {
    local image=$target/tools/debian-current-nginx
    need_debian_image
    need_current_nginx
    rm -rf "$image"
    cp --archive --link "$target/tools/debian" "$image"
    cp --archive --link "$target/tools/nginx-current" "$image/opt/nginx"
    ln --symbolic --force /opt/nginx/system/nginx "$image/usr/sbin/nginx"
    mkdir "$image/var/tmp/nginx"
    run unshare --pid --fork --mount-proc --root "$image" /usr/sbin/nginx -v
}

need_consul() {
    if ! command -v consul >/dev/null; then
        local folder
        folder=$(from_conda consul consul) || fail "the dns-cost step needs Consul; install it, or micromamba, which gets it"
        PATH=$PATH:$folder
    fi
}

need_serf() {
    PATH=$PATH:$target/tools/serf/usr/bin
    if ! command -v serf >/dev/null; then
        can_install || fail "the fleet step needs root and serf; install serf and run it as root"
        unpack_server serf
    fi
}

need_qemu_system_arm() {
    if ! command -v qemu-system-arm >/dev/null; then
        can_install || fail "the device step needs qemu-system-arm; install it"
        install --no-install-recommends qemu-system-arm
    fi
}

need_node() {
    if ! node --eval 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null; then
        local folder
        folder=$(from_conda nodejs 'nodejs>=26') ||
            fail "the steps wasm and scripts need Node.js 26 or later; install it, or micromamba, which gets it"
        PATH=$folder:$PATH
    fi
}

need_actionlint() {
    if ! command -v actionlint >/dev/null; then
        local folder
        folder=$(from_conda actionlint actionlint) ||
            fail "the workflow is checked with actionlint; install it, or micromamba, which gets it"
        PATH=$PATH:$folder
    fi
}

need_cargo_deny() {
    if ! cargo deny --version >/dev/null 2>&1; then
        local folder
        # Compiling it takes minutes.
        if folder=$(from_conda cargo-deny cargo-deny); then
            PATH=$PATH:$folder
        else
            run cargo install --debug --locked cargo-deny || fail "cargo-deny cannot be installed; is the registry within reach?"
        fi
    fi
}

need_cargo_about() {
    if ! cargo about --version >/dev/null 2>&1; then
        # Unoptimised, its search for licence texts takes minutes.
        run cargo install --locked --features cli cargo-about@0.9.3 ||
            fail "cargo-about cannot be installed; is the registry within reach?"
    fi
}

need_cargo_fuzz() {
    if ! cargo fuzz --version >/dev/null 2>&1; then
        run cargo install --debug --locked cargo-fuzz || fail "cargo-fuzz cannot be installed; is the registry within reach?"
    fi
}

# Prints the folder with cargo and rustc of a Rust that has the standard libraries of these targets: ours if rustup can add
# them, or else the newest that micromamba finds. That one may be older than `rust-version`, so pass --ignore-rust-version.
rust_for() {
    if run timeout 300 rustup target add "$@" >&2; then
        dirname "$(rustup which rustc)"
        return
    fi
    # Its only other dependency is a C compiler, and the machine has one.
    from_conda "rust-$1" --no-deps rust "rust-std-$(rustc --print host-tuple)" "${@/#/rust-std-}" ||
        fail "Rust for $* is missing, and neither rustup nor micromamba could install it"
}

### Where they come from

# Installs packages of conda-forge under this name, and prints the folder of their programs. Fails without micromamba.
from_conda() {
    local prefix=$target/tools/$1
    command -v micromamba >/dev/null || return
    mkdir -p "$target/tools"
    (
        flock 9
        [[ ! -e $prefix/complete ]] || exit 0
        rm -rf "$prefix"
        run micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "${@:2}" >&2 && touch "$prefix/complete"
    ) 9>"$target/tools/lock" || return
    echo "$prefix/bin"
}

can_install() {
    [[ $(id -u) == 0 ]] && command -v apt-get >/dev/null
}

# Debian's packages, for one step at a time.
install() {
    mkdir -p "$target"
    (
        flock 9
        run apt-get update -qq
        run apt-get install -y -qq "$@" >/dev/null
    ) 9>"$target/install.lock"
}

# Unpacks Debian's package of a server into $target/tools/NAME. Installing it would start the server.
unpack_server() {
    local folder=$target/tools/$1
    rm -rf "$folder"
    mkdir -p "$folder"
    run apt-get update -qq
    (cd "$folder" && run apt-get download -qq "$1" && run dpkg -x "$1"_*.deb .)
}

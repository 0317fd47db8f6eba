# Builds tidings for other systems, and runs it on an x86-64 Linux host. .ci/run sources this file.
#
# Arm runs under qemu, with this host's kernel and memory order. Windows programs run under Wine, which has this host's
# network and file system: it refuses connections at once, for example, and reports no resets of UDP.

other_systems=(i686-unknown-linux-gnu x86_64-pc-windows-gnu x86_64-unknown-linux-musl aarch64-unknown-linux-gnu)

# The simulation whose trace must be the same on all systems. It is short, since it runs emulated and not optimised.
compared_simulation=(run --nodes 5 --loss 0.1 --writes 2 --crash 1 --crash-at 30s --for 60s --checks off)

# Runs tests, a simulation and an agent on the system $1. The native programs are in the folder $2.
run_elsewhere() (
    local system=$1 native=$2 programs=$target/elsewhere/$1/debug
    local options=(--locked --ignore-rust-version -Zbuild-std --target "$system") runner=(env) suffix=""
    local built=(-p tidings -p tidings-sim --no-default-features --features "data-dir,key,cli") tests=test_core
    local variable=${system//-/_}

    export RUSTC_BOOTSTRAP=1 CARGO_TARGET_DIR=$target/elsewhere
    "prepare_$variable"
    export "CARGO_TARGET_${variable^^}_RUNNER=${runner[*]}"

    run cargo build "${options[@]}" --bins "${built[@]}"
    run unshare --net .ci/mixed-cluster "$native/tidings" "${runner[@]}" "$programs/tidings$suffix"

    local ours theirs
    ours=$(trace_of "$native/tidings-sim")
    theirs=$(trace_of "${runner[@]}" "$programs/tidings-sim$suffix") || fail "the simulation fails on $system"
    [[ $ours == "$theirs" ]] || fail "the simulation has the trace $theirs on $system, and $ours here"
    echo "the simulation has the trace $ours on both systems"

    PROPTEST_CASES=4 "$tests" "${options[@]}" --no-fail-fast
)

# The core's unit tests, and the vectors of placement and of the wire format. Its other tests run whole clusters, which
# is slow where not even std is optimised; the simulation stands in for them.
test_core() {
    run cargo test "$@" -p tidings-core --all-features --lib --test placement --test vectors -- --quiet
}

# The README's `cargo test`, in a network that has only loopback.
test_all_under_wine() {
    wineserver --wait
    run unshare --net sh -c 'ip link set lo up && exec "$@"' sh cargo test "$@" -- --quiet
}

trace_of() {
    run "$@" "${compared_simulation[@]}" | grep -oP '^ *trace +\K[0-9a-f]{16}'
}

### The toolchains. Each `prepare_` may set `built`, `tests`, `runner` and `suffix` of run_elsewhere.

need_other_systems() {
    local program
    need_network_tools
    for program in wine x86_64-w64-mingw32-gcc qemu-aarch64 musl-gcc aarch64-linux-gnu-gcc i686-linux-gnu-gcc; do
        command -v "$program" >/dev/null && continue
        can_install || fail "the step elsewhere needs $program; run it as root on Debian, which installs all that it needs"
        install --no-install-recommends wine wine64 gcc-mingw-w64-x86-64-win32 qemu-user musl-tools \
            gcc-aarch64-linux-gnu libc6-dev-arm64-cross gcc-i686-linux-gnu libc6-dev-i386-cross
    done
    need_rust_source
}

# The newest Rust that micromamba finds, with the source from which each system's standard library is built. It is a
# private copy, because the functions below add files to it.
need_rust_source() {
    local folder
    folder=$(from_conda rust-source --no-deps rust rust-src rust-std-x86_64-unknown-linux-gnu) ||
        fail "this step needs micromamba, which gets a Rust with the source of its standard library"
    PATH=$folder:$PATH
    rustlib=${folder%/bin}/lib/rustlib
}

sysroot_of() {
    dirname "$(dirname "$(realpath "$("$1" -print-file-name=libc.so.6)")")"
}

prepare_aarch64_unknown_linux_gnu() {
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
    runner=(qemu-aarch64 -L "$(sysroot_of aarch64-linux-gnu-gcc)")
}

prepare_i686_unknown_linux_gnu() {
    local libraries
    libraries=$(sysroot_of i686-linux-gnu-gcc)/lib
    export CARGO_TARGET_I686_UNKNOWN_LINUX_GNU_LINKER=i686-linux-gnu-gcc CC_i686_unknown_linux_gnu=i686-linux-gnu-gcc
    runner=("$libraries/ld-linux.so.2" --library-path "$libraries")

    # No other step compiles for 32 bits, so this agent also gets TLS and DNS.
    built=(-p tidings -p tidings-sim)
}

# A static program needs musl's start files and an unwinder, which come with a prebuilt standard library.
prepare_x86_64_unknown_linux_musl() {
    local objects=$rustlib/x86_64-unknown-linux-musl/lib/self-contained unwind=$rustlib/src/rust/src/llvm-project/libunwind
    local flags=(-c -O1 -fPIC -funwind-tables -DNDEBUG -D_LIBUNWIND_IS_NATIVE_ONLY "-I$unwind/include")
    [[ ! -e $objects/libunwind.a ]] || return 0

    mkdir -p "$objects/unwind"
    dpkg -L musl-dev | grep -E 'crt.\.o$|/libc\.a$' | xargs cp -t "$objects"
    cp "$(dirname "$(gcc -print-libgcc-file-name)")"/crt{begin,end}{,S}.o "$objects"
    (
        cd "$objects/unwind"
        musl-gcc "${flags[@]}" "$unwind"/src/UnwindLevel1*.c "$unwind"/src/*.S
        musl-gcc "${flags[@]}" -fno-exceptions -fno-rtti -nostdinc++ "$unwind/src/libunwind.cpp"
        ar rcs ../libunwind.a ./*.o
    )
}

prepare_x86_64_pc_windows_gnu() {
    local objects=$rustlib/x86_64-pc-windows-gnu/lib object
    export WINEPREFIX=$target/elsewhere/$system/wine WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml=' LC_ALL=C.UTF-8
    # The main thread gets 1 MB of stack, as with Microsoft's linker.
    export CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUSTFLAGS=-Clink-arg=-Wl,--stack,1048576
    runner=(wine)
    suffix=.exe
    tests=test_all_under_wine
    # With the features of the tests, so that nothing is compiled twice.
    built=(--tests)
    trap 'wineserver --kill || true' EXIT

    # Wine 8 lacks the library from which std takes random bytes.
    local random=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
    if [[ ! -e $random ]]; then
        mkdir -p "$WINEPREFIX"
        run wineboot --init
        # Its server opens the sockets of all programs, so it must end before they run in another network.
        wineserver --wait
        x86_64-w64-mingw32-gcc -shared -x c - -lbcrypt -o "$random" <<'EOF'
#include <windows.h>
#include <bcrypt.h>
__declspec(dllexport) BOOL ProcessPrng(PBYTE bytes, SIZE_T count) {
    return !BCryptGenRandom(0, bytes, count, BCRYPT_USE_SYSTEM_PREFERRED_RNG);
}
EOF
    fi

    mkdir -p "$objects"
    for object in rsbegin rsend; do
        rustc --target x86_64-pc-windows-gnu --emit obj -o "$objects/$object.o" "$rustlib/src/rust/library/rtstartup/$object.rs"
    done
}

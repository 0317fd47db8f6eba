# The steps that search for bugs, with random simulations and with fuzzers.

# The simulator's longest tests, and many more clusters, each with the sizes and faults of its seed. A part that fails does
# not keep the others from running.
step_swarm() {
    local dialect failed=() seeds=${SWARM_SEEDS:-100}
    # The first part builds it.
    local simulator=$target/simulation/tidings-sim
    part() { run "$@" || failed+=("$*"); }

    part simulate --ignored
    part cargo test --locked "${workspace[@]}" --lib -- --ignored long_histories
    part cargo test --locked "${workspace[@]}" --test restarts -- --ignored --nocapture
    for dialect in aiocluster tidings; do
        part "$simulator" swarm --seeds "$((3 * seeds))" --jobs 2 --dialect "$dialect"
    done
    part "$simulator" swarm --kind recovery --seeds "$seeds" --jobs 2 --keep-going
    part "$simulator" users --from 50 --seeds "$((5 * seeds))" --jobs 2
    ((${#failed[@]} == 0)) || fail "these parts have failed:$(printf '\n  %s' "${failed[@]}")"
}

# The README's fuzz command, with only a time limit added. It builds few crates, and unpacks the seeds of both dialects itself.
step_fuzz-readme() {
    need_cargo_fuzz
    local line crates seeds=(fuzz/corpus/packet_decode/{rumours,synack})
    read -ra line < <(grep '^    cargo fuzz run ' README.md) || fail "the README has no fuzz command"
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
    targets=$(cargo fuzz list)
    [[ -n $targets ]] || fail "fuzz/ has no targets"
    # No crate here has unsafe code, and a sanitizer needs a nightly toolchain.
    local options=(--features full --sanitizer none --codegen-units 16)
    run cargo fuzz build "${options[@]}"
    for target in $targets; do
        found=$(mktemp -d)
        local corpora=("$found" "fuzz/corpus/$target")
        [[ $target != packet_decode ]] || corpora+=(proto/vectors)
        # The timeout for one input is generous because this step runs at the lowest priority.
        run cargo fuzz run "${options[@]}" "$target" "${corpora[@]}" -- \
            -max_total_time="${FUZZ_SECONDS:-4}" -timeout=300 -verbosity=0 -seed="${FUZZ_SEED:-1}" -print_final_stats=1 2>&1 |
            grep -v '# Uses: ' ||
            fail "the input that broke $target is in fuzz/artifacts/$target"
        rm -r "$found"
    done
}

step_corpus() {
    run cargo test --locked "${workspace[@]}" --test corpus -- "$corpus_test"
}

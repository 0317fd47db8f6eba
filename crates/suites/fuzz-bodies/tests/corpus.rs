//! Replays the corpus of every fuzz target on stable Rust.

use std::fs;
use std::panic;
use std::path::Path;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};
use tidings_core::{DecodeLimits, record, wire};
use tidings_fuzz_bodies::corpus::{self, Inputs};
use tidings_fuzz_bodies::{TARGETS, against_prost, dearest_packet, packet_decode, recordings, seeds};

/// The size limit for the whole corpus. More would slow down every clone.
const MOST_BYTES: usize = 5 << 20;

#[test]
fn every_target_holds_for_its_corpus() {
    let mut bytes = 0;
    for (target, body) in TARGETS {
        let inputs = corpus::inputs(target).expect("its archive");
        assert!(inputs.len() > seeds::of(target).len(), "the archive of {target} is empty");
        bytes += replay(target, &inputs, body);
    }
    assert!(
        bytes < MOST_BYTES,
        "the corpus has {bytes} bytes; minimise it with `cargo fuzz cmin --sanitizer none --features full`"
    );
}

#[test]
fn packet_decode_holds_for_the_recorded_packets() {
    let vectors = corpus::files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../proto/vectors"));
    replay("proto/vectors", &vectors.expect("the recorded packets"), packet_decode);
}

#[test]
fn packet_decode_has_valid_seeds_of_both_dialects() {
    let limits = DecodeLimits::default();
    assert!(wire::tidings::decode(&seed("packet_decode", "rumours"), &limits).is_ok());
    assert!(wire::aiocluster::decode(&seed("packet_decode", "synack"), &limits).is_ok());
    replay("packet_decode", &seeds::of("packet_decode"), packet_decode);
}

#[test]
fn every_target_can_be_run() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/fuzz_targets");
    let files = fs::read_dir(folder).expect("the folder").map(|entry| entry.expect("a file").file_name());
    let mut files: Vec<_> = files.map(|name| name.to_string_lossy().replace(".rs", "")).collect();
    files.sort();
    assert_eq!(files, TARGETS.map(|(target, _)| target));
}

#[test]
fn dearest_packet_seeds_get_past_the_decoder() {
    let work = |name| dearest_packet(&seed("dearest_packet", name));
    assert!(work("short_syn").is_some_and(|work| work.visited > 500), "{:?}", work("short_syn"));
    assert!(work("generations").is_some_and(|work| work.visited > 1_200), "{:?}", work("generations"));
    assert!(work("short_synack").is_some_and(|work| work.visited > 0), "{:?}", work("short_synack"));
}

/// Random bytes generate messages varied enough that this test needs no fuzzer.
#[test]
fn decoder_agrees_with_prost_on_arbitrary_fields() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..2_000 {
        let mut input = vec![0; rng.next_u32() as usize % 96];
        rng.fill_bytes(&mut input);
        assert!(panic::catch_unwind(|| against_prost(&input)).is_ok(), "with {input:?}");
    }
}

#[test]
fn link_and_endpoint_fuzz_targets_pass_their_seeds() {
    replay("link", &seeds::of("link"), tidings_fuzz_bodies::link);
    replay("endpoint", &seeds::of("endpoint"), tidings_fuzz_bodies::endpoint);
}

/// Sets each number of a recorded state to its maximum in turn, which a fuzzer would do only by chance.
#[test]
fn replay_survives_huge_numbers_in_recorded_state() {
    const HIGHEST: [&[u8]; 2] = [b"\xff\xff\xff\xff\x0f", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"];
    for name in ["messages", "from_later_on"] {
        let seed = seed("recording", name);
        let state = recordings::state(&seed);
        // A number ends with the first byte whose highest bit is clear.
        let numbers: Vec<&[u8]> = state.split_inclusive(|byte| *byte < 0x80).collect();
        let mut played = 0;
        for (at, highest) in (0..numbers.len()).flat_map(|at| HIGHEST.map(|highest| (at, highest))) {
            let state = [&numbers[..at], &[highest], &numbers[at + 1..]].concat().concat();
            let input = recordings::with_state(&seed, &state);
            let is_played = panic::catch_unwind(|| record::play(&input).is_ok());
            played += usize::from(is_played.unwrap_or_else(|_| panic!("{name}: number {at} is {highest:?}")));
        }
        assert!(played > 100, "{name}: only {played} states were accepted, so the search proves little");
    }
}

#[test]
fn recording_seeds_replay_and_their_checksums_are_repaired() {
    for name in ["from_its_start", "from_later_on"] {
        let input = seed("recording", name);
        assert_eq!(recordings::repaired(&input), input, "{name}: a valid recording needs no repair");
        let mut wrong = input.clone();
        wrong[20] ^= 1;
        assert_eq!(recordings::repaired(&wrong), input, "{name}: the checksum is repaired");
        let replayed = record::replay(&input).expect("the seed can be played");
        assert!(replayed.steps > 50, "{name}: {}", replayed.steps);
    }
}

/// Runs `body` on every input and returns their total size in bytes.
fn replay(place: &str, inputs: &Inputs, body: fn(&[u8])) -> usize {
    let mut bytes = 0;
    for (name, input) in inputs {
        assert!(panic::catch_unwind(|| body(input)).is_ok(), "with the input {name} of {place}");
        bytes += input.len();
    }
    assert!(bytes > 0, "{place} holds nothing to replay");
    bytes
}

fn seed(target: &str, name: &str) -> Vec<u8> {
    seeds::of(target).remove(name).expect("the seed is there")
}

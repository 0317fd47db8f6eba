//! Replays the corpus of every fuzz target on stable Rust.

use std::fs;
use std::ops::Range;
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

#[test]
fn stream_opening_holds_for_its_corpus() {
    let inputs = corpus::inputs("stream_opening").expect("its archive");
    replay("stream_opening", &inputs, tidings_fuzz_bodies::stream_opening);
}

/// Returns where the integers in `cbor` are, and the lengths of its arrays.
fn numbers(cbor: &[u8]) -> Vec<Range<usize>> {
    let (mut numbers, mut at) = (Vec::new(), 0);
    while let Some(first) = cbor.get(at) {
        // The first byte has the type, and either a small number or the length of the number that follows.
        let (major, small) = (first >> 5, usize::from(first & 31));
        let head = at..at + 1 + if (24..28).contains(&small) { 1 << (small - 24) } else { 0 };
        at = head.end;
        match major {
            0 | 1 | 4 => numbers.push(head),
            2 | 3 if small < 24 => at += small,
            2 | 3 => at += cbor[head][1..].iter().fold(0, |len, byte| len << 8 | usize::from(*byte)),
            _ => {}
        }
    }
    numbers
}

/// Sets each number of a recorded state to its maximum in turn, which a fuzzer would do only by chance.
#[test]
fn replay_survives_huge_numbers_in_recorded_state() {
    const HIGHEST: [(u8, &[u8]); 2] = [(26, &[0xff; 4]), (27, &[0xff; 8])];
    for name in ["messages", "from_later_on"] {
        let seed = seed("recording", name);
        let state = recordings::state(&seed);
        let mut played = 0;
        for (at, (len, highest)) in numbers(state).iter().flat_map(|at| HIGHEST.map(|highest| (at, highest))) {
            let state = [&state[..at.start], &[state[at.start] & 0xe0 | len], highest, &state[at.end..]].concat();
            let input = recordings::packed(&recordings::with_state(&seed, &state));
            let is_played = panic::catch_unwind(|| record::play(&input).is_ok());
            played += usize::from(is_played.unwrap_or_else(|_| panic!("{name}: the number at {at:?} is {highest:?}")));
        }
        assert!(played > 100, "{name}: only {played} states were accepted, so the search proves little");
    }
}

#[test]
fn recording_seeds_replay_and_their_checksums_are_repaired() {
    for name in ["from_its_start", "from_later_on"] {
        let mut input = seed("recording", name);
        let packed = recordings::packed(&input);
        assert_eq!(recordings::unpacked(&packed), input, "{name}");
        input[20] ^= 1;
        assert_eq!(recordings::packed(&input), packed, "{name}: the checksum is repaired");
        let replayed = record::replay(&packed).expect("the seed can be played");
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

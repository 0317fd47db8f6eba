//! The corpus of every fuzz target is replayed, on stable Rust.

use std::fs;
use std::panic;
use std::path::Path;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};
use tidings_core::record::{self, FORMAT, ReadError, Recording};
use tidings_fuzz_bodies::{TARGETS, against_prost, dearest_packet, packet_decode, recordings, seeds};

/// More would make every clone slow.
const MOST_BYTES: usize = 5 << 20;

#[test]
fn every_target_holds_for_its_corpus() {
    let mut bytes = 0;
    for (target, body) in TARGETS {
        bytes += replay(&seeds::corpus(target), body);
    }
    assert!(bytes < MOST_BYTES, "the corpus has {bytes} bytes; minimise it with `cargo +nightly fuzz cmin`");
}

#[test]
fn packet_decode_holds_for_the_recorded_packets() {
    replay(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../proto/vectors"), packet_decode);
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
fn dearest_packet_gets_behind_the_decoder() {
    let work = |name| dearest_packet(&fs::read(seeds::corpus("dearest_packet").join(name)).expect("the seed is there"));
    assert!(work("short_syn").is_some_and(|work| work.visited > 500), "{:?}", work("short_syn"));
    assert!(work("generations").is_some_and(|work| work.visited > 1_200), "{:?}", work("generations"));
    assert!(work("short_synack").is_some_and(|work| work.visited > 0), "{:?}", work("short_synack"));
}

/// Random bytes describe messages well enough to do without a search.
#[test]
fn our_reader_takes_from_any_fields_what_prosts_takes() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..2_000 {
        let mut input = vec![0; rng.next_u32() as usize % 96];
        rng.fill_bytes(&mut input);
        assert!(panic::catch_unwind(|| against_prost(&input)).is_ok(), "with {input:?}");
    }
}

/// So that nobody's recordings are taken for what they are not, as they would be by a version that has changed them.
#[test]
fn a_changed_encoding_of_recordings_has_another_number() {
    for name in ["from_its_start", "from_later_on"] {
        let checked_in = fs::read(seeds::corpus("recording").join(name)).expect("the seed is there");
        let read = || {
            let mut recording = Recording::new(&checked_in)?;
            while recording.next_step()?.is_some() {}
            Ok(())
        };
        let read: Result<(), ReadError> = read();
        assert!(
            matches!(read, Ok(()) | Err(ReadError::UnsupportedFormat { .. })),
            "what is recorded has changed its shape, for {name} of format {FORMAT} cannot be read: {read:?}; raise \
             tidings_core::record::FORMAT unless that was done since the last release, then run `cargo run -p tidings-fuzz-bodies` and commit the result",
        );
    }
}

/// Sets each number in turn, which a fuzzer does only by chance.
#[test]
fn no_number_in_a_recorded_state_is_too_high_to_play() {
    const HIGHEST: [&[u8]; 2] = [b"\xff\xff\xff\xff\x0f", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"];
    for name in ["messages", "from_later_on"] {
        let seed = fs::read(seeds::corpus("recording").join(name)).expect("the seed is there");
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
fn recordings_are_framed_as_is_written() {
    for name in ["from_its_start", "from_later_on"] {
        let input = fs::read(seeds::corpus("recording").join(name)).expect("the seed is there");
        assert_eq!(recordings::repaired(&input), input, "{name}: nothing is to be put right");
        let mut wrong = input.clone();
        wrong[20] ^= 1;
        assert_eq!(recordings::repaired(&wrong), input, "{name}: the checksum is");
        let replayed = record::replay(&input).expect("the seed can be played");
        assert!(replayed.steps > 50, "{name}: {}", replayed.steps);
    }
}

#[test]
fn the_seeds_are_in_the_corpus() {
    for (target, name, input) in seeds::all() {
        let path = seeds::corpus(target).join(name);
        let up_to_date = fs::read(&path).is_ok_and(|checked_in| checked_in == input);
        assert!(
            up_to_date,
            "{} is not the seed of that name; run `cargo run -p tidings-fuzz-bodies` and commit the result",
            path.display(),
        );
    }
}

/// Gives how many bytes there are.
fn replay(folder: &Path, body: fn(&[u8])) -> usize {
    let mut bytes = 0;
    for entry in fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
        let path = entry.expect("the corpus can be listed").path();
        let input = fs::read(&path).expect("an input can be read");
        assert!(panic::catch_unwind(|| body(&input)).is_ok(), "with {}", path.display());
        bytes += input.len();
    }
    assert!(bytes > 0, "{} holds nothing to replay", folder.display());
    bytes
}

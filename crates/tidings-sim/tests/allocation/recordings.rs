//! Reading the summary of a recording takes memory in proportion to the file, whatever lengths the file claims.

use allocation_counter::measure;
use tidings_sim::record::summary;
use xxhash_rust::xxh3::xxh3_64;

const SAMPLE: &[u8] =
    include_bytes!("../../../suites/released/tests/recordings/12/starts/condemned_and_challenged.tidings");

#[test]
fn no_number_in_a_checkpoint_of_format_12_inflates_its_summary() {
    let (preamble, checkpoint) = (&SAMPLE[..12], &SAMPLE[28..]);
    // A number ends with the first byte whose highest bit is clear.
    let numbers: Vec<&[u8]> = checkpoint.split_inclusive(|byte| *byte < 0x80).collect();
    let claims: [&[u8]; 3] = [b"\x80\x04", b"\xff\xff\xff\xff\x0f", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"];
    let mut refused = 0;
    for (at, claim) in (0..numbers.len()).flat_map(|at| claims.map(|claim| (at, claim))) {
        let state = [&numbers[..at], &[claim], &numbers[at + 1..]].concat().concat();
        let len = u32::try_from(state.len()).expect("a short state");
        let file =
            [preamble, &len.to_le_bytes(), &(!len).to_le_bytes(), &xxh3_64(&state).to_le_bytes(), &state].concat();
        let peak = measure(|| refused += usize::from(summary(&file).is_err())).bytes_max;
        assert!(peak <= 256 * u64::from(len), "number {at} as {claim:?} takes {peak} bytes, for a state of {len}");
    }
    assert!((100..2 * numbers.len()).contains(&refused), "{refused} of the states for {} numbers", numbers.len());
}

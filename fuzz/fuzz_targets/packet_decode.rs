#![no_main]

libfuzzer_sys::fuzz_target!(init: unpack(), |data: &[u8]| tidings_fuzz_bodies::packet_decode(data));

/// Fills the corpus folder before libFuzzer reads it, so that the README's command needs no preparation.
fn unpack() {
    if let Err(error) = tidings_fuzz_bodies::corpus::unpack("packet_decode") {
        eprintln!("warning: cannot unpack fuzz/corpus/packet_decode.tar: {error}");
    }
}

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| tidings_fuzz_bodies::stream_opening(data));

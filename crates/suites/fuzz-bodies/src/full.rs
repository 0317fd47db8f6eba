//! The targets beyond the decoders. They take far longer to build, so they are behind the feature `full`.

mod against_prost;
#[cfg(not(test))]
#[allow(unused, unexpected_cfgs, reason = "much of the agent is not needed here")]
pub(crate) mod agent;
mod cluster;
#[allow(dead_code, reason = "the tests of the core need the rest")]
#[path = "../../../tidings-core/tests/endpoint/common.rs"]
mod common;
mod conversation;
pub mod crowd;
mod datagrams;
#[cfg(not(test))]
mod dns;
mod endpoint;
#[allow(missing_docs, unreachable_pub, reason = "it is generated")]
#[path = "../../../tidings-core/src/wire/generated.rs"]
mod generated;
mod key_file;
mod link;
#[path = "../../../tidings-core/tests/net/mod.rs"]
mod net;
pub mod recordings;
mod scenario;
mod sealed_datagrams;
mod secret_file;
mod shared_map;
mod soup;
mod stream_opening;
#[path = "../../../tidings-core/tests/world/mod.rs"]
mod world;

use tidings_core::internal::record::{FORMAT, Recording, Transcript};
use tidings_core::record;

pub use against_prost::against_prost;
#[cfg(not(test))]
pub use agent::{agent_events, agent_http, agent_settings};
pub use cluster::cluster;
pub use crowd::dearest_packet;
pub use datagrams::datagrams;
#[cfg(not(test))]
pub use dns::agent_dns;
pub use endpoint::endpoint;
pub use key_file::key_file;
pub use link::link;
pub use scenario::scenario;
pub use sealed_datagrams::sealed_datagrams;
pub use shared_map::shared_map;
pub use stream_opening::stream_opening;

/// The body of a fuzz target: a function that checks arbitrary bytes.
#[cfg(not(test))]
pub type Body = fn(&[u8]);

/// The name and body of each fuzz target.
#[cfg(not(test))]
pub const TARGETS: [(&str, Body); 19] = [
    ("against_prost", against_prost),
    ("agent_dns", agent_dns),
    ("agent_events", agent_events),
    ("agent_http", agent_http),
    ("agent_settings", agent_settings),
    ("cluster", cluster),
    ("datagrams", datagrams),
    ("dearest_packet", |data| {
        dearest_packet(data);
    }),
    ("endpoint", endpoint),
    ("frame_decode", crate::frame_decode),
    ("key_file", key_file),
    ("link", link),
    ("message_decode", crate::message_decode),
    ("packet_decode", crate::packet_decode),
    ("recording", recording),
    ("scenario", scenario),
    ("sealed_datagrams", sealed_datagrams),
    ("shared_map", shared_map),
    ("stream_opening", stream_opening),
];

/// The seeds of a target that generates them in its own module.
pub(crate) fn seeds_of(target: &str) -> Vec<(&'static str, Vec<u8>)> {
    match target {
        "cluster" => cluster::seeds(),
        "datagrams" => datagrams::seeds(),
        "dearest_packet" => crowd::seeds(),
        "endpoint" => endpoint::seeds(),
        "key_file" => key_file::seeds(),
        "link" => link::seeds(),
        "recording" => recordings::seeds(),
        "scenario" => scenario::seeds(),
        "sealed_datagrams" => sealed_datagrams::seeds(),
        "shared_map" => shared_map::seeds(),
        "stream_opening" => stream_opening::seeds(),
        _ => Vec::new(),
    }
}

/// Reads and replays `data` as a recording as far as possible: as it is, and in several formats with all lengths and
/// checksums repaired, so that the fuzzer gets past them.
///
/// # Panics
///
/// Panics if reading or replaying panics, if the summary or a printed step is far longer than the input, or if a printed
/// step contains a control character.
pub fn recording(data: &[u8]) {
    for plain in [data, &recordings::as_format(12, data), &recordings::as_format(13, data)] {
        read(plain, data.len());
    }
    // LZ4 expands a block by a factor of 255 at most.
    read(&recordings::as_format(FORMAT, data), 255 * data.len());
    let packed = recordings::packed(data);
    read(&packed, data.len());
    play(&packed, data.len());
}

fn read(data: &[u8], unpacked_len: usize) {
    if let Ok(summary) = record::summary(data) {
        let len = format!("{summary:?}").len();
        assert!(len <= 32 * unpacked_len + 4_096, "a summary of {len} bytes");
    }
    let Ok(mut steps) = Transcript::new(data) else { return };
    while let Ok(Some(step)) = steps.next_step() {
        let text = step.input + &step.outputs.unwrap_or_default().replace('\n', "");
        assert!(!text.contains(char::is_control), "{text:?}");
    }
}

fn play(data: &[u8], unpacked_len: usize) {
    let Ok(mut recording) = Recording::new(data) else { return };
    let mut node = recording.start();
    while let Ok(Some(step)) = recording.next_step() {
        let fed = step.feed(&mut node);
        for text in [step.input.to_string(), step.difference(&fed).map_or_else(String::new, |it| it.to_string())] {
            // Printing a step must not blow up its size.
            assert!(text.len() <= 16 * unpacked_len + 4_096, "{} bytes of text", text.len());
        }
    }
}

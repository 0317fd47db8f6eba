//! The settings that keep an endpoint within 128 KiB of heap.

use tidings_core::Config;

pub(crate) fn fit_small_device(config: &mut Config) {
    config.max_payload_size = 4_096;
    config.max_concurrent_gossip = 4;

    let limits = &mut config.limits;
    limits.decode.max_packet_bytes = 8_192;
    limits.decode.max_key_values = 64;
    limits.max_nodes = 16;
    limits.max_forgotten_nodes = 16;
    limits.max_state_bytes = 24_000;
    limits.max_state_bytes_per_node = 8_000;
    limits.max_accepted_exchanges = 8;
    limits.max_queued_event_bytes = 16_000;
    limits.max_queued_message_bytes = 4_000;
}

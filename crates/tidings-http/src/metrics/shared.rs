//! The metrics of the shared keys, which only a participant has.

use std::fmt;

use tidings_driver::internal::oldest_deletion_age;
use tidings_driver::{SharedLimit, SharedMap};

use super::output::Output;

pub(super) fn encode(map: &SharedMap, out: &mut Output<'_>) -> fmt::Result {
    let stats = map.stats();

    out.gauge("shared_open", "1 once the shared keys are open, else 0", map.is_open().into())?;
    out.gauge("shared_participants", "Live members with shared keys, this node included", stats.participants)?;
    out.gauge("shared_values", "Shared keys that have a value", stats.values)?;
    out.gauge("shared_deletions", "Deletions of shared keys that are remembered", stats.deletions)?;
    let help = "Age of the oldest remembered deletion. At 4,096 deletions, a copy that is older can bring values back";
    out.gauge("shared_oldest_deletion_age_seconds", help, oldest_deletion_age(map).unwrap_or_default().as_secs())?;
    out.gauge("shared_size_bytes", "Size of the shared keys and their values", stats.bytes)?;

    let usage = [(SharedLimit::Values, stats.values), (SharedLimit::TotalBytes, stats.bytes)];
    let usage = usage.map(|(limit, used)| ([("limit", limit.name())], used as f64 / limit.max() as f64));
    out.gauges_f64("shared_usage_ratio", "Share of each limit of the shared keys that is in use", usage)?;

    let writes = [([("outcome", "accepted")], stats.writes), ([("outcome", "refused")], stats.writes_refused)];
    out.counters("shared_writes", "Writes of shared keys on this node; refused ones exceeded a limit", writes)?;

    let help = "Changes of shared keys that came by message, and not by gossip";
    out.counter("shared_entries_repaired", help, stats.entries_repaired)?;
    let help = "Entries of other participants that were refused at the hard cap";
    out.counter("shared_entries_refused", help, stats.entries_refused)?;
    out.counter("shared_messages_rejected", "Malformed messages about shared keys", stats.messages_rejected)?;

    let bytes = [([("direction", "sent")], stats.bytes_sent), ([("direction", "received")], stats.bytes_received)];
    out.counters("shared_message_bytes", "Bytes in the messages about shared keys", bytes)
}

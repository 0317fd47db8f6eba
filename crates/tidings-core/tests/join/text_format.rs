//! Prints the messages of a join in protobuf's text format, which prost lacks.

use std::mem;

use crate::generated::*;

pub(crate) trait Fields {
    /// Returns the lines of all fields that are set.
    fn fields(self) -> String;
}

trait Value {
    /// Returns the lines of a field with this value.
    fn named(self, name: &str) -> String;
}

/// Lists the fields to print, and the type of each enum. A message in which any other field is set fails the test.
macro_rules! messages {
    ($($message:ident { $($field:ident $(as $enum:ident)?),* })*) => {$(
        impl Fields for $message {
            fn fields(mut self) -> String {
                let unset = $message::default();
                let mut text = String::new();
                $(if self.$field != unset.$field {
                    let value = mem::take(&mut self.$field);
                    $(let value = $enum::try_from(value).expect("a value of the schema").as_str_name();)?
                    text += &value.named(stringify!($field));
                })*
                assert_eq!(self, unset, "add the remaining fields to the list");
                text
            }
        }
    )*};
}

messages! {
    TidingsPacketPb { cluster_id, tidings, versions, clock_ms, unsynced }
    TidingsPb {
        kind as KindPb, revision, lowest_revision, sender, run, counter, fingerprint, void_after_ms, known, own, rumours,
        sums, ranges, wants, delta, cursor, who, next, more, gossip_interval_ms, suspicion_ms, dead_node_grace_period_ms
    }
    VersionsPb { members, your_version, slice, slice_sum, all, changed, asks, updates, pull_bytes, pull_key_values, ended }
    EndedPb { cursor, within_ms }
    RangePb { from, to, entries }
    EntryPb { node_id, hash, run, incarnation, seen_ms, max_version }
    NodeIdPb { name, generation_id, gossip_advertise_addr }
    AddressPb { host, port }
    DeltaPb { node_deltas }
    NodeDeltaPb { node_id, key_values, max_version, sender_complete_version, run }
    KeyValueUpdatePb { key, value, version }
}

impl<T: Fields> Value for T {
    fn named(self, name: &str) -> String {
        let mut text = format!("{name} {{\n");
        for line in self.fields().lines() {
            text += &format!("  {line}\n");
        }
        text + "}\n"
    }
}

impl<T: Value> Value for Option<T> {
    fn named(self, name: &str) -> String {
        self.map(|value| value.named(name)).unwrap_or_default()
    }
}

impl<T: Fields> Value for Vec<T> {
    fn named(self, name: &str) -> String {
        self.into_iter().map(|value| value.named(name)).collect()
    }
}

/// The name of an enum's value.
impl Value for &str {
    fn named(self, name: &str) -> String {
        format!("{name}: {self}\n")
    }
}

impl Value for String {
    fn named(self, name: &str) -> String {
        format!("{name}: {self:?}\n")
    }
}

impl Value for Vec<u8> {
    fn named(self, name: &str) -> String {
        let escaped: Vec<_> = self.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("{name}: \"{}\"\n", escaped.concat())
    }
}

impl Value for bool {
    fn named(self, name: &str) -> String {
        format!("{name}: {self}\n")
    }
}

impl Value for u32 {
    fn named(self, name: &str) -> String {
        format!("{name}: {self}\n")
    }
}

/// Numbers beyond 32 bits are hashes, which are easier to find among the bytes in hexadecimal.
impl Value for u64 {
    fn named(self, name: &str) -> String {
        if self > u64::from(u32::MAX) { format!("{name}: {self:#018x}\n") } else { format!("{name}: {self}\n") }
    }
}

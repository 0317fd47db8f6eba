//! A sharded key-value store in memory, with tonic. Each key is on two servers, in different zones if possible.
//!
//! Servers and clients are members of one cluster, so each finds a key's owners by itself. A client writes to both
//! owners, and reads the later of their values. Servers pass keys on whenever the owners change. All calls run over
//! streams between members, so the store has no port of its own, and the cluster's key covers its data.
//!
//! No call fails while servers join or drain one at a time. After a crash, calls for that server's keys fail until it
//! is declared dead. During a partition each side serves its own copy, and afterwards the last write wins. A side with
//! a single server refuses writes.

mod client;
mod server;

pub use client::Client;
pub use server::serve;

/// The service that the servers offer, and the name of their listeners.
const SERVICE: &str = "store";

#[allow(unreachable_pub, missing_docs, unused_qualifications, clippy::all, reason = "generated")]
mod rpc {
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
    pub struct Entry {
        #[prost(string, tag = "1")]
        pub key: String,
        /// The writer's time in microseconds, or 0 if the key has no value. The greater entry wins.
        #[prost(uint64, tag = "2")]
        pub version: u64,
        #[prost(string, tag = "3")]
        pub value: String,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Entries {
        #[prost(message, repeated, tag = "1")]
        pub entries: Vec<Entry>,
    }

    type Nothing = ();

    include!(concat!(env!("OUT_DIR"), "/sharded.Store.rs"));
}

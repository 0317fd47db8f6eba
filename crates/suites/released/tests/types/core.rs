//! tidings-core.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{RefUnwindSafe, UnwindSafe};

fn fields_and_variants_are_no_more_than_they_were() {
    let _ = |tidings_core::ConnectionId(_), tidings_core::Keeping { is_kept: _, is_reusable: _ }| ();
    let _ = |value: tidings_core::KeysError| match value {
        tidings_core::KeysError::Empty | tidings_core::KeysError::Invalid { fault: _, line: _ } => (),
    };
    let _ = |value: tidings_core::LinkPhase| match value {
        tidings_core::LinkPhase::Finished
        | tidings_core::LinkPhase::Handshake
        | tidings_core::LinkPhase::Idle
        | tidings_core::LinkPhase::OurTurn
        | tidings_core::LinkPhase::TheirTurn => (),
    };
    let _ = |value: tidings_core::Recipient| match value {
        tidings_core::Recipient::Node(_) | tidings_core::Recipient::Source(_) => (),
    };
    let _ = |tidings_core::Config {
                 node_id: _,
                 cluster_id: _,
                 gossip_interval: _,
                 gossip_count: _,
                 seeds: _,
                 dial_allowed: _,
                 marked_for_deletion_grace_period: _,
                 max_payload_size: _,
                 max_concurrent_gossip: _,
                 exchange_timeouts: _,
                 strict_node_names: _,
                 failure_detector: _,
                 dialect: _,
                 detection: _,
                 limits: _,
             }: tidings_core::Config| ();
    let _ = |tidings_core::DecodeLimits {
                 max_packet_bytes: _,
                 max_name_bytes: _,
                 max_key_bytes: _,
                 max_value_bytes: _,
                 max_digest_entries: _,
                 max_node_deltas: _,
                 max_key_values: _,
             }: tidings_core::DecodeLimits| ();
    let _ = |tidings_core::DetectionConfig { suspicion_time: _, threshold: _, probe_budget: _, probe_timeout: _ }: tidings_core::DetectionConfig| ();
    let _ = |tidings_core::DialectClaim { changes: _, aiocluster_heard_ms: _ }: tidings_core::DialectClaim| ();
    let _ = |tidings_core::Event { sequence: _, kind: _ }: tidings_core::Event| ();
    let _ = |tidings_core::ExchangeTimeouts { connect: _, packet: _, total: _ }: tidings_core::ExchangeTimeouts| ();
    let _ = |tidings_core::FailureDetectorConfig {
                 phi_threshold: _,
                 sampling_window_size: _,
                 max_interval: _,
                 initial_interval: _,
                 prior_weight: _,
                 local_health_weight: _,
                 dead_node_grace_period: _,
             }: tidings_core::FailureDetectorConfig| ();
    let _ = |tidings_core::KeyValueUpdate { key: _, value: _, version: _, status: _ }: tidings_core::KeyValueUpdate| ();
    let _ = |tidings_core::Limits {
                 decode: _,
                 max_nodes: _,
                 max_forgotten_nodes: _,
                 max_keys_per_node: _,
                 max_state_bytes_per_node: _,
                 max_state_bytes: _,
                 max_accepted_exchanges: _,
                 max_accepted_exchanges_per_ip: _,
                 max_queued_events: _,
                 max_queued_event_bytes: _,
                 max_queued_message_bytes: _,
             }: tidings_core::Limits| ();
    let _ = |tidings_core::Reply { packet: _, next: _, rejected: _ }: tidings_core::Reply| ();
    let _ = |tidings_core::Transmit { exchange: _, to: _, tls_name: _, packet: _, connect_timeout: _ }: tidings_core::Transmit| ();
    let _ = |tidings_core::VersionedValue { value: _, version: _, status: _, changed_at: _ }: tidings_core::VersionedValue| ();
    let _ = |tidings_core::reconcile::Delta { node_deltas: _ }: tidings_core::reconcile::Delta| ();
    let _ = |tidings_core::reconcile::NodeDelta {
                 node_id: _,
                 from_version_excluded: _,
                 last_gc_version: _,
                 key_values: _,
                 max_version: _,
                 sender_complete_version: _,
                 run: _,
             }: tidings_core::reconcile::NodeDelta| ();
    let _ = |tidings_core::record::Chunk { bytes: _, has_gap: _ }: tidings_core::record::Chunk| ();
    let _ = |tidings_core::wire::aiocluster::Decoded { packet: _, skipped_entries: _ }: tidings_core::wire::aiocluster::Decoded| ();
    let _ =
        |tidings_core::wire::aiocluster::Digest { entries: _, partial: _ }: tidings_core::wire::aiocluster::Digest| ();
    let _ = |tidings_core::wire::aiocluster::NodeDigest {
                 node_id: _,
                 heartbeat: _,
                 last_gc_version: _,
                 max_version: _,
                 complete_version: _,
                 run: _,
                 released_version: _,
                 silence_ms: _,
             }: tidings_core::wire::aiocluster::NodeDigest| ();
    let _ = |tidings_core::wire::aiocluster::Packet {
                 cluster_id: _,
                 protocol_revision: _,
                 settings: _,
                 dialect: _,
                 message: _,
             }: tidings_core::wire::aiocluster::Packet| ();
    let _ = |tidings_core::wire::tidings::Broadcast { author: _, id: _, age_ms: _, wait_ms: _, body: _ }: tidings_core::wire::tidings::Broadcast| ();
    let _ = |tidings_core::wire::tidings::Decoded { packet: _, skipped_entries: _ }: tidings_core::wire::tidings::Decoded| ();
    let _ = |tidings_core::wire::tidings::Entry {
                 node: _,
                 run: _,
                 incarnation: _,
                 status: _,
                 max_version: _,
                 last_gc_version: _,
             }: tidings_core::wire::tidings::Entry| ();
    let _ = |tidings_core::wire::tidings::Message {
                 kind: _,
                 revision: _,
                 lowest_revision: _,
                 sender: _,
                 run: _,
                 counter: _,
                 fingerprint: _,
                 void_after_ms: _,
                 known: _,
                 who: _,
                 own: _,
                 rumours: _,
                 sums: _,
                 ranges: _,
                 wants: _,
                 delta: _,
                 ask: _,
                 report: _,
                 cursor: _,
                 next: _,
                 more: _,
                 settings: _,
                 dialect_changes: _,
                 messages: _,
                 receipt: _,
                 broadcasts: _,
             }: tidings_core::wire::tidings::Message| ();
    let _ = |tidings_core::wire::tidings::NodeHash(_): tidings_core::wire::tidings::NodeHash| ();
    let _ = |tidings_core::wire::tidings::Packet { cluster_id: _, message: _ }: tidings_core::wire::tidings::Packet| ();
    let _ = |tidings_core::wire::tidings::Range { from: _, to: _, entries: _ }: tidings_core::wire::tidings::Range| ();
    let _ = |tidings_core::wire::tidings::Receipt { taken: _, refusal: _ }: tidings_core::wire::tidings::Receipt| ();
    let _ = |tidings_core::wire::tidings::Report { target: _, outcome: _ }: tidings_core::wire::tidings::Report| ();
    let _ = |tidings_core::wire::tidings::UserMessage { id: _, body: _, answers: _ }: tidings_core::wire::tidings::UserMessage| ();
    let _ = |value: tidings_core::Lifetime| match value {
        tidings_core::Lifetime::Forever | tidings_core::Lifetime::GracePeriod | tidings_core::Lifetime::For(_) => (),
    };
    let _ = |value: tidings_core::Liveness| match value {
        tidings_core::Liveness::Live
        | tidings_core::Liveness::Suspect
        | tidings_core::Liveness::Dead
        | tidings_core::Liveness::Left => (),
    };
    let _ = |value: tidings_core::Next| match value {
        tidings_core::Next::Read | tidings_core::Next::Close => (),
    };
    let _ = |value: tidings_core::ValueStatus| match value {
        tidings_core::ValueStatus::Set
        | tidings_core::ValueStatus::Deleted
        | tidings_core::ValueStatus::DeleteAfterTtl => (),
    };
    let _ = |value: tidings_core::Via| match value {
        tidings_core::Via::Dialled(_) | tidings_core::Via::Accepted(_) => (),
    };
    let _ = |value: tidings_core::record::End| match value {
        tidings_core::record::End::Complete | tidings_core::record::End::Truncated { at_byte: _ } => (),
    };
    let _ = |value: tidings_core::wire::aiocluster::Message| match value {
        tidings_core::wire::aiocluster::Message::Syn { digest: _ }
        | tidings_core::wire::aiocluster::Message::SynAck { digest: _, delta: _ }
        | tidings_core::wire::aiocluster::Message::Ack { delta: _ }
        | tidings_core::wire::aiocluster::Message::BadCluster => (),
    };
    let _ = |value: tidings_core::wire::tidings::Kind| match value {
        tidings_core::wire::tidings::Kind::Open
        | tidings_core::wire::tidings::Kind::Probe
        | tidings_core::wire::tidings::Kind::Answer
        | tidings_core::wire::tidings::Kind::More => (),
    };
    let _ = |value: tidings_core::wire::tidings::Named| match value {
        tidings_core::wire::tidings::Named::Id(_) | tidings_core::wire::tidings::Named::Hash(_) => (),
    };
    let _ = |value: tidings_core::wire::tidings::ProbeOutcome| match value {
        tidings_core::wire::tidings::ProbeOutcome::Alive { age_ms: _ }
        | tidings_core::wire::tidings::ProbeOutcome::Failed { age_ms: _ } => (),
    };
    let _ = |value: tidings_core::wire::tidings::Refusal| match value {
        tidings_core::wire::tidings::Refusal::Full | tidings_core::wire::tidings::Refusal::Unproven => (),
    };
    let _ = |value: tidings_core::wire::tidings::Status| match value {
        tidings_core::wire::tidings::Status::Live { seen_ms: _ }
        | tidings_core::wire::tidings::Status::Suspect { silent_ms: _, failed_ms: _ }
        | tidings_core::wire::tidings::Status::Dead { silent_ms: _, failed_ms: _ }
        | tidings_core::wire::tidings::Status::Replaced { silent_ms: _ }
        | tidings_core::wire::tidings::Status::Left { seen_ms: _ } => (),
    };
}

fn types_have_the_traits_that_they_had() {
    {
        fn each<T: Clone + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::Carried>();
        each::<tidings_core::Datagram>();
        each::<tidings_core::Recipient>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::record::SentDatagram>();
    }
    {
        fn each<T: Debug + Send + Sync + Unpin>() {}
        each::<tidings_core::record::Steps<'_>>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Abort>();
        each::<tidings_core::Message>();
        each::<tidings_core::MessageError>();
        each::<tidings_core::Response>();
        each::<tidings_core::Transmit>();
        each::<tidings_core::VersionedValue>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + PartialEq
                + Eq
                + PartialOrd
                + Ord
                + Hash
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Address>();
        each::<tidings_core::NodeId>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + Default
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Batch>();
        each::<tidings_core::CertificateNames>();
        each::<tidings_core::DecodeLimits>();
        each::<tidings_core::ExchangeTimeouts>();
        each::<tidings_core::Limits>();
        each::<tidings_core::PeerIdentity>();
    }
    {
        fn each<
            T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Config>();
        each::<tidings_core::Event>();
        each::<tidings_core::EventKind>();
        each::<tidings_core::Evidence>();
        each::<tidings_core::record::Answer>();
        each::<tidings_core::record::Output>();
        each::<tidings_core::record::Sent>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + Deserialize<'static>,
        >() {
        }
        each::<tidings_core::record::Input<'static>>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::ConfigError>();
        each::<tidings_core::Conflict>();
        each::<tidings_core::ForgetError>();
        each::<tidings_core::HostNameError>();
        each::<tidings_core::JsonError>();
        each::<tidings_core::KeyValueUpdate>();
        each::<tidings_core::ParseAddressError>();
        each::<tidings_core::ParseDialRuleError>();
        each::<tidings_core::Rejected>();
        each::<tidings_core::Reply>();
        each::<tidings_core::MapError>();
        each::<tidings_core::SetError>();
        each::<tidings_core::invariants::Violation>();
        each::<tidings_core::reconcile::NodeDelta>();
        each::<tidings_core::record::ReadError>();
        each::<tidings_core::wire::DecodeError>();
        each::<tidings_core::wire::aiocluster::Decoded>();
        each::<tidings_core::wire::aiocluster::Message>();
        each::<tidings_core::wire::aiocluster::NodeDigest>();
        each::<tidings_core::wire::aiocluster::Packet>();
        each::<tidings_core::wire::tidings::Broadcast>();
        each::<tidings_core::wire::tidings::Decoded>();
        each::<tidings_core::wire::tidings::Entry>();
        each::<tidings_core::wire::tidings::Message>();
        each::<tidings_core::wire::tidings::Named>();
        each::<tidings_core::wire::tidings::Packet>();
        each::<tidings_core::wire::tidings::Range>();
        each::<tidings_core::wire::tidings::Receipt>();
        each::<tidings_core::wire::tidings::UserMessage>();
    }
    {
        fn each<
            T: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize,
        >() {
        }
        each::<tidings_core::Contact>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Eq
                + Hash
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Deadline>();
        each::<tidings_core::Dialect>();
        each::<tidings_core::Lifetime>();
        each::<tidings_core::Liveness>();
        each::<tidings_core::Next>();
        each::<tidings_core::Outcome>();
        each::<tidings_core::ValueStatus>();
        each::<tidings_core::Via>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + Default
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::DetectionConfig>();
        each::<tidings_core::FailureDetectorConfig>();
        each::<tidings_core::NodeState>();
    }
    {
        fn each<T: Clone + Copy + Debug + PartialEq + Eq + Hash + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::DialError>();
        each::<tidings_core::wire::tidings::Kind>();
    }
    {
        fn each<
            T: Clone + Copy + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize,
        >() {
        }
        each::<tidings_core::DialFailure>();
    }
    {
        fn each<
            T: Clone
                + Debug
                + PartialEq
                + Eq
                + Hash
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::DialRule>();
    }
    {
        fn each<
            T: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe,
        >() {
        }
        each::<tidings_core::DialectClaim>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Eq
                + PartialOrd
                + Ord
                + Hash
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::ExchangeId>();
        each::<tidings_core::MessageId>();
        each::<tidings_core::Run>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + Default
                + PartialEq
                + Eq
                + PartialOrd
                + Ord
                + Hash
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::Instant>();
        each::<tidings_core::wire::tidings::NodeHash>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize>() {}
        each::<tidings_core::Member>();
        each::<tidings_core::Snapshot>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::MessageKind>();
        each::<tidings_core::record::Fingerprint>();
        each::<tidings_core::wire::tidings::Refusal>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe + Serialize + DeserializeOwned>() {}
        each::<tidings_core::Node>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + Default
                + PartialEq
                + Eq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::PacketCounts>();
        each::<tidings_core::RejectedCounts>();
        each::<tidings_core::Settings>();
        each::<tidings_core::Stats>();
        each::<tidings_core::Work>();
    }
    {
        fn each<T: Clone + Copy + Debug + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::SettingsRange>();
        each::<tidings_core::record::End>();
        each::<tidings_core::wire::frame::FrameError>();
        each::<tidings_core::wire::tidings::ProbeOutcome>();
        each::<tidings_core::wire::tidings::Report>();
        each::<tidings_core::wire::tidings::Status>();
    }
    {
        fn each<T: Clone + Debug + Default + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::invariants::Monitor>();
    }
    {
        fn each<T: Clone + Debug + Default + PartialEq + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::reconcile::Delta>();
        each::<tidings_core::record::Chunk>();
        each::<tidings_core::wire::aiocluster::Digest>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::record::Checkpoint>();
        each::<tidings_core::record::Recorder>();
        each::<tidings_core::record::Recording<'static>>();
        each::<tidings_core::record::Replayed>();
    }
    {
        fn each<T: Clone + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::record::Difference>();
        each::<tidings_core::record::ReplayError>();
        each::<tidings_core::record::ReplayedStep>();
        each::<tidings_core::record::Step<'static>>();
    }
    {
        fn each<T: Clone + Copy + Debug + PartialEq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::suspicion::Detector>();
    }
    {
        fn each<
            T: Clone
                + Copy
                + Debug
                + Default
                + PartialEq
                + Send
                + Sync
                + Unpin
                + UnwindSafe
                + RefUnwindSafe
                + Serialize
                + DeserializeOwned,
        >() {
        }
        each::<tidings_core::suspicion::HeartbeatWindow>();
    }
    {
        fn each<T: Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::wire::frame::FrameDecoder>();
        each::<tidings_core::MapParticipant>();
    }
    {
        fn each<T: Copy + Debug + Ord + Hash + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<tidings_core::CopiesId>();
    }
    {
        fn each<T: Debug + Send + Unpin>() {}
        each::<tidings_core::TestNetwork>();
    }
}

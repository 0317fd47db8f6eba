//! The table of a node's settings. Files, environment variables, and the agent's flags, help and `--print-config` are
//! generated from it, so a new field of `Config` needs only a row here.

use super::field::Field::{
    self, Address, Advertise, Count, Decimal, Dialect, File, Id, LargeNumber, Name, Number, OptionalNumber,
    OptionalText, OptionalTime, Pairs, Preset, Rules, Seeds, Switch, Time, Transport,
};

/// One setting.
#[derive(Debug)]
pub struct Row {
    /// The dotted name in a file: `section.field`.
    pub name: &'static str,
    /// The description for `--help` and `--print-config`.
    pub help: &'static str,
    /// An example value in TOML, for settings without a default.
    pub example: &'static str,
    /// Its type, and where its value is.
    pub field: Field,
}

impl Row {
    /// Looks up a setting by its dotted name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Row> {
        NODE_SETTINGS.iter().find(|row| row.name == name)
    }
}

const fn row(name: &'static str, help: &'static str, field: Field) -> Row {
    Row { name, help, example: "", field }
}

const fn without_default(name: &'static str, help: &'static str, example: &'static str, field: Field) -> Row {
    Row { name, help, example, field }
}

/// All settings of a node in file order: top-level settings first, then the others grouped by section.
#[rustfmt::skip]
pub static NODE_SETTINGS: &[Row] = &[
    without_default("name", "The node's name. It must be unique in the cluster and the same at every start.", r#""one""#,
        Name(|s| &mut s.name)),
    row("listen", "The address to listen on for gossip. Port 0 lets the system choose a port.", Address(|s| &mut s.listen)),
    without_default("advertise", "The address where other nodes reach this one, if it differs from the listening address. auto, interface:eth0 or network:10.0.0.0/8 choose one of this host's.",
        r#""node1.example:7000""#, Advertise(|s| &mut s.advertise)),
    row("seeds", "Nodes to contact first. A host name may resolve to many nodes, as with a Kubernetes headless service. Without a port, it has this node's. dnssrv+NAME looks up SRV records.",
        Seeds(|s| &mut s.seeds)),
    row("preset", "The defaults of all timing settings: local for one machine, lan for one data centre, wan for slow or distant links.",
        Preset(|s| &mut s.preset)),
    row("transport", "The transport for gossip. auto: UDP for small packets, where it gets through, and TCP for the rest. tcp: only TCP. udp: as auto, and the port must be free for UDP.",
        Transport(|s| &mut s.options.transport)),
    row("dial_allowed", "Networks and ports that this node may dial, including seeds, such as 10.0.0.0/8:7000. Empty allows all.",
        Rules(|s| &mut s.protocol.dial_allowed)),
    row("dial_from_listen", "If this node listens on one address other than loopback, open connections from it, for firewalls that filter by source.",
        Switch(|s| &mut s.options.dials_from_listen)),
    row("cluster_id", "The cluster's id. Nodes with different ids never exchange data.",
        Id(|s| &mut s.protocol.cluster_id)),
    without_default("dialect", "Fixes the dialect. By default, the cluster speaks tidings, and switches to aiocluster while an aiocluster node is live.",
        r#""tidings""#, Dialect(|s| &mut s.protocol.dialect)),
    without_default("generation", "A number that must be higher at every start. By default, the wall clock in nanoseconds.",
        "1", OptionalNumber(|s| &mut s.options.generation)),
    row("strict_node_names", "Over TLS, require each node's name to equal its tls.name. Use the same value on all nodes.",
        Switch(|s| &mut s.protocol.strict_node_names)),
    without_default("key_file", "File with the encryption key, which all members need: see 'tidings keygen'. Nodes without it cannot join.",
        r#""/etc/tidings/key""#, File(|s| &mut s.key_file)),
    row("allow_world_readable_key", "Accept a key_file, tls.key or token file that every user can read, as Docker and Kubernetes mount secrets by default.",
        Switch(|s| &mut s.options.allows_world_readable_key)),
    row("allow_plaintext", "Run without key_file or TLS, so that whoever reaches the node can join, read and write. Off loopback, cluster_id must be set too.",
        Switch(|s| &mut s.options.allows_plaintext)),
    row("key_values", "This node's initial key-values.", Pairs(|s| &mut s.key_values)),
    row("shared", "Take part in the cluster's shared keys, which any participant can write and which outlive their writer.",
        Switch(|s| &mut s.has_shared_map)),
    row("gossip_interval", "Time between two gossip rounds, 1ms to 1h.", Time(|s| &mut s.protocol.gossip_interval)),
    row("gossip_count", "Number of live nodes to contact in each round, 1 to 64.", Count(|s| &mut s.protocol.gossip_count)),
    row("replication_interval", "Time between offers of changed key-values under steady writes, 10ms to 10s. A shorter one gives fresher values for more bytes.",
        Time(|s| &mut s.protocol.replication_interval)),
    row("transfer_rate", "Maximum bytes per second of key-values served to members that join or are far behind, 64 KiB to 64 GiB.",
        LargeNumber(|s| &mut s.protocol.transfer_rate)),
    row("fetch_ended_within", "Also fetch the members that died or left within this time before the start, with their keys, up to 365days. 0s fetches none.",
        Time(|s| &mut s.protocol.fetch_ended_within)),
    row("marked_for_deletion_grace_period", "How long deleted keys are remembered, 1ms to 365days. A node that is cut off for longer receives all keys again.",
        Time(|s| &mut s.protocol.marked_for_deletion_grace_period)),
    row("max_payload_size", "Maximum size of a packet in bytes, 4096 to 16 MiB (512 with dialect = aiocluster). Use the same value on all nodes.",
        Count(|s| &mut s.protocol.max_payload_size)),
    row("max_datagram_bytes", "Maximum size of a packet over UDP in bytes, 256 to 65507, without the IP and UDP headers. Larger ones go over TCP.",
        Count(|s| &mut s.options.max_datagram_bytes)),
    row("reuse_connections", "Without UDP, as with TLS, keep connections to about six members and run many exchanges on each.",
        Switch(|s| &mut s.protocol.reuse_connections)),
    row("max_concurrent_gossip", "Maximum number of exchanges that this node opens at the same time, 1 to 4096.",
        Count(|s| &mut s.protocol.max_concurrent_gossip)),
    row("connect_timeout", "Upper limit for reaching a peer: name resolution, connection and TLS handshake. On fast links, the agent waits for twice detection.probe_timeout plus 2s.",
        Time(|s| &mut s.protocol.exchange_timeouts.connect)),
    row("packet_timeout", "Upper limit for each step of an exchange: sending a packet and receiving the answer. On fast links, the agent waits for detection.probe_timeout plus 2s.",
        Time(|s| &mut s.protocol.exchange_timeouts.packet)),
    row("exchange_timeout", "Time limit for a whole exchange.",
        Time(|s| &mut s.protocol.exchange_timeouts.total)),
    row("resolve_interval", "How long the addresses of a host name are used before it is resolved again.",
        Time(|s| &mut s.options.resolve_interval)),
    row("leave_timeout", "Time limit for notifying peers when the agent stops.", Time(|s| &mut s.options.leave_timeout)),
    row("shutdown_timeout", "Time limit for open exchanges to finish after that.", Time(|s| &mut s.options.shutdown_timeout)),
    row("event_buffer", "Number of events kept for slow subscribers.", Count(|s| &mut s.options.event_buffer)),

    row("detection.suspicion_time", "How long a node must be silent before it is declared dead, 1s to 1h. Longer pauses of a process look like its death.",
        Time(|s| &mut s.protocol.detection.suspicion_time)),
    row("detection.threshold", "Evidence that is needed to suspect a node, 1 to 100. Higher values mean fewer false suspicions on bad links.",
        Decimal(|s| &mut s.protocol.detection.threshold)),
    row("detection.refusals", "Declare a killed process dead sooner than a silent host. Keeps up to four idle connections.",
        Switch(|s| &mut s.protocol.detect_refusals)),
    row("detection.probe_budget", "Maximum number of probes to suspects per second, 4 to 10000.",
        Number(|s| &mut s.protocol.detection.probe_budget)),
    row("detection.probe_timeout", "Time limit for the answer to a probe, 10ms to 60s. Use about five times the usual round trip.",
        Time(|s| &mut s.protocol.detection.probe_timeout)),

    row("failure_detector.phi_threshold", "With an aiocluster node in the cluster, a node is dead when phi exceeds this value: above 0, up to 1000.",
        Decimal(|s| &mut s.protocol.failure_detector.phi_threshold)),
    row("failure_detector.sampling_window_size", "Number of heartbeat intervals in the mean.",
        Number(|s| &mut s.protocol.failure_detector.sampling_window_size)),
    without_default("failure_detector.max_interval", "Longer intervals are ignored. By default, 10s or ten gossip intervals, whichever is longer.",
        r#""10s""#, OptionalTime(|s| &mut s.protocol.failure_detector.max_interval)),
    without_default("failure_detector.initial_interval", "The expected interval before any was measured. By default, the gossip interval, but at least 1s.",
        r#""1s""#, OptionalTime(|s| &mut s.protocol.failure_detector.initial_interval)),
    row("failure_detector.prior_weight", "Weight of the initial interval in the mean, in samples, 0 to 1000.",
        Decimal(|s| &mut s.protocol.failure_detector.prior_weight)),
    row("failure_detector.local_health_weight", "How much more silence is tolerated while this node's own exchanges fail, 0 to 100.",
        Decimal(|s| &mut s.protocol.failure_detector.local_health_weight)),
    row("failure_detector.dead_node_grace_period", "How long dead nodes are remembered.",
        Time(|s| &mut s.protocol.failure_detector.dead_node_grace_period)),

    row("limits.max_nodes", "Number of other nodes, including dead ones.", Count(|s| &mut s.protocol.limits.max_nodes)),
    row("limits.max_forgotten_nodes", "Number of forgotten nodes to remember.", Count(|s| &mut s.protocol.limits.max_forgotten_nodes)),
    row("limits.max_keys_per_node", "Number of keys per node, including deleted ones.", Count(|s| &mut s.protocol.limits.max_keys_per_node)),
    row("limits.max_state_bytes_per_node", "Size of one node's keys and values in bytes, plus 224 for each key.",
        Count(|s| &mut s.protocol.limits.max_state_bytes_per_node)),
    row("limits.max_state_bytes", "The same for all other nodes together.", Count(|s| &mut s.protocol.limits.max_state_bytes)),
    row("limits.max_accepted_exchanges", "Number of exchanges that peers may have open. The last quarter is reserved for peers that have none.",
        Count(|s| &mut s.protocol.limits.max_accepted_exchanges)),
    row("limits.max_accepted_exchanges_per_ip", "The same per IPv4 address or IPv6 /64 network.",
        Count(|s| &mut s.protocol.limits.max_accepted_exchanges_per_ip)),
    row("limits.max_queued_events", "Number of events waiting for delivery.", Count(|s| &mut s.protocol.limits.max_queued_events)),
    row("limits.max_queued_event_bytes", "Memory held by these events, in bytes.",
        Count(|s| &mut s.protocol.limits.max_queued_event_bytes)),
    row("limits.max_queued_message_bytes", "Size of the inbox for messages from other members, in bytes. One member can fill half of it.",
        Count(|s| &mut s.protocol.limits.max_queued_message_bytes)),

    row("limits.decode.max_packet_bytes", "Maximum size of a received packet in bytes, at least twice max_payload_size.",
        Count(|s| &mut s.protocol.limits.decode.max_packet_bytes)),
    row("limits.decode.max_name_bytes", "Maximum length in bytes of a cluster id, node name, host name or certificate name.",
        Count(|s| &mut s.protocol.limits.decode.max_name_bytes)),
    row("limits.decode.max_key_bytes", "Maximum length of a key in bytes.", Count(|s| &mut s.protocol.limits.decode.max_key_bytes)),
    row("limits.decode.max_value_bytes", "Maximum length of a value in bytes.", Count(|s| &mut s.protocol.limits.decode.max_value_bytes)),
    row("limits.decode.max_digest_entries", "Maximum number of nodes in a digest.", Count(|s| &mut s.protocol.limits.decode.max_digest_entries)),
    row("limits.decode.max_node_deltas", "Maximum number of nodes in a delta.", Count(|s| &mut s.protocol.limits.decode.max_node_deltas)),
    row("limits.decode.max_key_values", "Maximum number of key-values in a delta.", Count(|s| &mut s.protocol.limits.decode.max_key_values)),

    without_default("tls.certificates", "PEM file with this node's certificate and any intermediate ones. TLS is on if this, key and authorities are set.",
        r#""/etc/tidings/node.crt""#, File(|s| &mut s.tls.certificates)),
    without_default("tls.key", "PEM file with the private key.", r#""/etc/tidings/node.key""#, File(|s| &mut s.tls.key)),
    without_default("tls.authorities", "PEM file with the certificates of the trusted CAs.",
        r#""/etc/tidings/authorities.crt""#, File(|s| &mut s.tls.authorities)),
    without_default("tls.name", "The name in this node's certificate that peers verify.", r#""node1.example""#,
        OptionalText(|s| &mut s.options.tls_name)),
    without_default("tls.default_server_name", "The certificate name expected from nodes whose own is unknown, such as seeds. By default, the host that is dialled.",
        r#""nodes.example""#, OptionalText(|s| &mut s.tls.default_server_name)),
    row("tls.server_auth_only", "Require a certificate only from the side that is dialled.", Switch(|s| &mut s.tls.server_auth_only)),
    row("tls.watch", "Load the three files within seconds of a change, without a reload.", Switch(|s| &mut s.tls.is_watched)),
];

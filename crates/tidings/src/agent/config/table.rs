//! The table of all settings, with their name in the file, a description, and the field that holds the value. Flags,
//! environment variables, the file and the help are generated from it.

use super::field::Field::{
    self, Address, Advertise, Bounded, Count, Decimal, File, Id, Number, OptionalNumber, OptionalText, OptionalTime,
    Pairs, Rules, Seeds, Socket, Switch, Text, Time,
};

use super::settings::Settings;

/// A row of the settings table.
#[derive(Debug)]
pub(crate) struct Setting {
    /// The dotted name in the settings file: `section.field`.
    pub(crate) name: &'static str,
    /// The description for `--help` and `--print-config`.
    pub(crate) help: &'static str,
    /// An example value in TOML, for settings without a default.
    pub(crate) example: &'static str,
    pub(crate) field: Field,
}

/// Settings whose flag is not derived from their name, each with its flag.
const FLAGS: [(&str, &str); 4] =
    [("seeds", "seed"), ("key_values", "set"), ("http.listen", "http"), ("dns.listen", "dns")];

impl Setting {
    /// Looks up the setting named `key`, ignoring case and treating `-` as `_`.
    pub(crate) fn resembling(key: &str) -> Option<&'static Setting> {
        Setting::named(&key.to_lowercase().replace('-', "_"))
    }

    pub(crate) fn named(name: &str) -> Option<&'static Setting> {
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Returns the flag without its leading dashes.
    pub(crate) fn flag(&self) -> String {
        let other = FLAGS.iter().find(|(name, _)| *name == self.name);
        other.map_or_else(|| self.name.replace(['.', '_'], "-"), |(_, flag)| flag.to_string())
    }

    /// Returns the name of the environment variable.
    pub(crate) fn env(&self) -> String {
        format!("TIDINGS_{}", self.name.replace('.', "_").to_uppercase())
    }

    /// Formats the current value as TOML, or returns `None` if the setting is unset.
    pub(crate) fn value(&self, settings: &mut Settings) -> Option<String> {
        let value = self.field.toml(settings)?;
        // An empty node name means unset. Other text settings may be empty.
        let is_none = matches!(self.field, Text(_)) && !self.example.is_empty() && value == r#""""#;
        (!is_none).then_some(value)
    }

    /// Returns the setting's section in the file, which is empty at the top level.
    pub(crate) fn section(&self) -> &'static str {
        self.name.rsplit_once('.').map_or("", |(section, _)| section)
    }

    /// Returns the name without its section.
    pub(crate) fn key(&self) -> &'static str {
        self.name.rsplit_once('.').map_or(self.name, |(_, key)| key)
    }

    /// Returns the value's placeholder in `--help`.
    pub(crate) fn placeholder(&self) -> &'static str {
        match self.field {
            Text(_) | Id(_) | OptionalText(_) => "TEXT",
            Address(_) => "HOST:PORT",
            Advertise(_) => "HOST:PORT|auto",
            Seeds(_) => "HOST[:PORT]",
            Rules(_) => "NETWORK",
            Pairs(_) => "KEY=VALUE",
            Time(_) | OptionalTime(_) => "TIME",
            Count(_) | Bounded(..) | Number(_) | OptionalNumber(_) | Decimal(_) => "NUMBER",
            Switch(_) => "true|false",
            File(_) => "FILE",
            Field::Directory(_) => "DIRECTORY",
            Field::Checks(_) => "TABLE",
            Socket(_) => "IP:PORT",
            Field::LogFormat(_) => "text|json",
            Field::Preset(_) => "local|lan|wan",
            Field::Dialect(_) => "tidings|aiocluster",
            Field::Transport(_) => "auto|tcp|udp",
        }
    }
}

const fn row(name: &'static str, help: &'static str, field: Field) -> Setting {
    Setting { name, help, example: "", field }
}

const fn without_default(name: &'static str, help: &'static str, example: &'static str, field: Field) -> Setting {
    Setting { name, help, example, field }
}

/// All settings in file order: top-level settings first, then the others grouped by section.
#[rustfmt::skip]
pub(crate) const SETTINGS: &[Setting] = &[
    without_default("name", "The node's name. It must be unique in the cluster and the same at every start.", r#""one""#,
        Text(|s| &mut s.name)),
    row("listen", "The address to listen on for gossip. Port 0 lets the system choose a port.", Address(|s| &mut s.listen)),
    without_default("advertise", "The address where other nodes reach this one, if it differs from the listening address. auto, interface:eth0 or network:10.0.0.0/8 choose one of this host's.",
        r#""node1.example:7000""#, Advertise(|s| &mut s.advertise)),
    row("seeds", "Nodes to contact first. A host name may resolve to many nodes, as with a Kubernetes headless service. Without a port, it has this node's. dnssrv+NAME looks up SRV records.",
        Seeds(|s| &mut s.seeds)),
    row("preset", "The defaults of all timing settings: local for one machine, lan for one data centre, wan for slow or distant links.",
        Field::Preset(|s| &mut s.preset)),
    row("transport", "The transport for gossip. auto: UDP for small packets, where it gets through, and TCP for the rest. tcp: only TCP. udp: as auto, and the port must be free for UDP.",
        Field::Transport(|s| &mut s.transport)),
    row("dial_allowed", "Networks and ports that this node may dial, including seeds, such as 10.0.0.0/8:7000. Empty allows all.",
        Rules(|s| &mut s.protocol.dial_allowed)),
    row("dial_from_listen", "If this node listens on one address other than loopback, open connections from it, for firewalls that filter by source.",
        Switch(|s| &mut s.dials_from_listen)),
    row("cluster_id", "The cluster's id. Nodes with different ids never exchange data.",
        Id(|s| &mut s.protocol.cluster_id)),
    without_default("dialect", "Fixes the dialect. By default, the cluster speaks tidings, and switches to aiocluster while an aiocluster node is live.",
        r#""tidings""#, Field::Dialect(|s| &mut s.protocol.dialect)),
    without_default("generation", "A number that must be higher at every start. By default, the wall clock in nanoseconds.",
        "1", OptionalNumber(|s| &mut s.generation)),
    row("strict_node_names", "Over TLS, require each node's name to equal its tls.name. Use the same value on all nodes.",
        Switch(|s| &mut s.protocol.strict_node_names)),
    without_default("key_file", "File with the encryption key, which all members need: see 'tidings keygen'. Nodes without it cannot join.",
        r#""/etc/tidings/key""#, File(|s| &mut s.key_file)),
    row("allow_world_readable_key", "Accept a key_file, tls.key or token file that every user can read, as Docker and Kubernetes mount secrets by default.",
        Switch(|s| &mut s.allows_world_readable_key)),
    row("allow_plaintext", "Run without key_file or TLS, so that whoever reaches the node can join, read and write. Off loopback, cluster_id must be set too.",
        Switch(|s| &mut s.allows_plaintext)),
    row("key_values", "This node's initial key-values.", Pairs(|s| &mut s.key_values)),
    without_default("checks", "Keys to publish while a service answers. Each has a value or a value_template with {ip}, and http = URL or tcp = HOST:PORT; optionally interval (1s), timeout (1s), failures (2), successes (1), headers, and for HTTPS ca_file and server_name.",
        r#"{ "service.orders" = { value = "10.0.0.5:8080", http = "http://127.0.0.1:8080/health" } }"#, Field::Checks(|s| &mut s.checks)),
    row("service_hold", "How long the instances of a service stay listed if all of them seem to have ended, as when gossip fails. 0s holds none.",
        Time(|s| &mut s.service_hold)),
    row("remember_services", "Restart with the last instances of each service, and hold them until one answers or service_hold is over.",
        Switch(|s| &mut s.remembers_services)),
    without_default("data_dir", "Directory in which the agent keeps its keys, drains, members and history for its next start, or none. By default, one for its cluster_id and name in $STATE_DIRECTORY, or else in ~/.local/state/tidings.",
        r#""/var/lib/tidings""#, Field::Directory(|s| &mut s.data_dir)),
    row("shared", "Take part in the cluster's shared keys, which any participant can write and which outlive their writer.",
        Switch(|s| &mut s.has_shared_keys)),
    row("gossip_interval", "Time between two gossip rounds, 1ms to 1h.", Time(|s| &mut s.protocol.gossip_interval)),
    row("gossip_count", "Number of live nodes to contact in each round, 1 to 64.", Count(|s| &mut s.protocol.gossip_count)),
    row("replication_interval", "Time between offers of changed key-values under steady writes, 10ms to 10s. A shorter one gives fresher values for more bytes.",
        Time(|s| &mut s.replication_interval)),
    row("transfer_rate", "Maximum bytes per second of key-values served to members that join or are far behind, 64 KiB to 64 GiB.",
        Count(|s| &mut s.transfer_rate)),
    row("fetch_ended_within", "Also fetch the members that died or left within this time before the start, with their keys, up to 365days. 0s fetches none.",
        Time(|s| &mut s.fetch_ended_within)),
    row("marked_for_deletion_grace_period", "How long deleted keys are remembered, 1ms to 365days. A node that is cut off for longer receives all keys again.",
        Time(|s| &mut s.protocol.marked_for_deletion_grace_period)),
    row("max_payload_size", "Maximum size of a packet in bytes, 4096 to 16 MiB (512 with dialect = aiocluster). Use the same value on all nodes.",
        Count(|s| &mut s.protocol.max_payload_size)),
    row("max_datagram_bytes", "Maximum size of a packet over UDP in bytes, 256 to 65507, without the IP and UDP headers. Larger ones go over TCP.",
        Count(|s| &mut s.max_datagram_bytes)),
    row("reuse_connections", "Without UDP, as with TLS, keep connections to about six members and run many exchanges on each.",
        Switch(|s| &mut s.reuses_connections)),
    row("max_concurrent_gossip", "Maximum number of exchanges that this node opens at the same time, 1 to 4096.",
        Count(|s| &mut s.protocol.max_concurrent_gossip)),
    row("connect_timeout", "Upper limit for reaching a peer: name resolution, connection and TLS handshake. On fast links, the agent waits for twice detection.probe_timeout plus 2s.",
        Time(|s| &mut s.protocol.exchange_timeouts.connect)),
    row("packet_timeout", "Upper limit for each step of an exchange: sending a packet and receiving the answer. On fast links, the agent waits for detection.probe_timeout plus 2s.",
        Time(|s| &mut s.protocol.exchange_timeouts.packet)),
    row("exchange_timeout", "Time limit for a whole exchange.",
        Time(|s| &mut s.protocol.exchange_timeouts.total)),
    row("resolve_interval", "How long the addresses of a host name are used before it is resolved again.",
        Time(|s| &mut s.resolve_interval)),
    row("leave_timeout", "Time limit for notifying peers when the agent stops.", Time(|s| &mut s.leave_timeout)),
    row("shutdown_timeout", "Time limit for open exchanges to finish after that.", Time(|s| &mut s.shutdown_timeout)),
    row("event_buffer", "Number of events kept for slow subscribers.", Count(|s| &mut s.event_buffer)),

    row("detection.suspicion_time", "How long a node must be silent before it is declared dead, 1s to 1h. Longer pauses of a process look like its death.",
        Time(|s| &mut s.protocol.detection.suspicion_time)),
    row("detection.threshold", "Evidence that is needed to suspect a node, 1 to 100. Higher values mean fewer false suspicions on bad links.",
        Decimal(|s| &mut s.protocol.detection.threshold)),
    row("detection.refusals", "Declare a killed process dead sooner than a silent host. Keeps up to four idle connections.",
        Switch(|s| &mut s.detects_refusals)),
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
        OptionalText(|s| &mut s.tls.name)),
    without_default("tls.default_server_name", "The certificate name expected from nodes whose own is unknown, such as seeds. By default, the host that is dialled.",
        r#""nodes.example""#, OptionalText(|s| &mut s.tls.default_server_name)),
    row("tls.server_auth_only", "Require a certificate only from the side that is dialled.", Switch(|s| &mut s.tls.server_auth_only)),
    row("tls.watch", "Load the three files within seconds of a change, without a reload.", Switch(|s| &mut s.tls.is_watched)),

    without_default("http.listen", "Address of the HTTP API and the web UI. Addresses other than loopback require http.token_file.",
        r#""127.0.0.1:8000""#, Socket(|s| &mut s.http.listen)),
    without_default("http.token_file", "File with the token that callers must send. Alternatively, put the token itself in TIDINGS_HTTP_TOKEN. By default, the agent generates one in ~/.local/state/tidings.",
        r#""/etc/tidings/token""#, File(|s| &mut s.http.token_file)),
    without_default("http.read_token_file", "File with a second token, which can only read: for Prometheus and tidings follow.",
        r#""/etc/tidings/read-token""#, File(|s| &mut s.http.read_token_file)),
    row("http.allow_anonymous", "Generate no token, so that every user and process of this host can use the API. Only on loopback, and only if no token is set.",
        Switch(|s| &mut s.http.allows_anonymous)),
    row("http.announce", "Publish the API's port to the members, so that agents can compare their views. All need the same http.token_file, or http.allow_anonymous.",
        Switch(|s| &mut s.http.announce)),
    row("http.max_connections", "Maximum number of connections, 1 to 65536. One caller may use at most half. Further ones are answered with 503.", Bounded(|s| &mut s.http.max_connections, 1, 65_536)),
    row("http.max_streams", "Maximum number of event streams, 1 to 65536. Further ones are refused.", Bounded(|s| &mut s.http.max_streams, 1, 65_536)),
    row("http.read_timeout", "Time limit for receiving a request, and for idle connections.", Time(|s| &mut s.http.read_timeout)),
    row("http.write_timeout", "Time limit for a caller that stops reading an answer.", Time(|s| &mut s.http.write_timeout)),

    without_default("dns.listen", "Address at which to answer DNS queries for NAME.service.tidings and MEMBER.node.tidings, over UDP and TCP. DNS has no token.",
        r#""127.0.0.1:8600""#, Socket(|s| &mut s.dns.listen)),
    row("dns.domain", "The domain of those names.", Text(|s| &mut s.dns.domain)),
    row("dns.ttl", "How long resolvers may cache an answer, also a negative one: whole seconds, up to 1day.", Time(|s| &mut s.dns.ttl)),

    row("log.format", "Format of the log on stderr: text or json.", Field::LogFormat(|s| &mut s.log.format)),
    row("log.filter", "What to log: a level, or targets with levels, such as tidings_driver=debug,info.", Text(|s| &mut s.log.filter)),
];

//! The parts of the API reference that the runtime crates share with each other and with this crate.
//!
//! They are in a macro because a published crate cannot include another's files, and Git for Windows makes no symbolic
//! links by default. Methods are linked by anchors, which stay on the page of a runtime's alias.

/// Expands to the Markdown of one part, for a `doc` attribute.
#[doc(hidden)]
#[macro_export]
macro_rules! __overview {
    (start) => {
        "
# Start here

| type | what it is for |
|---|---|
| **[`Cluster`]** | a handle to one running member, which publishes keys and reads the other members |
| **[`Builder`]** | a node's addresses, seeds and encryption; see `Cluster::builder` |
| [`Group`], [`Member`] | the live members that satisfy a condition, with their keys |
| [`Changes`], [`Subscription`] | streams of member changes, or of all events |

A node stays on loopback, and admits only its user's programs, until you give it a key with `Builder::key_file`, or
certificates with `Builder::tls`. To do without both, see `Builder::allow_plaintext`.

Most programs need none of the following types, because `Builder` has methods for the usual settings. To change the
timing, start with its presets `local`, `lan` and `wan`.

| type | you need it to |
|---|---|
| [`Config`] | change a limit, or another protocol setting that has no method: pass a closure to `Builder::config` |
| [`DetectionConfig`] | tune failure detection beyond the presets: pass it to `Builder::detection` |
| [`FailureDetectorConfig`] | tune the detector that takes over while an aiocluster node is live. Its `dead_node_grace_period` applies in every cluster |
| [`ReportedSettings`] | read the timing that a member reports, in `Member::settings`. It configures nothing |
"
    };
    (features) => {
        "
# Features

Only `key` is on by default.

| feature | what needs it |
|---|---|
| `key` | encryption with a shared key: `Builder::key_file`, `Builder::keys`, `ClusterKeys` |
| `tls` | certificates: `Builder::tls`, `Tls`. It uses the cryptography provider ring |
| `tls-no-provider` | the same, with a cryptography provider that you install |
| `json` | `Builder::key_value_json`, `Cluster::set_json`, `Cluster::get_json` |
| `serde` | serialising snapshots, events, counters and settings |
| `settings` | settings from a file or the environment: `Builder::from_settings`, `NodeSettings` |
| `record` | `Builder::record` |
| `dnssrv` | seeds from SRV records |
"
    };
    (cluster) => {
        "
# Start here

| to | call |
|---|---|
| configure and start a node | [`builder`](#method.builder) |
| wait until it has the cluster's key-values | [`wait_until_synced`](#method.wait_until_synced) |
| publish a key of this node | [`set`](#method.set) |
| delete a key | [`delete`](#method.delete) |
| find members for each request | [`group`](#method.group) |
| read all members and their keys | [`snapshot`](#method.snapshot) |
| read one member | [`member`](#method.member) |
| wait until a member has a key | [`wait_for_key`](#method.wait_for_key) |
| act when a member is added, updated or removed | [`changes`](#method.changes) |
| leave the cluster | [`leave`](#method.leave) |

# Other methods by task

| task | methods |
|---|---|
| write this node's keys | [`set_with`](#method.set_with), [`write`](#method.write), [`compare_and_set`](#method.compare_and_set), [`delete_after_ttl`](#method.delete_after_ttl), [`republish`](#method.republish) |
| read them | [`get`](#method.get), [`get_versioned`](#method.get_versioned), [`version`](#method.version) |
| store your own types (feature `json`) | [`set_json`](#method.set_json), [`get_json`](#method.get_json) |
| share keys that any member may write | [`shared_map`](#method.shared_map) |
| read members | [`live_nodes`](#method.live_nodes), [`dead_nodes`](#method.dead_nodes), [`left_nodes`](#method.left_nodes), [`is_live`](#method.is_live), [`node_state`](#method.node_state) |
| follow every event | [`subscribe`](#method.subscribe), [`subscribe_prefix`](#method.subscribe_prefix) |
| follow the newest state | [`watch_key`](#method.watch_key), [`watch_live_nodes`](#method.watch_live_nodes) |
| wait for a state | [`wait_for_members`](#method.wait_for_members), [`wait_for_ended_members`](#method.wait_for_ended_members), [`wait_until_stopped`](#method.wait_until_stopped), [`wait_for`](#method.wait_for) |
| know who holds a write | [`wait_for_copies`](#method.wait_for_copies), [`copies`](#method.copies) |
| slow down a fast writer | [`wait_until_replicated`](#method.wait_until_replicated), [`replicated_version`](#method.replicated_version), [`unconfirmed_for`](#method.unconfirmed_for) |
| know what this node lacks | [`is_synced`](#method.is_synced), [`versions_behind`](#method.versions_behind), [`missing_key_values`](#method.missing_key_values), [`kept_out`](#method.kept_out) |
| exchange messages | [`send`](#method.send), [`broadcast`](#method.broadcast), [`query`](#method.query), [`receive`](#method.receive), [`answer`](#method.answer) |
| open streams between members | [`listen`](#method.listen), [`connect`](#method.connect) |
| manage addresses and members | [`join`](#method.join), [`set_seeds`](#method.set_seeds), [`set_advertise_addr`](#method.set_advertise_addr), [`forget`](#method.forget) |
| rotate the encryption key (feature `key`) | [`reload_key`](#method.reload_key), [`set_keys`](#method.set_keys), [`force_reload_key`](#method.force_reload_key), [`force_set_keys`](#method.force_set_keys) |
| renew certificates (feature `tls`) | [`reload_tls`](#method.reload_tls), [`force_reload_tls`](#method.force_reload_tls) |
| check security | [`encryption`](#method.encryption), [`is_open`](#method.is_open), [`certificate_expiry`](#method.certificate_expiry) |
| describe this node | [`name`](#method.name), [`id`](#method.id), [`run`](#method.run), [`local_addr`](#method.local_addr), [`config`](#method.config), [`dialect`](#method.dialect), [`now`](#method.now), [`is_running`](#method.is_running) |
| diagnose a problem | [`stats`](#method.stats), [`seeds`](#method.seeds), [`recent_exchanges`](#method.recent_exchanges), [`reachable_ratio`](#method.reachable_ratio), [`conflicts`](#method.conflicts), [`held_members`](#method.held_members), [`busy_for`](#method.busy_for), [`throttled_for`](#method.throttled_for), [`congested_for`](#method.congested_for), [`phi`](#method.phi) |
| store a handle without the runtime's type | [`to_any`](#method.to_any) |
| attach your own state to the node | [`extension`](#method.extension) |
| stop without a farewell | [`shutdown`](#method.shutdown) |
"
    };
    (builder) => {
        "
# Start here

Only `start` is required. By default, the node listens on a free loopback port, without seeds, and admits only its
user's programs.

| to | call |
|---|---|
| keep this cluster apart from others | [`cluster_id`](#method.cluster_id) |
| accept members on other hosts | [`listen`](#method.listen) |
| tell members this node's address | [`advertise`](#method.advertise) |
| find the cluster | [`seeds`](#method.seeds) |
| rejoin when the seeds are gone | [`remember_members`](#method.remember_members) |
| publish a key from the start | [`key_value`](#method.key_value) |
| encrypt, which a node needs to leave loopback | [`key_file`](#method.key_file) |
| use faster timing, in a test | [`local`](#method.local) |
| use slower timing, between distant sites | [`wan`](#method.wan) |
| start the node | [`start`](#method.start) |

# Other methods by task

| task | methods |
|---|---|
| describe the node | [`key_values`](#method.key_values), [`generation`](#method.generation) |
| publish your own types (feature `json`) | [`key_value_json`](#method.key_value_json) |
| choose where it connects | [`seed`](#method.seed), [`resolve_interval`](#method.resolve_interval), [`dial_allowed`](#method.dial_allowed), [`dial_from_listen`](#method.dial_from_listen) |
| run unencrypted | [`allow_plaintext`](#method.allow_plaintext) |
| supply an encryption key (feature `key`) | [`keys`](#method.keys), [`allow_world_readable_key`](#method.allow_world_readable_key) |
| use certificates (feature `tls`) | [`tls`](#method.tls), [`tls_name`](#method.tls_name), [`strict_node_names`](#method.strict_node_names) |
| share keys that any member may write | [`shared_map`](#method.shared_map), [`restore_shared_map`](#method.restore_shared_map) |
| register callbacks | [`on_join`](#method.on_join), [`on_leave`](#method.on_leave), [`on_died`](#method.on_died), [`on_key_change`](#method.on_key_change), [`weak_handle`](#method.weak_handle) |
| configure subscriptions | [`event_buffer`](#method.event_buffer) |
| limit the streams between members | [`max_streams`](#method.max_streams) |
| tune failure detection | [`lan`](#method.lan), [`gossip_interval`](#method.gossip_interval), [`detection`](#method.detection), [`detect_refusals`](#method.detect_refusals) |
| tune replication | [`replication_interval`](#method.replication_interval), [`transfer_rate`](#method.transfer_rate), [`fetch_ended_within`](#method.fetch_ended_within) |
| choose what carries gossip | [`transport`](#method.transport), [`max_datagram_bytes`](#method.max_datagram_bytes), [`reuse_connections`](#method.reuse_connections), [`network`](#method.network) |
| set timeouts | [`connect_timeout`](#method.connect_timeout), [`packet_timeout`](#method.packet_timeout), [`exchange_timeout`](#method.exchange_timeout), [`leave_timeout`](#method.leave_timeout), [`shutdown_timeout`](#method.shutdown_timeout) |
| run beside aiocluster nodes | [`dialect`](#method.dialect), [`failure_detector`](#method.failure_detector) |
| change limits, or any other protocol setting | [`config`](#method.config) |
| record the node's inputs (feature `record`) | [`record`](#method.record) |
| apply settings from a file or the environment (feature `settings`) | [`from_settings`](#method.from_settings), [`settings`](#method.settings) |
| validate the settings without starting | [`check`](#method.check) |
"
    };
}

pub use __overview as overview;

//! An agent needs a key, certificates or `allow_plaintext`, on loopback too: it serves DNS, and triggers commands.

use tidings_tokio::internal::{Caller, OnLoopback};

pub(super) const AGENT: Caller = Caller {
    on_loopback: OnLoopback::Refused,
    create_key: "tidings keygen cluster.key",
    key: "--key-file cluster.key",
    tls: "--tls-certificates node.crt --tls-key node.key --tls-authorities ca.crt --tls-name node1.example",
    plaintext: "--allow-plaintext",
    cluster_id: " --cluster-id default-cluster",
    place: "Each flag is also a variable, such as TIDINGS_ALLOW_PLAINTEXT=true or TIDINGS_CLUSTER_ID=default-cluster, and an \
            entry in the settings file, such as allow_plaintext = true.",
};

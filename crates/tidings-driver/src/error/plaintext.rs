//! The refusal to gossip unencrypted, with its ways out in the caller's own words.

use std::error::Error;
use std::fmt;

use tidings_core::Address;

/// Who starts a node: a Rust program, a Python program or the agent. The texts are what its user has to write.
#[derive(Debug)]
pub struct Caller {
    /// What becomes of a node on loopback that has no key, no certificates and no `allow_plaintext`.
    pub on_loopback: OnLoopback,
    /// The command that creates the file `cluster.key`.
    pub create_key: &'static str,
    /// Uses that file.
    pub key: &'static str,
    /// Uses the files `node.crt`, `node.key` and `ca.crt`, as `node1.example`.
    pub tls: &'static str,
    /// Sets `allow_plaintext`.
    pub plaintext: &'static str,
    /// Sets the default cluster id. It begins with what separates it from `plaintext`.
    pub cluster_id: &'static str,
    /// A sentence that says where to write these.
    pub place: &'static str,
}

/// See [`Caller::on_loopback`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLoopback {
    /// The node uses the key of its user.
    UserKey,
    /// The node admits every user of the host.
    Open,
    /// The node does not start.
    Refused,
}

impl Caller {
    /// A program that uses the [`Builder`](crate::Builder).
    pub const RUST: Caller = Caller {
        on_loopback: if cfg!(feature = "key") { OnLoopback::UserKey } else { OnLoopback::Refused },
        create_key: "(umask 077; openssl rand -hex 32 > cluster.key)",
        key: r#".key_file("cluster.key")"#,
        tls: r#".tls(Tls::from_pem_files("node.crt", "node.key", "ca.crt")).tls_name("node1.example")"#,
        plaintext: ".allow_plaintext(true)",
        cluster_id: r#".cluster_id("default-cluster")"#,
        place: "These are methods of the builder. A program that reads NodeSettings can also take them from its settings.",
    };
}

/// The node would gossip unencrypted where others can reach it; see
/// [`Builder::allow_plaintext`](crate::Builder::allow_plaintext). The message has a line to copy for each way out.
#[derive(Clone)]
pub struct PlaintextError {
    /// The setting and its address off loopback. `None` if the caller distrusts loopback too.
    pub(crate) off_loopback: Option<(&'static str, Address)>,
    pub(crate) allows_plaintext: bool,
    pub(crate) has_cluster_id: bool,
    pub(crate) caller: &'static Caller,
}

impl fmt::Display for PlaintextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const WHICH_ID: &str = "A running cluster must keep its id, by default this one. Give a new cluster its own";
        let Caller { create_key, key, tls, plaintext, cluster_id, place, .. } = self.caller;

        match &self.off_loopback {
            Some((field, address)) => write!(f, "{field}: {address} is not on loopback, and ")?,
            None => f.write_str("even on loopback, ")?,
        }
        if self.allows_plaintext {
            let cluster_id = cluster_id.trim_start_matches([',', ' ']);
            return write!(
                f,
                "without a key or certificates, only the cluster_id keeps this cluster from merging with another. Set it. \
                 {WHICH_ID}:\n       {cluster_id}\n{place}"
            );
        }
        let who = if self.off_loopback.is_some() { "anybody who reaches this node" } else { "any user of this host" };
        writeln!(f, "without a key or certificates, {who} could join the cluster, read and write. Add one of these:")?;

        let lacking = |has: bool, feature| match has {
            true => String::new(),
            false => format!(" This build lacks the feature {feature}; turn it on first."),
        };
        writeln!(
            f,
            "1. A key. Create it once with `{create_key}`, and copy it to all nodes. A running cluster gets its first key \
             in three steps; see \"Operations\" in the manual.{}\n       {key}",
            lacking(cfg!(feature = "key"), "key")
        )?;
        writeln!(
            f,
            "2. Certificates, with a name that this node's certificate contains. Give each seed by the name in its \
             certificate.{}\n       {tls}",
            lacking(cfg!(feature = "tls-no-provider"), "tls")
        )?;
        f.write_str("3. No encryption, if only those whom you trust can reach the node.")?;
        if self.off_loopback.is_some() && !self.has_cluster_id {
            write!(f, " {WHICH_ID}.\n       {plaintext}{cluster_id}\n{place}")
        } else {
            write!(f, "\n       {plaintext}\n{place}")
        }
    }
}

/// The same as the message, because `unwrap` and a `main` that returns an error print this form.
impl fmt::Debug for PlaintextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{self}")
    }
}

impl Error for PlaintextError {}

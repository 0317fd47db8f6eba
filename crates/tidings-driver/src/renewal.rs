//! Keeps a running node's certificates current: reloads them, follows their files, and warns of their end.
//!
//! Protocol: `authorities`.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tidings_core::Node;
use tidings_core::internal::AUTHORITIES_KEY;
use tracing::{debug, info};

use crate::encryption::tls::trust::Trust;
use crate::encryption::tls::{EXPIRY, Endpoint, ReloadCause};
use crate::error::tls::TlsError;
use crate::node::Shared;
use crate::node::background::while_running;
use crate::notices::Topic;
use crate::runtime::Runtime;
use crate::runtime::blocking::blocking;

/// The files are polled, which also works through swapped links, and on file systems that report no changes.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long changed files must stay the same before they are loaded. Half a chain or bundle is still valid PEM.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// How often loading may fail without a warning, since a certificate and its key are seldom replaced at one instant.
const MAX_QUIET_FAILURES: u32 = 2;

const NOT_LOADED: Topic = Topic {
    code: "certificate-not-loaded",
    advice: "the node keeps its current certificates, and loads the files as soon as it can",
};

/// Publishes the CAs of a node with TLS files, and starts to poll the files.
pub(crate) fn start<R: Runtime>(shared: &Arc<Shared>) {
    let Some(tls) = shared.protection.tls().filter(|tls| tls.trust().is_some()) else { return };
    publish(shared, tls);
    while_running::<R>(shared, poll_files::<R>(Arc::clone(shared)));
}

/// Reads the files again, and returns the names of the live members that this cuts off.
pub(crate) fn reload(shared: &Shared, cause: ReloadCause) -> Result<Vec<String>, TlsError> {
    let tls = shared.protection.tls().ok_or(TlsError::NotConfigured)?;
    let _alone = tls.reloading.lock().unwrap_or_else(PoisonError::into_inner);
    let (cut_off, credentials) = tls.reload(cause, &shared.read(|node, _| authorities_of_peers(node)))?;
    shared.shorten_leases(credentials);
    publish(shared, tls);
    shared.notices.set(shared.clock.system_now(), NOT_LOADED, None);
    shared.notices.set(shared.clock.system_now(), EXPIRY, tls.expiry_warning());
    Ok(cut_off)
}

fn authorities_of_peers(node: &Node) -> Vec<(String, Trust)> {
    let peers = node.live_nodes().into_iter().filter(|id| id != node.id());
    peers
        .filter_map(|id| Some((id.name().to_owned(), Trust::parse(node.node_state(&id)?.get(AUTHORITIES_KEY)?))))
        .collect()
}

fn publish(shared: &Shared, tls: &Endpoint) {
    let Some(trust) = tls.trust() else { return };
    let text = trust.to_string();
    if let Err(error) = shared.with_node(|node, now| node.publish_authorities(now, &text)) {
        // Tight limits must not prevent a renewal. Without the key, peers only lack their check.
        debug!(error = %error, "the ids of the CAs are not published");
    }
}

async fn poll_files<R: Runtime>(shared: Arc<Shared>) {
    let Some(tls) = shared.protection.tls() else { return };
    let mut failures = 0;
    loop {
        R::sleep(POLL_INTERVAL).await;
        shared.notices.set(R::now(), EXPIRY, tls.expiry_warning());
        if !tls.is_watched() {
            continue;
        }

        match load_changes::<R>(&shared).await {
            Ok(()) => {
                failures = 0;
                shared.notices.set(R::now(), NOT_LOADED, None);
            }
            Err(_) if failures < MAX_QUIET_FAILURES => failures += 1,
            Err(error) => {
                let text = format!("the changed TLS files are not in use: {error}");
                shared.notices.set(R::now(), NOT_LOADED, Some(text));
            }
        }
    }
}

async fn load_changes<R: Runtime>(shared: &Arc<Shared>) -> Result<(), String> {
    let Some(stamp) = on_disk::<R, _>(shared, changed_stamp).await? else { return Ok(()) };
    R::sleep(SETTLE_TIME).await;
    if on_disk::<R, _>(shared, changed_stamp).await? != Some(stamp) {
        return Err("they keep changing".to_owned());
    }
    on_disk::<R, _>(shared, |shared| reload(shared, ReloadCause::Changed)).await?.map_err(|error| error.to_string())?;
    info!("the TLS files have changed; new connections use them");
    Ok(())
}

fn changed_stamp(shared: &Shared) -> Option<u64> {
    shared.protection.tls()?.changed_stamp()
}

/// Runs `work` on a thread that may block.
async fn on_disk<R: Runtime, T: Send + 'static>(shared: &Arc<Shared>, work: fn(&Shared) -> T) -> Result<T, String> {
    let shared = Arc::clone(shared);
    let done = blocking::<R, _>(move || Ok(shared.span.in_scope(|| work(&shared))));
    done.await.map_err(|error| format!("they cannot be read: {error}"))
}

//! Reads the TLS files or the key file again.

mod failures;
mod thread;

use tidings_tokio::Cluster;
use tracing::{error, info};

pub(super) use self::failures::ReloadFailures;
pub(super) use self::thread::ReloadThread;
use crate::words::{KEY_IDS, keys_in_use};

/// Reloads the key file or the TLS files and logs the outcome. On error, the node keeps its current credentials.
/// `is_forced` accepts new files even if they cut off live members. Returns `false` if the node has neither. Blocks.
pub(crate) fn credentials(cluster: &Cluster, is_forced: bool) -> Result<bool, String> {
    match read_again(cluster, is_forced) {
        Ok(true) => {
            info!("the key or certificate files were read again; new connections use them");
            if let Some(ids) = cluster.get(KEY_IDS) {
                info!("{}", keys_in_use(&ids));
            }
            Ok(true)
        }
        Ok(false) => Ok(false),
        Err(error) => {
            error!("{error}; the node keeps its current credentials");
            Err(format!("the node keeps its current credentials: {error}"))
        }
    }
}

/// Reloads the key file or the TLS files. Returns `false` if the node has neither.
fn read_again(cluster: &Cluster, is_forced: bool) -> Result<bool, String> {
    #[cfg(feature = "key")]
    match if is_forced { cluster.force_reload_key() } else { cluster.reload_key().map(|()| Vec::new()) } {
        Ok(cut_off) => {
            if !cut_off.is_empty() {
                tracing::warn!("the forced change of keys cuts this node off from {cut_off:?}");
            }
            return Ok(true);
        }
        Err(tidings_tokio::KeyError::NotConfigured) => {}
        Err(error @ tidings_tokio::KeyError::CutsOff { .. }) => {
            return Err(format!("{error} with 'tidings reload --force'"));
        }
        Err(error) => return Err(error.to_string()),
    }
    #[cfg(feature = "tls")]
    match if is_forced { cluster.force_reload_tls() } else { cluster.reload_tls().map(|()| Vec::new()) } {
        Ok(cut_off) => {
            if !cut_off.is_empty() {
                tracing::warn!("the forced change of certificates cuts this node off from {cut_off:?}");
            }
            return Ok(true);
        }
        Err(tidings_tokio::TlsError::NotConfigured) => {}
        Err(error @ tidings_tokio::TlsError::CutsOff { .. }) => {
            return Err(format!("{error} with 'tidings reload --force'"));
        }
        Err(error) => return Err(error.to_string()),
    }
    let _ = (cluster, is_forced);
    Ok(false)
}

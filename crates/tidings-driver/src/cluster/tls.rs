//! Changing certificates and CAs while the node runs.

use super::Cluster;
use crate::encryption::tls::ReloadCause;
use crate::error::tls::TlsError;
use crate::renewal::reload;

impl<R> Cluster<R> {
    /// Reads the TLS files again, to renew certificates or change CAs without a restart. New connections use
    /// the new files, and open ones end after their current exchange. The call blocks while it reads the files. With
    /// [`Tls::watch`](crate::Tls::watch), the node does this by itself.
    ///
    /// To replace a CA, first make every node trust both, then renew the certificates, then remove the old CA. When a
    /// CA is removed, the exchanges that are open are cut after `exchange_timeouts.total`, or after 20 s if that is
    /// sooner. A transfer resumes on a new connection.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is invalid, if the settings do not come from files, or if the new files would [cut
    /// this node off](TlsError::CutsOff) from a live member. The node then keeps its current certificates.
    pub fn reload_tls(&self) -> Result<(), TlsError> {
        reload(self.shared(), ReloadCause::Asked).map(drop)
    }

    /// Like [`reload_tls`](Cluster::reload_tls), but applies the files even if that cuts this node off from live
    /// members. Returns the names of those members.
    ///
    /// To evict a member, change the CA in the usual three steps on all other nodes, and force the last two.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is invalid, or if the settings do not come from files. The node then keeps its
    /// current certificates.
    pub fn force_reload_tls(&self) -> Result<Vec<String>, TlsError> {
        reload(self.shared(), ReloadCause::Forced)
    }
}

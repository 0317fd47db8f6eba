//! Decides whether a node may leave loopback, and refuses a start that would leave it unasked.

use tidings_core::internal::Reach;
use tidings_core::{Address, Config};

use super::Builder;
use crate::error::plaintext::{Caller, OnLoopback, PlaintextError};
use crate::error::start::StartError;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Sets whether the node runs unencrypted if it has no key or certificates. Anybody who reaches it can then join,
    /// read and write, so use this only on a network that protects it, such as a WireGuard tunnel. Default: `false`.
    ///
    /// By default, such a node uses **its user's key**, so that it admits only the programs of that user. The first node
    /// creates that key in `$XDG_STATE_HOME/tidings/user.key`, by default below `~/.local/state`. If the process cannot use
    /// that file, it admits only its own nodes. Without the feature `key`, the node does not start.
    ///
    /// Off loopback, an unencrypted node also needs an explicit [`cluster_id`](Builder::cluster_id), because nothing else keeps
    /// two clusters apart. A running cluster that has never set one keeps `default-cluster`.
    ///
    /// Otherwise a node without a key or certificates listens, advertises and dials only on loopback:
    ///
    /// - [`start`](Builder::start) fails with a [`PlaintextError`] if the listening or the advertised address is
    ///   elsewhere, or a seed's IP address. Private addresses are no exception.
    /// - Addresses that come later, from DNS, gossip, remembered members or a call, are not dialled. The call returns an
    ///   error, or the node logs a warning.
    ///
    /// Nodes on a [`MemoryNetwork`](crate::network::MemoryNetwork), in the simulator and on turmoil are exempt.
    pub fn allow_plaintext(mut self, is_allowed: bool) -> Self {
        self.options.allows_plaintext = is_allowed;
        self
    }

    /// Decides how far the node with this `config` may reach.
    pub(super) fn confinement(&self, config: &Config, has_tls: bool) -> Confinement {
        #[cfg(feature = "key")]
        let has_keys = self.keys.is_some();
        #[cfg(not(feature = "key"))]
        let has_keys = false;
        let is_protected = has_keys || has_tls || self.network.has_certificates() || self.network.is_simulated();
        let has_cluster_id =
            self.cluster_id.is_some() || config.cluster_id != Config::new(config.node_id.clone()).cluster_id;

        let is_free = is_protected || (self.options.allows_plaintext && has_cluster_id);
        // No other user can reach a simulation.
        let on_loopback = if R::IS_SIMULATED { OnLoopback::Open } else { self.caller.on_loopback };
        Confinement {
            on_loopback: (!is_protected && !self.options.allows_plaintext).then_some(on_loopback),
            reach: if is_free { Reach::Anywhere } else { Reach::Loopback },
            refusal: PlaintextError {
                off_loopback: None,
                allows_plaintext: self.options.allows_plaintext,
                has_cluster_id,
                caller: self.caller,
            },
        }
    }
}

/// Makes the builder's refusals speak to `caller`, and follow its rule for loopback.
pub fn called_by<R>(builder: Builder<R>, caller: &'static Caller) -> Builder<R> {
    Builder { caller, ..builder }
}

/// Checks the addresses of a node that is about to start.
pub(super) struct Confinement {
    pub(super) reach: Reach,
    /// `None` if the settings say who may join.
    pub(super) on_loopback: Option<OnLoopback>,
    refusal: PlaintextError,
}

impl Confinement {
    /// Checks the IP addresses among the settings, each given with its name.
    pub(super) fn check_settings<'a>(
        &self,
        addresses: impl IntoIterator<Item = (&'static str, &'a Address)>,
    ) -> Result<(), StartError> {
        addresses.into_iter().try_for_each(|(field, address)| self.check(field, address))?;

        if self.on_loopback == Some(OnLoopback::Refused) {
            return Err(StartError::Plaintext(self.refusal.clone()));
        }
        Ok(())
    }

    /// Checks an IP address. A host name passes.
    pub(super) fn check(&self, field: &'static str, address: &Address) -> Result<(), StartError> {
        if self.reach.may_include(address) { Ok(()) } else { Err(self.refuse(field, address)) }
    }

    /// Checks what the host names in `listen` and `advertise` resolve to.
    pub(super) async fn check_names<R: Runtime>(
        &self,
        listen: &Address,
        advertised: Option<&Address>,
    ) -> Result<(), StartError> {
        // Binding reports a listening address that does not resolve.
        if self.is_within_reach::<R>(listen).await == Some(false) {
            return Err(self.refuse("listen", listen));
        }
        // An advertised name that does not resolve here may do so for peers.
        if let Some(address) = advertised
            && !self.is_within_reach::<R>(address).await.unwrap_or_else(|| self.reach.surely_includes(address))
        {
            return Err(self.refuse("advertise", address));
        }
        Ok(())
    }

    /// Returns whether all addresses of the host are within reach, or `None` if it has none.
    async fn is_within_reach<R: Runtime>(&self, address: &Address) -> Option<bool> {
        if self.reach == Reach::Anywhere || address.to_socket_addr().is_some() {
            return Some(self.reach.surely_includes(address));
        }
        let found = R::resolve(address.host(), address.port()).await.ok().filter(|found| !found.is_empty())?;
        Some(found.iter().all(|address| self.reach.includes(address.ip())))
    }

    fn refuse(&self, field: &'static str, address: &Address) -> StartError {
        StartError::Plaintext(PlaintextError { off_loopback: Some((field, address.clone())), ..self.refusal.clone() })
    }
}

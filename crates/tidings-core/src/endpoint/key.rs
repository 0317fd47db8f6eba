//! An endpoint's cluster keys, and their rotation.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use rand_core::CryptoRng;

use super::Endpoint;
use crate::basics::error::ConfigError;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::config::reach::Reach;
use crate::node::{Node, NodeIo};
use crate::pacer::Handshake;
use crate::state::Lifetime;
use crate::transport::keys::{Keys, RotationError};
use crate::transport::lease::Credentials;
use crate::transport::link::Link;

impl Endpoint {
    /// Switches to `keys`, and publishes their ids. [`Keys`] describes the steps of a rotation.
    ///
    /// Kept connections are replaced, and open exchanges go on with the old keys. If a key or `plaintext` is removed, they
    /// are cut after `exchange_timeouts.total`, or after 20 s if that is sooner. A transfer resumes on a new connection.
    ///
    /// # Errors
    /// Returns an error if a live member and this node could not reach each other with the new keys; try again when that
    /// member has taken the previous step. The current keys stay in use.
    pub fn set_keys(&mut self, now: Instant, keys: Keys) -> Result<(), RotationError> {
        let members = self.node.members_cut_off_by(&keys);
        if !members.is_empty() {
            return Err(RotationError::CutsOff { members });
        }
        self.force_set_keys(now, keys)
    }

    /// Like [`Endpoint::set_keys`], even if that evicts the members that [`Node::members_cut_off_by`] names.
    ///
    /// # Errors
    /// Returns an error if the ids cannot be published. The current keys stay in use.
    pub fn force_set_keys(&mut self, now: Instant, keys: Keys) -> Result<(), RotationError> {
        // Peers rely on the ids, so no other write may change them.
        let pinned = self.node.own_mut().pinned.take();
        let published = self.node.set(now, Keys::PUBLISHED_AS, &keys.ids(), Lifetime::Forever);
        self.node.own_mut().pinned = if published.is_ok() { Some(Keys::PUBLISHED_AS.into()) } else { pinned };
        published.map_err(RotationError::Publish)?;

        let credentials = Credentials::of_keys(self.encryption.keys.as_ref(), &keys);
        self.encryption.keys = Some(keys);
        self.node.set_reach(Reach::Anywhere);
        let carriers = self.carriers();
        self.node.set_handshake(now, carriers.handshake);
        self.node.set_max_datagram_bytes(now, carriers.max_datagram_bytes);
        for (id, connection) in &mut self.connections {
            connection.lease.shorten(self.node.last_input(), credentials, self.node.config());
            self.ready.insert(*id);
        }
        self.settle(now);
        Ok(())
    }

    /// The keys in use.
    #[must_use]
    pub fn keys(&self) -> Option<&Keys> {
        self.encryption.keys.as_ref()
    }

    pub(super) fn with_first_keys(mut self, now: Instant, keys: Keys) -> Result<Endpoint, ConfigError> {
        let ids = keys.ids();
        self.force_set_keys(now, keys)
            .map_err(|error| ConfigError::new("keys", ids, format!("keys whose ids fit the limits; {error}")))?;
        Ok(self)
    }
}

impl Node {
    /// Returns the names of the live members that this node could not dial, or that could not dial it, if it had `keys`.
    /// It judges by the ids that they publish.
    #[must_use]
    pub fn members_cut_off_by(&self, keys: &Keys) -> Vec<String> {
        let mut names = Vec::new();
        for id in self.live_nodes() {
            let published = self.node_state(&id).and_then(|state| state.get(Keys::PUBLISHED_AS));
            if id != *self.id() && !keys.reaches(published) {
                names.push(id.name().into());
            }
        }
        names
    }
}

pub(super) struct Encryption {
    keys: Option<Keys>,
    /// Never the node's generator, whose state a checkpoint contains.
    random: Box<dyn CryptoRng + Send>,
}

impl Encryption {
    pub(super) fn new(random: Box<dyn CryptoRng + Send>) -> Encryption {
        Encryption { keys: None, random }
    }

    pub(super) fn handshake(&self) -> Handshake {
        if self.keys.as_ref().is_some_and(Keys::encrypts) { Handshake::Key } else { Handshake::None }
    }

    pub(super) fn datagram_overhead(&self) -> usize {
        if self.keys.is_some() { Keys::DATAGRAM_OVERHEAD } else { 0 }
    }

    pub(super) fn protect(&mut self, config: &Config, link: &mut Link) {
        if let Some(keys) = &self.keys {
            let Ok(()) = link.use_keys(keys, &config.cluster_id, &mut *self.random);
        }
    }

    pub(super) fn seal(&mut self, config: &Config, payload: Bytes) -> Bytes {
        let Some(keys) = &self.keys else { return payload };
        let mut datagram = Vec::new();
        let Ok(()) = keys.seal(&config.cluster_id, &payload, &mut *self.random, &mut datagram);
        datagram.into()
    }

    pub(super) fn open<'a>(&self, config: &Config, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        match &self.keys {
            Some(keys) => keys.open(&config.cluster_id, datagram),
            None => Some(datagram),
        }
    }
}

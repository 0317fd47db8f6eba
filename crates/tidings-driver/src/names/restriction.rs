//! Leaves out the addresses of a host name that the node may not dial.

use std::net::SocketAddr;
use std::sync::Once;

use tidings_core::internal::Reach;
use tidings_core::{Address, Config, DialError};
use tracing::warn;

use crate::error::failure::Failure;

pub(super) struct Restriction {
    /// `None` allows all addresses.
    config: Option<Config>,
    warning: Once,
}

impl Restriction {
    pub(super) fn new(config: Option<Config>) -> Restriction {
        Restriction { config, warning: Once::new() }
    }

    /// Keeps the allowed ones among the `addresses` of `name`. Fails if there is none.
    pub(super) fn retain(&self, name: &Address, addresses: &mut Vec<SocketAddr>) -> Result<(), Failure> {
        let Some(config) = &self.config else { return Ok(()) };

        let off_loopback = addresses.extract_if(.., |address| !Reach::of(config).includes(address.ip())).last();
        if let Some(address) = off_loopback {
            self.warning.call_once(|| warn!("{name} is not dialled at {address}: {}", DialError::OffLoopback));
            if addresses.is_empty() {
                return Err(Failure::OffLoopback);
            }
        }

        addresses.retain(|address| config.allows_dial_to(*address));
        if addresses.is_empty() { Err(Failure::NotAllowed) } else { Ok(()) }
    }
}

//! Keeps an endpoint on loopback, unless it has keys or secured streams, or may do without them.

use alloc::format;
use alloc::string::ToString;
use core::iter;

use super::{Channels, EndpointConfig};
use crate::basics::error::ConfigError;
use crate::config::Config;
use crate::config::reach::Reach;

impl EndpointConfig {
    pub(super) fn reach(&self) -> Reach {
        #[cfg(feature = "key")]
        if self.keys.is_some() {
            return Reach::Anywhere;
        }
        if self.allow_plaintext || self.channels == Channels::SecuredStreams {
            Reach::Anywhere
        } else {
            Reach::LiteralLoopback
        }
    }
}

/// Fails if the node's own address or one of its seeds is out of its reach.
pub(super) fn check_addresses(config: &Config) -> Result<(), ConfigError> {
    let own = iter::once(("node_id.gossip_advertise_addr", config.node_id.gossip_advertise_addr()));
    let mut addresses = own.chain(config.seeds.iter().map(|seed| ("seeds", seed)));
    let Some((field, address)) = addresses.find(|(_, address)| !config.reach.may_include(address)) else {
        return Ok(());
    };

    let feature = if cfg!(feature = "key") { "" } else { " (needs the feature key, which this build lacks)" };
    let allowed = format!(
        "a loopback address, because without a key or certificates anybody who reaches this node could join its cluster. \
         For other addresses, set one of these: the text of a key file that all nodes share{feature}, `config.keys = \
         Some(key_text.parse()?);`; streams that you secure with certificates, `config.channels = \
         Channels::SecuredStreams;`; or no encryption, if only members can reach the network, `config.allow_plaintext = \
         true;`"
    );
    Err(ConfigError::new(field, address.to_string(), allowed))
}

//! Dials an address at the user's request.

use core::fmt;

use crate::basics::id::Address;
use crate::basics::time::Instant;
use crate::config::reach::STAYS_ON_LOOPBACK;
use crate::exchange::{ExchangeId, Purpose};
use crate::node::Node;

/// Why an address was not dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DialError {
    /// `dial_allowed` excludes the address.
    NotAllowed,
    /// The limit on open exchanges is reached.
    Busy,
    /// The address is not on loopback, where the node [has to stay](crate::EndpointConfig::allow_plaintext).
    OffLoopback,
}

impl fmt::Display for DialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DialError::NotAllowed => "dial_allowed excludes this address; add its network there",
            DialError::Busy => "max_concurrent_gossip exchanges are already open; retry later, or raise the limit",
            DialError::OffLoopback => STAYS_ON_LOOPBACK,
        })
    }
}

impl core::error::Error for DialError {}

impl Node {
    /// Opens an exchange with `address` at once, independently of the gossip rounds, and returns its id. The exchange
    /// has a connection of its own, and ends with it. If such an exchange already waits for an answer from this address,
    /// returns that one.
    ///
    /// The address is not trusted more than one known by second-hand reports. The node that answers becomes a member
    /// like any other.
    ///
    /// # Errors
    /// Returns an error if no exchange was opened.
    pub fn dial(&mut self, now: Instant, address: &Address) -> Result<ExchangeId, DialError> {
        self.input(now, |node, at| {
            node.verdicts.dials_beyond_seeds |= !node.seeds.contains(address);

            // Other exchanges may run in datagrams, move to another connection, or leave theirs open.
            if let Some((exchange, _)) = node.exchanges.dialling(address).find(|(_, it)| *it == Purpose::Try) {
                return Ok(exchange);
            }
            let error = node.exclusion_of(address).unwrap_or(DialError::Busy);
            node.dial_at_once(at, address.clone()).ok_or(error)
        })
    }

    /// Returns why the settings forbid dialling `address`, if they do.
    pub(in crate::node) fn exclusion_of(&self, address: &Address) -> Option<DialError> {
        let config = &self.knowledge.config;
        if !config.reach.may_include(address) {
            return Some(DialError::OffLoopback);
        }
        (!config.allows_dial(address)).then_some(DialError::NotAllowed)
    }
}

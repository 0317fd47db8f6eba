//! Replies that take several datagrams. Each further datagram, a *part*, is complete in itself, so it may arrive before
//! or after the reply, or not at all.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::{Datagram, Datagrams, Open, Recipient, Side};
use crate::basics::time::Instant;
use crate::exchange::ExchangeId;
use crate::wire::datagram::{Body, HEADER, TOKEN, encode};
use crate::wire::tidings::NodeHash;

/// How long parts are accepted after this node has asked for key-values.
const PART_TIMEOUT: Duration = Duration::from_secs(2);

/// The most exchanges whose parts are awaited. Beyond it, the oldest are dropped.
const MAX_AWAITED: usize = 256;

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Awaited {
    number: u32,
    from: NodeHash,
    until: Instant,
    left: usize,
}

/// The exchanges whose parts this node accepts, oldest first.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Parts(VecDeque<Awaited>);

impl Parts {
    /// Counts a part with this exchange number, and returns its sender if the part is awaited.
    pub(crate) fn take(&mut self, now: Instant, number: u32) -> Option<NodeHash> {
        let awaited = self.0.iter_mut().rfind(|awaited| awaited.number == number && now < awaited.until)?;
        awaited.left = awaited.left.checked_sub(1)?;
        Some(awaited.from)
    }
}

impl Datagrams {
    /// Returns the most bytes of a packet in an exchange, or `None` if a connection carries it.
    pub(crate) fn room(&self, exchange: ExchangeId) -> Option<usize> {
        if self.carry(exchange) { Some(self.max_bytes.saturating_sub(HEADER + TOKEN)) } else { None }
    }

    /// Accepts up to `max_count` parts from the peer of an exchange, if datagrams carry it.
    pub(crate) fn await_parts(&mut self, now: Instant, exchange: ExchangeId, from: NodeHash, max_count: usize) {
        let Some(open) = self.open.get(&exchange) else { return };
        let awaited = &mut self.parts.0;
        while awaited.len() >= MAX_AWAITED || awaited.front().is_some_and(|oldest| oldest.until <= now) {
            awaited.pop_front();
        }
        awaited.push_back(Awaited { number: open.number, from, until: now + PART_TIMEOUT, left: max_count });
    }

    /// Sends a part to the peer of an exchange. That peer has answered this node's question or returned its token, so
    /// nobody can direct parts at another address.
    pub(crate) fn send_part(&mut self, exchange: ExchangeId, body: &[u8]) {
        let Some(Open { number, sent, side, .. }) = self.open.get_mut(&exchange) else { return };
        let to = match side {
            Side::Dialled { transmit, .. } => Recipient::Node(transmit.to.clone()),
            Side::Accepted { from, .. } => Recipient::Source(*from),
        };
        let payload = encode(*number, &Body::Part(body));
        *sent = sent.saturating_add(payload.len() as u64);
        self.waiting.push_back(Datagram { to, payload });
    }
}

//! The sender of a message.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, LastSeen};
use crate::exchange::{ExchangeId, Source};
use crate::members::Provenance;
use crate::wire::tidings::{Extras, NodeHash, Versions};

use super::table::Scope;

/// The sender of a message, and when it wrote the message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) hash: NodeHash,
    /// The host that the message came from.
    pub(crate) source: Source,
    /// The proof of the sender's identity.
    pub(crate) proof: Proof,
    /// The sender was alive at `lived - slack` or later.
    pub(crate) lived: Instant,
    pub(crate) slack: Duration,
    /// How long before `lived` the message may have been written. It is added to every age in the message.
    pub(crate) transit: Duration,
    pub(crate) extras: Extras<'a>,
    pub(crate) versions: &'a Versions,
    pub(crate) exchange: ExchangeId,
    /// Whether the sender has opened the exchange.
    pub(crate) is_dialler: bool,
    /// The most bytes of a reply in one datagram. `None` on a connection.
    pub(crate) datagram_room: Option<usize>,
}

impl Sender<'_> {
    /// Returns whether the sender has proved its identity.
    pub(in super::super) fn is_proved(&self) -> bool {
        Provenance::Own(self.proof).is_proved()
    }

    /// Returns whether the sender is synced. It is, unless its packet says otherwise.
    pub(in super::super) fn is_synced(&self) -> bool {
        self.extras.unsynced.is_none()
    }

    /// Returns what the exchange compares. Its dialler has chosen that.
    pub(in super::super) fn scope(&self) -> Scope {
        if self.versions.members.is_some() { Scope::Members } else { Scope::All }
    }

    /// Returns the latest instant at which the sender was surely alive.
    pub(in super::super) fn seen(&self) -> LastSeen {
        LastSeen::reported(self.lived, self.slack)
    }

    /// Converts an age in the message to a local instant. The result is never later than the true instant.
    ///
    /// Protocol: `ages`.
    pub(in super::super) fn instant(&self, age_ms: u64) -> LastSeen {
        let age = Duration::from_millis(age_ms).saturating_add(self.transit);
        LastSeen::reported(self.lived, age)
    }
}

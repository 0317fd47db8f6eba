//! Sends an entry to the keepers until enough of them have merged it.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use super::Replica;
use super::entry::SharedEntry;
use super::wire::{Kind, Message};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// How many participants are asked beyond the number of copies, so that a silent one causes no delay.
const SPARES: usize = 2;

/// How long participants have to answer before the next in order are asked too.
const WIDEN_AFTER: Duration = Duration::from_secs(1);

/// How long until a silent participant is asked again.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// One wait for copies.
#[derive(Debug)]
pub(super) struct Confirmation {
    ticket: u64,
    entry: SharedEntry,
    count: usize,
    /// Those who have merged the entry, one for each name.
    holders: Vec<NodeId>,
    asked: Vec<(NodeId, Instant)>,
}

impl Confirmation {
    fn is_held_by(&self, peer: &NodeId) -> bool {
        self.holders.iter().any(|holder| holder.name() == peer.name())
    }
}

impl Replica {
    /// Begins to collect `count` copies of a valid entry. Returns the ticket for [`copies`](Replica::copies).
    pub fn confirm(&mut self, now: Instant, entry: SharedEntry, count: usize) -> u64 {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        self.confirmations.push(Confirmation { ticket, entry, count, holders: Vec::new(), asked: Vec::new() });
        self.ask_for_copies(now, self.confirmations.len() - 1);
        ticket
    }

    /// Returns how many participants have merged the ticket's entry.
    #[must_use]
    pub fn copies(&self, ticket: u64) -> usize {
        self.confirmation(ticket).map_or(0, |position| self.confirmations[position].holders.len())
    }

    /// Stops collecting copies.
    pub fn end_confirmation(&mut self, ticket: u64) {
        if let Some(position) = self.confirmation(ticket) {
            self.confirmations.remove(position);
        }
    }

    pub(super) fn hear_stored(&mut self, peer: &NodeId, ticket: u64) {
        let Some(position) = self.confirmation(ticket) else { return };
        let confirmation = &mut self.confirmations[position];
        if confirmation.holders.len() < confirmation.count && !confirmation.is_held_by(peer) {
            confirmation.holders.push(peer.clone());
            if confirmation.holders.len() == confirmation.count {
                self.outputs.push(super::Output::Confirmed { ticket });
            }
        }
    }

    pub(super) fn ask_for_copies(&mut self, now: Instant, position: usize) {
        if self.keeps_back(&self.confirmations[position].entry) {
            return;
        }
        let confirmation = &mut self.confirmations[position];
        let missing = confirmation.count - confirmation.holders.len();
        if missing == 0 || confirmation.asked.last().is_some_and(|(_, at)| now < *at + WIDEN_AFTER) {
            return;
        }

        confirmation.asked.retain(|(_, at)| now < *at + ASK_AGAIN_AFTER);
        let mut peers = Vec::new();
        for participant in self.participants.open() {
            let peer = &participant.id;
            if peers.len() == missing + SPARES {
                break;
            }
            if !confirmation.is_held_by(peer) && confirmation.asked.iter().all(|(asked, _)| asked != peer) {
                confirmation.asked.push((peer.clone(), now));
                peers.push(peer.clone());
            }
        }

        let entries = vec![confirmation.entry.clone()];
        let store = Message { entries, ticket: confirmation.ticket, ..Message::new(Kind::Store) };
        peers.iter().for_each(|peer| self.send(peer, store.clone()));
    }

    fn confirmation(&self, ticket: u64) -> Option<usize> {
        self.confirmations.binary_search_by(|confirmation| confirmation.ticket.cmp(&ticket)).ok()
    }
}

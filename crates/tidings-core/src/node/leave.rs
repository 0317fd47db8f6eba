//! `Node::leave` and its exchanges: dials the members that [`state`] chooses, and emits `LeaveFinished`.

pub(super) mod state;

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Moment};
use crate::exchange::{ExchangeId, Outcome, Purpose};
use crate::knowledge::Knowledge;
use crate::node::leave::state::Leaving;
use crate::pacer::{Carrier, Dial};
use crate::status::event::EventKind;

impl Node {
    /// Starts to leave gracefully, so that peers report this node as left, not dead. The node notifies several live
    /// nodes itself and then emits [`EventKind::LeaveFinished`]: at once if it knows no other node and awaits no seed's
    /// answer, and at the latest after four rounds or 4 s, whichever is longer. Among more than five nodes that speak
    /// [`Dialect::Tidings`](crate::Dialect), that includes up to 1 s in which the farewell spreads. Keep driving the node
    /// until then, and stop it afterwards. Further calls have no effect.
    ///
    /// With the [shared map](crate::Endpoint::enable_shared_map), the node first waits until a participant that stays has
    /// its entries: for up to 4 s, or about a second if nobody answers. [`handover`](crate::MapParticipant::handover) has
    /// the result.
    pub fn leave(&mut self, now: Instant) {
        // Only an endpoint reserves these keys. Its map then notices the wish, and says the farewell.
        if self.knowledge.own.reserves_map_keys {
            self.knowledge.own.awaits_handover = true;
        } else {
            self.say_farewell(now);
        }
    }

    /// Returns whether [`Node::leave`] was called.
    pub(crate) fn is_leaving(&self) -> bool {
        self.knowledge.own.awaits_handover || self.knowledge.own.has_left()
    }

    pub(crate) fn say_farewell(&mut self, now: Instant) {
        self.input(now, |node, at| {
            if node.knowledge.own.has_left() {
                return;
            }
            let version = node.knowledge.own.mark_left(at.now);
            let watcher = node.tidings.as_ref().and_then(|tidings| tidings.view().watcher(&node.knowledge));
            node.leaving = Some(Leaving::new(at.now, version, &node.knowledge.config, watcher));
            node.follow_and_dial();
            node.dial_for_farewell(at);
            node.finish_farewell_if_over();
        });
    }

    /// Returns whether the node has emitted [`EventKind::LeaveFinished`].
    pub(crate) fn has_finished_leaving(&self) -> bool {
        self.knowledge.own.has_left() && self.leaving.is_none()
    }

    /// Returns after how long without an answer a leaving node stops counting on a dial.
    fn farewell_patience(&self) -> Duration {
        let shortest = self.config().detection.probe_timeout;
        if self.tidings.is_none() {
            return shortest;
        }
        // Connections are rare, so their timeout may still reflect packet loss that ended long ago.
        self.knowledge.policy(self.now).timeout(Carrier::Connection).min(shortest.saturating_mul(2))
    }

    /// Returns when the next dial of a leaving node counts as hanging, if that is after `last_input`.
    pub(super) fn next_hanging_at(&self, last_input: Instant) -> Option<Instant> {
        if !self.knowledge.own.has_left() {
            return None;
        }
        let patience = self.farewell_patience();
        self.exchanges.silent().map(|(_, _, sent)| sent + patience).filter(|at| *at > last_input).min()
    }

    /// While this node leaves, turns to other members in place of those that hang. After the farewell, cuts the dials
    /// that hang instead: the caller would wait for them before it stops.
    ///
    /// Protocol: `farewell-timeout`.
    pub(super) fn pass_over_hanging(&mut self, at: Moment) {
        if !self.knowledge.own.has_left() {
            return;
        }
        if self.leaving.is_some() {
            return self.dial_for_farewell(at);
        }
        let patience = self.farewell_patience();
        let hanging = self.exchanges.silent().filter(|(_, _, sent)| *sent + patience <= at.now);
        let hanging: Vec<ExchangeId> = hanging.map(|(exchange, ..)| exchange).collect();
        for exchange in hanging {
            self.give_up_connection(exchange);
            self.close(exchange, Outcome::Cancelled);
        }
    }

    /// While this node leaves, dials as many members as still have to be notified. A farewell that hangs stays open,
    /// but no longer counts as under way.
    pub(super) fn dial_for_farewell(&mut self, at: Moment) {
        let patience = self.farewell_patience();
        // A lost datagram would cost a whole round, so only a cluster that is healthy enough for the tree saves the connections.
        let connects_at_once = self.tidings.as_ref().is_none_or(|it| !it.tree_carries_farewell(&self.knowledge));
        let Knowledge { members, config, random, .. } = &mut self.knowledge;
        let Some(leaving) = &mut self.leaving else { return };
        let purpose = Purpose::Farewell { version: leaving.version() };
        let open = self.exchanges.under_way(purpose, at.now, patience);
        let hanging = self.exchanges.silent().filter(|(_, _, sent)| *sent + patience <= at.now);
        let hanging: Vec<&Address> = hanging.map(|(_, to, _)| to).collect();
        for target in leaving.targets(members, config, open, &hanging, random) {
            self.want(Dial { connects_at_once, ..Dial::new(target, purpose) });
        }
        // The next call counts the farewells that are open.
        self.release_dials(at);
    }

    /// Continues a leave, if there is one, after any exchange has ended. `acknowledged`: the peer, and the version up
    /// to which it holds this node's key-values.
    pub(super) fn go_on_with_farewell(&mut self, acknowledged: Option<(NodeId, u64)>) {
        let at = self.last_moment();
        if let Some(leaving) = &mut self.leaving {
            leaving.exchange_over(acknowledged);
            self.dial_for_farewell(at);
            self.finish_farewell_if_over();
        }
    }

    /// Returns whether a dial from before the leave may still be answered. A seed lists this node as soon as it has
    /// read the question, so it has to be notified too.
    fn awaits_earlier_answer(&self) -> bool {
        let Some(leaving) = self.leaving.as_ref().filter(|leaving| self.now < leaving.deadline()) else { return false };
        let patience = self.farewell_patience();
        self.exchanges.silent().any(|(_, _, sent)| sent <= leaving.began() && self.now < sent + patience)
    }

    pub(super) fn finish_farewell_if_over(&mut self) {
        if self.knowledge.members.live_len() == 0 && self.awaits_earlier_answer() {
            return;
        }
        let Knowledge { members, config, messages, .. } = &self.knowledge;
        let Some(leaving) = self.leaving.as_mut().filter(|leaving| leaving.is_over(self.now, members, config)) else {
            return;
        };

        let notified = leaving.notified(members, config);
        // In aiocluster's dialect, news takes whole rounds.
        let is_spreading = self
            .tidings
            .as_ref()
            .is_some_and(|it| leaving.await_spreading(self.now, members, config, it.has_parcels_due()));
        let holds_broadcasts = !messages.broadcasts.are_handed_over(self.now);
        if notified > 0 && ((holds_broadcasts && leaving.await_handover(self.now)) || is_spreading) {
            return;
        }

        let missing = leaving.missing_live(members, config);
        self.leaving = None;
        self.knowledge.emit(EventKind::LeaveFinished { notified, missing });
    }
}

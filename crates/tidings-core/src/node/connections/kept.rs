//! Opens, accepts and ends the connections that are kept open.

use crate::basics::id::NodeId;
use crate::basics::time::Moment;
use crate::exchange::{Purpose, Via};
use crate::node::Node;
use crate::pacer::Dial;
use crate::transport::pool::LIFETIME;
use crate::wire::tidings::Message;

impl Node {
    /// Closes kept connections that are obsolete or expired, and dials the watched member if that is due. Called once
    /// per round.
    pub(in crate::node) fn renew_watch_connection(&mut self, at: Moment) {
        let watched = self.tidings.as_ref().and_then(|tidings| tidings.membership.watched(&self.knowledge));
        let is_settled = self.tidings.as_ref().is_some_and(|tidings| tidings.membership.is_settled(&self.knowledge));

        let pool = &mut self.knowledge.pool;
        let is_calling = watched.as_ref().is_some_and(|(_, id)| pool.newest_from(id).is_some());
        if let Some(former) = pool.watch.set_member(watched.as_ref().map(|(hash, _)| *hash), is_calling) {
            self.exchanges.abort_idle(former, LIFETIME);
        }
        while let Some(expired) = pool.watch.next_expired(at.now) {
            self.exchanges.abort_idle(expired, LIFETIME);
        }

        if let Some((hash, id)) = watched
            && is_settled
            && !is_calling
            && pool.watch.schedule_dial(at.now, self.knowledge.config.gossip_interval)
        {
            self.want(Dial::to(&id, Purpose::Keep(hash)));
        }
    }

    /// Keeps the connection open if `message` requests that or agrees to it, and returns whether it is kept. `answered`
    /// is the exchange's purpose if `message` is its first answer.
    ///
    /// Protocol: `watch-connection`.
    pub(in crate::node) fn keep(
        &mut self,
        via: Via,
        sender: &NodeId,
        message: &Message,
        answered: Option<Purpose>,
    ) -> bool {
        if !(self.knowledge.config.detect_refusals && self.knowledge.members.is_live(sender)) {
            return false;
        }

        let replaced = match via {
            Via::Accepted(exchange) if message.asks_to_watch() && !self.datagrams.carry(exchange) => {
                self.knowledge.pool.watch.keep_accepted(self.now, exchange, sender.clone())
            }
            Via::Dialled(exchange)
                if message.more
                    && answered == Some(Purpose::Keep(message.sender))
                    && self.knowledge.pool.watch.watches(message.sender) =>
            {
                self.knowledge.pool.watch.keep_dialled(self.now, exchange, sender.clone())
            }
            _ => return false,
        };

        if let Some(exchange) = replaced {
            self.exchanges.abort_idle(exchange, LIFETIME);
        }
        true
    }
}

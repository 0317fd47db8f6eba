//! Leaves the cluster gracefully.

use super::Node;
use crate::event::EventKind;
use crate::exchange::Purpose;
use crate::farewell::Farewell;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::time::{Instant, Moment};

impl Node {
    /// Starts to leave gracefully, so that peers report this node as left, not dead. The node notifies several live
    /// nodes itself and then emits [`EventKind::LeaveFinished`]: at once if it knows no other node, and at the latest
    /// after four rounds or 4 s, whichever is longer. Keep driving the node until then, and stop it afterwards. Further
    /// calls have no effect.
    pub fn leave(&mut self, now: Instant) {
        let at = self.moment(now);
        if core::mem::replace(&mut self.has_left, true) {
            return;
        }
        let version = self.knowledge.own.mark_left(at.now);
        let watcher = self.tidings.as_ref().and_then(|tidings| tidings.watcher(&self.knowledge));
        self.farewell = Some(Farewell::new(at.now, version, &self.knowledge.config).first_to(watcher));
        self.follow_and_dial();
        self.dial_for_farewell(at);
        self.finish_farewell();
    }

    pub(super) fn dial_for_farewell(&mut self, at: Moment) {
        let Knowledge { members, random, .. } = &mut self.knowledge;
        let Some(farewell) = &mut self.farewell else { return };
        let targets = farewell.targets(members, random);
        let version = farewell.version();
        for target in targets {
            let purpose = Purpose::Farewell { version };
            let is_dialled = self.open_exchange(at, target, purpose);
            if !is_dialled && let Some(farewell) = &mut self.farewell {
                farewell.exchange_over(None, true);
            }
        }
    }

    pub(super) fn go_on_with_farewell(&mut self, acknowledged: Option<(NodeId, u64)>, tells_farewell: bool) {
        let at = self.last_moment();
        if let Some(farewell) = &mut self.farewell {
            farewell.exchange_over(acknowledged, tells_farewell);
            self.dial_for_farewell(at);
            self.finish_farewell();
        }
    }

    pub(super) fn finish_farewell(&mut self) {
        let members = &self.knowledge.members;
        if let Some(farewell) = self.farewell.take_if(|farewell| farewell.is_over(self.now, members)) {
            let (notified, missing) = (farewell.notified(members), farewell.missing_live(members));
            self.knowledge.emit(EventKind::LeaveFinished { notified, missing });
        }
    }
}

//! `Node::leave` and its exchanges: dials the members that `leaving.rs` chooses, and emits `LeaveFinished`.

use super::Node;
use crate::basics::id::NodeId;
use crate::basics::time::{Instant, Moment};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::node::leaving::Leaving;
use crate::pacer::Dial;
use crate::status::event::EventKind;

impl Node {
    /// Starts to leave gracefully, so that peers report this node as left, not dead. The node notifies several live
    /// nodes itself and then emits [`EventKind::LeaveFinished`]: at once if it knows no other node, and at the latest
    /// after four rounds or 4 s, whichever is longer. Keep driving the node until then, and stop it afterwards. Further
    /// calls have no effect.
    pub fn leave(&mut self, now: Instant) {
        self.input(now, |node, at| {
            if node.knowledge.own.has_left() {
                return;
            }
            let version = node.knowledge.own.mark_left(at.now);
            let watcher = node.tidings.as_ref().and_then(|tidings| tidings.view().watcher(&node.knowledge));
            node.leaving = Some(Leaving::new(at.now, version, &node.knowledge.config, watcher));
            node.follow_and_dial();
            node.dial_for_farewell(at);
            node.finish_farewell();
        });
    }

    pub(super) fn dial_for_farewell(&mut self, at: Moment) {
        let Knowledge { members, config, random, .. } = &mut self.knowledge;
        let Some(leaving) = &mut self.leaving else { return };
        let purpose = Purpose::Farewell { version: leaving.version() };
        for target in leaving.targets(members, config, self.exchanges.opened_for(purpose), random) {
            self.want(Dial::new(target, purpose));
        }
        // The next call counts the farewells that are open.
        self.release_dials(at);
    }

    pub(super) fn go_on_with_farewell(&mut self, acknowledged: Option<(NodeId, u64)>) {
        let at = self.last_moment();
        if let Some(leaving) = &mut self.leaving {
            leaving.exchange_over(acknowledged);
            self.dial_for_farewell(at);
            self.finish_farewell();
        }
    }

    pub(super) fn finish_farewell(&mut self) {
        let Knowledge { members, config, .. } = &self.knowledge;
        if let Some(leaving) = self.leaving.take_if(|leaving| leaving.is_over(self.now, members, config)) {
            let (notified, missing) = (leaving.notified(members, config), leaving.missing_live(members, config));
            self.knowledge.emit(EventKind::LeaveFinished { notified, missing });
        }
    }
}

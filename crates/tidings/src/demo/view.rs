//! The cluster at one moment, as the demo's first node sees it.

use std::time::Duration;

/// A snapshot of the cluster for display.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct View {
    /// Time since the demo started.
    pub(crate) elapsed: Duration,
    /// The demo's own nodes in order, then those that joined from outside.
    pub(crate) rows: Vec<Row>,
    /// How many nodes run in this process right now.
    pub(crate) running: usize,
}

/// One member's row in the table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) name: String,
    /// The member's state as node 0 sees it.
    pub(crate) state: State,
    pub(crate) phi: Option<f64>,
    /// The number of running nodes that see this member as live.
    pub(crate) live_at: usize,
    pub(crate) keys: usize,
    pub(crate) max_version: u64,
    pub(crate) heartbeat: u64,
    /// The member's traffic over all its runs, or `None` for a node in another process.
    pub(crate) traffic: Option<Traffic>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) sent_bytes: u64,
    pub(crate) received_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Node 0 has not yet seen the member live.
    New,
    Live,
    Dead,
    Left,
}

impl State {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            State::New => "new",
            State::Live => "live",
            State::Dead => "dead",
            State::Left => "left",
        }
    }
}

impl View {
    /// Returns the number of members that node 0 sees in `state`.
    pub(crate) fn count(&self, state: State) -> usize {
        self.rows.iter().filter(|row| row.state == state).count()
    }

    /// Returns whether all `nodes` demo nodes see each other live.
    pub(crate) fn is_whole(&self, nodes: usize) -> bool {
        self.rows.iter().take(nodes).all(|row| row.live_at == nodes)
    }

    /// Returns whether node 0 sees the member at `index` as dead and no running node sees it as live.
    pub(crate) fn is_lost(&self, index: usize) -> bool {
        self.rows.get(index).is_some_and(|row| row.state == State::Dead && row.live_at == 0)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds a view with one node per entry of `states`, on which all running nodes agree.
    pub(crate) fn view(states: &[State]) -> View {
        let running = states.iter().filter(|state| **state == State::Live).count();
        let rows = states.iter().enumerate().map(|(index, &state)| Row {
            name: format!("node{}", index + 1),
            state,
            phi: (index > 0).then_some(0.5),
            live_at: if state == State::Live { running } else { 0 },
            keys: 1,
            max_version: 1,
            heartbeat: 7,
            traffic: Some(Traffic { sent_bytes: 2_048, received_bytes: 1_024 }),
        });
        View { elapsed: Duration::from_millis(7_250), rows: rows.collect(), running }
    }

    #[test]
    fn view_is_whole_when_all_nodes_see_each_other() {
        let mut view = view(&[State::Live; 3]);
        assert!(view.is_whole(3));
        assert!(!view.is_whole(4), "a fourth node is missing");
        view.rows[1].live_at = 2;
        assert!(!view.is_whole(3), "one node does not see another live");
    }

    #[test]
    fn node_is_lost_when_nobody_sees_it_live() {
        let mut view = view(&[State::Live, State::Live, State::Dead]);
        assert!(view.is_lost(2) && !view.is_lost(1) && !view.is_lost(9));
        view.rows[2].live_at = 1;
        assert!(!view.is_lost(2), "one node still sees it live");
    }
}

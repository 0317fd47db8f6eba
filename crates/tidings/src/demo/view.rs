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
    /// The list to which node 0, the client, would send its requests.
    pub(crate) servers: Vec<Server>,
}

/// An entry of the client's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) name: String,
    pub(crate) address: String,
}

/// One member's row in the table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) name: String,
    /// The member's state as node 0 sees it.
    pub(crate) state: State,
    pub(crate) role: Option<String>,
    pub(crate) address: Option<String>,
    /// The number of running nodes that see this member as live.
    pub(crate) live_at: usize,
    pub(crate) keys: usize,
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
            role: Some(if index == 0 { "client" } else { "web" }.to_owned()),
            address: (index > 0).then(|| format!("10.0.0.{}:8080", index + 1)),
            live_at: if state == State::Live { running } else { 0 },
            keys: 1,
            traffic: Some(Traffic { sent_bytes: 2_048, received_bytes: 1_024 }),
        });

        let live = rows.clone().filter(|row| row.state == State::Live);
        let servers = live.filter_map(|row| Some(Server { name: row.name, address: row.address? })).collect();
        View { elapsed: Duration::from_millis(7_250), rows: rows.collect(), running, servers }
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

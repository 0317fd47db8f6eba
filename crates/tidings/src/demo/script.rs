//! The demo's script: occasional writes, and a node that is killed and restarted from time to time.

use std::time::Duration;

use super::view::View;

/// Delay between the cluster becoming complete and the next kill.
const CALM: Duration = Duration::from_millis(2_500);
/// Delay between all nodes detecting a death and the restart of the killed node.
const MOURNING: Duration = Duration::from_millis(1_500);
/// A node is killed only if this much run time remains, so that viewers see it rejoin.
const ROOM_FOR_A_DEATH: Duration = Duration::from_secs(7);
const BETWEEN_WRITES: Duration = Duration::from_millis(1_300);
/// Writes stop this long before the end, so that the last one reaches every node.
const NO_WRITE_BEFORE_END: Duration = Duration::from_secs(2);

/// A scripted action. Nodes are indexed from 0, and node 0, the observer, is never killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Publish `number` on `node`.
    Write {
        node: usize,
        number: u64,
    },
    Kill {
        node: usize,
    },
    Revive {
        node: usize,
    },
}

/// Chooses the next action from the observed cluster state, so that a slow machine plays the same sequence.
#[derive(Debug)]
pub(crate) struct Script {
    nodes: usize,
    end: Option<Duration>,
    scene: Scene,
    victim: usize,
    next_write: Option<Duration>,
    writes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scene {
    /// Waiting until every node sees all nodes live.
    Gathering,
    Calm {
        since: Duration,
    },
    /// Waiting until every node has detected the victim's death.
    Silence,
    Mourning {
        since: Duration,
    },
}

impl Script {
    /// Creates a script for `nodes` nodes that runs for the duration `end`, or forever.
    pub(crate) fn new(nodes: usize, end: Option<Duration>) -> Script {
        Script { nodes, end, scene: Scene::Gathering, victim: 0, next_write: None, writes: 0 }
    }

    /// Returns the action that is due, if any. Call it with every new view.
    pub(crate) fn next(&mut self, view: &View) -> Option<Action> {
        self.next_scene(view).or_else(|| self.write(view.elapsed))
    }

    fn next_scene(&mut self, view: &View) -> Option<Action> {
        let now = view.elapsed;
        match self.scene {
            Scene::Gathering if view.is_whole(self.nodes) => {
                self.scene = Scene::Calm { since: now };
                self.next_write.get_or_insert(now + BETWEEN_WRITES);
                None
            }
            Scene::Calm { since } if self.nodes > 1 && now >= since + CALM && self.has_left(now, ROOM_FOR_A_DEATH) => {
                self.scene = Scene::Silence;
                self.victim = self.next_victim();
                Some(Action::Kill { node: self.victim })
            }
            Scene::Silence if view.is_lost(self.victim) => {
                self.scene = Scene::Mourning { since: now };
                None
            }
            Scene::Mourning { since } if now >= since + MOURNING => {
                self.scene = Scene::Gathering;
                Some(Action::Revive { node: self.victim })
            }
            _ => None,
        }
    }

    /// Returns the next node to kill, cycling from the last node down to node 1.
    fn next_victim(&self) -> usize {
        if self.victim <= 1 { self.nodes - 1 } else { self.victim - 1 }
    }

    fn write(&mut self, now: Duration) -> Option<Action> {
        if now < self.next_write? || !self.has_left(now, NO_WRITE_BEFORE_END) {
            return None;
        }
        self.next_write = Some(now + BETWEEN_WRITES);
        self.writes += 1;
        let absent = matches!(self.scene, Scene::Silence | Scene::Mourning { .. }).then_some(self.victim);
        let present: Vec<usize> = (0..self.nodes).filter(|node| Some(*node) != absent).collect();
        let turn = usize::try_from(self.writes).unwrap_or_default() % present.len();
        Some(Action::Write { node: present[turn], number: self.writes })
    }

    fn has_left(&self, now: Duration, needed: Duration) -> bool {
        self.end.is_none_or(|end| now + needed <= end)
    }
}

#[cfg(test)]
mod tests {
    use super::super::view::State;
    use super::super::view::tests::view;
    use super::*;

    /// Runs the script on a mock cluster that detects kills and restarts after `delay`. Returns the timed actions.
    fn play(nodes: usize, seconds: u64, delay: Duration) -> Vec<(Duration, Action)> {
        let end = Duration::from_secs(seconds);
        let mut script = Script::new(nodes, Some(end));
        let mut changes: Vec<(Duration, usize, State)> = Vec::new();
        let mut states = vec![State::Live; nodes];
        let (mut killed, mut done) = (None, Vec::new());
        for tick in 0..seconds * 10 {
            let now = Duration::from_millis(100 * tick);
            changes.retain(|&(at, node, state)| {
                if at <= now {
                    states[node] = state;
                }
                at > now
            });
            let Some(action) = script.next(&View { elapsed: now, ..view(&states) }) else { continue };
            match action {
                Action::Kill { node } => {
                    changes.push((now + delay, node, State::Dead));
                    killed = Some(node);
                }
                Action::Revive { node } => {
                    changes.push((now + delay, node, State::Live));
                    killed = None;
                }
                Action::Write { node, .. } => assert_ne!(Some(node), killed, "a write at a killed node"),
            }
            done.push((now, action));
        }
        done
    }

    fn deeds(done: &[(Duration, Action)]) -> Vec<Action> {
        done.iter().map(|(_, action)| *action).filter(|action| !matches!(action, Action::Write { .. })).collect()
    }

    #[test]
    fn demo_script_kills_and_revives_within_twelve_seconds() {
        let done = play(3, 12, Duration::from_secs(3));
        assert_eq!(deeds(&done), [Action::Kill { node: 2 }, Action::Revive { node: 2 }]);
    }

    #[test]
    fn victims_take_turns_and_the_watcher_is_spared() {
        let done = deeds(&play(3, 60, Duration::from_secs(1)));
        let killed: Vec<usize> =
            done.iter().filter_map(|deed| if let Action::Kill { node } = deed { Some(*node) } else { None }).collect();
        assert!(killed.len() >= 4, "{killed:?}");
        assert_eq!(killed[..4], [2, 1, 2, 1]);
    }

    #[test]
    fn demo_script_waits_until_a_death_is_noticed() {
        assert_eq!(deeds(&play(3, 60, Duration::from_secs(100))), [Action::Kill { node: 2 }]);
    }

    #[test]
    fn demo_writes_start_after_formation_and_stop_early() {
        let done = play(3, 20, Duration::from_secs(1));
        let writes: Vec<Duration> =
            done.iter().filter(|(_, action)| matches!(action, Action::Write { .. })).map(|(at, _)| *at).collect();
        assert!(writes.len() > 8, "{writes:?}");
        assert!(writes.iter().all(|at| *at >= BETWEEN_WRITES && *at + NO_WRITE_BEFORE_END <= Duration::from_secs(20)));

        let mut script = Script::new(3, None);
        for second in 0..60 {
            let view = View { elapsed: Duration::from_secs(second), ..view(&[State::Live, State::New]) };
            assert_eq!(script.next(&view), None, "the cluster has not formed");
        }
    }

    #[test]
    fn a_lone_node_is_written_to_but_never_killed() {
        let done = play(1, 30, Duration::ZERO);
        assert!(deeds(&done).is_empty() && !done.is_empty());
    }
}

//! Draws a cluster and three incidents, which may overlap. All kinds are equally likely, unlike in production.

use crate::campaigns::users::one_of;
use crate::random::Random;

/// The members at the start. Number 0 is the client, and those on its host come next.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// The instances on the client's host. The first is the client itself.
    pub(super) local: usize,
    /// The instances that have a host of their own.
    pub(super) remote: usize,
    /// The members without the service.
    pub(super) bystanders: usize,
    /// A service ends with its node, instead of running beside an agent.
    pub(super) is_embedded: bool,
    /// The client keeps its last list while it gets no answer, as HAProxy does.
    pub(super) keeps_last_list: bool,
}

/// What happens, and to which member.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    /// Only the node leaves.
    StopNode(usize),
    /// Only the node is killed.
    KillNode(usize),
    /// The service stops, and the node leaves.
    Retire(usize),
    Crash(usize),
    PowerOff(usize),
    Start(usize),
    Drain(usize),
    /// An instance starts with a new name and address.
    Add,
    /// A member of another service takes the address.
    Reuse(usize),
    /// A service that is no member takes the address.
    Squat(usize),
    CutGossip(usize),
    CutAllTraffic(usize),
    Heal,
    RestartClient {
        keeps_files: bool,
    },
}

pub(super) struct Plan {
    pub(super) layout: Layout,
    /// Each action with its second.
    pub(super) steps: Vec<(u64, Action)>,
}

impl Plan {
    pub(super) fn draw(random: &mut Random) -> Plan {
        let instances = one_of(random, [1, 2, 3, 3, 6, 6]);
        let local = one_of(random, [0, 0, 0, 1, 2]).min(instances - 1);
        let layout = Layout {
            local,
            remote: instances - local,
            bystanders: one_of(random, [0, 1, 3, 6]),
            is_embedded: random.chance(0.5),
            keeps_last_list: random.chance(0.5),
        };

        let mut plan = Plan { layout, steps: Vec::new() };
        (0..3).for_each(|_| plan.add_incident(random));
        plan
    }

    fn add_incident(&mut self, random: &mut Random) {
        let Layout { local, remote, bystanders, .. } = self.layout;
        let everybody: Vec<usize> = (local.max(1)..).take(remote + bystanders).collect();
        let all = &everybody[..remote];
        let count = 1 + random.index(remote);
        let some: &[usize] = &random.sample(remote, count).into_iter().map(|index| all[index]).collect::<Vec<_>>();

        let at = random.between(5, 150);
        let later = at + random.between(20, 150);
        let gap = one_of(random, [0, 1, 3, 10]);
        let ends: [fn(usize) -> Action; 3] = [Action::Retire, Action::Crash, Action::PowerOff];
        let end = one_of(random, ends);

        match random.below(11) {
            kind @ 0..=2 => {
                let cut = if kind == 2 { Action::CutAllTraffic } else { Action::CutGossip };
                self.in_turn(at, 0, if kind == 0 { &everybody } else { some }, cut);
                self.steps.push((later, Action::Heal));
            }
            3 => {
                self.in_turn(
                    at,
                    gap,
                    one_of(random, [some, all]),
                    one_of(random, [Action::StopNode, Action::KillNode]),
                );
                self.in_turn(later, gap, all, Action::Start);
            }
            4 => {
                self.in_turn(at, gap, all, Action::StopNode);
                self.in_turn(at + 2, gap, all, Action::Start);
            }
            5 => self.in_turn(at, gap, some, end),
            6 => {
                self.in_turn(at, gap, all, end);
                self.in_turn(at + 3, gap, all, |_| Action::Add);
            }
            7 => self.steps.push((at, end(some[0]))),
            8 => {
                self.in_turn(at, 0, some, end);
                self.in_turn(later, 0, some, one_of(random, [Action::Reuse, Action::Squat]));
            }
            9 => self.steps.push((at, Action::Drain(some[0]))),
            _ => self.steps.push((at, Action::RestartClient { keeps_files: one_of(random, [true, true, false]) })),
        }
    }

    fn in_turn(&mut self, from: u64, gap: u64, members: &[usize], action: fn(usize) -> Action) {
        self.steps.extend((0..).zip(members).map(|(turn, member)| (from + turn * gap, action(*member))));
    }
}

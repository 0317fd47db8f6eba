//! Nodes that know each other pass on liveness reports of one more: late, and in any order.

use alloc::vec::Vec;
use core::time::Duration;

use super::*;
use crate::basics::id::hash::hash_of;
use crate::basics::id::{Address, Run};
use crate::basics::identity::Proof;
use crate::basics::rng::Random;
use crate::basics::time::LastSeen;
use crate::config::limits::DecodeLimits;
use crate::config::{Config, Dialect};
use crate::exchange::{ExchangeId, Source};
use crate::members::{NodeReport, Provenance, ReportedVersions};
use crate::pacer::Dial;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Accusation, Accuser, LivenessReport};
use crate::testing::{id, random, secs};
use crate::wire::tidings::decode;
use crate::wire::tidings::{Extras, Versions};

const NODES: usize = 5;
const LONGEST_TRANSIT: Duration = Duration::from_millis(400);
/// The least time between two findings.
const MIN_PAUSE: Duration = Duration::from_millis(100);

struct Party {
    id: NodeId,
    knowledge: Knowledge,
    tidings: Tidings,
}

/// A message under way.
struct Letter {
    arrives_at: Instant,
    from: usize,
    to: usize,
    packet: bytes::Bytes,
    /// Why the exchange was opened, and whether more was announced; `None` in what opens it, and after the answer.
    answers: Option<(Purpose, bool)>,
    opens: bool,
    is_to_dialler: bool,
    /// When each side first spoke: the dialler, then the other.
    asked_at: [Instant; 2],
    is_reply_read: bool,
    /// The table request in the message that this one replies to.
    table_request: Option<NodeHash>,
}

struct World {
    parties: Vec<Party>,
    now: Instant,
    letters: Vec<Letter>,
    random: Random,
    /// When news was last passed on.
    news_at: Instant,
    /// When X was last found to live.
    seen_at: Instant,
}

/// Returns a proved node's first report about itself.
pub(super) fn first_report(id: &NodeId, run: Run, now: Instant) -> NodeReport<'_> {
    NodeReport {
        id,
        run: Some(run),
        provenance: Provenance::Own(Proof::Address),
        written: now,
        silence: Some(Duration::ZERO),
        allowance: Duration::ZERO,
        is_declared_live: true,
        heartbeat: 1,
        versions: ReportedVersions::default(),
    }
}

impl World {
    fn new(seed: u64) -> World {
        let now = secs(1_000);
        let party = |number: usize| {
            let config = Config { dialect: Some(Dialect::Tidings), ..crate::testing::config(NAMES[number]) };
            let id = config.node_id.clone();
            let mut knowledge = Knowledge::new(config, Instant::ZERO, random(seed * 10 + number as u64));
            let tidings = *crate::dialect::tidings_of(&mut knowledge).expect("its own dialect");
            Party { id, knowledge, tidings }
        };
        let mut parties: Vec<Party> = (0..NODES).map(party).collect();
        let mut known: Vec<(NodeId, Run)> = parties.iter().map(|of| (of.id.clone(), of.knowledge.run)).collect();
        known.push((id("x", 1), Run::FIRST));
        let at = Moment { now, active: now };
        for Party { id: own, knowledge, tidings } in &mut parties {
            for (id, run) in known.iter().filter(|(id, _)| id != own) {
                let report = first_report(id, *run, now);
                let (members, mut env) = knowledge.members(at);
                members.hear_of_stranger(&mut env, &report);
                tidings.membership.table.enter(knowledge.hash_of(id), id);
            }
            tidings.follow(knowledge, at);
        }
        World { parties, now, letters: Vec::new(), random: random(seed), news_at: now, seen_at: now }
    }

    fn transit(&mut self) -> Duration {
        Duration::from_millis(self.random.below(u64::try_from(LONGEST_TRANSIT.as_millis()).unwrap()))
    }

    /// A node finds out something about X: that it lives, refutes, is silent or was replaced.
    fn find_out(&mut self, incarnation: &mut u64) {
        let now = LastSeen::at(self.now);
        let hash = hash_of("default-cluster", &id("x", 1));
        let finder = self.random.index(NODES);
        let what = self.random.index(6);
        let failed_at = self.now - self.transit();
        // A failure is dated back, but not to just before a sign of life: ages could not order the two.
        let is_tie = failed_at <= self.seen_at && self.seen_at <= failed_at + MIN_PAUSE;
        let failed_at = LastSeen::at(if is_tie { self.now } else { failed_at });
        if what <= 1 {
            self.seen_at = self.now;
        }
        let silent_since = LastSeen::at(failed_at.instant() - self.transit() * 5);
        let Party { id: own, knowledge, tidings } = &mut self.parties[finder];
        let known = knowledge.members.get(&id("x", 1)).expect("it is known").liveness_report();
        let accusation = Some(Accusation::new(known.incarnation, silent_since, failed_at));
        let told = match what {
            0 => LivenessReport { seen: now, ..known },
            1 => {
                *incarnation += 1;
                LivenessReport { incarnation: *incarnation, seen: now, ..known }
            }
            2 => LivenessReport { accusation, replaced: Some(known.incarnation), ..known },
            _ => LivenessReport { accusation, ..known },
        };
        let by = Accuser { id: own, strength: None, is_lone: false, port_refuses: false };
        let at = Moment { now: self.now, active: self.now };
        tidings.prober(knowledge, at).hear_liveness(
            MemberRef { hash, id: &id("x", 1) },
            told,
            None,
            (what > 1).then_some(by),
        );
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(50);
            let at = Moment { now: self.now, active: self.now };
            let is_round = self.now.as_nanos().is_multiple_of(1_000_000_000);
            for number in 0..NODES {
                let Party { knowledge, tidings, .. } = &mut self.parties[number];
                if is_round {
                    tidings.round(knowledge, at, &[], &[]);
                }
                tidings.wake(knowledge, at, Carrier::Connection);
                while let Some(Dial { to, purpose, .. }) =
                    self.parties[number].knowledge.pacer.release(at.now, |_| false)
                {
                    self.dial(at, number, &to, purpose);
                }
            }
            let now = self.now;
            let arrived: Vec<Letter> = self.letters.extract_if(.., |letter| letter.arrives_at <= now).collect();
            arrived.into_iter().for_each(|letter| self.read(at, letter));
        }
    }

    fn dial(&mut self, at: Moment, from: usize, to: &Address, purpose: Purpose) {
        // Whoever dials X finds out nothing.
        let Some(to) = self.parties.iter().position(|party| party.id.gossip_advertise_addr() == to) else { return };
        if matches!(purpose, Purpose::News(_)) {
            self.news_at = at.now;
        }
        let Party { knowledge, tidings, .. } = &mut self.parties[from];
        let is_announced = tidings.has_more(purpose);
        let packet = tidings.open(
            knowledge,
            at,
            Opened { purpose, is_known: true, void_after: LONGEST_TRANSIT, is_brief: false, listed_since: None },
        );
        let arrives_at = at.now + self.transit();
        let (answers, asked_at) = (Some((purpose, is_announced)), [at.now; 2]);
        let letter = Letter {
            arrives_at,
            from,
            to,
            packet,
            answers,
            opens: true,
            is_to_dialler: false,
            asked_at,
            is_reply_read: true,
            table_request: None,
        };
        self.letters.push(letter);
    }

    fn read(&mut self, at: Moment, letter: Letter) {
        let message = decode(&letter.packet, &DecodeLimits::default()).expect("a message").packet.message;
        let (versions, _) = Versions::of(&letter.packet, &DecodeLimits::default()).expect("versions");
        let Letter { from, to, answers, opens, is_to_dialler, mut asked_at, .. } = letter;
        let sender = self.parties[from].id.clone();
        if opens {
            asked_at[1] = at.now;
        }
        let lived = asked_at[usize::from(!is_to_dialler)];
        let transit = if opens { LONGEST_TRANSIT } else { Duration::ZERO };
        let proof = if is_to_dialler { Proof::Address } else { Proof::Presence };
        let from_sender = Sender {
            id: &sender,
            hash: message.sender,
            source: Source::default(),
            proof,
            lived,
            slack: Duration::ZERO,
            transit,
            extras: Extras::default(),
            versions: &versions,
            exchange: ExchangeId::FIRST,
            is_dialler: !is_to_dialler,
            datagram_room: None,
        };
        let Party { knowledge, tidings, .. } = &mut self.parties[to];
        let step = match (opens, is_to_dialler) {
            (true, _) => tidings.answer(knowledge, at, from_sender, &message),
            (false, false) => tidings.continue_accepted(knowledge, at, from_sender, &message),
            (false, true) => {
                let (purpose, is_announced) = answers.unzip();
                tidings.continue_dialled(
                    knowledge,
                    at,
                    from_sender,
                    &message,
                    Progress {
                        purpose,
                        is_first: purpose.is_some(),
                        was_announced: is_announced.unwrap_or(false),
                        table_request: letter.table_request,
                    },
                )
            }
        };
        let Step { message: reply, versions, reads_on, .. } =
            tidings.replicate(knowledge, at, from_sender, &message, step);
        let Some(reply) = reply.filter(|_| letter.is_reply_read) else { return };
        let packet = tidings.packet(knowledge, at, reply, &versions, false);
        let arrives_at = at.now + self.transit();
        self.letters.push(Letter {
            arrives_at,
            from: to,
            to: from,
            packet,
            answers: answers.filter(|_| opens),
            opens: false,
            is_to_dialler: !is_to_dialler,
            asked_at,
            is_reply_read: reads_on,
            table_request: message.cursor,
        });
    }

    /// What each node knows of X, with its fingerprint.
    fn views(&self) -> Vec<(Liveness, u64, u64)> {
        let view = |Party { knowledge, tidings, .. }: &Party| {
            let peer = knowledge.members.get(&id("x", 1)).expect("it is known");
            (peer.shown(), peer.incarnation, tidings.membership.table.fingerprint())
        };
        self.parties.iter().map(view).collect()
    }
}

const NAMES: [&str; NODES] = ["a", "b", "c", "d", "e"];

#[test]
fn member_views_converge_and_rumours_stop() {
    let mut ends = Vec::new();
    for seed in 0..24 {
        let mut world = World::new(seed);
        world.pass(Duration::from_secs(5));
        let mut incarnation = 0;
        for _ in 0..12 {
            world.find_out(&mut incarnation);
            // Ages cannot order findings within `SLACK` of each other. Only probes would, and X is never probed here.
            let pause = (world.transit() * 3).max(MIN_PAUSE);
            world.pass(pause);
        }
        // A lone accusation gets up to 16 s, from when a node hears of it.
        world.pass(Duration::from_secs(30));
        let views = world.views();
        assert!(views.iter().all(|view| *view == views[0]), "seed {seed}: {views:?}");
        ends.push(views[0].0);
        world.pass(Duration::from_secs(20));
        assert!(world.news_at + Duration::from_secs(15) < world.now, "seed {seed}: there is still news");
    }
    assert!(ends.contains(&Liveness::Live) && ends.contains(&Liveness::Dead), "{ends:?}");
}

#[test]
fn draw_examines_few_members_if_most_are_busy_or_not_live() {
    for (live, busy, most_visits) in [(2_000, 2_000, 65), (3, 0, 1)] {
        let World { mut parties, now, .. } = World::new(1);
        let Party { knowledge, tidings, .. } = &mut parties[0];
        let at = Moment { now, active: now };
        for number in 0..2_000 {
            let id = id(&alloc::format!("n{number}"), 1);
            let hash = knowledge.hash_of(&id);
            let (members, mut env) = knowledge.members(at);
            members.hear_of_stranger(&mut env, &first_report(&id, Run::FIRST, now));
            if number < live {
                let liveness_report = members.get(&id).expect("a member").liveness_report();
                tidings.prober(knowledge, at).hear_liveness(MemberRef { hash, id: &id }, liveness_report, None, None);
            }
            if number < busy {
                knowledge.health.note_busy_reports(now, hash, Some(Duration::ZERO), now, [].into_iter());
            }
        }
        assert!(knowledge.members.len() > 1_000);
        assert_eq!(knowledge.members.live_len(), live);
        let before = knowledge.stats.work;
        assert!(tidings.view().draw_live(knowledge, now, &[], view::NEVER).is_some());
        let visits = (knowledge.stats.work - before).visited;
        assert!((1..=most_visits).contains(&visits), "{visits}");
    }
}

/// The recipient's address may have passed to another process while the dial waited.
#[test]
fn dial_for_a_forgotten_member_carries_no_messages() {
    let mut world = World::new(1);
    let at = Moment { now: world.now, active: world.now };
    let Party { knowledge, tidings, .. } = &mut world.parties[0];
    let (members, mut env) = knowledge.members(at);
    members.refresh_all(&mut env);

    let recipient = id("x", 1);
    tidings.messenger(knowledge, at).send(&recipient, b"hello").expect("the member is live");

    let purpose = Purpose::Deliver(knowledge.hash_of(&recipient));
    let mut carried = |knowledge: &mut Knowledge| {
        let opened =
            Opened { purpose, is_known: true, void_after: LONGEST_TRANSIT, is_brief: false, listed_since: None };
        let packet = tidings.open(knowledge, at, opened);
        decode(&packet, &DecodeLimits::default()).expect("a valid packet").packet.message.messages.len()
    };
    assert_eq!(carried(knowledge), 1);

    let (members, mut env) = knowledge.members(at);
    members.declare_dead(&mut env, &recipient);
    members.forget_for_good(&mut env, &recipient).expect("the member is dead");
    assert_eq!(carried(knowledge), 0);
}

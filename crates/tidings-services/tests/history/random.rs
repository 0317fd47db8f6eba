//! Random days of deploys, failures, crashes, pauses and cuts, also of the observer. Each line must be true.
//!
//! `HISTORY_SEEDS=FIRST..END` plays other days.

use std::collections::BTreeMap;
use std::ops::Range;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::site::{HOSTS, IDS, OBSERVER, Site};

/// The bounds that docs/troubleshooting.md states, in milliseconds: by how much the times of a member's line can be off,
/// and those of an instance's.
const MEMBER_BOUND: u64 = 10_000;
const INSTANCE_BOUND: u64 = 3_000;
/// The observer may not notice so short a cut of its own, which delays its news.
const UNNOTICED: u64 = 15_000;
/// A member has this long to recover between two episodes, and the observer to catch up.
const CALM: u64 = 30_000;
/// What the observer has seen this long before its crash may not have been stored.
const WRITE_INTERVAL: u64 = 3_000;
const STEP: u64 = 200;
const STEPS: u64 = 3_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Stop,
    Kill,
    PowerLoss,
    Pause,
    Cut,
    Failure,
    Drain,
    /// It follows each drain.
    Start,
}

/// What really happened to a host, or to one of its instances.
#[derive(Clone, Debug)]
struct Episode {
    host: &'static str,
    id: Option<&'static str>,
    kind: Kind,
    time: Range<u64>,
}

impl Episode {
    fn random(random: &mut Rng, host: &'static str, now: u64) -> Episode {
        use Kind::*;
        let kinds = [Stop, Kill, PowerLoss, Pause, Cut, Failure, Failure, Drain, Drain];
        let kind = kinds[random.usize(..if host == OBSERVER { 5 } else { kinds.len() })];
        let id = matches!(kind, Failure | Drain).then(|| IDS[random.usize(..IDS.len())]);
        // A process needs a moment to say goodbye.
        let least = if kind == Stop { 10 } else { 1 };
        let steps = if random.bool() { random.u64(least..25) } else { random.u64(25..250) };
        Episode { host, id, kind, time: now..now + steps * STEP }
    }

    fn begin(&self, site: &mut Site) {
        let (host, id) = (self.host, self.id.unwrap_or_default());
        match self.kind {
            Kind::Stop => site.sim.request_stop(host),
            Kind::Kill => site.sim.crash(host),
            Kind::PowerLoss => {
                site.cut(host, true);
                site.sim.crash(host);
            }
            Kind::Pause => site.sim.pause(host),
            Kind::Cut => site.cut(host, true),
            Kind::Failure | Kind::Start => site.probe(host, id, Some("connection refused")),
            Kind::Drain => site.drain(host, id, Some("deploy")),
        }
    }

    fn end(&self, site: &mut Site) {
        let (host, id) = (self.host, self.id.unwrap_or_default());
        match self.kind {
            Kind::Stop | Kind::Kill | Kind::PowerLoss => {
                site.cut(host, false);
                site.sim.restart(host);
            }
            Kind::Pause => site.sim.resume(host),
            Kind::Cut => site.cut(host, false),
            Kind::Failure | Kind::Start => site.probe(host, id, None),
            Kind::Drain => site.drain(host, id, None),
        }
    }

    fn causes(&self) -> &'static [&'static str] {
        match self.kind {
            Kind::Stop => &["stopped"],
            Kind::Kill | Kind::PowerLoss => &["restarted"],
            // Only an agent reports which of the two it was.
            Kind::Pause | Kind::Cut => &["unreachable"],
            Kind::Failure => &["failing"],
            Kind::Drain => &["drained"],
            Kind::Start => &["starting"],
        }
    }

    fn bound(&self) -> u64 {
        if self.id.is_some() { INSTANCE_BOUND } else { MEMBER_BOUND }
    }

    fn is_about(&self, line: &Line) -> bool {
        self.host == line.member && self.id == line.instance.as_deref()
    }

    /// News can be `late` by this much more.
    fn matches(&self, line: &Line, late: u64) -> bool {
        let is_near = |one: u64, other: u64| one.abs_diff(other) <= self.bound() + late;
        self.is_about(line)
            && self.causes().contains(&&*line.cause)
            && is_near(self.time.start, line.time.start)
            && is_near(self.time.end, line.time.end)
    }
}

#[derive(Debug)]
struct Line {
    member: String,
    instance: Option<String>,
    cause: String,
    time: Range<u64>,
    text: String,
    own_trouble: bool,
}

impl Line {
    fn of(absence: &Value) -> Line {
        let text = |field: &str| absence[field].as_str().map(str::to_owned);
        let from = absence["at_ms"].as_u64().expect("a time");
        assert_eq!((&absence["ongoing"], &absence["times"]), (&json!(false), &json!(1)), "{absence}");
        Line {
            member: text("member").unwrap_or_default(),
            instance: text("instance"),
            cause: text("cause").unwrap_or_default(),
            time: from..from + absence["length_ms"].as_u64().unwrap_or(0),
            text: text("text").unwrap_or_default(),
            own_trouble: absence["own_trouble"] == true,
        }
    }

    fn admits_doubt(&self) -> bool {
        self.text.contains("this node")
    }
}

fn overlap(one: &Range<u64>, other: &Range<u64>, slack: u64) -> bool {
    one.start <= other.end + slack && other.start <= one.end + slack
}

fn play(site: &mut Site, seed: u64) -> Vec<Episode> {
    let mut random = Rng::with_seed(seed);
    let (mut episodes, mut latest) = (Vec::new(), BTreeMap::<&str, Episode>::new());
    for step in 0..STEPS + 450 {
        let now = site.now();
        for host in HOSTS.into_iter().chain([OBSERVER]) {
            let last = latest.get(host).cloned();
            last.iter().filter(|it| it.time.end == now).for_each(|it| it.end(site));

            let next = match last {
                Some(drain) if drain.kind == Kind::Drain && drain.time.end == now => {
                    Episode { kind: Kind::Start, time: now..now + random.u64(1..40) * STEP, ..drain }
                }
                Some(last) if now < last.time.end + CALM => continue,
                _ if step < STEPS && random.u32(..if host == OBSERVER { 900 } else { 300 }) == 0 => {
                    Episode::random(&mut random, host, now)
                }
                _ => continue,
            };
            next.begin(site);
            episodes.push(next.clone());
            latest.insert(host, next);
        }
        site.sim.run_for(std::time::Duration::from_millis(STEP));
    }
    episodes
}

/// Returns what is wrong with the history of one day, and how many of its lines were held against the truth.
fn judge(seed: u64) -> (Vec<String>, usize) {
    let mut site = Site::new(seed);
    let began = site.now();
    let episodes = play(&mut site, seed);
    let answer = site.ask(json!({"limit": 1_000}));
    assert!(answer["next_before_ms"].is_null());
    let absences =
        answer["incidents"].as_array().into_iter().flatten().flat_map(|it| it["absences"].as_array()).flatten();
    let lines = Vec::from_iter(absences.map(Line::of).filter(|line| line.time.start + MEMBER_BOUND >= began));

    let (own, others): (Vec<_>, Vec<_>) = episodes.iter().partition(|it| it.host == OBSERVER);
    let was_blind = |time: &Range<u64>| own.iter().any(|it| overlap(&it.time, time, 2 * MEMBER_BOUND));
    let (mut faults, mut exact) = (Vec::new(), 0);

    for line in &lines {
        let is_real = others.iter().any(|it| it.is_about(line) && overlap(&it.time, &line.time, CALM));
        let unnoticed = own
            .iter()
            .filter(|it| matches!(it.kind, Kind::Cut | Kind::Pause) && overlap(&it.time, &line.time, MEMBER_BOUND));
        let late =
            unnoticed.map(|it| it.time.end - it.time.start).filter(|length| *length <= UNNOTICED).max().unwrap_or(0);
        if line.member == OBSERVER || line.member.is_empty() {
            // The observer is also isolated while most others are away.
            let is_true = was_blind(&line.time)
                || others.iter().filter(|it| overlap(&it.time, &line.time, MEMBER_BOUND)).count() > 3;
            faults.extend((!is_true).then(|| format!("invented: {line:?}")));
        } else if others.iter().any(|it| it.matches(line, late)) {
            exact += 1;
        } else if !(line.admits_doubt()
            && was_blind(&line.time)
            && (is_real || (line.own_trouble && line.instance.is_none())))
        {
            let near = Vec::from_iter(
                episodes
                    .iter()
                    .filter(|it| (it.is_about(line) || it.host == OBSERVER) && overlap(&it.time, &line.time, CALM)),
            );
            faults.push(format!("untrue: {line:?}, but {near:?}"));
        }
    }

    for (member, at) in site.reported() {
        let was_lost = own
            .iter()
            .any(|it| matches!(it.kind, Kind::Kill | Kind::PowerLoss) && overlap(&it.time, &(at..at), WRITE_INTERVAL));
        let has_line =
            lines.iter().any(|it| it.member == member && it.instance.is_none() && overlap(&it.time, &(at..at), 1_000));
        faults.extend((!has_line && !was_lost).then(|| format!("no line for the end of {member} at {at}")));
    }
    for episode in others
        .iter()
        .filter(|it| it.id.is_some() && it.time.end - it.time.start > INSTANCE_BOUND && !was_blind(&it.time))
    {
        faults.extend((!lines.iter().any(|line| episode.matches(line, 0))).then(|| format!("no line for {episode:?}")));
    }
    (faults, exact)
}

pub(crate) fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(seeds) = std::env::var("HISTORY_SEEDS") else { return default };
    let (first, end) = seeds.split_once("..").expect("HISTORY_SEEDS is FIRST..END");
    first.parse().expect("a first seed")..end.parse().expect("an end")
}

#[test]
fn no_line_is_invented_and_none_is_missing() {
    let seeds = seeds(2..3);
    let (mut faults, mut exact) = (Vec::new(), 0);
    for seed in seeds.clone() {
        let judged = judge(seed);
        faults.extend(judged.0.iter().map(|fault| format!("HISTORY_SEEDS={seed}..{}: {fault}", seed + 1)));
        exact += judged.1;
    }
    assert!(faults.is_empty(), "{} faults beside {exact} true lines:\n{}", faults.len(), faults.join("\n"));
    assert!(exact > 10 * seeds.count(), "only {exact} lines were judged");
}

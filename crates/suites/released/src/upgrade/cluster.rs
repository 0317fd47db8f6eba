//! A loopback cluster of agents of any version, under constant writes.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tidings_conformance::certificates::{Authority, Files};
use tidings_harness::{Agent, Attempt, KeyFile, Program, Wait, free_port};

use crate::agent::{self, Datagrams, Keys, PATIENCE};

/// How long an update may take to reach every agent. It is generous; a passing run never waits it out.
const NEWS: Duration = Duration::from_secs(90);
/// The time between two writes, across all agents.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The pause between two hosts during a key change, in which agents with old and new keys both get writes.
const NEXT_HOST: Duration = Duration::from_millis(200);

/// How many exchanges each agent must open before its datagram counters are checked.
const EXCHANGES: u64 = 16;
/// The number of unanswered datagrams after which a node falls back to connections for a minute.
const UNANSWERED: u64 = 4;

/// The dialect and encryption that all agents of a cluster use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Variant {
    pub(crate) dialect: &'static str,
    pub(crate) encryption: Encryption,
}

/// How the agents encrypt their traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    None,
    Tls,
    /// A shared key, with a separate key file for each agent.
    Key,
}

/// A cluster whose members keep their name, address and key-values while their agents are replaced.
pub(crate) struct Cluster {
    name: String,
    variant: Variant,
    places: Vec<Place>,
    has_ended: AtomicBool,
    began: Instant,
}

struct Place {
    name: String,
    address: String,
    files: Option<Files>,
    keys: Option<KeyFile>,
    /// Locked during a write to the member, and while all members are compared.
    member: Mutex<Member>,
}

#[derive(Default)]
struct Member {
    agent: Option<Agent>,
    /// The key-values that the member should be publishing.
    keys: Keys,
    writes: u64,
    /// When each value of the member's key `count` was written.
    counted_at: BTreeMap<u64, Instant>,
}

impl Cluster {
    /// Creates the members `names`, with no agent running yet.
    pub(crate) fn new(cluster: &str, variant: Variant, names: &[&str]) -> Result<Cluster> {
        let authority = Authority::new("upgrade");
        let place = |name: &&str| {
            let files = || Files::new(&authority.certify(&[&tls_name(name), "127.0.0.1"]), &[&authority]);
            let member = Member { keys: Keys::from([("home".into(), name.to_string())]), ..Member::default() };
            let address = format!("127.0.0.1:{}", free_port()?);
            Ok(Place {
                name: name.to_string(),
                address,
                files: (variant.encryption == Encryption::Tls).then(files),
                keys: (variant.encryption == Encryption::Key)
                    .then(|| KeyFile::new(&format!("{}-{name}", cluster.replace(' ', "-")))),
                member: Mutex::new(member),
            })
        };
        let places = names.iter().map(place).collect::<Result<_>>()?;
        Ok(Cluster {
            name: cluster.to_owned(),
            variant,
            places,
            has_ended: AtomicBool::new(false),
            began: Instant::now(),
        })
    }

    /// Starts `program` as the member `name`, after checking and stopping its previous agent, if any.
    pub(crate) fn run(&self, name: &str, program: &Program) -> Result<()> {
        let place = self.place(name)?;
        let (former, keys) = {
            let mut member = place.member();
            (member.agent.take(), member.keys.clone())
        };
        if let Some(agent) = former {
            // If its farewell reaches too few members and one declares it dead, a later check reports that.
            agent::check(&agent).and_then(|()| agent.leave(PATIENCE)).with_context(|| format!("the former {name}"))?;
        }
        let agent = agent::start(program, &self.flags(place, &keys)).with_context(|| format!("the agent {name}"))?;
        place.member().agent = Some(agent);
        Ok(())
    }

    fn place(&self, name: &str) -> Result<&Place> {
        self.places.iter().find(|place| place.name == name).context("no such member")
    }

    fn flags(&self, place: &Place, keys: &Keys) -> Vec<String> {
        let mut flags = vec!["--cluster-id", "upgrade", "--name", &place.name, "--listen", &place.address];
        // Use generous timeouts, so that a busy machine does not fail the test.
        flags.extend(["--gossip-interval", "500ms", "--detection-suspicion-time", "20s"]);
        flags.extend(["--failure-detector-phi-threshold", "40", "--dialect", self.variant.dialect]);
        flags.extend(["--connect-timeout", "10s", "--packet-timeout", "10s"]);
        flags.extend(["--exchange-timeout", "30s", "--leave-timeout", "30s"]);
        let seeds = self.places[..2].iter().filter(|seed| seed.address != place.address);
        flags.extend(seeds.flat_map(|seed| ["--seed", &seed.address]));
        let mut flags: Vec<String> = flags.into_iter().map(str::to_owned).collect();
        flags.extend(keys.iter().flat_map(|(key, value)| ["--set".to_owned(), format!("{key}={value}")]));
        if let Some(keys) = &place.keys {
            flags.extend(["--key-file".to_owned(), keys.path().display().to_string()]);
        }
        if let Some(files) = &place.files {
            let path = |file| files.path(file).display().to_string();
            flags.extend(["--tls-certificates".to_owned(), path("certificates.pem")]);
            flags.extend(["--tls-key".to_owned(), path("key.pem")]);
            flags.extend(["--tls-authorities".to_owned(), path("authorities.pem")]);
            flags.extend(["--tls-name".to_owned(), tls_name(&place.name)]);
        }
        flags
    }

    /// Writes to every running agent until [`end`](Cluster::end) is called. Returns the number of writes.
    pub(crate) fn keep_writing(&self) -> Result<u64> {
        for count in 0_u64.. {
            if self.has_ended.load(Ordering::Relaxed) {
                break;
            }
            let next_turn = Instant::now() + WRITE_INTERVAL * u32::try_from(self.places.len())?;
            for place in &self.places {
                place.member().write_next(count).with_context(|| format!("a write to {}", place.name))?;
            }
            thread::sleep(next_turn.saturating_duration_since(Instant::now()));
        }
        Ok(self.places.iter().map(|place| place.member().writes).sum())
    }

    /// Writes `lines` to each agent's key file in turn, and makes the running agents reload it.
    pub(crate) fn change_keys(&self, lines: &[&str]) -> Result<()> {
        for place in &self.places {
            place.keys.as_ref().context("no key file")?.write(lines)?;
            // An agent refuses a step until it knows that all others have made the previous one.
            // The writer goes on meanwhile.
            Wait { timeout: NEWS, interval: Duration::from_millis(50) }.poll(|| match place.reload() {
                Ok(()) => Ok(Attempt::Done(())),
                Err(error) => {
                    Ok(Attempt::NotYet(format!("{} did not load {} keys: {error:#}", place.name, lines.len())))
                }
            })?;
            thread::sleep(NEXT_HOST);
        }
        Ok(())
    }

    /// Reads the agents in turn for `time`, and returns the lag of each copy that they held, shortest first. The lag is the
    /// age of the oldest write that a copy lacks.
    pub(crate) fn lags(&self, time: Duration) -> Result<Vec<Duration>> {
        let (end, mut lags) = (Instant::now() + time, Vec::new());
        for reader in self.places.iter().cycle().take_while(|_| Instant::now() < end) {
            let view = agent::live_members(reader.member().agent.as_ref().context("an agent does not run")?)?;
            let now = Instant::now();
            for owner in self.places.iter().filter(|owner| owner.name != reader.name) {
                let held = view.get(&owner.name).and_then(|keys| keys.get("count")?.parse::<u64>().ok());
                let lacked = owner.member().counted_at.range(held.map_or(0, |held| held + 1)..).next().map(|it| *it.1);
                lags.push(lacked.map_or(Duration::ZERO, |written| now.saturating_duration_since(written)));
            }
            thread::sleep(Duration::from_millis(100));
        }
        lags.sort_unstable();
        Ok(lags)
    }

    /// Prints a step of the test, with the elapsed time.
    pub(crate) fn tell(&self, what: &str) -> Result<()> {
        let seconds = self.began.elapsed().as_secs();
        Ok(writeln!(std::io::stdout(), "{}: {what} ({seconds} s)", self.name)?)
    }

    /// Stops the writer.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    /// Lets the two running agents gossip for a while, and describes the problem if one's datagrams go unanswered.
    /// Nodes then fall back to connections, so agreement alone would not reveal it.
    ///
    /// Returns `None` if all is well, or if the cluster's settings have no datagrams.
    pub(crate) fn unanswered_datagrams(&self) -> Result<Option<String>> {
        if self.variant.dialect != "tidings" || self.variant.encryption == Encryption::Tls {
            return Ok(None);
        }
        // Holding all locks pauses the writer.
        let members: Vec<MutexGuard<'_, Member>> = self.places.iter().map(Place::member).collect();
        let named = self.places.iter().zip(&members);
        let agents: Vec<_> = named.filter_map(|(place, member)| Some((&place.name, member.agent.as_ref()?))).collect();
        let end = Instant::now() + NEWS;
        for (name, agent) in agents {
            let timeout = end.saturating_duration_since(Instant::now());
            let counts = Wait { timeout, interval: Duration::from_millis(200) }.poll(|| {
                let counts = agent::datagrams(agent)?;
                if counts.exchanges >= EXCHANGES {
                    return Ok(Attempt::Done(counts));
                }
                Ok(Attempt::NotYet(format!("{name} has opened only {} exchanges", counts.exchanges)))
            })?;
            let Datagrams { exchanges, sent, unanswered } = counts;
            if unanswered >= UNANSWERED || sent < EXCHANGES / 2 {
                return Ok(Some(format!(
                    "in {exchanges} exchanges, {name} sent {sent}, and {unanswered} got no answer"
                )));
            }
        }
        self.tell("the versions understand each other's datagrams")?;
        Ok(None)
    }

    /// Waits until every agent sees all others as live, with exactly the key-values written to them. Fails if an agent
    /// has declared a member dead or rejected a peer's data.
    pub(crate) fn agrees(&self) -> Result<()> {
        // Holding all locks pauses the writer.
        let members: Vec<MutexGuard<'_, Member>> = self.places.iter().map(Place::member).collect();
        let named = self.places.iter().zip(&members);
        let agents: Vec<(&str, &Agent)> =
            named.clone().filter_map(|(place, member)| Some((&*place.name, member.agent.as_ref()?))).collect();
        let truth: BTreeMap<String, Keys> = named
            .filter(|(_, member)| member.agent.is_some())
            .map(|(place, member)| (place.name.clone(), member.keys.clone()))
            .collect();
        let end = Instant::now() + NEWS;
        for (name, agent) in &agents {
            let timeout = end.saturating_duration_since(Instant::now());
            Wait { timeout, interval: Duration::from_millis(100) }.poll(|| {
                let view = agent::live_members(agent)?;
                Ok(Attempt::done_if(view == truth, || {
                    format!("{name} sees {view:?} instead of {truth:?}; its log ends with\n  {}", agent.last_lines())
                }))
            })?;
        }
        for (name, agent) in agents {
            agent::check(agent).with_context(|| format!("the agent {name}"))?;
            let dialect = agent.api.get("/v1/stats")?["dialect"].take();
            ensure!(dialect == self.variant.dialect, "{name} speaks {dialect}");
        }
        Ok(())
    }
}

impl Place {
    /// Makes the agent reload its key file, if it runs.
    fn reload(&self) -> Result<()> {
        if let Some(agent) = &self.member().agent {
            agent.api.call("POST", "/v1/reload", "")?;
        }
        Ok(())
    }

    fn member(&self) -> MutexGuard<'_, Member> {
        self.member.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Member {
    /// Writes the next value of `count`, and every fifth time sets or deletes the key `passing`.
    fn write_next(&mut self, count: u64) -> Result<()> {
        let Some(agent) = &self.agent else { return Ok(()) };
        let value = count.to_string();
        agent.api.set("count", &value)?;
        self.keys.insert("count".to_owned(), value.clone());
        self.counted_at.insert(count, Instant::now());
        if count.is_multiple_of(5) {
            if self.keys.remove("passing").is_some() {
                agent.api.delete("passing")?;
            } else {
                agent.api.set("passing", &value)?;
                self.keys.insert("passing".to_owned(), value);
            }
            self.writes += 1;
        }
        self.writes += 1;
        Ok(())
    }
}

fn tls_name(name: &str) -> String {
    format!("{name}.example")
}

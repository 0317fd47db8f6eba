//! `tidings follow`: runs a command with the list of chosen members, at the start and whenever that list changes.
//!
//! Events only say when to read the list again. So a lost event or a restart of the agent needs no special case.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tidings_services::internal::keys::{MAINTENANCE, MODE_KEY, list_key, plain_key};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::answers::{Member, Members};
use super::args::FollowArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::feed::{Feed, Item};
use super::members::members_path;
use super::output::complain;
use super::runner::{Job, Outcome, Runner};
use super::services::{Instance, instances};
use super::text::word;

/// How often to ask an agent that has no usable list. No event says that it has become synced.
const POLL: Duration = Duration::from_millis(200);
/// After this time without a usable list, the user is told why.
const SILENT_WAIT: Duration = Duration::from_secs(3);
/// How often to read a service without an event. None tells of holds, or of other spellings of its key.
const SERVICE_POLL: Duration = Duration::from_secs(2);
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

pub(crate) async fn follow(args: &FollowArgs) -> Result<(), CommandError> {
    let Some(runner) = Runner::new(&args.command, args.kill_after) else { unreachable!("clap requires a command") };
    let client = Client::new(&args.api)?;
    let follower = Follower {
        args,
        client,
        runner,
        stale: Notify::new(),
        held_is_stale: Notify::new(),
        held: Cell::new(None),
        withdrawn: Cell::default(),
    };

    let reading = async {
        tokio::try_join!(follower.read_events(), follower.read_holds(), follower.poll_service())
            .map(|(never, ..)| never)
    };
    follower.runner.until_stopped(reading, follower.apply_changes()).await
}

struct Follower<'a> {
    args: &'a FollowArgs,
    client: Client,
    runner: Runner<'a>,
    /// Notified when the list may have changed.
    stale: Notify,
    /// The same, for `held`.
    held_is_stale: Notify,
    /// The agent's latest list, if it has held members and the command may not have had it.
    held: Cell<Option<String>>,
    /// The members and ids of the instances that were last known to be drained or failing.
    withdrawn: Cell<BTreeSet<(String, String)>>,
}

#[derive(Deserialize)]
struct KeyEvent {
    key: String,
}

impl Follower<'_> {
    async fn read_events(&self) -> Result<Infallible, CommandError> {
        let query = self.args.service.as_deref().map(service_query).or_else(|| self.group_query());
        let query = query.unwrap_or_else(|| format!("key_prefix={}", segment(common_prefix(self.keys()))));
        let mut feed = Feed::new(&self.client, format!("/v1/events?{query}"));
        loop {
            if let Item::Event(event) = feed.next().await?
                && let Ok(KeyEvent { key }) = serde_json::from_str(&event.data)
                && !self.keys().any(|followed| followed == key)
            {
                continue;
            }
            self.stale.notify_one();
            self.held_is_stale.notify_one();
        }
    }

    /// Reads a hold as soon as it begins. The list before it is often short, and an agent that restarts while it is cut
    /// off gives no other until gossip is back.
    async fn read_holds(&self) -> Result<Infallible, CommandError> {
        let Some(query) = self.group_query() else { return std::future::pending().await };
        loop {
            self.held_is_stale.notified().await;
            let began = Instant::now();
            if let Ok((_, members)) = self.client.get::<Members<u64>>(&format!("/v1/members?{query}")).await {
                let is_holding = members.members.iter().any(|member| member.held == Some(true));
                self.held.set(is_holding.then(|| self.format(&members)));
            }
            // Steady changes must not keep the agent busy.
            sleep((10 * began.elapsed()).min(POLL)).await;
        }
    }

    async fn poll_service(&self) -> Result<Infallible, CommandError> {
        while self.args.service.is_some() {
            sleep(SERVICE_POLL).await;
            self.stale.notify_one();
        }
        std::future::pending().await
    }

    async fn apply_changes(&self) -> Result<Infallible, CommandError> {
        // Read the first list only once the stream is open, so that no change falls between them.
        self.stale.notified().await;
        let mut list = self.list().await?;
        let mut pause = FIRST_RETRY;
        loop {
            match self.runner.run(Job { input: list.clone().into_bytes(), ..Job::default() }).await {
                Outcome::Succeeded(_) => {
                    pause = FIRST_RETRY;
                    list = self.list_other_than(&list).await?;
                }
                Outcome::Failed(problem) => {
                    complain(&format_args!("{problem}; trying again in {pause:?}, or after a change"));
                    list = match timeout(pause, self.list_other_than(&list)).await {
                        Ok(changed) => changed?,
                        Err(_) => self.list().await?,
                    };
                    pause = (2 * pause).min(LONGEST_RETRY);
                }
            }
        }
    }

    async fn list_other_than(&self, previous: &str) -> Result<String, CommandError> {
        loop {
            self.stale.notified().await;
            // Later events do not extend this wait, so steady changes cannot hold the command back.
            sleep(self.args.settle).await;
            let list = self.list().await?;
            if list != previous {
                return Ok(list);
            }
        }
    }

    /// Returns the command's input, as soon as the agent has a complete list.
    async fn list(&self) -> Result<String, CommandError> {
        let mut tell_at = Some(Instant::now() + SILENT_WAIT);
        loop {
            let obstacle = match self.read().await {
                Ok(Ok(list)) => {
                    self.held.set(None);
                    return Ok(list);
                }
                Ok(Err(obstacle)) => obstacle.to_owned(),
                Err(error) if error.may_end_with_a_restart() => error.to_string(),
                Err(error) => return Err(error),
            };
            if let Some(list) = self.held.take() {
                // The agent may have a later list once it answers.
                self.stale.notify_one();
                return Ok(list);
            }
            if tell_at.is_some_and(|time| time <= Instant::now()) {
                complain(&format_args!("waiting: {obstacle}"));
                tell_at = None;
            }
            sleep(POLL).await;
        }
    }

    /// Returns the command's input, or why the agent's answer is none.
    async fn read(&self) -> Result<Result<String, &'static str>, CommandError> {
        if let Some(name) = &self.args.service {
            let instances = self.routable(instances(&self.client, name).await?);
            return Ok(Ok(format_instances(instances, self.args.api.json)));
        }

        let path = match self.group_query() {
            Some(query) => format!("/v1/members?{query}"),
            None => members_path(&self.args.show, &self.args.having),
        };
        let (_, members) = self.client.get::<Members<u64>>(&path).await?;
        Ok(match members.synced {
            false => Err("the agent is not synced yet; 'tidings members' says why"),
            true if is_leaving(&members) => Err("the agent is leaving"),
            true => Ok(self.format(&members)),
        })
    }

    /// Keeps the instances that get requests. An agent that has crashed may hold some that were withdrawn just before.
    fn routable(&self, mut instances: Vec<Instance>) -> Vec<Instance> {
        let key = |instance: &Instance| (instance.member.clone(), instance.id.clone());
        let before = self.withdrawn.take();
        let is_withdrawn = |instance: &Instance| match &*instance.state {
            "drained" | "failing" => true,
            "held" => before.contains(&key(instance)),
            _ => false,
        };
        self.withdrawn.set(instances.iter().filter(|instance| is_withdrawn(instance)).map(key).collect());

        instances.retain(|instance| matches!(&*instance.state, "serving" | "held") && !is_withdrawn(instance));
        instances
    }

    /// With `--hold`, returns the query for the agent's group, which then chooses the members.
    fn group_query(&self) -> Option<String> {
        let mut pairs = vec![format!("hold_s={}", self.args.hold?.as_secs_f64())];
        pairs.extend(self.args.having.iter().map(|condition| format!("having={}", segment(&condition.to_string()))));
        pairs.extend(self.listed_keys().into_iter().map(|key| format!("show={}", segment(key))));
        Some(pairs.join("&"))
    }

    /// Returns the keys on which the list depends.
    fn keys(&self) -> impl Iterator<Item = &str> {
        self.args.show.iter().chain(self.args.having.iter().map(|condition| &condition.key)).map(String::as_str)
    }

    fn format(&self, members: &Members<u64>) -> String {
        let FollowArgs { having, state, hold, api, .. } = self.args;
        let mut chosen: Vec<_> =
            members.members.iter().filter(|member| hold.is_some() || member.matches(having, state)).collect();
        chosen.sort_by_key(|member| &member.name);
        let keys = self.listed_keys();
        if api.json {
            let members: Vec<_> = chosen.iter().map(|member| object(member, &keys)).collect();
            format!("{}\n", json!({"members": members}))
        } else {
            chosen.iter().map(|member| line(member, &keys)).collect()
        }
    }

    /// Returns the keys of `--show`, or else those that are a filter by themselves.
    fn listed_keys(&self) -> Vec<&str> {
        if !self.args.show.is_empty() {
            return self.args.show.iter().map(String::as_str).collect();
        }
        let bare = self.args.having.iter().filter(|condition| condition.value.is_none() && !condition.is_negated);
        bare.map(|condition| condition.key.as_str()).collect()
    }
}

/// Returns the query for a group that changes when a service does.
fn service_query(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let [offers, is_in, list] = [plain_key(&name), format!("{MODE_KEY}!={MAINTENANCE}"), list_key(&name)]
        .map(|text| segment(&text).to_string());
    format!("hold_s=0&having={offers}&having={is_in}&show={list}")
}

fn format_instances(mut instances: Vec<Instance>, as_json: bool) -> String {
    instances.sort_by(|one, other| (&one.member, &one.id).cmp(&(&other.member, &other.id)));
    if as_json {
        let object = |it: &Instance| json!({"member": it.member, "id": it.id, "address": it.address, "held": it.state == "held"});
        return format!("{}\n", json!({"instances": Vec::from_iter(instances.iter().map(object))}));
    }
    let line =
        |it: &Instance| [&it.member, &*it.id, it.address.as_deref().unwrap_or_default()].map(word).join("\t") + "\n";
    instances.iter().map(line).collect()
}

fn common_prefix<'a>(keys: impl Iterator<Item = &'a str>) -> &'a str {
    let common = keys.reduce(|prefix, key| {
        let shared = prefix.chars().zip(key.chars()).take_while(|(a, b)| a == b);
        &prefix[..shared.map(|(a, _)| a.len_utf8()).sum()]
    });
    common.unwrap_or_default()
}

fn is_leaving(members: &Members<u64>) -> bool {
    members.members.iter().any(|member| member.name == members.self_name && member.state == "left")
}

fn line(member: &Member<u64>, keys: &[&str]) -> String {
    let mut fields = vec![word(&member.name), word(&member.address)];
    for key in keys {
        fields.push(word(member.values.get(*key).map_or("", String::as_str)));
    }
    fields.join("\t") + "\n"
}

fn object(member: &Member<u64>, keys: &[&str]) -> serde_json::Value {
    let values: BTreeMap<_, _> = keys.iter().filter_map(|key| member.values.get_key_value(*key)).collect();
    let mut object = json!({"name": member.name, "address": member.address, "values": values});
    if let Some(held) = member.held {
        object["held"] = held.into();
    }
    object
}

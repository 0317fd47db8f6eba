//! Arguments of the commands that talk to an agent.

use std::convert::Infallible;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use tidings_http::internal::{Condition, MAX_HOLD};
use tidings_tokio::Address;
use tidings_tokio::core::ParseAddressError;

use super::address::ApiAddress;
use super::history::HistoryArgs;
use super::recover::RecoverArgs;
use super::shared::SharedCommand;
use crate::words::{duration, key_value, plain};

const API_VARIABLE: &str = "TIDINGS_API";
pub(super) const DEFAULT_API: &str = "127.0.0.1:8000";
const KINDS: [&str; 3] = ["broadcast", "direct", "query"];

/// The commands that talk to a running agent.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum AgentCommand {
    /// Say what is wrong in the cluster now, worst first, and what to do.
    ///
    /// The exit code is 0 if nothing is wrong, and 6 if there are problems. It is 7 if the agent cannot tell, or cannot
    /// be asked. Drains, deploys and notes do not count as problems. The list is about the whole cluster, so this is
    /// no readiness probe.
    Status(ApiArgs),
    /// List the members as the agent sees them, with problems first.
    #[command(after_help = "Examples:\n  \
        tidings members --state suspect,dead\n  \
        tidings members role=web 'mode!=maintenance' --show zone")]
    Members(MembersArgs),
    /// List the services and their health, or the instances of one service.
    ///
    /// A member offers a service with the key service.NAME and the value HOST:PORT, and further instances
    /// with agent.instance.NAME/ID.
    Services {
        /// Show the instances of this service.
        #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
        name: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Stop new requests to the agent's host, to one of its services, or to one instance.
    ///
    /// It fails if no other member confirms the drain, or if another member still serves on this host. The drain stands
    /// in both cases.
    ///
    /// Give the proxies a few seconds before you stop anything. A drain outlasts restarts.
    #[command(after_help = "Examples:\n  \
        tidings drain --reason 'new kernel'\n  \
        tidings drain orders blue --reason deploy")]
    Drain {
        /// Why, in up to 200 characters. Every agent shows it.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// Drain even the cluster's last serving instance, or a host that has another mode or another serving member.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: DrainArgs,
    },
    /// End the drain of the agent's host, of one of its services, or of one instance.
    #[command(after_help = "Example:\n  tidings undrain orders green --wait 30s")]
    Undrain {
        /// Wait until the instance serves, and fail after this time. It need not have been drained.
        #[arg(long, value_name = "TIME", value_parser = some_time, requires = "name")]
        wait: Option<Duration>,
        #[command(flatten)]
        target: DrainArgs,
    },
    /// List all key-values, or those of one member.
    Keys {
        /// Show only this member's keys.
        #[arg(value_name = "MEMBER")]
        node: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// List the members that have a key, with their values.
    ///
    /// To generate an encryption key, use 'tidings keygen'.
    Key {
        /// The key to look for.
        #[arg(value_name = "KEY")]
        key: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Print one value, of the agent or of another member.
    ///
    /// A pipe or a file gets the exact value, followed by one newline. A terminal gets unusual characters escaped.
    #[command(override_usage = "tidings get [OPTIONS] [MEMBER] <KEY>")]
    #[command(after_help = "Examples:\n  \
        tidings get role\n  \
        tidings get web-1 role")]
    Get {
        /// The key, optionally preceded by the member to read it from. The default is the agent.
        // With two arguments, clap takes what follows `--` for the last one.
        #[arg(value_name = "[MEMBER] KEY", required = true, num_args = 1..=2)]
        words: Vec<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Set one of the agent's own keys.
    #[command(after_help = "Examples:\n  \
        tidings set role web\n  \
        tidings set load 0.7 --ttl 30s")]
    Set {
        /// The key to set, or KEY=VALUE as one argument.
        #[arg(value_name = "KEY")]
        key: String,
        /// The value. `-` reads standard input, including any final newline.
        #[arg(value_name = "VALUE", allow_negative_numbers = true)]
        value: Option<String>,
        /// Delete the key after this time, such as 30s or 5m.
        #[arg(long, value_name = "TIME", value_parser = duration)]
        ttl: Option<Duration>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Delete one of the agent's own keys.
    Delete {
        /// The key to delete.
        #[arg(value_name = "KEY")]
        key: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Read and write the keys that the whole cluster shares. The agent needs --shared.
    #[command(subcommand)]
    Shared(SharedCommand),
    /// List which members and instances were away, when, and why.
    ///
    /// This is what one agent saw, with the latest at the bottom. A line that begins with ! is trouble. The
    /// history outlasts restarts.
    #[command(after_help = "Examples:\n  \
        tidings history --since 12h\n  \
        tidings history web-1 --since 2026-03-01T08:00:00Z --exact\n  \
        tidings history --service orders")]
    History(HistoryArgs),
    /// List the live members that own a shard key, with the primary owner first.
    ///
    /// The result is the same as that of 'owners' in the library.
    #[command(after_help = "Example:\n  tidings owners user-42 --count 2 --having role=db --distinct zone")]
    Owners(OwnersArgs),
    /// Print a line for each event from now on.
    #[command(after_help = "Example:\n  tidings watch --since 15m --member web-1")]
    Watch(WatchArgs),
    /// Run a command with the list of matching members, now and whenever it changes.
    ///
    /// The command reads a line for each member on its standard input: the name, the gossip address and the values of
    /// the listed keys, separated by tabs. Unusual characters are percent-encoded, and a missing or empty value is
    /// "-". With --json, it reads one document. A command that fails is run again.
    #[command(after_help = "Examples:\n  \
        tidings follow --service orders -- nginx-upstream\n  \
        tidings follow grpc 'mode!=maintenance' --hold 1h -- cat")]
    Follow(FollowArgs),
    /// Send a message to all live members, and to this agent's listeners.
    Broadcast {
        /// The message, up to 1,200 bytes. `-` reads standard input.
        #[arg(value_name = "TEXT", allow_negative_numbers = true)]
        text: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Send a message to one live member, and wait until it has arrived.
    #[command(after_help = "Example:\n  tidings send web-1 flush-cache")]
    Send {
        /// The name of the recipient.
        #[arg(value_name = "MEMBER")]
        node: String,
        /// The message, up to about 65,000 bytes. `-` reads standard input.
        #[arg(value_name = "TEXT", allow_negative_numbers = true)]
        text: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Send a query to all live members, and list their answers and who did not answer.
    #[command(after_help = "Example:\n  tidings query uptime --wait 2s")]
    Query(QueryArgs),
    /// Print each message that the agent receives, or run a command for it.
    ///
    /// The command reads the message on its standard input. TIDINGS_MESSAGE_KIND holds its kind, and
    /// TIDINGS_MESSAGE_FROM its sender, which any member can forge in a broadcast or a query. If the command succeeds
    /// for a query, its output is the answer.
    #[command(after_help = "Examples:\n  \
        tidings listen\n  \
        tidings listen --kind query -- uptime")]
    Listen(ListenArgs),
    /// Compare the views of several agents, to detect a split cluster.
    ///
    /// The agent asks the other agents that run with --http-announce.
    Views(ApiArgs),
    /// Make the agent join a cluster through one of its members. The agent dials it once.
    Join {
        /// The member's gossip address, such as 10.0.0.1:7000, or dnssrv+NAME.
        #[arg(value_name = "HOST:PORT", value_parser = address)]
        address: Address,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Make the agent forget a dead member, and release its name for another certificate.
    ///
    /// Without --everywhere, only the agent that you ask forgets it. A live member is not forgotten; stop or evict it first.
    Forget {
        /// The name of a member that is dead or has left.
        #[arg(value_name = "MEMBER")]
        node: String,
        /// Also end the member's alarms and holds at all other agents, even those that are down now. They do not release
        /// its name.
        #[arg(long)]
        everywhere: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Make the agent reload its encryption keys or certificates, and optionally its settings.
    ///
    /// The command fails if the agent keeps the old ones.
    Reload {
        /// Also read the settings again. Checks, key_values, seeds and log.filter apply at once; other changes are
        /// listed, and need a restart. Invalid settings change nothing.
        #[arg(long)]
        settings: bool,
        /// Load the new encryption keys or certificates even if that cuts off live members. Use this to evict them.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// List, restore or discard the stored keys that the agent has set aside.
    ///
    /// It sets own and shared keys aside if they may be another cluster's or another node's, or may have been deleted.
    #[command(after_help = "Example:\n  tidings recover --restore feature.search")]
    Recover(RecoverArgs),
    /// Print a link to the agent's web UI.
    ///
    /// The link contains the token, so keep it to yourself.
    Ui(ApiArgs),
    /// Make the agent leave the cluster and stop.
    Leave(ApiArgs),
}

#[derive(Args, Clone, Debug)]
pub(crate) struct DrainArgs {
    /// The service, or an instance as NAME/ID. The default is the whole host.
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,

    /// The instance. That of the key service.NAME is called default.
    #[arg(value_name = "ID")]
    pub(crate) id: Option<String>,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct MembersArgs {
    /// Show only members that match all of these filters: KEY, !KEY, KEY=VALUE or KEY!=VALUE.
    #[arg(value_name = "FILTER", value_parser = condition)]
    pub(crate) having: Vec<Condition>,

    /// Show only members in these states, separated by commas.
    #[arg(long, value_enum, value_name = "STATE", value_delimiter = ',')]
    pub(crate) state: Vec<State>,

    /// Add a column for each of these keys, such as role,version.
    #[arg(long, value_name = "KEYS", value_delimiter = ',', value_parser = key)]
    pub(crate) show: Vec<String>,

    /// The order of the members.
    #[arg(long, value_enum, value_name = "ORDER", default_value_t = Order::Trouble)]
    pub(crate) sort: Order,

    /// Add columns for phi, number of keys, version, heartbeat and generation.
    #[arg(long)]
    pub(crate) wide: bool,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum State {
    Live,
    Suspect,
    Dead,
    Left,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    /// Dead members first, then suspected ones, then the others; the latest change first.
    Trouble,
    /// By name.
    Name,
    /// The latest change of state first.
    Latest,
    /// The highest phi first.
    Phi,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct OwnersArgs {
    /// The shard key: any text, such as a user id.
    #[arg(value_name = "KEY")]
    pub(crate) key: String,

    /// The number of owners.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) count: usize,

    /// Consider only members that match this filter: KEY, !KEY, KEY=VALUE or KEY!=VALUE. Can be repeated.
    #[arg(long, value_name = "FILTER")]
    pub(crate) having: Vec<String>,

    /// Consider only members in these states, separated by commas.
    #[arg(long, value_name = "STATE", value_delimiter = ',', value_parser = ["live", "suspect"])]
    pub(crate) state: Vec<String>,

    /// Weigh each member by the integer that it publishes in this key. A member without one owns nothing.
    #[arg(long, value_name = "KEY", value_parser = key)]
    pub(crate) weight: Option<String>,

    /// Choose owners that differ in the value of this key, such as zone. A member without it owns nothing.
    #[arg(long, value_name = "KEY", value_parser = key)]
    pub(crate) distinct: Option<String>,

    /// Add a column for each of these keys, such as address,zone.
    #[arg(long, value_name = "KEYS", value_delimiter = ',', value_parser = key)]
    pub(crate) show: Vec<String>,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct WatchArgs {
    /// Show only events of this member.
    #[arg(long, value_name = "MEMBER")]
    pub(crate) member: Option<String>,

    /// Show only key changes whose key starts with this prefix.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) key_prefix: Option<String>,

    /// Start with past events, going back this far, such as 15m. The agent keeps the last 4,096 in memory.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) since: Option<Duration>,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct FollowArgs {
    /// List only members that match all of these filters: KEY, !KEY, KEY=VALUE or KEY!=VALUE.
    #[arg(value_name = "FILTER", value_parser = condition)]
    pub(crate) having: Vec<Condition>,

    /// List only members in these states, separated by commas.
    #[arg(long, value_enum, value_name = "STATE", value_delimiter = ',', default_value = "live,suspect")]
    pub(crate) state: Vec<State>,

    /// List the values of these keys, such as service.orders,zone. By default, those of the filters of the form KEY.
    #[arg(long, value_name = "KEYS", value_delimiter = ',', value_parser = key)]
    pub(crate) show: Vec<String>,

    /// If all matching members seem to have ended, keep listing them for at most this time, such as 1h.
    ///
    /// Their services may well be running: gossip to this agent may be blocked, or only their agents may have stopped. A
    /// member that stops matching the filters is always removed at once. With --json, each member has the field "held".
    #[arg(long, value_name = "TIME", value_parser = hold, conflicts_with = "state")]
    pub(crate) hold: Option<Duration>,

    /// List the instances of this service that get requests, instead of members: the member, the id and the address.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = ["having", "state", "show", "hold"])]
    pub(crate) service: Option<String>,

    /// After a change, wait this long for further ones.
    #[arg(long, default_value = "200ms", value_name = "TIME", value_parser = some_time)]
    pub(crate) settle: Duration,

    /// Kill the command if it runs for longer than this. By default, there is no limit.
    #[arg(long, value_name = "TIME", value_parser = some_time)]
    pub(crate) kill_after: Option<Duration>,

    /// The program and its arguments. No shell is involved.
    #[arg(value_name = "COMMAND", last = true, required = true)]
    pub(crate) command: Vec<OsString>,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct QueryArgs {
    /// The question, up to 1,200 bytes. `-` reads standard input.
    #[arg(value_name = "TEXT", allow_negative_numbers = true)]
    pub(crate) text: String,

    /// How long to wait for members that have not answered, up to 1h.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = some_time)]
    pub(crate) wait: Duration,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ListenArgs {
    /// Receive only messages of these kinds, separated by commas.
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = KINDS, default_values = KINDS)]
    pub(crate) kind: Vec<String>,

    /// Kill the command if it runs for longer than this. By default, there is no limit.
    #[arg(long, value_name = "TIME", value_parser = some_time, requires = "command")]
    pub(crate) kill_after: Option<Duration>,

    /// The program and its arguments. No shell is involved.
    #[arg(value_name = "COMMAND", last = true, conflicts_with = "json")]
    pub(crate) command: Vec<OsString>,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ApiArgs {
    /// The address of the agent's API, as in its --http option, such as localhost:8000.
    #[arg(long, env = API_VARIABLE, default_value = DEFAULT_API, value_name = "HOST:PORT", value_parser = api)]
    pub(crate) api: ApiAddress,

    /// File with the agent's token. By default, the token comes from TIDINGS_HTTP_TOKEN or TIDINGS_HTTP_TOKEN_FILE, or
    /// is the one that this user's agent has generated.
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,

    /// Time limit for connecting to the agent and for each part of its answer.
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = some_time)]
    pub(crate) timeout: Duration,

    /// Print JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Parses `--api`. An empty `TIDINGS_API`, as from an unfilled template, selects the default address.
fn api(text: &str) -> Result<ApiAddress, String> {
    let is_unfilled = text.is_empty() && std::env::var_os(API_VARIABLE).is_some_and(|text| text.is_empty());
    if is_unfilled { DEFAULT_API } else { text }.parse()
}

/// Parses a filter, with the same tolerance for quotes and blanks as a key-value.
fn condition(text: &str) -> Result<Condition, String> {
    let mut condition = match key_value(text) {
        Ok((key, value)) => Condition::parse(&format!("{key}={value}")),
        Err(_) => Condition::parse(plain(text)),
    };
    // `KEY != VALUE` is read like `KEY = VALUE`.
    if condition.key.ends_with(' ') {
        condition.value = condition.value.map(|value| value.trim().to_string());
    }
    condition.key = plain(&condition.key).to_string();
    if condition.key.is_empty() {
        return Err("a key must not be empty; write KEY=VALUE, KEY!=VALUE, KEY or !KEY".to_string());
    }
    Ok(condition)
}

fn key(text: &str) -> Result<String, Infallible> {
    Ok(plain(text).to_string())
}

fn address(text: &str) -> Result<Address, ParseAddressError> {
    Address::parse_seed(plain(text), None)
}

fn hold(text: &str) -> Result<Duration, String> {
    match duration(text) {
        Ok(time) if time <= MAX_HOLD => Ok(time),
        Ok(_) => Err(format!("write a time of at most {}days, such as 1h", MAX_HOLD.as_secs() / 86_400)),
        Err(error) => Err(format!("{error}; write a time such as 1h")),
    }
}

pub(super) fn some_time(text: &str) -> Result<Duration, String> {
    match duration(text) {
        Ok(Duration::ZERO) => Err("write a time above zero, such as 10s".into()),
        Ok(time) => Ok(time),
        Err(error) => Err(format!("{error}; write a time such as 10s or 500ms")),
    }
}

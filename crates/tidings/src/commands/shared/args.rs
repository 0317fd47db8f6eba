//! Arguments of `tidings shared`.

use std::time::Duration;

use clap::{Args, Subcommand};

use crate::commands::args::{ApiArgs, some_time};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SharedCommand {
    /// Print the value of a shared key.
    ///
    /// A pipe or a file gets the exact value, followed by one newline. A terminal gets unusual characters escaped.
    Get {
        /// The key to read.
        #[arg(value_name = "KEY")]
        key: String,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// Set a shared key. Of two concurrent writes, one is lost.
    #[command(after_help = "Example:\n  tidings shared set feature.search on --copies 2")]
    Set {
        /// The key to set, or KEY=VALUE as one argument.
        #[arg(value_name = "KEY")]
        key: String,
        /// The value. `-` reads standard input, including any final newline.
        #[arg(value_name = "VALUE", allow_negative_numbers = true)]
        value: Option<String>,
        /// Use this stamp instead of the current time. The write is refused if the key has a later one.
        #[arg(long, value_name = "NUMBER")]
        stamp: Option<u64>,
        #[command(flatten)]
        write: WriteArgs,
    },
    /// Delete a shared key.
    Delete {
        /// The key to delete.
        #[arg(value_name = "KEY")]
        key: String,
        #[command(flatten)]
        write: WriteArgs,
    },
    /// List the shared keys with their values.
    List {
        /// List only the keys that begin with this text.
        #[arg(value_name = "PREFIX")]
        prefix: Option<String>,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// Print a line for each shared key, and then for each change.
    ///
    /// After a lost connection, it prints what has changed meanwhile, including deletions.
    Watch {
        /// Watch only the keys that begin with this text.
        #[arg(value_name = "PREFIX")]
        prefix: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

#[derive(Args, Clone, Debug)]
pub(crate) struct ReadArgs {
    /// If the agent has not fetched the cluster's shared keys yet, print what it has stored, with a warning.
    #[arg(long)]
    pub(crate) stale: bool,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct WriteArgs {
    /// Wait until this many other participants hold the write. If they do not, the command fails, but the write stands.
    #[arg(long, value_name = "N")]
    pub(crate) copies: Option<usize>,

    /// How long to wait for the copies, up to 1m.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = some_time, requires = "copies")]
    pub(crate) wait: Duration,

    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

//! Version 1 of a node's HTTP API. `crates/tidings/README.md` documents it for users.
//!
//! [`routes`] lists the routes of one node. [`mount`] adds the page, and wraps them in the checks of [`access`].

mod access;
mod api;
mod call;
mod certainty;
mod choice;
mod copies;
mod diagnostics;
mod events;
mod exchanges;
mod filter;
mod forget;
mod groups;
mod history;
mod inbox;
mod join;
mod json;
mod keys;
mod large;
mod lists;
mod messages;
mod mount;
mod owners;
mod page;
mod path;
mod problem;
mod recovery;
mod routes;
mod runtime;
mod scrape;
mod services;
mod set_aside;
mod shared;
mod shared_store;
mod stats;
mod stream;
mod targets;
mod token;
mod value;
mod view;
mod views;
mod warnings;
mod writer;

/// Parts that the `tidings` program shares with this crate. They can change in any release.
pub mod internal {
    pub use super::access::{AcceptedTokens, TokenSource, for_this_machine, is_this_machine};
    pub use super::api::ReloadRequest;
    pub use super::call::call;
    pub use super::diagnostics::Diagnostics;
    pub use super::filter::Condition;
    pub use super::groups::MAX_HOLD;
    pub use super::inbox::UnreadMessage;
    pub use super::mount::DEFAULT_MAX_STREAMS;
    pub use super::mount::agent::{AgentOptions, catalogue_of, history_of, is_leaving, take_unread};
    pub use super::page::{PageNode, router as page};
    pub use super::problem::Problem;
    pub use super::routes::{unknown_path, wrong_method};
    pub use super::set_aside::{Decision, Recovery, SetAside, SetAsideValue};
    pub use super::shared_store::SharedStore;
    pub use super::warnings::open_to_all;
    pub use super::writer::KeyWriter;
    pub use crate::metrics::output::Output as MetricsOutput;
}

pub use self::mount::{Api, ApiBuilder};
pub use self::token::{Token, TokenError};

//! Parts that the other crates of tidings share with this one. They can change in any release.

// For the runtime crates.
pub use crate::builder::start::{Life, life};
pub use crate::overviews::overview;
pub use crate::runtime::flaws::AddressFlaw;
pub use crate::runtime::host::{begin_connect, resolve, resolve_ipv4};
pub use crate::runtime::segments::announce_segment_size;

// For tidings-services, whose lookups they make cheaper or let the agent store.
pub use crate::cluster::internal::{indexed_group, lacking_first_keys, sleep};
pub use crate::group::{group_revision, is_same_edition, upcoming_holds};
pub use crate::node::first_keys::TIME_FOR_KEYS;
pub use crate::runtime::blocking::pooled;

// For tidings-http and the agent.
pub use crate::builder::advertise::Advertise;
pub use crate::builder::map::{Resumption, resume};
pub use crate::builder::mistakes::{foreign_address, unfilled};
pub use crate::builder::options::Options;
pub use crate::builder::start::{Unstarted, check_addresses, check_quietly};
pub use crate::cluster::internal::{
    dismiss, has_fetched_ended, identity, is_fetched, may_be_cut_off, may_have_outdated_key, misses_members,
    missing_members, notices, own_lifetimes, publish_agent_report, refuse_direct_messages, refused_names, tcp_failure,
};
#[cfg(feature = "tls-no-provider")]
pub use crate::encryption::tls::pem::{Purpose, authorities_in};
pub use crate::files::{PUBLIC_ADVICE, is_public, read_text, replace_file, state_dir};
pub use crate::identity::Identity;
pub use crate::map::{
    adopt_entries, has_refused_saved, is_map_alone, is_map_cut_short, is_map_held, oldest_deletion_age, release_map,
    restore_map, take_set_aside, take_written_alone,
};
pub use crate::node::congestion::LASTING_THROTTLE;
pub use crate::node::refusals::RefusedName;
pub use crate::notices::{Notice, Topic};
pub use crate::remembered::give_up_local_members;
pub use crate::remembered::origin::{Origin, Seeds, peek_remembered};
pub use crate::shell::{command_line, shell_word};
pub use crate::text::{QUOTES, holds_secret, is_blank, is_secret_path, plain, shown_path};

// For the agent and the Python package.
pub use crate::builder::plaintext::called_by;
pub use crate::error::plaintext::{Caller, OnLoopback};

/// The parts of [`NodeSettings`](crate::NodeSettings).
#[cfg(feature = "settings")]
pub mod settings {
    pub use crate::builder::settings::field::{Field, Place};
    pub use crate::builder::settings::table::{NODE_SETTINGS, Row};
    pub use crate::builder::settings::value::Value;
    pub use crate::builder::settings::values::{Preset, TlsValues, Values};
    pub use crate::builder::settings::words::{duration, key_value, may_hold_secret, shown, unquoted};
    pub use crate::builder::settings::{put, text_of_variable, variable_of};
}

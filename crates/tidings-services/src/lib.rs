//! Services, their instances and their drains in a tidings cluster, on any runtime.

mod catalogue;
mod drain;
mod erased;
#[cfg(feature = "history")]
mod health;
#[cfg(feature = "history")]
mod history;
mod keys;
mod registry;
mod task;
mod time;
mod warning;

/// Parts that tidings-http and the `tidings` program share with this crate. They can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::catalogue::saved::{Saved, SavedServices};
    pub use crate::catalogue::service::{Instance, Instances};
    pub use crate::catalogue::survey::{InstanceHealth, MAX_REASON_CHARS, ServiceHealth, State, survey};
    pub use crate::catalogue::{Catalogue, Lookup, MAX_SERVICES};
    pub use crate::time::{now_ms, seconds};
    pub use crate::warning::Warning;

    /// How the keys of services are spelt.
    pub mod keys {
        pub use crate::keys::*;
    }

    /// What this host offers.
    pub mod registry {
        pub use crate::drain::{last_instance, sharing_addresses};
        pub use crate::registry::registrations::Registrations;
        pub use crate::registry::*;
    }

    /// The agents' reports on themselves, and the warnings that follow from them.
    #[cfg(feature = "history")]
    pub mod health {
        pub use crate::health::*;
    }

    /// Which members and instances were away, when, and why.
    #[cfg(feature = "history")]
    pub mod history {
        pub use crate::history::*;
    }
}

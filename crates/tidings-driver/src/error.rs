//! The errors that several modules return or inspect. An error of a single call is beside that call.

pub(crate) mod advertise;
pub(crate) mod failure;
#[cfg(feature = "key")]
pub(crate) mod key;
pub(crate) mod plaintext;
#[cfg_attr(not(feature = "tls-no-provider"), path = "error/refusal/disabled.rs")]
pub(crate) mod refusal;
pub(crate) mod start;
pub(crate) mod stream;
#[cfg(feature = "tls-no-provider")]
pub(crate) mod tls;
pub(crate) mod wait;

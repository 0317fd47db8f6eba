//! The types and tools that all other modules use: ids, time, random numbers and encodings.

pub mod compact;
#[cfg(feature = "durations")]
pub mod durations;
pub(crate) mod error;
pub(crate) mod id;
pub(crate) mod identity;
pub(crate) mod map_names;
#[cfg(feature = "record")]
pub(crate) mod pairs;
pub mod pasted;
pub(crate) mod protobuf;
#[cfg(feature = "serde")]
pub(crate) mod readable;
pub(crate) mod rng;
pub(crate) mod time;
pub(crate) mod work;

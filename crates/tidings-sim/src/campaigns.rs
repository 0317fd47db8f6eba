//! The searches that check tidings itself through the command `tidings-sim`. They are no part of the library's API.

pub(crate) mod ordinary;
pub(crate) mod users;

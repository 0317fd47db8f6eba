//! Members and strangers that lie.

mod invented_members;
mod lying_members;
mod lying_strangers;
mod rivals;
mod third_party_addresses;

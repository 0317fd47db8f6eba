//! Members and strangers that lie.

mod false_deaths;
mod false_lives;
mod invented_members;
mod liar;
mod lying_members;
mod lying_strangers;
mod rivals;
mod third_party_addresses;

//! Tests of `Endpoint`, `Link` and `Keys`, through their public calls.
#![cfg(test)]

mod clocks;
mod cluster;
mod common;
mod eviction;
mod guards;
mod keys;
mod link;
mod network;
mod plaintext;
mod readme;
mod shared_map;
mod strangers;
mod streams;

//! Tests of `Endpoint`, `Link` and `Keys`, through their public calls.
#![cfg(test)]

mod clocks;
mod cluster;
mod guards;
mod keys;
mod link;
mod net;
mod readme;
mod shared_map;
mod strangers;

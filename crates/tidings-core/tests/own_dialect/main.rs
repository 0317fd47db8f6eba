//! A node among peers whose messages of tidings' own dialect are written by hand. These are rules that a cluster gets
//! along without for a while, since other rules make up for them: simulations seldom notice when one is missing.

mod budgets;
mod callers;
mod containment;
mod detection;
mod ended;
mod evidence;
mod farewells;
#[rustfmt::skip]
#[allow(dead_code, clippy::all, unreachable_pub, unused_qualifications, reason = "written by prost-build")]
#[path = "../../src/wire/generated.rs"]
mod generated;
mod giving;
mod lies;
mod members;
mod names;
mod parcels;
mod peers;
mod synced;
mod tables;
mod unreachable;
mod verdicts;

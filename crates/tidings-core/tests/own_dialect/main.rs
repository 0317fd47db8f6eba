//! A node among peers whose messages of tidings' own dialect are written by hand. These are rules that a cluster gets
//! along without for a while, since other rules make up for them: simulations seldom notice when one is missing.

mod budgets;
mod callers;
mod containment;
mod detection;
mod ended;
mod evidence;
mod farewells;
mod giving;
mod lies;
mod members;
mod names;
mod peers;
mod synced;
mod tables;
mod unreachable;
mod verdicts;

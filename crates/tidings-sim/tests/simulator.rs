//! The simulator itself: its hosts, its recordings and its checks.

mod excuses;
mod hosts;
mod leader;
mod outcomes;
mod replay;

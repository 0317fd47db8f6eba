//! The recipes of tidings-tower's README, which prints each file whole.
#![allow(missing_docs, reason = "the README explains them")]

pub mod retry;
pub mod served_by;
pub mod streams;
pub mod tls;
pub mod web;

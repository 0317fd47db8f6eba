//! The history of one agent in virtual time, held against what really happened.

mod cases;
mod days;
mod endings;
mod problems;
mod random;
mod site;

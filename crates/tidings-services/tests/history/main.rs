//! The history of one agent in virtual time, held against what really happened.

mod alarms;
mod cases;
mod days;
mod endings;
mod everywhere;
mod late_keys;
mod long_days;
mod loops;
mod missing;
mod problems;
mod random;
mod seeds;
mod site;

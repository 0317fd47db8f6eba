//! Who is a member: joins, leaves, restarts, moves and upgrades.

mod ages;
mod changeover;
mod crowds;
mod deploy_costs;
mod joining;
mod leaving;
mod moves;
mod ordinary_days;
mod runs;
mod tree;
mod upgrade;
mod virtual_address;

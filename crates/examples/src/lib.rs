//! The parts of the examples that their tests also use.

pub mod sharded;

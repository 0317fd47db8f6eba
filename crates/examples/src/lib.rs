//! The parts of the examples that their tests also use.

pub mod balanced;
pub mod recipes;
pub mod sharded;

//! What an agent answers after a restart with its stored instances: real nodes and catalogues, in virtual time.
#![cfg(feature = "router")]

mod cases;
mod random;
mod site;

//! What an agent answers after a restart with its stored instances: real nodes and catalogues, in virtual time.

mod cases;
mod random;
mod site;

//! Links the tests into one program, so that their waits overlap. Only the log tests are a separate program.

mod arguments;
mod bounds;
mod changes;
mod conformance;
mod groups;
mod handover_page;
mod joining;
mod mistakes;
mod plaintext;
mod porting;
mod reading;
mod readme;
mod replication;
mod runtime;
mod services_page;
mod streams_page;
mod testing_page;
mod user_key;

//! The tests are one program: they wait most of the time, and so wait at the same time. Only those of the log are apart.

mod arguments;
mod busy;
mod changes;
mod conformance;
mod former_names;
mod reading;
mod readme;
mod replication;
mod runtime;
mod services_page;

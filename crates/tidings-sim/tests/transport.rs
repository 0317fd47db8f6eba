//! What carries exchanges: datagrams, kept connections and the pace of dials, and the messages that they deliver.

mod carriers;
mod kept;
mod messages;
mod pacing;
mod stray_datagrams;

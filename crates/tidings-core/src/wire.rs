//! The wire format, whose decoders are public so that you can fuzz them.
//!
//! [`aiocluster`] and [`tidings`] decode the packets of the two dialects. [`frame`] separates packets on a stream. The
//! contents of packets and their encoders are hidden, and any release may change them.

pub mod aiocluster;
pub(crate) mod claim;
pub(crate) mod datagram;
mod error;
pub mod frame;
/// The types that prost generates from the schema. Tests check both dialects' readers and writers against them.
#[cfg(test)]
#[rustfmt::skip]
#[allow(dead_code, clippy::all, unreachable_pub, unused_qualifications, reason = "written by prost-build")]
mod generated;
mod reader;
pub mod tidings;

pub use error::DecodeError;
pub(crate) use reader::count_fields;

//! The wire format: decodes and encodes packets.
//!
//! [`aiocluster`] and [`tidings`] contain the messages of the two dialects with their encodings. [`frame`] separates
//! packets on a stream.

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

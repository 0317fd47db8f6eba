//! The wire format: decodes and encodes packets.
//!
//! [`aiocluster`] and [`tidings`] contain the messages of the two dialects with their encodings. [`frame`] separates
//! packets on a stream.

pub mod aiocluster;
pub(crate) mod claim;
pub(crate) mod datagram;
mod error;
pub mod frame;
mod reader;
pub mod tidings;

pub use error::DecodeError;

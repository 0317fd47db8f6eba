//! The readers of formats 2 to 13, which postcard encoded by position.
//!
//! **This folder is frozen.** Its types mirror those of the versions that wrote these formats, because postcard stores
//! neither names nor lengths of fields. They must not follow the node's types, and so import none.
//!
//! A field that begins with `_` is only skipped. It has the simplest type with the same encoding: `u64` for an instant,
//! `i64` for a sign of life, `u32` for an enum without fields, a tuple for a struct, and a list of pairs for a map.

mod format_12;
mod id;
mod steps;

pub(super) use format_12::summary as summary_of_format_12;
pub(super) use steps::{describe_input, describe_outputs};

/// The first format whose recordings begin with a summary.
pub(super) const FIRST_WITH_SUMMARY: u32 = 13;

/// Returns the commit that replays `format`, if that is one of these formats.
pub(super) fn replayed_by(format: u32) -> Option<&'static str> {
    Some(match format {
        2 => "3cc0002",
        3 => "63bdc72",
        4 => "853b2dc",
        5 => "4f8477e",
        6 => "bcde5e7",
        7 => "f7c3bb0",
        8 => "8c1e255",
        9 => "e4683b3",
        10 => "65c559d",
        11 => "276d219",
        12 => "ed416ffe",
        13 => "b960f7de",
        _ => return None,
    })
}

//! Reads the records of format 2, in which evidence does not say whether a port refuses connections.

use alloc::vec::Vec;

use postcard::{Result, take_from_bytes};

use super::file::Record;
use super::output::Output;
use crate::event::{Event, EventKind};
use crate::evidence::Evidence;

/// The numbers of the variants that contain evidence.
const OUTPUT: u32 = 1;
const NODE_DIED: u32 = 2;
const NODE_SUSPECTED: u32 = 3;

/// Returns a record, and the bytes behind it.
pub(super) fn take_record(bytes: &[u8]) -> Result<(Record<'_>, &[u8])> {
    let (OUTPUT, rest) = take_from_bytes(bytes)? else { return take_from_bytes(bytes) };
    let ((answer, transmits, aborts, count), mut rest) = take_from_bytes(rest)?;
    let mut events = Vec::new();
    for _ in 0_usize..count {
        let (event, behind) = take_event(rest)?;
        events.push(event);
        rest = behind;
    }
    let ((responses, timeout), rest) = take_from_bytes(rest)?;
    Ok((Record::Output(Output { answer, transmits, aborts, events, responses, timeout, datagrams: Vec::new() }), rest))
}

fn take_event(bytes: &[u8]) -> Result<(Event, &[u8])> {
    let ((sequence, variant @ (NODE_DIED | NODE_SUSPECTED)), rest) = take_from_bytes(bytes)? else {
        return take_from_bytes(bytes);
    };
    let ((node, silent_for, detected_by, strength), rest) = take_from_bytes(rest)?;
    let evidence = Evidence::new(silent_for, detected_by, strength);
    let kind = match variant {
        NODE_DIED => EventKind::NodeDied { node, evidence },
        _ => EventKind::NodeSuspected { node, evidence },
    };
    Ok((Event { sequence, kind }, rest))
}

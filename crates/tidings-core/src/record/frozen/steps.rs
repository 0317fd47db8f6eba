//! The records that follow the checkpoint in formats 2 to 13. Each format only added variants, so one set of types reads
//! them all.

mod event;
mod input;
mod output;
mod values;

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use serde::Deserialize;

use self::input::Input;
use self::output::{Output, SentDatagram};

#[derive(Deserialize)]
enum Record<'a> {
    Input {
        at: u64,
        #[serde(borrow)]
        input: Input<'a>,
    },
    Output(Output<'a>),
    OutputAndDatagrams(Output<'a>, Vec<SentDatagram<'a>>),
}

/// Returns the time of an input in nanoseconds, its description, and the packet that came on a connection. Returns `None`
/// if `payload` is no input.
pub(crate) fn describe_input(payload: &[u8]) -> Option<(u64, String, Option<&[u8]>)> {
    let Record::Input { at, input } = postcard::from_bytes_exact(payload).ok()? else { return None };
    let packet = if let Input::Packet { packet, .. } = input { Some(packet) } else { None };
    Some((at, input.to_string(), packet))
}

/// Returns one line for each output, or `None` if `payload` has no outputs.
pub(crate) fn describe_outputs(payload: &[u8]) -> Option<Vec<String>> {
    match postcard::from_bytes_exact(payload).ok()? {
        Record::Input { .. } => None,
        Record::Output(output) => Some(output.lines(&[])),
        Record::OutputAndDatagrams(output, datagrams) => Some(output.lines(&datagrams)),
    }
}

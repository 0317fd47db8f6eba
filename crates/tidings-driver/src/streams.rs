//! Streams between the programs of two members.
//!
//! A stream's bytes pass only through its [`pipe`], in the tasks of its user. The node has a [`table`] of listeners and limits,
//! and one task that cuts the streams that may no longer exist ([`guard`]).

mod dial;
mod guard;
mod listener;
mod member_stream;
mod pipe;
mod table;

use tidings_core::internal::streams::MAX_STREAM_NAME_BYTES;

pub(crate) use dial::connect;
pub use listener::StreamListener;
pub(crate) use listener::listen;
pub use member_stream::MemberStream;

use crate::error::stream::StreamError;
use crate::node::Shared;

/// Checks what `listen` and `connect` both need.
fn check(shared: &Shared, name: &str) -> Result<(), StreamError> {
    if !(1..=MAX_STREAM_NAME_BYTES).contains(&name.len()) {
        return Err(StreamError::InvalidName { len: name.len() });
    }
    if shared.lifecycle.closing.is_raised() { Err(StreamError::Stopped) } else { Ok(()) }
}

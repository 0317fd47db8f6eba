//! Replaces `refusal` when TLS is off. No refusal can exist then.

use std::fmt;
use std::io;

#[derive(Debug)]
pub(crate) enum Refusal {}

impl Refusal {
    pub(crate) fn within(_: &io::Error) -> Option<Refusal> {
        None
    }

    pub(crate) fn is_silent(&self) -> bool {
        match *self {}
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

//! Replaces `record` when that feature is off. No file can exist, so none of this code is ever called.

#![expect(clippy::extra_unused_type_parameters, reason = "the same signatures as in `record`")]

use std::sync::Arc;

use crate::error::start::StartError;
use crate::node::Shared;
use crate::node::recording::{Machine, Recording};
use crate::runtime::Runtime;

pub(crate) enum Target {}

impl Target {
    pub(crate) fn check(&self) -> Result<(), StartError> {
        match *self {}
    }
}

pub(crate) enum RecordFile {}

impl RecordFile {
    pub(crate) fn create(target: Target, _: &mut Machine) -> Result<RecordFile, StartError> {
        match target {}
    }

    pub(crate) fn recording(&self) -> Recording {
        match *self {}
    }

    pub(crate) fn write_in_background<R: Runtime>(self, _: &Arc<Shared>) -> Result<(), StartError> {
        match self {}
    }
}

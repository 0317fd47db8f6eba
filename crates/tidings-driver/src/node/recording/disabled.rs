//! Replaces `recording` when the feature `record` is off: the driver uses the core's node directly.

use tidings_core::Node;

use crate::runtime::Runtime;

pub(crate) type Machine = Node;

pub(crate) fn machine(node: Node) -> Machine {
    node
}

#[derive(Debug)]
pub(crate) enum Recording {}

impl Recording {
    pub(crate) fn notice(&self, _: &Machine) {
        match *self {}
    }

    #[allow(clippy::extra_unused_type_parameters, reason = "it has the signature of the real one")]
    pub(crate) async fn flush_regularly<R: Runtime>(&self) {
        match *self {}
    }

    pub(crate) fn end(&self) {
        match *self {}
    }

    pub(crate) async fn ended(&self) {
        match *self {}
    }
}

//! Lets the network drive a `Recorder` as it does a `Node`.

use tidings_core::Node;
use tidings_core::internal::NodeIo;

/// A `Node`, or a wrapper with the same inputs and outputs.
pub(crate) trait Driven: NodeIo {
    fn node(&self) -> &Node;
}

impl Driven for Node {
    fn node(&self) -> &Node {
        self
    }
}

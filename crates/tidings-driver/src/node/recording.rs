//! The node's side of a recording: the recorder around the core, and the signals for the thread that writes the file.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use event_listener::Event;
use tidings_core::Node;
use tidings_core::internal::record::Recorder;

use crate::runtime::Runtime;
use crate::runtime::signal::Signal;

/// How often the recording is written to its file.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// The amount of data that triggers a write earlier.
const FLUSH_BYTES: usize = 1 << 20;

/// The type of node that the driver uses.
pub(crate) type Machine = Recorder;

pub(crate) fn machine(node: Node) -> Machine {
    Recorder::new(node)
}

/// State shared between the node's tasks and the thread that writes.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    /// Notified when it is time to write, when there is a lot to write, or at the end.
    more: Event,
    ending: AtomicBool,
    pub(crate) ended: Signal,
}

impl Recording {
    /// Wakes the writer thread early if much data is buffered. Called after each input, while the node is locked.
    pub(crate) fn notice(&self, node: &Machine) {
        if node.buffered().is_some_and(|bytes| bytes >= FLUSH_BYTES) {
            self.more.notify(1);
        }
    }

    /// Regularly triggers a write, forever.
    pub(crate) async fn flush_regularly<R: Runtime>(&self) {
        loop {
            R::sleep(FLUSH_INTERVAL).await;
            self.more.notify(1);
        }
    }

    /// Ends the recording. Later inputs are not recorded.
    pub(crate) fn end(&self) {
        self.ending.store(true, Ordering::SeqCst);
        self.more.notify(usize::MAX);
    }

    /// Waits until everything is written, or writing has failed.
    pub(crate) async fn ended(&self) {
        self.ended.wait().await;
    }

    /// Waits until the next write is due. Returns whether that write is the last.
    pub(crate) async fn wait(&self) -> bool {
        let more = self.more.listen();
        if !self.ending.load(Ordering::SeqCst) {
            more.await;
        }
        self.ending.load(Ordering::SeqCst)
    }
}

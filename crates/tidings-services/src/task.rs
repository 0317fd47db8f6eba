//! A task on any runtime that ends with its owner.

use event_listener::Event;
use futures_lite::future::or;
use tidings_driver::Runtime;

/// Dropping it ends the task.
pub struct Task(Event);

impl Task {
    /// Runs `work` in the background.
    pub fn spawn<R: Runtime>(work: impl Future<Output = ()> + Send + 'static) -> Task {
        let dropped = Event::new();
        R::spawn(or(dropped.listen(), work));
        Task(dropped)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.notify(1);
    }
}

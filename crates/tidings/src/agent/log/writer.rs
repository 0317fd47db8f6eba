//! Writes log lines to stderr from a background thread.
//!
//! `tracing-appender` is not used because its guard prints to stdout when its thread is stuck, which can hang or panic
//! if nobody reads the output.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// Capacity of the queue in bytes. Lines that do not fit are dropped.
const MOST_WAITING: usize = 256 << 10;

/// The number of lost lines. It is global because a process has only one log.
static LOST: AtomicU64 = AtomicU64::new(0);

/// Returns the number of log lines lost to a full queue or a failed write.
pub(crate) fn lines_lost() -> u64 {
    LOST.load(Ordering::Relaxed)
}

/// A non-blocking writer that queues whole lines. Clones share the queue.
#[derive(Clone)]
pub(super) struct Writer(Arc<Queue>);

#[derive(Default)]
struct Queue {
    lines: Mutex<Lines>,
    changed: Condvar,
    written: AtomicU64,
}

#[derive(Default)]
struct Lines {
    waiting: Vec<u8>,
    /// Whether the writer thread is still writing lines that it took from the queue.
    is_writing: bool,
}

impl Writer {
    /// Spawns the thread that writes queued lines to stderr.
    pub(super) fn start() -> io::Result<Writer> {
        Writer::to(stderr()?)
    }

    fn to(out: impl Write + Send + 'static) -> io::Result<Writer> {
        let queue = Arc::<Queue>::default();
        let writer = Writer(Arc::clone(&queue));
        thread::Builder::new().name("log".to_string()).spawn(move || queue.write_to(out))?;
        Ok(writer)
    }

    /// Returns the number of lines written so far.
    pub(super) fn written(&self) -> u64 {
        self.0.written.load(Ordering::Relaxed)
    }

    /// Waits up to `patience` for all queued lines to be written.
    pub(super) fn drain(&self, patience: Duration) {
        let is_busy = |lines: &mut Lines| lines.is_writing || !lines.waiting.is_empty();
        let _ = self.0.changed.wait_timeout_while(self.0.lock(), patience, is_busy);
    }
}

impl Queue {
    fn write_to(&self, mut out: impl Write) {
        loop {
            let mut lines = self.lock();
            lines.is_writing = false;
            self.changed.notify_all();
            while lines.waiting.is_empty() {
                lines = self.changed.wait(lines).unwrap_or_else(PoisonError::into_inner);
            }
            lines.is_writing = true;
            let taken = std::mem::take(&mut lines.waiting);
            drop(lines);
            for line in taken.split_inclusive(|byte| *byte == b'\n') {
                let count = if out.write_all(line).is_ok() { &self.written } else { &LOST };
                count.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut lines = self.0.lock();
        if lines.waiting.len() + line.len() > MOST_WAITING {
            LOST.fetch_add(1, Ordering::Relaxed);
        } else {
            lines.waiting.extend_from_slice(line);
            self.0.changed.notify_all();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Duplicates stderr, so that a blocked write does not hold the lock of `io::stderr()` and stall other threads.
#[cfg(unix)]
fn stderr() -> io::Result<impl Write + Send + 'static> {
    use std::os::fd::AsFd;
    Ok(std::fs::File::from(io::stderr().as_fd().try_clone_to_owned()?))
}

#[cfg(not(unix))]
fn stderr() -> io::Result<impl Write + Send + 'static> {
    Ok(io::stderr())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, Sender, channel};

    const DEADLINE: Duration = Duration::from_mins(1);

    /// A sink that reports each write on a channel, then blocks until the test decides whether the write succeeds.
    struct Slow(Sender<Vec<u8>>, Receiver<bool>);

    impl Write for Slow {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.0.send(line.to_vec()).map_err(io::Error::other)?;
            let is_room = self.1.recv().map_err(io::Error::other)?;
            if is_room { Ok(line.len()) } else { Err(io::ErrorKind::StorageFull.into()) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn logging_never_blocks_and_counts_dropped_lines() {
        let ((said, lines), (allow, allowed)) = (channel(), channel());
        let mut log = Writer::to(Slow(said, allowed)).unwrap();
        log.write_all(b"first\n").unwrap();
        assert_eq!(lines.recv_timeout(DEADLINE).unwrap(), b"first\n");
        // The writer thread is now blocked, so lines queue up to the limit and the rest are dropped.
        let line = [&[b'x'; 1_023][..], b"\n"].concat();
        for _ in 0..300 {
            log.write_all(&line).unwrap();
        }
        assert_eq!(lines_lost(), 300 - 256);
        log.drain(Duration::from_millis(1));

        // The first write fails with a full disk, and the others succeed.
        allow.send(false).unwrap();
        for _ in 0..256 {
            allow.send(true).unwrap();
        }
        log.drain(DEADLINE);
        assert_eq!((log.written(), lines_lost()), (256, 300 - 256 + 1));
    }
}

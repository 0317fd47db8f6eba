//! Records the node's inputs, so that its run can be replayed.
//!
//! All inputs pass through a [`Recorder`], which buffers them behind the node's lock. A dedicated thread writes the
//! buffer to the file several times a second, so a slow disk delays neither gossip nor user calls. The thread has no
//! timer, because it outlives the runtime; the node's task wakes it. If a write fails, the thread reports it and the
//! node continues.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_core::internal::record::{Checkpoint, Chunk, Recorder};
use tracing::{Instrument, error, info, warn};

use crate::error::start::StartError;
use crate::node::Shared;
use crate::node::recording::{Machine, Recording};
use crate::runtime::Runtime;

/// The smallest `max_bytes` of [`Builder::record`](crate::Builder::record).
const MIN_MAX_BYTES: u64 = 64 << 10;
/// How much data may wait for a slow disk. Beyond this, the recording has a gap and starts again.
const MAX_BUFFERED: usize = 16 << 20;

/// Where to write the recording.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) path: PathBuf,
    pub(crate) max_bytes: u64,
}

impl Target {
    /// Rejects a size that is too small for a recording.
    pub(crate) fn check(&self) -> Result<(), StartError> {
        if self.max_bytes >= MIN_MAX_BYTES {
            return Ok(());
        }
        let value = format!("max_bytes of {}", self.max_bytes);
        Err(StartError::Setting { field: "record", value, allowed: "65536 bytes or more" })
    }
}

/// The file of a recording. When it is full, it is renamed and kept beside the new one. The same happens to an
/// existing file at the start.
#[derive(Debug)]
pub(crate) struct RecordFile {
    target: Target,
    file: File,
    checkpoint_len: u64,
    steps_len: u64,
}

impl RecordFile {
    /// Starts to record the node.
    pub(crate) fn create(target: Target, node: &mut Machine) -> Result<RecordFile, StartError> {
        let checkpoint = node.begin(MAX_BUFFERED);
        let path = target.path.clone();
        RecordFile::begin(target, &checkpoint).map_err(|source| StartError::Record { path, source })
    }

    pub(crate) fn recording(&self) -> Recording {
        Recording::default()
    }

    fn begin(target: Target, checkpoint: &Checkpoint) -> io::Result<RecordFile> {
        let state_too_large = || io::Error::other("the node's state exceeds 4 GiB");
        let checkpoint = checkpoint.encode().ok_or_else(state_too_large)?;

        match fs::rename(&target.path, former(&target.path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        let mut file = create(&target.path)?;
        if let Err(error) = file.write_all(&checkpoint) {
            // Remove the partial file, for example on a full disk. Otherwise the next start would rename it over the
            // previous recording.
            let _ = fs::remove_file(&target.path);
            return Err(error);
        }
        Ok(RecordFile { target, file, checkpoint_len: checkpoint.len() as u64, steps_len: 0 })
    }

    fn append(&mut self, steps: &[u8]) -> io::Result<()> {
        self.file.write_all(steps)?;
        self.steps_len += steps.len() as u64;
        Ok(())
    }

    /// Returns whether to start a new file. Each file may use half of the total size, because the previous one is kept.
    /// A file with a large checkpoint grows until its steps are as long, so that checkpoints are at most half of all
    /// writes.
    fn is_full(&self) -> bool {
        self.checkpoint_len + self.steps_len >= self.target.max_bytes / 2 && self.steps_len >= self.checkpoint_len
    }

    /// Writes in the background until the recording ends.
    pub(crate) fn write_in_background<R: Runtime>(self, shared: &Arc<Shared>) -> Result<(), StartError> {
        let path = self.target.path.clone();
        let shared = Arc::clone(shared);
        let span = shared.span.clone();
        let run = async move {
            if let Some(recording) = &shared.recording {
                self.run(&shared, recording).await;
                recording.ended.raise();
            }
        };
        R::spawn_blocking(run.instrument(span)).map_err(|source| StartError::Record { path, source })
    }

    async fn run(mut self, shared: &Shared, recording: &Recording) {
        info!(path = %self.target.path.display(), "recording");
        shared.counters.recorded_bytes.add(self.checkpoint_len);
        loop {
            let is_last = recording.wait().await;
            if let Err(error) = self.write(shared) {
                shared.recorder(Recorder::stop);
                shared.counters.record_errors.increment();
                error!(path = %self.target.path.display(), %error, "recording has stopped; the node continues");
                return;
            }
            if is_last {
                shared.recorder(Recorder::stop);
                return;
            }
        }
    }

    /// Writes the buffered inputs, and starts a new file if this one is full or inputs were lost.
    fn write(&mut self, shared: &Shared) -> io::Result<()> {
        let is_full = self.is_full();
        // Hold the node's lock only to take the buffer and, rarely, a checkpoint. Encode and write without it.
        let (Chunk { bytes, has_gap }, checkpoint) = shared.recorder(|node| {
            let taken = node.take();
            let checkpoint = if is_full || taken.has_gap { Some(node.begin(MAX_BUFFERED)) } else { None };
            (taken, checkpoint)
        });

        self.append(&bytes)?;
        shared.counters.recorded_bytes.add(bytes.len() as u64);

        if has_gap {
            shared.counters.record_gaps.increment();
            warn!(path = %self.target.path.display(), "the disk is too slow; the recording starts again with a gap");
        }

        if let Some(checkpoint) = checkpoint {
            let target = self.target.clone();
            *self = RecordFile::begin(target, &checkpoint)?;
            shared.counters.recorded_bytes.add(self.checkpoint_len);
        }
        Ok(())
    }
}

/// The path of the previous recording.
fn former(path: &Path) -> PathBuf {
    let mut former = OsString::from(path);
    former.push(".1");
    former.into()
}

/// Creates a file that only its owner can read, because it contains all key-values.
fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use tidings_core::internal::Carriers;

    use std::net::{Ipv4Addr, SocketAddr};
    use std::process;
    use std::{env, future};

    use tidings_core::record::{End, replay};
    use tidings_core::{Address, Config, Instant, Lifetime, Node, NodeId};

    use super::*;
    use crate::encryption::Protection;
    use crate::names::Names;
    use crate::node::recording::machine;
    use crate::node::{SharedSettings, Timeouts};
    use crate::runtime::clock::Clock;

    fn shared(node: Machine, recording: Recording) -> Shared {
        let clock = Clock::start(std::time::Instant::now, crate::runtime::clock::suspended);
        let second = Duration::from_secs(1);
        let timeouts = Timeouts { leave: second, shutdown: second };
        let settings = SharedSettings {
            source: crate::network::source::Source::default(),
            network: Arc::new(crate::network::MemoryNetwork::new().host("recorded")),
            seed_port: None,
            local_addr: SocketAddr::from((Ipv4Addr::LOCALHOST, 1)),
            timer: Box::new(|_| Box::pin(future::pending())),
            backstop: None,
            report_panic: |_| {},
            names: Names::new(clock, second, [], 0),
            timeouts,
            protection: Protection::None,
            event_buffer: 1,
            awaited: Vec::new(),
            map_wake: None,
            recording: Some(recording),
            streams: crate::node::streams::StreamHooks::new(
                None,
                |_, _| Box::pin(future::pending()),
                || std::time::UNIX_EPOCH,
            ),
        };
        Shared::new(node, clock, settings)
    }

    #[test]
    fn recording_resumes_after_a_gap_on_a_slow_disk() {
        let folder = env::temp_dir().join(format!("tidings-record-gap-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        let target = Target { path: folder.join("slow"), max_bytes: u64::MAX };
        let config = Config::new(NodeId::new("a", 1, Address::new("127.0.0.1", 1)));
        let mut node = machine(Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).unwrap());
        let mut file = RecordFile::create(target.clone(), &mut node).unwrap();
        let shared = shared(node, file.recording());

        // Nothing is written meanwhile. Each change is recorded as an input and as an event.
        let value = |number: usize| format!("{number}{}", "x".repeat(60_000));
        let mut buffered = 0;
        for number in 0..MAX_BUFFERED / 60_000 {
            shared.with_node(|node, now| node.set(now, "key", &value(number), Lifetime::Forever)).unwrap();
            buffered = shared.recorder(|node| node.buffered().unwrap());
        }
        assert!((MAX_BUFFERED..MAX_BUFFERED + 300_000).contains(&buffered), "{buffered}");
        file.write(&shared).unwrap();
        assert_eq!(shared.counters.record_gaps.get(), 1);
        shared.with_node(|node, now| node.set(now, "key", "after", Lifetime::Forever)).unwrap();
        file.write(&shared).unwrap();
        assert_eq!(shared.counters.record_gaps.get(), 1);

        let [before, after] = [former(&target.path), target.path].map(|path| replay(&fs::read(path).unwrap()).unwrap());
        let last = usize::try_from(before.steps).unwrap() - 1;
        assert_eq!(before.node.get("key").as_deref(), Some(&*value(last)), "the first file replays up to the gap");
        assert_eq!((after.node.get("key").as_deref(), after.steps, after.end), (Some("after"), 1, End::Complete));

        // Windows may keep a folder until its files are closed.
        drop(file);
        fs::remove_dir_all(folder).unwrap();
    }
}

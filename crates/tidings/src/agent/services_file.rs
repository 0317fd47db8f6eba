//! The file in the data directory with the last instances of each service. It is only a cache, so trouble with it never
//! stops the agent.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use tidings_services::internal::{Catalogue, Saved, SavedServices};
use tidings_tokio::internal::replace_file;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Settings;
use super::writer::lock;
use crate::words;

/// How often the lists are compared with the file.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long a stopping agent waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct Contents {
    cluster_id: String,
    /// Empty. Earlier versions read no file without it.
    seeds: Vec<String>,
    written_at: SystemTime,
    /// When an agent last knew that there were no other instances.
    #[serde(skip_serializing_if = "Option::is_none")]
    complete_at: Option<SystemTime>,
    services: SavedServices,
}

pub(super) struct ServicesFile {
    path: PathBuf,
    cluster_id: String,
    hold: Duration,
    catalogue: Catalogue,
    /// Locked during each write, so that an earlier state never overwrites a later one.
    is_failing: Mutex<bool>,
}

impl ServicesFile {
    pub(super) fn new(path: PathBuf, settings: &Settings, catalogue: Catalogue) -> Arc<ServicesFile> {
        Arc::new(ServicesFile {
            path,
            cluster_id: settings.node.protocol.cluster_id.clone(),
            hold: settings.service_hold,
            catalogue,
            is_failing: Mutex::new(false),
        })
    }

    /// Restores the stored instances if they `apply`, and returns the task that keeps the file current.
    pub(super) async fn restore(self: Arc<Self>, apply: bool) -> impl Future<Output = ()> + Send {
        let file = Arc::clone(&self);
        let read = move || if apply { file.read() } else { Ok(Saved::default()) };
        let read = spawn_blocking(read).await.unwrap_or_else(|panic| Err(panic.into()));
        let saved = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(path = %self.path.display(), %error, "cannot read the last instances; the agent starts without them");
            }
            Saved::default()
        });

        self.catalogue.restore(saved);
        self.keep_stored()
    }

    /// Stores the present lists, unless the disk is too slow.
    pub(super) async fn flush(self: Arc<Self>) {
        if timeout(FLUSH_TIMEOUT, self.store()).await.is_err() {
            warn!("the last instances were not stored within {FLUSH_TIMEOUT:?}; the agent does not wait for that");
        }
    }

    async fn keep_stored(self: Arc<Self>) {
        let mut stored = None;
        let mut stored_at = Instant::now();
        loop {
            sleep(CHECK_INTERVAL).await;
            let current = Some(self.catalogue.save().ageless());
            // After a crash, live instances age from the last write. That costs at most a tenth of their hold.
            let is_old = !self.hold.is_zero() && stored_at.elapsed() >= self.hold / 10;
            if (current != stored || is_old) && Arc::clone(&self).store().await {
                (stored, stored_at) = (current, Instant::now());
            }
        }
    }

    /// Returns whether the file was written.
    async fn store(self: Arc<Self>) -> bool {
        let store = move || {
            let mut is_failing = lock(&self.is_failing);
            let result = self.write();
            match &result {
                Err(error) if !*is_failing => {
                    warn!(path = %self.path.display(), %error, "cannot store the last instances; the agent keeps trying");
                }
                Ok(()) if *is_failing => info!("the last instances are stored again"),
                _ => {}
            }
            *is_failing = result.is_err();
            result.is_ok()
        };
        spawn_blocking(store).await.unwrap_or(false)
    }

    fn read(&self) -> io::Result<Saved> {
        let Contents { cluster_id, written_at, complete_at, services, .. } =
            serde_json::from_str(&words::read(&self.path)?)?;
        if cluster_id != self.cluster_id {
            return Err(io::Error::other(format!("they are those of the cluster {cluster_id:?}")));
        }

        let complete_ago = complete_at.map(|at| written_at.duration_since(at).unwrap_or_default());
        let mut saved = Saved { services, complete_ago };
        // If the clock was set back, only the time between the two runs is lost.
        saved.add_age(written_at.elapsed().unwrap_or_default());
        Ok(saved)
    }

    fn write(&self) -> io::Result<()> {
        let Saved { services, complete_ago } = self.catalogue.save();
        let written_at = SystemTime::now();
        let contents = Contents {
            cluster_id: self.cluster_id.clone(),
            seeds: Vec::new(),
            written_at,
            complete_at: complete_ago.and_then(|ago| written_at.checked_sub(ago)),
            services,
        };
        replace_file(&self.path, serde_json::to_vec(&contents)?)
    }
}

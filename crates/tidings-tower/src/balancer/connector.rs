//! The tasks that keep a connection to each listed instance.

use std::collections::BTreeMap;
use std::future::pending;
use std::mem;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures_core::future::BoxFuture;
use futures_lite::FutureExt;
use tidings_driver::Runtime;
use tidings_services::internal::Task;
use tidings_services::{Instance, Service};
use tracing::{debug, info, warn};

use super::error::describe;
use super::pool::{Pool, Slot, Target};
use crate::service::{Server, servers};

/// Long enough for a connection whose first two SYNs are lost.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// Instances get their first calls in the order in which they were connected, so each client must have its own order.
const LONGEST_STAGGER: Duration = Duration::from_millis(20);

pub(super) type Connect<S> = Arc<dyn Fn(Instance) -> BoxFuture<'static, Result<S, String>> + Send + Sync>;

/// An instance that is listed, or is a fallback.
struct Followed {
    server: Server,
    target: Arc<Target>,
    _task: Task,
}

/// Runs one task for each instance. That includes the fallback, so that a call can turn to it at once.
pub(super) async fn follow<R: Runtime, S: Send + 'static>(service: Service, pool: Arc<Pool<S>>, connect: Connect<S>) {
    // Without a seed, clients merely pause in step with each other.
    let seed = R::random_seed().unwrap_or_default();
    let mut random = Rng::with_seed(u64::from_le_bytes(std::array::from_fn(|at| seed[at])));

    let mut followed = BTreeMap::<String, Followed>::new();
    let mut next = Some(service.load().clone());
    while let Some(instances) = next {
        if !instances.is_inconclusive() {
            let mut former = mem::take(&mut followed);
            let mut has_moved = false;
            for (position, (key, server, instance)) in servers(&instances).enumerate() {
                let is_fallback = position >= instances.len();
                let entry = former.remove(&key).filter(|it| it.server == server).unwrap_or_else(|| {
                    let target = Target::new(instance.clone(), is_fallback);
                    let slot = Slot::new(Arc::clone(&pool), Arc::clone(&target));
                    let work =
                        keep_connected::<R, S>(service.name().to_owned(), slot, Arc::clone(&connect), random.fork());
                    Followed { server, target, _task: Task::spawn::<R>(work) }
                });
                has_moved |= entry.target.set_fallback(is_fallback);
                followed.insert(key, entry);
            }
            if has_moved {
                pool.review_fallbacks();
            }
        }
        next = service.changed(&instances).await;
    }

    // The node has stopped, but its last instances may still serve.
    pending().await
}

/// Connects, and does so again whenever the connection is in doubt or gone.
async fn keep_connected<R: Runtime, S: Send>(service: String, mut slot: Slot<S>, connect: Connect<S>, mut random: Rng) {
    let instance = describe(slot.instance());
    let mut pause = FIRST_PAUSE;
    let mut is_failing = false;
    R::sleep(LONGEST_STAGGER.mul_f64(random.f64())).await;

    loop {
        debug!(service, instance, "connecting");
        match attempt::<R, S>(&connect, slot.instance()).await {
            Ok(client) => {
                if is_failing {
                    info!(service, instance, "connected to this instance again");
                }
                is_failing = false;
                slot.replace(client);
            }
            Err(error) => {
                if !is_failing {
                    warn!(service, instance, error, "cannot connect to this instance; trying again while it is listed");
                }
                is_failing = true;
                slot.fail(error);
            }
        }

        // Success also pauses, because a server may accept each connection and then hang up.
        R::sleep(pause * random.u32(80..=120) / 100).await;
        let rested = R::now();
        slot.until_in_doubt().await;
        pause = if R::now() > rested + LONGEST_PAUSE { FIRST_PAUSE } else { LONGEST_PAUSE.min(2 * pause) };
    }
}

/// Calls the user's `connect`. Its panic must not end the task, because nothing would start it again.
async fn attempt<R: Runtime, S: Send>(connect: &Connect<S>, instance: &Instance) -> Result<S, String> {
    let attempt = async {
        AssertUnwindSafe(async { connect(instance.clone()).await }).catch_unwind().await.unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            Err(format!("`connect` panicked: {}", text.unwrap_or("no message")))
        })
    };
    R::timeout(CONNECT_TIMEOUT, attempt).await.unwrap_or_else(|| Err(format!("no answer within {CONNECT_TIMEOUT:?}")))
}

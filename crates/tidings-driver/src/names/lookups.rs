//! Looks up host names, a few at a time.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use event_listener::{Event, IntoNotification};
use tidings_core::{Address, ConfigError};

use crate::runtime::Runtime;
use crate::runtime::signal::Signal;
use crate::transport::connection::Failure;

/// The maximum number of simultaneous lookups. The system's resolver uses a thread for each, and continues even if
/// the caller gives up.
const MOST_AT_ONCE: usize = 8;

/// Limits concurrent lookups. Each counts until the resolver has finished, even if its dial gave up earlier. Otherwise
/// an attacker could exhaust the machine's threads by advertising invented names.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    running: AtomicUsize,
    ended: Event,
}

impl Lookups {
    /// Waits for a free slot, resolves `to`, and returns the result of calling `learn` with the answer. `learn` is also
    /// called if the answer arrives after this future was dropped.
    pub(crate) async fn resolve<R: Runtime, T: Send + 'static>(
        self: &Arc<Self>,
        to: &Address,
        learn: impl FnOnce(io::Result<Vec<SocketAddr>>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let place = self.place().await;
        let answer = Arc::new(Answer { learned: Mutex::new(None), is_there: Signal::default() });
        let (to, answered) = (to.clone(), Arc::clone(&answer));
        R::spawn(async move {
            let _place = place;
            let learned = learn(look_up::<R>(&to).await);
            *answered.learned.lock().unwrap_or_else(PoisonError::into_inner) = Some(learned);
            answered.is_there.raise();
        });
        answer.is_there.wait().await;
        let learned = answer.learned.lock().unwrap_or_else(PoisonError::into_inner).take();
        learned.unwrap_or_else(|| Err(Failure::Unresolved(io::ErrorKind::Interrupted.into())))
    }

    async fn place(self: &Arc<Self>) -> Place {
        loop {
            let ended = self.ended.listen();
            let taken = self.running.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |running| {
                (running < MOST_AT_ONCE).then_some(running + 1)
            });
            if taken.is_ok() {
                return Place(Arc::clone(self));
            }
            ended.await;
        }
    }
}

/// The allowed forms of a seed, for the error about an unsupported `dnssrv+NAME`.
const NEEDS_SRV: &str = "host:port, or dnssrv+NAME in a program that is built with the feature dnssrv";

/// Refuses `dnssrv+NAME` if the runtime cannot look it up.
pub(crate) fn check_seeds<R: Runtime>(seeds: &[Address]) -> Result<(), ConfigError> {
    match seeds.iter().find(|seed| seed.srv_name().is_some_and(|name| R::resolve_srv(name).is_none())) {
        Some(seed) => Err(ConfigError::new("seeds", seed.to_string(), NEEDS_SRV)),
        None => Ok(()),
    }
}

async fn look_up<R: Runtime>(to: &Address) -> io::Result<Vec<SocketAddr>> {
    let Some(name) = to.srv_name() else { return R::resolve(to.host(), to.port()).await };
    let unsupported = || io::Error::new(io::ErrorKind::Unsupported, format!("write {NEEDS_SRV}"));
    R::resolve_srv(name).ok_or_else(unsupported)?.await
}

struct Answer<T> {
    learned: Mutex<Option<Result<T, Failure>>>,
    is_there: Signal,
}

/// The slot of one running lookup. Dropping it frees the slot.
struct Place(Arc<Lookups>);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
        // Wake an additional waiter, even if an earlier notification is still pending.
        self.0.ended.notify(1.additional());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{block_on, poll_once};

    #[test]
    fn each_lookup_beyond_eight_waits_until_one_is_over() {
        let lookups = Arc::new(Lookups::default());
        let mut places: Vec<_> = (0..MOST_AT_ONCE).map(|_| block_on(lookups.place())).collect();
        let mut waiting = [(); 3].map(|()| Box::pin(lookups.place()));
        assert!(waiting.iter_mut().all(|place| block_on(poll_once(place)).is_none()));
        // Two lookups end before any waiter is polled.
        places.truncate(MOST_AT_ONCE - 2);
        let got = waiting.each_mut().map(|place| block_on(poll_once(place)));
        assert_eq!(got.map(|place| place.is_some()), [true, true, false]);
    }
}

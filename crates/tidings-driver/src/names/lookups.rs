//! Looks up host names, a few at a time.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use event_listener::{Event, IntoNotification};
use futures_lite::future::zip;
use tidings_core::{Address, ConfigError};

use crate::error::failure::Failure;
use crate::runtime::Runtime;
use crate::runtime::signal::Signal;

/// The maximum number of simultaneous lookups. The system's resolver uses a thread for each, and continues even if
/// the caller gives up.
const MAX_CONCURRENT_LOOKUPS: usize = 8;
/// How long a lookup may take before the IPv4 addresses are asked for separately.
const IPV4_ALONE_AFTER: Duration = Duration::from_secs(1);

/// Limits concurrent lookups. Each counts until the resolver has finished, even if its dial gave up earlier. Otherwise
/// an attacker could exhaust the machine's threads by advertising invented names.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    running: Mutex<usize>,
    ended: Event,
}

impl Lookups {
    /// Waits for a free slot, resolves `to`, and returns the result of calling `learn` with the answer. `learn` is also
    /// called if the answer arrives after this future was dropped, and twice if the IPv4 addresses arrive ahead of it.
    pub(crate) async fn resolve<R: Runtime, T: Send + 'static>(
        self: &Arc<Self>,
        to: &Address,
        learn: impl Fn(io::Result<Vec<SocketAddr>>) -> Result<T, Failure> + Send + Sync + 'static,
    ) -> Result<T, Failure> {
        let permit = self.acquire().await;
        let answer = Arc::new(PendingAnswer { learned: Mutex::new(None), is_there: Signal::default() });
        let to = to.clone();
        let answered = Arc::clone(&answer);

        R::spawn(async move {
            let _permit = permit;
            let whole = async { answered.give(learn(look_up::<R>(&to).await)) };
            let ahead = async {
                if let Some(addresses) = ipv4_ahead::<R>(&to, &answered.is_there).await
                    && let Ok(learned) = learn(Ok(addresses))
                {
                    answered.give(Ok(learned));
                }
            };
            zip(whole, ahead).await;
        });

        answer.is_there.wait().await;
        let learned = answer.learned.lock().unwrap_or_else(PoisonError::into_inner).take();
        learned.unwrap_or_else(|| Err(Failure::Unresolved(io::ErrorKind::Interrupted.into())))
    }

    async fn acquire(self: &Arc<Self>) -> Permit {
        loop {
            let ended = self.ended.listen();
            {
                let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
                if *running < MAX_CONCURRENT_LOOKUPS {
                    *running += 1;
                    return Permit(Arc::clone(self));
                }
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

/// Returns the IPv4 addresses of a host name, if the whole answer is late and they arrive before it.
async fn ipv4_ahead<R: Runtime>(to: &Address, answered: &Signal) -> Option<Vec<SocketAddr>> {
    if to.srv_name().is_some() || R::timeout(IPV4_ALONE_AFTER, answered.wait()).await.is_some() {
        return None;
    }
    let addresses = R::resolve_ipv4(to.host(), to.port()).await.ok()?;
    if answered.is_raised() { None } else { Some(addresses) }
}

struct PendingAnswer<T> {
    learned: Mutex<Option<Result<T, Failure>>>,
    is_there: Signal,
}

impl<T> PendingAnswer<T> {
    fn give(&self, learned: Result<T, Failure>) {
        self.learned.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(learned);
        self.is_there.raise();
    }
}

/// The slot of one running lookup. Dropping it frees the slot.
struct Permit(Arc<Lookups>);

impl Drop for Permit {
    fn drop(&mut self) {
        *self.0.running.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        // Wake an additional waiter, even if an earlier notification is still pending.
        self.0.ended.notify(1.additional());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{block_on, poll_once};

    #[test]
    fn at_most_eight_lookups_run_concurrently() {
        let lookups = Arc::new(Lookups::default());
        let mut permits: Vec<_> = (0..MAX_CONCURRENT_LOOKUPS).map(|_| block_on(lookups.acquire())).collect();
        let mut waiting = [(); 3].map(|()| Box::pin(lookups.acquire()));
        assert!(waiting.iter_mut().all(|permit| block_on(poll_once(permit)).is_none()));
        // Two lookups end before any waiter is polled.
        permits.truncate(MAX_CONCURRENT_LOOKUPS - 2);
        let got = waiting.each_mut().map(|permit| block_on(poll_once(permit)));
        assert_eq!(got.map(|permit| permit.is_some()), [true, true, false]);
    }
}

//! A runtime with a resolver that scenarios control.

use std::collections::BTreeMap;
use std::future::{self, Future};
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime};

use tidings_driver::{DatagramSocket, Runtime};

/// Wraps `R` so that the name of a [`Zone`] resolves to that zone's addresses and ports. Other names resolve as usual.
pub(crate) struct Named<R>(PhantomData<fn() -> R>);

/// A DNS name whose answer a scenario sets. Names are global to the process, so each scenario needs its own.
pub(crate) struct Zone(pub(crate) &'static str);

#[derive(Clone)]
pub(crate) enum Answer {
    Addresses(Vec<SocketAddr>),
    Fails,
    NeverComes,
}

struct Record {
    answer: Answer,
    asked: usize,
}

static RECORDS: Mutex<BTreeMap<&str, Record>> = Mutex::new(BTreeMap::new());

fn records() -> MutexGuard<'static, BTreeMap<&'static str, Record>> {
    RECORDS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Zone {
    /// Returns the name as a seed. The port is a placeholder, since the zone's addresses have their own.
    pub(crate) fn seed(&self) -> String {
        format!("{}:7000", self.0)
    }

    pub(crate) fn leads_to<const N: usize>(&self, addresses: [SocketAddr; N]) {
        self.answers(Answer::Addresses(addresses.to_vec()));
    }

    pub(crate) fn answers(&self, answer: Answer) {
        let mut records = records();
        let asked = records.get(self.0).map_or(0, |record| record.asked);
        records.insert(self.0, Record { answer, asked });
    }

    /// Returns how many times the name was looked up.
    pub(crate) fn asked(&self) -> usize {
        records().get(self.0).map_or(0, |record| record.asked)
    }
}

impl Drop for Zone {
    fn drop(&mut self) {
        // Keep the entry, so that a node that is still stopping does not query the system resolver.
        records().insert(self.0, Record { answer: Answer::Fails, asked: 0 });
    }
}

impl<R: Runtime> Runtime for Named<R> {
    type Listener = R::Listener;
    type Stream = R::Stream;

    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self::Listener>> + Send {
        R::bind(address)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        R::local_addr(listener)
    }

    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        R::accept(listener)
    }

    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        R::connect(address)
    }

    fn bind_datagrams(address: SocketAddr) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        R::bind_datagrams(address)
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let answer = records().get_mut(host).map(|record| {
            record.asked += 1;
            record.answer.clone()
        });
        match answer {
            Some(Answer::Addresses(addresses)) => Ok(addresses),
            Some(Answer::Fails) => Err(io::Error::other("the resolver is out of order")),
            Some(Answer::NeverComes) => future::pending().await,
            None => R::resolve(host, port).await,
        }
    }

    /// A zone's answer serves for its SRV records too.
    fn resolve_srv(name: &str) -> Option<impl Future<Output = io::Result<Vec<SocketAddr>>> + Send> {
        records().contains_key(name).then(|| Self::resolve(name, 0))
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        R::sleep_until(deadline)
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        R::spawn(task);
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        R::spawn_blocking(task)
    }

    fn report_panic(message: &str) {
        R::report_panic(message);
    }

    fn now() -> Instant {
        R::now()
    }

    fn wall_clock() -> SystemTime {
        R::wall_clock()
    }

    fn random_seed() -> io::Result<[u8; 32]> {
        R::random_seed()
    }
}

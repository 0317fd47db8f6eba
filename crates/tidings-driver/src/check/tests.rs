use std::cell::Cell;
use std::future::pending;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Instant;

use smol::net::{TcpListener, TcpStream};

use super::*;
use crate::DatagramSocket;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    EndlessSleep,
    EarlySleep,
    CancelledTask,
    DroppedWork,
    LostPort,
    VagueRefusal,
    NoUdp,
    WrongSource,
}

thread_local! {
    static FLAW: Cell<Option<Flaw>> = const { Cell::new(None) };
}

fn has(flaw: Flaw) -> bool {
    FLAW.get() == Some(flaw)
}

/// smol, with the flaw of the calling thread.
struct Flawed;

impl Runtime for Flawed {
    type Listener = TcpListener;
    type Stream = TcpStream;

    async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
        TcpListener::bind(address).await
    }

    fn local_addr(listener: &TcpListener) -> io::Result<SocketAddr> {
        listener.local_addr()
    }

    async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
        listener.accept().await
    }

    async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        let connected = TcpStream::connect(address).await;
        connected.map_err(|error| if has(Flaw::VagueRefusal) { io::Error::other(error) } else { error })
    }

    async fn bind_datagrams(_: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        if has(Flaw::WrongSource) { Ok(Box::new(Flawed)) } else { Err(io::ErrorKind::Unsupported.into()) }
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        smol::net::resolve((host, if has(Flaw::LostPort) { 0 } else { port })).await
    }

    async fn sleep_until(deadline: Instant) {
        if has(Flaw::EndlessSleep) {
            pending::<()>().await;
        }
        smol::Timer::at(deadline).await;
    }

    fn now() -> Instant {
        // A clock that stands still, so that each sleep ends early however busy the machine is.
        static FIRST: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
        if has(Flaw::EarlySleep) { *FIRST } else { Instant::now() }
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        let handle = smol::spawn(task);
        if !has(Flaw::CancelledTask) {
            handle.detach();
        }
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        if !has(Flaw::DroppedWork) {
            smol::unblock(work).detach();
        }
        Ok(())
    }
}

impl DatagramSocket for Flawed {
    fn poll_receive(&self, _: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        buffer[..5].copy_from_slice(b"first");
        Poll::Ready(Ok((5, SocketAddr::from(([0; 4], 0)))))
    }

    fn send(&self, _: &[u8], _: SocketAddr) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn each_flaw_is_named() {
    const PATIENCE: Duration = Duration::from_secs(60);
    for (flaw, words) in [
        (Flaw::EndlessSleep, "sleep_until and timer: a future was not woken"),
        (Flaw::EarlySleep, "must not end before its deadline"),
        (Flaw::CancelledTask, "detach its handle"),
        (Flaw::DroppedWork, "spawn_pooled: the work must run"),
        (Flaw::LostPort, "resolve: an IP address"),
        (Flaw::VagueRefusal, "ConnectionRefused"),
        (Flaw::NoUdp, "has no UDP"),
        (Flaw::WrongSource, "length and source"),
    ] {
        FLAW.set(Some(flaw));
        let timeout = if flaw == Flaw::EndlessSleep { MOMENT } else { PATIENCE };
        let error = smol::block_on(check_parts::<Flawed>(Transport::Auto, timeout)).expect_err(words);
        assert!(error.to_string().contains(words), "{flaw:?}: {error}");
    }

    FLAW.set(None);
    smol::block_on(check_parts::<Flawed>(Transport::Tcp, PATIENCE)).unwrap();
}

//! A `Runtime` of your own, with UDP: an executor that runs on the main thread, with the reactor of async-io.
//!
//!     cargo run -p tidings-driver --example own_runtime
//!
//! Replace the sockets, the timer and the executor with those of your runtime, and keep the first test. On Linux, `bind`
//! needs the crate socket2 with its feature `all`.

use std::error::Error;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
#[cfg(unix)]
use std::os::fd::{AsFd, BorrowedFd};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use smol::{Async, Executor, Timer, block_on, unblock};
use tidings_driver::{Cluster, DatagramSocket, Runtime};

static EXECUTOR: Executor<'_> = Executor::new();

struct OneThread;

impl Runtime for OneThread {
    type Listener = Async<TcpListener>;
    // If your streams have other traits than those of futures-io, wrap them, as tokio-util's `Compat` does.
    type Stream = Async<TcpStream>;

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        let listener = Async::<TcpListener>::bind(address)?;
        // Short segments get through paths with a small MTU. Linux announces the limit, so it holds in both directions.
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&listener).set_tcp_mss(tidings_driver::core::EndpointConfig::MAX_SEGMENT_BYTES)?;
        Ok(listener)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        listener.get_ref().local_addr()
    }

    async fn accept(listener: &Self::Listener) -> io::Result<(Self::Stream, SocketAddr)> {
        let (stream, peer) = listener.accept().await?;
        Ok((without_delay(stream), peer))
    }

    async fn connect(address: SocketAddr) -> io::Result<Self::Stream> {
        Async::<TcpStream>::connect(address).await.map(without_delay)
    }

    #[cfg(unix)]
    fn stream_fd(stream: &Self::Stream) -> Option<BorrowedFd<'_>> {
        Some(stream.as_fd())
    }

    // Without this method, nodes use only TCP.
    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        Ok(Box::new(Datagrams(Async::<UdpSocket>::bind(address)?)))
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        // The system's resolver blocks its thread.
        let name = (host.to_owned(), port);
        unblock(move || Ok(name.to_socket_addrs()?.collect())).await
    }

    // These timers work on any thread. If yours need the runtime's context, also implement `timer`.
    async fn sleep_until(deadline: Instant) {
        Timer::at(deadline).await;
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        EXECUTOR.spawn(task).detach();
    }
}

/// Sets `TCP_NODELAY`. If that fails, the connection is merely slower.
fn without_delay(stream: Async<TcpStream>) -> Async<TcpStream> {
    let _ = stream.get_ref().set_nodelay(true);
    stream
}

struct Datagrams(Async<UdpSocket>);

impl DatagramSocket for Datagrams {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        loop {
            match self.0.get_ref().recv_from(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(self.0.poll_readable(context))?,
                received => return Poll::Ready(received),
            }
        }
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.0.get_ref().send_to(datagram, to).map(drop)
    }
}

#[expect(clippy::print_stdout, reason = "an example shows its result")]
fn main() -> Result<(), Box<dyn Error>> {
    block_on(EXECUTOR.run(async {
        let db = Cluster::<OneThread>::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
        let web = Cluster::<OneThread>::builder("web-1").seed(db.local_addr()).start().await?;

        let (owner, address) = web.wait_for_key(None, "database", Duration::from_secs(30)).await?;
        println!("{} has a database at {address}", owner.name());
        db.leave().await;
        web.leave().await;
        Ok(())
    }))
}

#[test]
fn runtime_does_what_nodes_rely_on() -> io::Result<()> {
    let check = tidings_driver::check_runtime::<OneThread>(tidings_driver::Transport::Udp, Duration::from_secs(60));
    block_on(EXECUTOR.run(check))
}

#[test]
fn example_runs() -> Result<(), Box<dyn Error>> {
    main()
}

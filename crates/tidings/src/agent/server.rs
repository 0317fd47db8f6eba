//! The HTTP server. It limits connections and waiting times, and always answers health checks.

mod places;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt as _;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use hyper_util::service::TowerToHyperService;
use tidings_http::internal::Problem;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{Instant, Sleep, sleep, timeout};
use tracing::warn;

use self::places::Places;

/// Maximum number of request headers. Too many headers, or oversized ones, are answered with 431.
const MAX_HEADERS: usize = 64;
/// Size limit of a connection's buffers, which hold the request head and unsent response data.
const BUFFER_BYTES: usize = 64 << 10;
/// Time limit for the first byte on a new connection.
const FIRST_BYTE: Duration = Duration::from_secs(5);
/// Number of connections kept beyond the limit, to answer health checks and reject other requests with 503. When full,
/// the oldest one is closed, so that a flood of idle connections cannot lock out real requests.
pub(crate) const WAITING_ROOM: usize = 32;
/// The paths that are served even beyond the connection limit.
const HEALTH: [&str; 2] = ["/healthz", "/readyz"];
/// Maximum time that shutdown waits for requests in progress.
const GRACE: Duration = Duration::from_secs(1);
/// Delay after a failed `accept`, for example when file descriptors run out.
const PAUSE: Duration = Duration::from_millis(100);

/// The server's connection limit and timeouts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// Maximum number of open connections. One client may use half of them.
    pub(crate) max_connections: usize,
    /// Time limit for receiving a whole request, and for an idle keep-alive connection.
    pub(crate) read_timeout: Duration,
    /// Time limit for a write that is blocked because the client does not read.
    pub(crate) write_timeout: Duration,
}

/// The server's socket, with the lock that tells the commands whose it is.
pub(crate) struct Port {
    /// The first field, so that it is dropped before the listener.
    _lock: Box<dyn Send + Sync>,
    listener: TcpListener,
}

impl Port {
    pub(crate) fn new(listener: TcpListener, lock: impl Send + Sync + 'static) -> Port {
        Port { _lock: Box::new(lock), listener }
    }
}

/// A running HTTP server. Dropping it stops the server.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Server {
    /// Spawns a task that serves `app` on `port`.
    pub(crate) fn start(port: Port, app: Router, patience: Patience) -> io::Result<Server> {
        let address = port.listener.local_addr()?;
        let (stop, stopped) = oneshot::channel();
        let app = app.layer(middleware::from_fn(move |request: Request, next: Next| async move {
            for_nobody_else(answer(request, next, patience.read_timeout).await)
        }));
        Ok(Server { address, stop, task: tokio::spawn(serve(port, app, patience, stopped)) })
    }

    /// Stops accepting requests, and gives those in progress one second to finish.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        // The panic hook has already reported any panic in the task.
        let _ = self.task.await;
    }
}

/// Runs the handler, but answers 408 if the request body takes longer than `patience`. The handler has no time limit.
async fn answer(request: Request, next: Next, patience: Duration) -> Response {
    // The body owns the sender, so `is_read` resolves when the body is consumed or dropped.
    let (unread, is_read) = oneshot::channel::<()>();
    let request = request.map(|body| {
        Body::new(body.map_frame(move |frame| {
            let _ = &unread;
            frame
        }))
    });
    let mut answer = pin!(next.run(request));
    tokio::select! {
        answer = &mut answer => answer,
        _ = is_read => answer.await,
        () = sleep(patience) => {
            let detail = format!("the request was not complete within {patience:?}; send it faster");
            Problem::new(StatusCode::REQUEST_TIMEOUT, "too-slow", detail).into_response()
        }
    }
}

/// Adds headers that stop browsers from sniffing the content type and from sharing the response with other origins.
fn for_nobody_else(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    response
}

/// Handles a request beyond the connection limit: serves health checks, and rejects everything else with 503.
async fn without_a_place(request: Request, next: Next) -> Response {
    if HEALTH.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let detail = "the limit on connections is reached, for this agent or for one caller; close one, or retry later";
    let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-connections", detail);
    for_nobody_else(problem.header("retry-after", "5").into_response())
}

async fn serve(port: Port, app: Router, patience: Patience, mut stopped: oneshot::Receiver<()>) {
    let places = Places::new(patience.max_connections);
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(patience.read_timeout)
        .max_headers(MAX_HEADERS)
        .max_buf_size(BUFFER_BYTES);
    let mut http_once = http.clone();
    http_once.keep_alive(false);
    let app_without_a_place = app.clone().layer(middleware::from_fn(without_a_place));
    let mut waiting_room: VecDeque<AbortHandle> = VecDeque::new();
    let graceful = GracefulShutdown::new();
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = port.listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
            _ = &mut stopped => break,
        };
        let (stream, caller) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "cannot accept an HTTP connection; retrying after a pause");
                sleep(PAUSE).await;
                continue;
            }
        };
        // Disable Nagle's algorithm, which would delay short events.
        let _ = stream.set_nodelay(true);
        let stream = TokioIo::new(Impatient::new(stream, patience));
        let place = places.take(caller.ip());
        let has_place = place.is_some();
        let (http, app) = if has_place { (&http, &app) } else { (&http_once, &app_without_a_place) };
        let connection = graceful.watch(http.serve_connection(stream, TowerToHyperService::new(app.clone())));
        let task = connections.spawn(async move {
            let _place = place;
            // An error here only affects this client's connection, so it is not logged.
            let _ = connection.await;
        });
        if !has_place {
            waiting_room.retain(|task| !task.is_finished());
            waiting_room.push_back(task);
            if waiting_room.len() > WAITING_ROOM
                && let Some(oldest) = waiting_room.pop_front()
            {
                oldest.abort();
                // Wait for the socket to close before accepting another, so a flood cannot starve gossip of
                // descriptors.
                while !oldest.is_finished() && connections.join_next().await.is_some() {}
            }
        }
    }
    let _ = timeout(GRACE, graceful.shutdown()).await;
    connections.shutdown().await;
    // Whoever takes the port next may be sent the token, and must have no connection left on which to use it.
    drop(port);
}

/// A TCP stream that times out if the client's first byte is late, or if a write stays blocked.
struct Impatient {
    stream: TcpStream,
    write_timeout: Duration,
    deadline: Pin<Box<Sleep>>,
    waits_for: Option<Wait>,
}

/// The operation that the current deadline applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    FirstByte,
    Write,
}

impl Impatient {
    fn new(stream: TcpStream, patience: Patience) -> Impatient {
        let Patience { read_timeout, write_timeout, .. } = patience;
        let deadline = Box::pin(sleep(FIRST_BYTE.min(read_timeout)));
        Impatient { stream, write_timeout, deadline, waits_for: Some(Wait::FirstByte) }
    }

    fn in_time<T>(&mut self, written: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.waits_for = self.waits_for.filter(|wait| *wait != Wait::Write);
            return written;
        }
        if self.waits_for != Some(Wait::Write) {
            self.waits_for = Some(Wait::Write);
            self.deadline.as_mut().reset(Instant::now() + self.write_timeout);
        }
        ready!(self.deadline.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Impatient {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if self.waits_for != Some(Wait::FirstByte) {
            return read;
        }
        if read.is_ready() {
            self.waits_for = None;
            return read;
        }
        ready!(self.deadline.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncWrite for Impatient {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.in_time(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, bytes);
        self.in_time(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        self.in_time(flushed, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

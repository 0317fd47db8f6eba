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

/// The most headers of a request; one with more is answered with 431, and so is one whose headers are too long.
const MAX_HEADERS: usize = 64;
/// How much of a request's head is read, and of an answer is held for a caller who does not take it.
const BUFFER_BYTES: usize = 64 << 10;
/// How long a caller may say nothing at all at first.
const FIRST_BYTE: Duration = Duration::from_secs(5);
/// Connections past the limit: they are told so, unless they ask after the agent's health. Where even these are too many,
/// the newest takes the place of the oldest, so that a flood of silent ones keeps out nobody who has something to say.
pub(crate) const WAITING_ROOM: usize = 32;
/// What is answered there.
const HEALTH: [&str; 2] = ["/healthz", "/readyz"];
/// How long requests that are being answered may hold up the end.
const GRACE: Duration = Duration::from_secs(1);
/// After the system failed to accept a connection, as when out of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// How much a server bears.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// Connections at once, of which one caller gets half; further ones are refused.
    pub(crate) max_connections: usize,
    /// For a whole request, and for the next one on a connection that is kept.
    pub(crate) read_timeout: Duration,
    /// For a caller to take something of an answer.
    pub(crate) write_timeout: Duration,
}

/// A running server. It ends when it is stopped or dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Server {
    /// Serves `app` on the runtime.
    pub(crate) fn start(listener: TcpListener, app: Router, patience: Patience) -> io::Result<Server> {
        let address = listener.local_addr()?;
        let (stop, stopped) = oneshot::channel();
        let app = app.layer(middleware::from_fn(move |request: Request, next: Next| async move {
            for_nobody_else(answer(request, next, patience.read_timeout).await)
        }));
        Ok(Server { address, stop, task: tokio::spawn(serve(listener, app, patience, stopped)) })
    }

    /// Takes no further request; those under way have a second.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        // A panic in a handler is reported where it happens.
        let _ = self.task.await;
    }
}

/// The answer to a request that is whole in time. A handler may take as long as it needs.
async fn answer(request: Request, next: Next, patience: Duration) -> Response {
    // The body holds one end until all of it is read, or nobody wants it.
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

/// A browser takes the answer for what it says it is, and shows it to no page of another site.
fn for_nobody_else(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    response
}

/// Answers those for whom there is no place.
async fn without_a_place(request: Request, next: Next) -> Response {
    if HEALTH.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let detail = "the limit on connections is reached, for this agent or for one caller; close one, or retry later";
    let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-connections", detail);
    for_nobody_else(problem.header("retry-after", "5").into_response())
}

async fn serve(listener: TcpListener, app: Router, patience: Patience, mut stopped: oneshot::Receiver<()>) {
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
            accepted = listener.accept() => accepted,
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
        // An event is short and should not wait for a second one.
        let _ = stream.set_nodelay(true);
        let stream = TokioIo::new(Impatient::new(stream, patience));
        let place = places.take(caller.ip());
        let has_place = place.is_some();
        let (http, app) = if has_place { (&http, &app) } else { (&http_once, &app_without_a_place) };
        let connection = graceful.watch(http.serve_connection(stream, TowerToHyperService::new(app.clone())));
        let task = connections.spawn(async move {
            let _place = place;
            // What breaks here is the caller's connection, and the caller knows.
            let _ = connection.await;
        });
        if !has_place {
            waiting_room.retain(|task| !task.is_finished());
            waiting_room.push_back(task);
            if waiting_room.len() > WAITING_ROOM
                && let Some(oldest) = waiting_room.pop_front()
            {
                oldest.abort();
                // Its file is closed before the next one is opened: a flood must not take the files of gossip.
                while !oldest.is_finished() && connections.join_next().await.is_some() {}
            }
        }
    }
    drop(listener);
    let _ = timeout(GRACE, graceful.shutdown()).await;
    connections.shutdown().await;
}

/// A connection that breaks when the other side says nothing at first, or takes nothing later, for too long.
struct Impatient {
    stream: TcpStream,
    write_timeout: Duration,
    deadline: Pin<Box<Sleep>>,
    waits_for: Option<Wait>,
}

/// What the deadline is for.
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

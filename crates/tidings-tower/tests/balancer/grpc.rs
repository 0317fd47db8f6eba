//! `Balancer::grpc`: deadlines, statuses and lost connections.

use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_core::future::BoxFuture;
use futures_lite::future::zip;
use http::{Request, Response};
use tidings_sim::runtime::{Runtime, Simulated};
use tidings_tower::{Balancer, CallError, Grpc};
use tonic::{Code, Status, TimeoutExpired};
use tower::{BoxError, Service};

use crate::site::Mode::{Congested, Failing, HangingUp, Healthy, Refusing};
use crate::site::{Reply, Server, Site, balance, simulate};
use crate::{MINUTE, SECOND, TIMEOUT, WORK};

type Outcome = Result<Response<()>, BoxError>;

/// What a request asks of its server.
#[derive(Clone)]
struct Order {
    work: Duration,
    /// What a failing server gives.
    failure: Arc<dyn Fn() -> Outcome + Send + Sync>,
    /// Receives the request's `grpc-timeout`.
    timeout: Arc<Mutex<Option<String>>>,
}

fn order(work: Duration) -> Order {
    Order { work, failure: Arc::new(|| Ok(Status::unavailable("").into_http())), timeout: Arc::default() }
}

#[derive(Clone)]
struct Channel(Server);

impl Service<Request<Order>> for Channel {
    type Response = Response<()>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Outcome>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Order>) -> Self::Future {
        let (head, order) = request.into_parts();
        *order.timeout.lock().unwrap() = head.headers.get("grpc-timeout").map(|it| it.to_str().unwrap().to_owned());
        let reply = self.0.call(order.work);
        Box::pin(async move { if reply.await? == Reply::Done { Ok(Response::new(())) } else { (order.failure)() } })
    }
}

async fn plain<const N: usize>(site: &Site<N>) -> Balancer<Channel> {
    let balancer = balance(&site.node, site.servers.clone(), |server| async { server.connect().await.map(Channel) });
    Simulated::sleep(SECOND).await;
    balancer
}

fn request(order: Order, timeout: Option<&str>) -> Request<Order> {
    let mut request = Request::new(order);
    if let Some(timeout) = timeout {
        request.headers_mut().insert("grpc-timeout", timeout.parse().unwrap());
    }
    request
}

/// Returns the status that a tonic client reports, and how long the call has taken.
async fn fail(balancer: &Balancer<Channel, Grpc>, request: Request<Order>) -> (Status, Duration) {
    let began = Simulated::now();
    let error = balancer.clone().call(request).await.unwrap_err();
    (Status::from_error(error.into()), Simulated::now() - began)
}

fn call_error(status: &Status) -> &CallError {
    status.source().unwrap().downcast_ref().unwrap()
}

#[test]
fn own_timeout_replaces_the_balancers_unless_it_is_malformed() {
    simulate([Healthy], async |site| {
        let balancer = plain(&site).await.grpc();
        let valid = [("3000000n", 3), ("3000u", 3), ("300m", 300), ("30S", 30_000), ("2M", 120_000), ("0m", 0)];
        let valid = valid.map(|(text, millis)| (text, Duration::from_millis(millis)));
        let malformed = ["", "S", "5", "5s", "-5S", "1.5S", "5 S", "100000000n"].map(|text| (text, TIMEOUT));

        for (text, timeout) in valid.into_iter().chain(malformed) {
            let (status, time) = fail(&balancer, request(order(5 * MINUTE), Some(text))).await;
            assert_eq!((status.code(), time), (Code::DeadlineExceeded, timeout), "{text:?}");
            assert_eq!(call_error(&status).was_sent(), !timeout.is_zero());
        }
    });
}

#[test]
fn timeout_of_an_answered_call_does_not_affect_the_next() {
    simulate([Healthy], async |site| {
        let mut balancer = plain(&site).await.grpc();
        for earlier in ["1S", "5S", "1H"] {
            balancer.call(request(order(WORK), Some(earlier))).await.unwrap();
            let (status, time) = fail(&balancer, request(order(MINUTE), Some("5S"))).await;
            assert_eq!((status.code(), time), (Code::DeadlineExceeded, 5 * SECOND), "after {earlier}");
        }
    });
}

#[test]
fn server_gets_what_is_left_of_the_timeout() {
    simulate([Congested], async |site| {
        let mut balancer = plain(&site).await.grpc();
        let cases = [(Some("5S"), Some("3000000u")), (Some("1H"), Some("3598000m")), (None, None)];
        for (given, left) in cases.into_iter().chain([(Some("99999999H"), Some("31535998S"))]) {
            site.set_modes([Congested]);
            let relieve = async {
                Simulated::sleep(2 * SECOND - SECOND / 100).await;
                site.set_modes([Healthy]);
            };
            let order = order(WORK);
            zip(balancer.call(request(order.clone(), given)), relieve).await.0.unwrap();
            assert_eq!(order.timeout.lock().unwrap().as_deref(), left);
        }
    });
}

#[test]
fn expired_call_is_never_sent() {
    for mode in [Refusing, Congested] {
        simulate([mode; 3], async |site| {
            let balancer = plain(&site).await.grpc();
            let recover = async {
                Simulated::sleep(SECOND / 2).await;
                site.set_modes([Healthy; 3]);
                Simulated::sleep(MINUTE).await;
            };
            let (status, time) = zip(fail(&balancer, request(order(WORK), Some("300m"))), recover).await.0;
            assert_eq!((status.code(), time), (Code::DeadlineExceeded, Duration::from_millis(300)));
            assert!(!call_error(&status).was_sent() && call_error(&status).is_timeout());
            assert_eq!(site.take_shares(), [0; 3]);
        });
    }
}

#[test]
fn result_at_the_deadline_is_an_expiry() {
    simulate([Healthy], async |site| {
        let (status, _) = fail(&plain(&site).await.grpc(), request(order(WORK), Some("200m"))).await;
        assert_eq!(status.code(), Code::DeadlineExceeded);
    });
}

#[test]
fn lost_connection_is_unavailable_and_names_its_instance() {
    simulate([HangingUp], async |site| {
        let (status, _) = fail(&plain(&site).await.grpc(), request(order(WORK), None)).await;
        assert_eq!(status.code(), Code::Unavailable);
        assert_eq!(status.message(), r#"service "orders": the call to one/1 at test:1 failed: connection reset"#);

        let error = call_error(&status);
        assert!(error.was_sent() && !error.is_timeout());
        assert!(error.source().unwrap().source().is_some(), "the connection's error is kept");
    });
}

#[test]
fn opaque_balancer_knows_nothing_of_grpc() {
    simulate([Healthy], async |site| {
        let (mut balancer, order) = (plain(&site).await.opaque(), order(WORK));
        balancer.call(request(order.clone(), Some("1m"))).await.unwrap();
        assert_eq!(order.timeout.lock().unwrap().as_deref(), Some("1m"));

        site.set_modes([HangingUp]);
        assert!(balancer.call(request(order, None)).await.unwrap_err().source().unwrap().is::<io::Error>());
    });
}

/// Asserts whether the first of two servers is ejected for giving `failure`, and how often it is connected again.
fn check(name: String, failure: impl Fn() -> Outcome + Send + Sync + 'static, is_ejected: bool, reconnects: usize) {
    simulate([Failing, Healthy], async move |site| {
        let mut balancer = plain(&site).await.grpc();
        let (order, connects) = (Order { failure: Arc::new(failure), ..order(SECOND / 20) }, site.connects()[0]);
        for _ in 0..10 {
            let _ = balancer.call(request(order.clone(), None)).await;
        }
        assert_eq!(site.take_shares()[0], if is_ejected { 1 } else { 5 }, "{name}");
        assert_eq!(site.connects()[0] - connects, reconnects, "{name}");
    });
}

#[test]
fn only_statuses_that_blame_the_server_eject_it_and_none_reconnects() {
    for number in 0..=16 {
        let (status, blames) = (move || Status::new(number.into(), ""), [2, 8, 12, 13, 14, 15].contains(&number));
        check(format!("status {number}"), move || Ok(status().into_http()), blames, 0);
        check(format!("error {number}"), move || Err(status().into()), blames, 0);
    }
    for (status, blames) in [(401, false), (403, false), (404, true), (429, true), (503, true)] {
        check(format!("HTTP {status}"), move || Ok(Response::builder().status(status).body(())?), blames, 0);
    }
}

#[test]
fn timeout_of_an_endpoint_keeps_its_code_and_rarely_reconnects() {
    simulate([Failing], async |site| {
        let balancer = plain(&site).await.grpc();
        let order = Order { failure: Arc::new(|| Err(TimeoutExpired(()).into())), ..order(WORK) };
        let connects = site.connects()[0];
        for _ in 0..9 {
            assert_eq!(fail(&balancer, request(order.clone(), None)).await.0.code(), Code::Cancelled);
            Simulated::sleep(SECOND).await;
        }
        assert_eq!(site.connects()[0] - connects, 1);
    });
}

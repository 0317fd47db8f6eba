//! Tests a service that mounts the tidings-http router, through the commands and plain HTTP.

use std::collections::BTreeSet;
use std::sync::mpsc;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode, Version};
use axum::routing::get;
use serde_json::{Value, json};
use tidings_http::prometheus_client::encoding::text::encode;
use tidings_http::prometheus_client::registry::Registry;
use tidings_http::{Api, ApiBuilder, Metrics, Token};
use tidings_tokio::network::MemoryNetwork;
use tidings_tokio::{Builder, Cluster};
use tokio::net::TcpListener;
use tokio::runtime::{self, Runtime};
use tower_service::Service as _;

use crate::agent::Agent;
use crate::support::{DEADLINE, Running, cluster_id, eventually, http_client, own_address, run};

const TOKEN: &str = "0123456789abcdef";

struct Service {
    cluster: Cluster,
    api: Api,
    http: String,
    runtime: Runtime,
}

impl Service {
    /// Starts a service with its own route and fallback, and the API nested at `/cluster`.
    fn start(configure: impl FnOnce(ApiBuilder) -> ApiBuilder) -> Service {
        Service::mounting(configure, |own, api| own.nest("/cluster", api.router()))
    }

    fn mounting(configure: impl FnOnce(ApiBuilder) -> ApiBuilder, mount: fn(Router, &Api) -> Router) -> Service {
        Service::of(Cluster::builder("shop"), |cluster| configure(Api::builder(cluster)), mount)
    }

    fn of(node: Builder, api: impl FnOnce(&Cluster) -> ApiBuilder, mount: fn(Router, &Api) -> Router) -> Service {
        let runtime = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (cluster, api, http) = runtime.block_on(async {
            let node = node.allow_plaintext(true).cluster_id(cluster_id()).listen(own_address());
            let cluster = node.key_value("role", "web").start().await.unwrap();
            let api = api(&cluster).allow_anonymous().build().unwrap();
            let own = Router::new().route("/orders", get(async || "orders"));
            let app = mount(own.fallback(async || (StatusCode::NOT_FOUND, "no such page")), &api);
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let http = listener.local_addr().unwrap().to_string();
            tokio::spawn(async { axum::serve(listener, app).await });
            (cluster, api, http)
        });
        Service { cluster, api, http, runtime }
    }

    fn call(&self, method: &str, path: &str) -> (u16, String) {
        self.send(method, path, "")
    }

    fn send(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let request = Request::builder().method(method).uri(format!("http://{}{path}", self.http));
        let mut response = http_client().run(request.body(body).unwrap()).unwrap();
        (response.status().as_u16(), response.body_mut().read_to_string().unwrap())
    }

    fn command(&self, words: &[&str]) -> (Option<i32>, String, String) {
        run(&[words, &["--api", &format!("{}/cluster", self.http)]].concat())
    }

    /// Starts an agent that joins the service's cluster.
    fn agent(&self) -> Agent {
        Agent::start("agent", &["--seed", &self.cluster.local_addr().to_string()])
    }
}

#[test]
fn services_are_served_only_on_request() {
    let without = Service::start(|api| api);
    assert_eq!(without.call("GET", "/cluster/v1/services"), (404, "no such page".to_owned()));
    assert!(!without.call("GET", "/cluster/metrics").1.contains("tidings_service"));

    let with = Service::start(|api| api.services(DEADLINE));
    with.cluster.set("service.shop", "10.0.0.1:80").unwrap();
    let (code, out, err) = with.command(&["services", "shop"]);
    assert!(code == Some(0) && out.starts_with("shop: 1 of 1 serving\n"), "{out}{err}");
}

#[test]
fn status_needs_neither_services_nor_a_history() {
    let service = Service::start(|api| api);
    eventually("a good status", || (service.command(&["status"]).0 == Some(0)).then_some(()));

    service.cluster.set("agent.failing.service.shop", "HTTP 500").unwrap();
    let (code, out, err) = service.command(&["status"]);
    assert!(code == Some(6) && out.contains("the check service.shop fails at shop"), "{out}{err}");
}

#[test]
fn cli_commands_read_an_embedded_api() {
    let service = Service::start(|api| api);
    let _agent = service.agent();
    eventually("both members", || {
        let (code, out, err) = service.command(&["members"]);
        assert_eq!(code, Some(0), "{err}");
        let is_live = |name: &str| out.lines().any(|line| line.contains(name) && line.contains("live"));
        (is_live("shop") && is_live("agent")).then_some(())
    });
    assert_eq!(service.command(&["get", "role"]).1, "web");
    let mut watch = Running::start(&["watch", "--api", &format!("{}/cluster", service.http)]);
    eventually("a stream", || service.api.metrics().to_string().contains("tidings_event_streams 1").then_some(()));
    service.cluster.set("colour", "green").unwrap();
    watch.line("the change", |line| line.contains("green"));
}

#[test]
fn embedded_api_is_read_only_by_default() {
    let service = Service::start(|api| api.on_leave(|| panic!("asked to leave")));
    let document: Value = serde_json::from_str(&service.call("GET", "/cluster/v1/openapi.json").1).unwrap();
    let mut refused = 0;
    let paths = document["paths"].as_object().unwrap().iter();
    // Those routes need an option or an agent, and have tests of their own.
    for (path, operations) in paths.filter(|(path, _)| !path.starts_with("/v1/shared") && *path != "/v1/drain") {
        for (method, operation) in operations.as_object().unwrap().iter().filter(|(method, _)| *method != "get") {
            let path = format!("/cluster{}", path.replace("{name}", "shop").replace("{key}", "role"));
            let (status, body) = service.call(&method.to_uppercase(), &path);
            assert!(status == 403 && body.contains("\"read-only\""), "{method} {path}: {status} {body}");
            assert!(operation["responses"]["403"].is_object(), "{method} {path}");
            refused += 1;
        }
    }
    assert!(refused >= 6, "{refused}");
    let (code, _, err) = service.command(&["set", "role", "db"]);
    assert!(code == Some(1) && err.contains("read-only"), "{code:?} {err}");
    assert_eq!(service.cluster.get("role").as_deref(), Some("web"));
    let page: Value = serde_json::from_str(&service.call("GET", "/cluster/page.json").1).unwrap();
    assert_eq!(page, json!({"nodes": [{"name": "shop", "api": "", "read_only": true}]}));
}

#[test]
fn mounted_router_serves_shared_keys_only_if_asked() {
    let participant = || Cluster::builder("shop").shared_map(true);
    let mount = |own: Router, api: &Api| own.nest("/cluster", api.router());
    let plain = Service::of(participant(), Api::builder, mount);
    assert_eq!(plain.call("GET", "/cluster/v1/shared"), (404, "no such page".to_owned()));
    assert!(Metrics::new(&plain.cluster).to_string().contains("tidings_shared_values 0"));

    let asked = Service::of(participant(), |node| Api::builder(node).shared_map(node.shared_map().unwrap()), mount);
    let map = asked.cluster.shared_map().unwrap();
    asked.runtime.block_on(map.wait_until_open(DEADLINE)).unwrap();
    map.set("a/b", "v").unwrap();
    for method in ["PUT", "DELETE"] {
        assert_eq!(asked.call(method, "/cluster/v1/shared/a/b").0, 403, "the API is read-only");
    }
    assert_eq!(asked.command(&["shared", "get", "a/b"]).1, "v");
}

#[test]
fn a_writable_service_decides_about_leaving_and_reloading() {
    let plain = Service::start(ApiBuilder::writable);
    assert_eq!(plain.command(&["set", "role", "db"]).0, Some(0));
    assert_eq!(plain.cluster.get("role").as_deref(), Some("db"));
    for command in ["leave", "reload"] {
        let (code, _, err) = plain.command(&[command]);
        assert!(code == Some(1) && err.contains("larger program"), "{command}: {code:?} {err}");
    }

    let (leave, asked) = mpsc::channel();
    let hooked = Service::start(|api| {
        api.writable().on_leave(move || leave.send(()).unwrap()).on_reload(|_| async { Err("sealed vault".into()) })
    });
    assert!(hooked.command(&["reload"]).2.contains("sealed vault"));
    assert!(hooked.command(&["reload", "--settings"]).2.contains("alone can change its settings"));
    assert_eq!(hooked.call("POST", "/cluster/v1/leave").0, 202);
    asked.recv_timeout(DEADLINE).unwrap();
    assert_eq!(hooked.call("GET", "/cluster/healthz").0, 503);
}

#[test]
fn token_guards_the_api_but_not_the_services_routes() {
    let with_token = |api: ApiBuilder| api.token(Token::new(TOKEN).unwrap()).loopback_only();
    let nested = Service::start(with_token);
    let merged = Service::mounting(with_token, |own, api| own.merge(api.router()));
    for (service, prefix) in [(&nested, "/cluster"), (&merged, "")] {
        let status = |path: &str| service.call("GET", &format!("{prefix}{path}")).0;
        assert_eq!(["/v1/members", "/metrics"].map(status), [401; 2], "{prefix}");
        assert_eq!(["", "/index.html", "/guide", "/page.json", "/healthz"].map(status), [200; 5], "{prefix}");
        assert_eq!(service.call("GET", "/orders"), (200, "orders".into()));
        assert_eq!(service.call("GET", "/other"), (404, "no such page".into()));
        let api = format!("{}{prefix}", service.http);
        let mut members = Running::start_with(&["members", "--api", &api], &[("TIDINGS_HTTP_TOKEN", TOKEN)]);
        assert!(members.wait().0.success(), "{}", members.log());
    }
}

#[tokio::test]
async fn api_is_built_only_with_a_token_or_on_request() {
    let cluster = Cluster::builder("shop").network(MemoryNetwork::new().host("shop")).start().await.unwrap();
    let (api, token) = (|| Api::builder(&cluster), || Token::new(TOKEN).unwrap());
    for open in [api(), api().loopback_only()] {
        let error = open.build().unwrap_err().to_string();
        assert!(error.contains("ApiBuilder::token") && error.contains("allow_anonymous"), "{error}");
    }

    for (api, status) in [
        (api().token(token()), 401),
        (api().read_token(token()), 401),
        (api().token(token()).allow_anonymous(), 401),
        (api().allow_anonymous(), 200),
    ] {
        let request = Request::get("/v1/state").header("host", "shop").body(Body::empty()).unwrap();
        assert_eq!(api.build().unwrap().router::<()>().call(request).await.unwrap().status(), status);
    }
}

#[test]
fn http2_host_is_taken_from_the_uri() {
    let service = Service::start(|api| api.loopback_only().writable());
    let status = |uri: &str, origin: &str| {
        let request = Request::put(uri).version(Version::HTTP_2).header("origin", origin).body(Body::empty()).unwrap();
        service.runtime.block_on(service.api.router::<()>().call(request)).unwrap().status().as_u16()
    };
    assert_eq!(status("https://localhost:8443/v1/keys/k", "https://localhost:8443"), 200);
    assert_eq!(status("https://localhost:8443/v1/keys/k", "https://other.example"), 403);
    assert_eq!(status("https://other.example/v1/keys/k", "https://other.example"), 421);
    assert_eq!(status("/v1/keys/k", "https://localhost:8443"), 400);
}

#[test]
fn a_services_registry_has_the_metrics_of_an_agent() {
    let families = |text: &str| -> BTreeSet<String> {
        text.lines().filter(|line| line.starts_with("# TYPE ")).map(str::to_owned).collect()
    };
    let service = Service::start(|api| api);
    let metrics = Metrics::new(&service.cluster);
    let mut registry = Registry::default();
    metrics.register(&mut registry);
    let agent = service.agent();
    let http = agent.http();
    let scraped = eventually("a second member in the registry", || {
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        text.contains("tidings_members{state=\"live\"} 2").then_some(text)
    });

    for (accept, text) in [("application/openmetrics-text", scraped), ("text/plain", metrics.to_string())] {
        let response = http_client().get(format!("http://{http}/metrics")).header("accept", accept).call();
        let mut expected = families(&response.unwrap().body_mut().read_to_string().unwrap());
        let optional = [
            "log_lines_lost",
            "checks_impaired",
            "reload_failed",
            "tidings_service",
            "tidings_problems",
            "member_excused",
            "data_dir",
        ];
        expected.retain(|family| !optional.iter().any(|name| family.contains(name)));
        assert!(expected.len() > 40, "{expected:?}");
        assert_eq!(families(&text), expected, "{accept}");
    }
}

#[test]
fn routes_ignore_the_parameters_of_their_mount() {
    let mounts: [fn(Router, &Api) -> Router; 4] = [
        |own, api| own.nest("/acme/{region}", api.router()),
        |own, api| own.nest("/{name}/{key}", api.router()),
        |own, api| own.nest("/{tenant}", Router::new().nest("/{region}", api.router())),
        |own, api| own.nest_service("/acme/{key}", api.standalone()),
    ];
    for (number, mount) in mounts.into_iter().enumerate() {
        let service = Service::mounting(ApiBuilder::writable, mount);
        for (method, path, status, words) in [
            ("GET", "nodes/shop/keys", 200, "web"),
            ("GET", "nodes/shop/keys/role", 200, "web"),
            ("POST", "nodes/shop/forget", 409, "still-live"),
            ("GET", "owners/user/42", 200, "shop"),
            ("GET", "keys/role", 200, "web"),
            ("PUT", "keys/a/b%20c", 200, "a/b c"),
            ("DELETE", "keys/a/b%20c", 200, "deleted"),
            ("PUT", "keys/", 400, "the key is empty"),
        ] {
            let answer = service.call(method, &format!("/acme/eu/v1/{path}"));
            assert!(answer.0 == status && answer.1.contains(words), "mount {number}, {method} {path}: {answer:?}");
        }
    }
}

#[test]
fn mounted_router_takes_messages_only_if_asked() {
    let plain = Service::start(ApiBuilder::writable);
    assert_eq!(plain.command(&["send", "shop", "mine"]).0, Some(0));
    let (code, _, err) = plain.command(&["listen"]);
    assert!(code == Some(1) && err.contains("receive_messages"), "{code:?} {err}");
    let received = plain.runtime.block_on(async { tokio::time::timeout(DEADLINE, plain.cluster.receive()).await });
    assert_eq!(received.unwrap().unwrap().body, "mine");

    let asked = Service::start(ApiBuilder::receive_messages);
    asked.runtime.block_on(asked.cluster.send(&asked.cluster.id(), "yours")).unwrap();
    let mut listener = Running::start(&["listen", "--api", &format!("{}/cluster", asked.http)]);
    assert!(listener.next_line().ends_with("shop: yours"));
}

#[test]
fn page_is_served_with_and_without_a_final_slash() {
    let service = Service::mounting(|api| api, |own, api| own.nest_service("/cluster", api.router()));
    for path in ["/cluster", "/cluster/", "/cluster/v1/nodes/shop/keys/role", "/cluster/v1/keys/role"] {
        assert_eq!(service.call("GET", path).0, 200, "{path}");
    }
    assert!(service.api.metrics().to_string().contains("route=\"/cluster/v1/keys/{*key}\""));
}

#[test]
fn mounted_api_drains_the_programs_offers() {
    let service = Service::start(ApiBuilder::writable);
    let services = service.runtime.block_on(async { tidings_services::Services::new(&service.cluster) });
    let (orders, offer) = (services.find("orders").unwrap(), services.offer("orders", "127.0.0.1:81").unwrap());
    let drain = "/cluster/v1/keys/agent.drain.orders/default";

    assert_eq!(service.call("PUT", drain).0, 200);
    offer.fail("no database");
    offer.recover().unwrap();
    assert!(orders.load().is_empty(), "the program's recovery has ended the drain");
    assert!(service.call("GET", "/cluster/v1/keys/service.orders").1.contains("127.0.0.1:81"));

    assert_eq!(service.call("DELETE", drain).0, 200);
    assert_eq!(orders.load().len(), 1);
    assert_eq!(service.call("PUT", &format!("{drain}?ttl_s=0.05")).0, 200);
    eventually("the end of the drain's lifetime", || (orders.load().len() == 1).then_some(()));
}

#[test]
fn instances_of_a_mounted_api_outlast_the_programs_services_and_still_end() {
    let service = Service::start(ApiBuilder::writable);
    let services = service.runtime.block_on(async { tidings_services::Services::new(&service.cluster) });
    let offer = services.offer("orders", "127.0.0.1:81").unwrap();
    let write = |method, id: &str| {
        service.send(method, &format!("/cluster/v1/keys/agent.instance.orders/{id}"), "127.0.0.1:82").0
    };
    let list = || service.cluster.get("agent.service.orders");

    assert_eq!([write("PUT", "a?ttl_s=600"), write("PUT", "b")], [200; 2]);
    drop((services, offer));
    assert_eq!(list().as_deref(), Some("a=serving,127.0.0.1:82 b=serving,127.0.0.1:82"));

    assert_eq!([write("PUT", "a?ttl_s=0.05"), write("DELETE", "b")], [200; 2]);
    eventually("the end of both", || {
        (list().is_none() && service.cluster.get("service.orders").is_none()).then_some(())
    });
}

#[tokio::test]
async fn lease_ends_with_the_last_api_that_could_renew_it() {
    let cluster = Cluster::builder("shop").network(MemoryNetwork::new().host("shop")).start().await.unwrap();
    let offer = tidings_services::Services::new(&cluster).offer("orders", "shop:81").unwrap();
    let api = Api::builder(&cluster).writable().allow_anonymous().build().unwrap();
    let request = Request::put("/v1/keys/agent.instance.orders/a?ttl_s=600").header("host", "localhost");
    let response = api.router::<()>().call(request.body(Body::from("shop:82")).unwrap()).await.unwrap();
    assert_eq!(response.status(), 200);

    drop((offer, api, response));
    assert_eq!(["service.orders", "agent.service.orders"].map(|key| cluster.get(key)), [None, None]);
}

#[tokio::test]
async fn prometheus_gets_no_loopback_address_of_another_host() {
    let network = MemoryNetwork::new();
    // This machine may have one of the addresses that the network hands out first.
    (0..200).for_each(|number| drop(network.host(&number.to_string())));
    let node = |name: &str| {
        Cluster::builder(name)
            .network(network.host(name))
            .key_value("metrics", format!("localhost:1,127.0.1.1:2,{name}:3"))
    };
    let here = node("here").start().await.unwrap();
    let _there = node("there").seed(here.local_addr()).start().await.unwrap();
    here.wait_for_key("there", "metrics", DEADLINE).await.unwrap();

    for api in [Api::builder(&here), Api::builder(&here).services(DEADLINE)] {
        let request = Request::get("/v1/prometheus/metrics").header("host", "localhost").body(Body::empty());
        let response = api.allow_anonymous().build().unwrap().router::<()>().call(request.unwrap()).await.unwrap();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        let groups: Vec<Value> = serde_json::from_slice(&body).unwrap();
        let targets = Value::from_iter(groups.iter().map(|group| group["targets"].clone()));
        assert_eq!(targets, json!([["localhost:1", "127.0.1.1:2", "here:3"], ["there:3"]]));
    }
}

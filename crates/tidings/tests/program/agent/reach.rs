//! Tests that the API's token gives no more than the API: no membership, no private key, no check and no command.
#![cfg(all(unix, feature = "tls"))]

use std::fs;

use serde_json::json;
use tidings_conformance::certificates::{Authority, Files};

use super::Agent;
use super::tls::{flags, paths};
use crate::support::field;

const TOKEN: &str = "correct-horse-battery";

fn start(files: &Files) -> Agent {
    let mut agent = Agent::start_with("one", &flags(&paths(files), "one.example"), &[("TIDINGS_HTTP_TOKEN", TOKEN)]);
    agent.token = Some(TOKEN.into());
    agent
}

fn files() -> Files {
    let authority = Authority::new("authority");
    Files::new(&authority.certify(&["one.example", "127.0.0.1"]), &[&authority])
}

/// Returns a path for each documented route with this method, except those that wait or end the agent.
fn routes(agent: &Agent, method: &str) -> Vec<String> {
    let document = agent.get("/v1/openapi.json");
    let paths = document["paths"].as_object().unwrap().iter().filter(|(_, item)| item.get(method).is_some());
    let waits = ["/v1/events", "/v1/shared-events", "/v1/messages", "/v1/query", "/v1/leave"];
    let paths = paths.map(|(path, _)| path).filter(|path| !waits.contains(&path.as_str()));
    paths.map(|path| path.replace("{name}", "one").replace("{key}", "service.k").replace("{id}", "1")).collect()
}

#[test]
fn token_holder_cannot_have_its_own_node_admitted() {
    let (agent, outsider) = (start(&files()), Agent::start("outsider", &[]));
    let address = field(&outsider.ready, "address");
    agent.call("POST", "/v1/join", address.as_bytes()).is_problem(502, "no-answer", address);

    for agent in [agent, outsider] {
        assert_eq!(agent.get("/v1/members")["members"].as_array().unwrap().len(), 1);
    }
}

#[test]
fn no_route_shows_the_private_key() {
    let files = files();
    let agent = start(&files);
    let key = fs::read_to_string(files.path("key.pem")).unwrap();
    let secret = key.lines().nth(1).unwrap();

    let routes = routes(&agent, "get");
    assert!(routes.len() > 15, "{routes:?}");
    for path in routes {
        assert!(!agent.call("GET", &path, b"").json.to_string().contains(secret), "{path}");
    }

    // A reload explains what is wrong with a file.
    for (name, text) in [("key.pem", key.replace("-----END", "!")), ("certificates.pem", key.clone())] {
        fs::write(files.path(name), text).unwrap();
        let refusal = agent.call("POST", "/v1/reload", b"");
        assert!(refusal.status >= 400 && !refusal.json.to_string().contains(secret), "{}", refusal.json);
    }
}

#[test]
fn no_route_adds_a_check_or_runs_a_command() {
    let files = files();
    let agent = start(&files);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, marker) = (listener.local_addr().unwrap().to_string(), files.path("marker"));
    let command = format!("touch {}", marker.display());

    let bodies = [
        format!("[checks.k]\nvalue = 'v'\ntcp = '{address}'"),
        json!({"checks": {"k": {"value": "v", "tcp": address}}, "tcp": address, "command": command}).to_string(),
        format!("$({command}); {command}"),
    ];
    for method in ["put", "post"] {
        for (path, body) in routes(&agent, method).iter().flat_map(|path| bodies.iter().map(move |body| (path, body))) {
            agent.call(&method.to_uppercase(), path, body.as_bytes());
        }
    }

    // A reload starts the first probe of a new check.
    assert_eq!(agent.call("POST", "/v1/reload", b"").status, 200);
    assert_eq!(agent.call("GET", "/v1/nodes/one/keys/k", b"").status, 404);
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err() && !marker.exists());
}

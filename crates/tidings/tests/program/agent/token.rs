//! Tests of the API's token authentication.

use std::fs;

use super::Agent;
use crate::support::{Running, run, write_secret};

const TOKEN: &str = "correct-horse-battery";
const OTHER_TOKEN: &str = "another-horse-entirely";

/// A temporary token file, removed on drop.
struct TokenFile(std::path::PathBuf);

impl TokenFile {
    fn new(name: &str, text: &str) -> TokenFile {
        let path = std::env::temp_dir().join(format!("tidings-token-{}-{name}", std::process::id()));
        write_secret(&path, text);
        TokenFile(path)
    }

    fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for TokenFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

#[test]
fn protected_api_reveals_no_cluster_data_without_the_token() {
    let file = TokenFile::new("closed", &format!("{TOKEN}\n"));
    let mut agent = Agent::start("one", &["--http", "0.0.0.0:0", "--http-token-file", file.path(), "--set", "k=v"]);
    let closed = [
        ("GET", "/v1/members"),
        ("GET", "/v1/state"),
        ("GET", "/v1/nodes/one/keys"),
        ("GET", "/v1/nodes/one/keys/k"),
        ("PUT", "/v1/keys/k"),
        ("DELETE", "/v1/keys/k"),
        ("GET", "/v1/events"),
        ("GET", "/v1/exchanges"),
        ("GET", "/v1/stats"),
        ("GET", "/v1/liveness"),
        ("GET", "/v1/views"),
        ("POST", "/v1/leave"),
        ("GET", "/metrics"),
    ];
    for (method, path) in closed {
        let answer = agent.call(method, path, b"");
        answer.is_problem(401, "missing-token", "Bearer TOKEN");
        assert_eq!(answer.authenticate.as_deref(), Some("Bearer realm=\"tidings\""), "{path}");
        for wrong in ["Bearer wrong", "Bearer correct-horse-batterY", "Bearer correct-horse-battery2", "Bearer "] {
            let answer = agent.call_with(method, path, b"", &[("authorization", wrong)]);
            answer.is_problem(401, if wrong == "Bearer " { "missing-token" } else { "wrong-token" }, "token");
        }
    }
    for open in ["/healthz", "/v1/openapi.json", "/page.json"] {
        assert_eq!(agent.call("GET", open, b"").status, 200, "{open}");
    }

    agent.token = Some(TOKEN.to_string());
    assert_eq!(agent.get("/v1/nodes/one/keys/k")["value"], "v", "nothing was changed");
    // With a token, any `Host` is accepted.
    assert_eq!(agent.call_with("GET", "/v1/members", b"", &[("host", "one.example:80")]).status, 200);
    agent.set("k", "w");
}

#[test]
fn token_flag_overrides_the_environment_variable() {
    let file = TokenFile::new("wins", "another-token-altogether");
    let env = [("TIDINGS_HTTP_TOKEN", TOKEN)];
    let mut agent = Agent::start_with("one", &[], &env);
    agent.call("GET", "/v1/members", b"").is_problem(401, "missing-token", "token");
    agent.token = Some(TOKEN.to_string());
    agent.get("/v1/members");

    let mut agent = Agent::start_with("two", &["--http-token-file", file.path()], &env);
    agent.token = Some(TOKEN.to_string());
    agent.call("GET", "/v1/members", b"").is_problem(401, "wrong-token", "token");
    agent.token = Some("another-token-altogether".to_string());
    agent.get("/v1/members");

    let mut agent = Agent::start_with("three", &[], &[env[0], ("TIDINGS_HTTP_TOKEN_FILE", "/none")]);
    agent.token = Some(TOKEN.to_string());
    agent.get("/v1/members");
}

#[test]
fn bad_token_file_is_named_without_showing_the_token() {
    let short = TokenFile::new("short", "hunter2");
    let with = |path: &str| run(&["agent", "--name", "a", "--listen", "127.0.0.1:0", "--http-token-file", path]);
    let (code, _, err) = with(short.path());
    assert_eq!(code, Some(2));
    assert!(err.contains(short.path()) && err.contains("7 bytes") && err.contains("openssl"), "{err}");
    assert!(!err.contains("hunter2"), "{err}");
    let (code, _, err) = with("/none/token");
    assert_eq!(code, Some(2));
    assert!(err.contains("/none/token") && err.contains("can read"), "{err}");
}

/// By default, nginx replaces `Host` with the agent's address, and passes the page's `Origin` on.
#[test]
fn write_through_a_proxy_needs_the_valid_token() {
    let bearer = format!("Bearer {TOKEN}");
    let guarded = Agent::start_with("one", &[], &[("TIDINGS_HTTP_TOKEN", TOKEN)]);
    let open = Agent::start("two", &[]);
    for origin in ["https://cluster.example", "https://127.0.0.1:8443", "null"] {
        let put = |agent: &Agent, authorization: &str| {
            agent.call_with("PUT", "/v1/keys/k", b"v", &[("origin", origin), ("authorization", authorization)])
        };
        assert_eq!(put(&guarded, &bearer).status, 200, "{origin}");
        put(&guarded, "Bearer wrong").is_problem(401, "wrong-token", "token");
        // A browser adds a proxy's basic authentication to forged requests too.
        put(&guarded, "Basic dXNlcjpwYXNz").is_problem(401, "missing-token", "token");
        put(&open, &bearer).is_problem(403, "foreign-origin", "give the API a token");
    }
}

#[test]
fn read_token_reads_but_neither_changes_nor_takes_anything() {
    let (full, read) = (TokenFile::new("full", TOKEN), TokenFile::new("read", OTHER_TOKEN));
    let mut agent = Agent::start("one", &["--http-token-file", full.path(), "--http-read-token-file", read.path()]);
    agent.token = Some(TOKEN.into());
    agent.set("k", "v");

    agent.token = Some(OTHER_TOKEN.into());
    for (path, methods) in agent.get("/v1/openapi.json")["paths"].as_object().unwrap() {
        for method in ["put", "post", "delete"].into_iter().filter(|method| methods.get(method).is_some()) {
            let path = path.replace("{key}", "k").replace(['{', '}'], "");
            agent.call(&method.to_uppercase(), &path, b"").is_problem(403, "read-only", "can only read");
        }
    }
    agent.call("GET", "/v1/messages", b"").is_problem(403, "read-only", "can only read");

    agent.get("/metrics");
    agent.get("/v1/prometheus/k");
    let follow = ["follow", "k", "--api", &agent.http(), "--token-file", read.path(), "--", "cut", "-f3"];
    assert_eq!(Running::start(&follow).next_line(), "v");
}

#[test]
fn read_token_needs_another_token_beside_it() {
    let file = TokenFile::new("same", TOKEN);
    let agent = ["agent", "--name", "one", "--listen", "127.0.0.1:0", "--http-read-token-file", file.path()];
    for (more, words) in [
        (&["--http-allow-anonymous"][..], "every caller can write"),
        (&["--http-token-file", file.path()], "can also write"),
    ] {
        let (code, _, err) = run(&[&agent, more].concat());
        assert!(code == Some(2) && err.contains(words) && !err.contains(TOKEN), "{err}");
    }
}

#[test]
fn commands_take_the_token_file_from_the_environment() {
    let file = TokenFile::new("variable", TOKEN);
    let (closed, open) = (Agent::start("one", &["--http-token-file", file.path()]), Agent::start("two", &[]));
    for (agent, path, code) in [(&closed, file.path(), 0), (&closed, "absent", 2), (&open, "absent", 0)] {
        let mut keys = Running::start_with(&["keys", "--api", &agent.http()], &[("TIDINGS_HTTP_TOKEN_FILE", path)]);
        assert_eq!(keys.wait().0.code(), Some(code), "{}", keys.log());
        assert_eq!(keys.log().contains("TIDINGS_HTTP_TOKEN_FILE: "), code == 2);
    }
}

#[test]
fn follow_outlives_a_change_of_the_token() {
    let file = TokenFile::new("rotated", TOKEN);
    let mut agent = Agent::start("one", &["--http-token-file", file.path(), "--set", "k=1"]);
    let http = agent.http();
    let mut follower =
        Running::start(&["follow", "k", "--api", &http, "--token-file", file.path(), "--", "cut", "-f3"]);
    assert_eq!(follower.next_line(), "1");

    // The agent still accepts the old token.
    fs::write(file.path(), OTHER_TOKEN).unwrap();
    agent.token = Some(TOKEN.into());
    agent.set("k", "2");
    assert_eq!(follower.next_line(), "2");

    drop(agent);
    let _agent = Agent::start("one", &["--http-token-file", file.path(), "--set", "k=3", "--http", &http]);
    assert_eq!(follower.next_line(), "3");
}

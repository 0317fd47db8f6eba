//! Starts real agents and calls their API, checking each response against the OpenAPI document.

pub(crate) mod specification;
pub(crate) mod stream;

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::tidings::{Ended, tidings};
use crate::support::{DEADLINE, Running, cluster_id, eventually, field, own_address};

/// A running agent, with its `ready` line and the token for its API.
pub(crate) struct Agent {
    pub(crate) process: Running,
    pub(crate) ready: String,
    pub(crate) token: Option<String>,
}

impl Agent {
    pub(crate) fn start(name: &str, more: &[&str]) -> Agent {
        Agent::start_with(name, more, &[])
    }

    /// Starts an agent with extra flags and environment variables.
    pub(crate) fn start_with(name: &str, more: &[&str], env: &[(&str, &str)]) -> Agent {
        Agent::start_by(name, more, |args| Running::start_with(args, env))
    }

    /// Starts an agent through the launcher `run`, and waits for its `ready` line.
    pub(crate) fn start_by(name: &str, more: &[&str], run: impl FnOnce(&[&str]) -> Running) -> Agent {
        let defaults = [
            ("--cluster-id", cluster_id()),
            ("--listen", own_address()),
            ("--http", own_address()),
            ("--gossip-interval", "100ms".to_owned()),
        ];
        let defaults = defaults.iter().filter(|(flag, _)| !more.contains(flag));

        let mut args = vec!["agent", "--name", name];
        args.extend(defaults.flat_map(|(flag, value)| [flag, value.as_str()]));
        args.extend(more);
        Agent::ready(run(&args))
    }

    /// Starts an agent whose cluster id is left to its files, its environment or the default.
    pub(crate) fn without_cluster_id(name: &str, more: &[&str], env: &[(&str, &str)]) -> Agent {
        Agent::start_by(name, more, |args| {
            let flag = args.iter().position(|arg| *arg == "--cluster-id").unwrap();
            Running::start_with(&[&args[..flag], &args[flag + 2..]].concat(), env)
        })
    }

    fn ready(mut process: Running) -> Agent {
        let ready = process.line("agent", |line| line.starts_with("event=ready"));
        Agent { process, ready, token: None }
    }

    pub(crate) fn joining(name: &str, other: &Agent, more: &[&str]) -> Agent {
        Agent::start(name, &[&["--seed", field(&other.ready, "address")], more].concat())
    }

    /// Returns the API's address, with a wildcard host replaced by loopback.
    pub(crate) fn http(&self) -> String {
        field(&self.ready, "http").replace("0.0.0.0", "127.0.0.1")
    }

    pub(crate) fn api(&self) -> String {
        format!("http://{}", self.http())
    }

    /// Runs a client command against the agent.
    pub(crate) fn run(&self, args: &[&str]) -> Ended {
        tidings(&[args, &["--api", &self.api()]].concat())
    }

    pub(crate) fn call(&self, method: &str, path: &str, body: &[u8]) -> Answer {
        self.call_with(method, path, body, &[])
    }

    pub(crate) fn call_with(&self, method: &str, path: &str, body: &[u8], headers: &[(&str, &str)]) -> Answer {
        let client = crate::support::http_client();
        let mut request = ureq::http::Request::builder().method(method).uri(format!("http://{}{path}", self.http()));
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut response = client.run(request.body(body).unwrap()).unwrap();
        let header = |name: &str| response.headers().get(name).map(|value| value.to_str().unwrap().to_string());
        let content_type = header("content-type").unwrap();
        let (retry_after, authenticate) = (header("retry-after"), header("www-authenticate"));
        let text = response.body_mut().read_to_string().unwrap();
        let json = match content_type.ends_with("json") {
            true => serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text:?}")),
            false => Value::String(text),
        };
        let status = response.status().as_u16();
        specification::check(method, path, status, &content_type, &json);
        Answer { status, content_type, retry_after, authenticate, json }
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        let answer = self.call("GET", path, b"");
        assert_eq!(answer.status, 200, "{path}: {}", answer.json);
        answer.json
    }

    /// Waits until no exchange is open. An open one could still deliver a goodbye to a peer that the test has
    /// suspended.
    pub(crate) fn ends_exchanges(&self) {
        eventually("the end of all exchanges", || (self.metric("tidings_exchanges_open") == 0.0).then_some(()));
    }

    /// Returns the value of a metric that has no labels.
    pub(crate) fn metric(&self, name: &str) -> f64 {
        let metrics = self.get("/metrics");
        let mut lines = metrics.as_str().unwrap().lines();
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("no {name} in {metrics}")).parse().unwrap()
    }

    /// Returns the text of the notice with this code, if the agent has one.
    pub(crate) fn notice(&self, code: &str) -> Option<String> {
        let members = self.get("/v1/members");
        let notice = members["warnings"].as_array().unwrap().iter().find(|notice| notice["code"] == code)?;
        Some(notice["text"].as_str().unwrap().to_owned())
    }

    /// Sets one of the agent's keys through the API.
    pub(crate) fn set(&self, key: &str, value: &str) {
        let answer = self.call("PUT", &format!("/v1/keys/{key}"), value.as_bytes());
        assert_eq!(answer.status, 200, "{key}: {}", answer.json);
    }

    /// Waits until the agent lists a member `name` that satisfies `wanted`, and returns that member.
    pub(crate) fn waits_for_member(&self, name: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        eventually(&format!("such a member {name}"), || {
            let members = self.get("/v1/members")["members"].as_array().unwrap().clone();
            members.into_iter().find(|member| member["name"] == name && wanted(member))
        })
    }

    pub(crate) fn waits_for(&self, name: &str, state: &str) -> Value {
        self.waits_for_member(name, |member| member["state"] == state)
    }

    /// Opens a connection to the API, sends `text`, and returns the connection.
    pub(crate) fn send(&self, text: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(self.http()).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        BufReader::new(stream)
    }
}

/// Reads a response head, and returns its status and its text in lower case.
pub(crate) fn head(stream: &mut BufReader<TcpStream>) -> (u16, String) {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).unwrap(), 0, "the connection ended: {head:?}");
    }
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    (status.unwrap(), head.to_lowercase())
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) content_type: String,
    pub(crate) retry_after: Option<String>,
    pub(crate) authenticate: Option<String>,
    pub(crate) json: Value,
}

impl Answer {
    /// Asserts that the response is a problem document with `status` and `code`, and a detail that contains `hint`.
    #[track_caller]
    pub(crate) fn is_problem(&self, status: u16, code: &str, hint: &str) {
        assert_eq!((self.status, self.content_type.as_str()), (status, "application/problem+json"), "{}", self.json);
        assert_eq!((&self.json["status"], &self.json["code"]), (&status.into(), &code.into()), "{}", self.json);
        assert!(self.json["detail"].as_str().unwrap().contains(hint), "{hint:?} is not in {}", self.json);
    }
}

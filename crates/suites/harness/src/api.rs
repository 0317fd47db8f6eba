//! Calls an HTTP API on loopback, usually an agent's.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The size limit of a response, enough for the screenshot of a large page.
const MAX_RESPONSE_BYTES: u64 = 64 << 20;

/// An HTTP client that opens a new connection for each request.
#[derive(Clone, Debug)]
pub struct Api {
    url: String,
    timeout: Duration,
    accept: &'static str,
}

impl Api {
    /// Returns a client that appends each path to `url`, and gives each request `timeout`.
    pub fn new(url: String, timeout: Duration) -> Api {
        Api { url, timeout, accept: "*/*" }
    }

    /// Returns a client that sends this `Accept` header.
    #[must_use]
    pub fn accepting(&self, accept: &'static str) -> Api {
        Api { accept, ..self.clone() }
    }

    /// Returns the URL of `path`.
    pub fn url(&self, path: &str) -> String {
        format!("{}{path}", self.url)
    }

    /// Returns the response's status and body. Fails with a `ureq::Error` if there is no complete response.
    pub fn request(&self, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
        let url = self.url(path);
        self.send(method, &url, body).with_context(|| format!("{method} {url}"))
    }

    /// Returns the response's body. Fails unless the status is 200, as do the methods below.
    pub fn call(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let (status, answer) = self.request(method, path, body)?;
        ensure!(status == 200, "{method} {} was answered with {status}: {answer}", self.url(path));
        Ok(answer)
    }

    /// Fetches `path` and parses it as JSON.
    pub fn get(&self, path: &str) -> Result<Value> {
        let answer = self.call("GET", path, "")?;
        serde_json::from_str(&answer).with_context(|| format!("{} is not JSON: {answer}", self.url(path)))
    }

    /// Reads one of an agent's metrics. `sample` is the metric's name, with its labels if it has any.
    pub fn metric<T: std::str::FromStr>(&self, sample: &str) -> Result<T> {
        let metrics = self.call("GET", "/metrics", "")?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("{} has no {sample}", self.url))
    }

    /// Returns the member `name` as an agent sees it, with its key-values, or null if the agent does not know it.
    pub fn member(&self, name: &str) -> Result<Value> {
        let state = self.get("/v1/state")?;
        let member = state["members"].as_array().into_iter().flatten().find(|member| member["name"] == name);
        Ok(member.cloned().unwrap_or_default())
    }

    /// Sets one of an agent's keys, which may contain any character.
    pub fn set(&self, key: &str, value: &str) -> Result<()> {
        self.call("PUT", &key_path(key), value).map(drop)
    }

    /// Deletes one of an agent's keys.
    pub fn delete(&self, key: &str) -> Result<()> {
        self.call("DELETE", &key_path(key), "").map(drop)
    }

    fn send(&self, method: &str, url: &str, body: &str) -> Result<(u16, String), ureq::Error> {
        let request = ureq::http::Request::builder().method(method).uri(url).header("accept", self.accept);
        let mut response = http_client(self.timeout).run(request.body(body)?)?;
        let text = response.body_mut().with_config().limit(MAX_RESPONSE_BYTES).read_to_string()?;
        Ok((response.status().as_u16(), text))
    }
}

/// Returns a client that uses no proxy, gives each request `timeout`, and treats no status as an error.
pub fn http_client(timeout: Duration) -> ureq::Agent {
    let config = ureq::Agent::config_builder().proxy(None).http_status_as_error(false).timeout_global(Some(timeout));
    // Zeroing the default buffers for each request is slow.
    config.input_buffer_size(16 << 10).output_buffer_size(16 << 10).build().into()
}

fn key_path(key: &str) -> String {
    let mut path = "/v1/keys/".to_owned();
    for byte in key.bytes() {
        if byte.is_ascii_alphanumeric() {
            path.push(byte.into());
        } else {
            path.push_str(&format!("%{byte:02X}"));
        }
    }
    path
}

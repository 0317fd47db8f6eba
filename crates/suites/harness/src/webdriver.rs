//! A minimal WebDriver client: JSON over HTTP, with chromedriver's extension for DevTools.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::{Api, Chromium, Running};

/// How long one command may take, a browser's start included.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// The JSON key of an element reference, fixed by the WebDriver standard.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// The running driver.
#[derive(Debug)]
pub struct Driver {
    url: String,
    program: String,
    _process: Running,
}

impl Driver {
    /// Starts the driver on a free port.
    pub fn start(chromium: &Chromium) -> Result<Driver> {
        let process = Running::start(Command::new(&chromium.driver).arg("--port=0"), "successfully")
            .with_context(|| format!("{} does not run", chromium.driver.display()))?;
        let port = process.ready().rsplit(' ').next().map(|word| word.trim_end_matches('.'));
        let url = format!("http://127.0.0.1:{}", port.context("the driver printed no port")?);
        Ok(Driver { url, program: chromium.browser.display().to_string(), _process: process })
    }

    /// Starts a browser with an empty profile and the extra command-line `arguments`.
    pub fn session(&self, arguments: &[String]) -> Result<Session> {
        const USUAL: [&str; 9] = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-sync",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-dev-shm-usage",
        ];
        let arguments: Vec<&str> = USUAL.into_iter().chain(arguments.iter().map(String::as_str)).collect();
        let options = json!({"goog:chromeOptions": {"binary": self.program, "args": arguments}});
        let url = format!("{}/session", self.url);
        let started = command("POST", &url, &json!({"capabilities": {"alwaysMatch": options}}));
        let started = started.context("Chromium does not start")?;
        let id = started["sessionId"].as_str().context("the driver returned no session id")?;
        Ok(Session { url: format!("{url}/{id}") })
    }
}

/// A running browser, closed on drop.
#[derive(Debug)]
pub struct Session {
    url: String,
}

impl Session {
    /// Opens a page.
    pub fn go(&self, url: &str) -> Result<()> {
        self.post("url", &json!({"url": url})).map(drop)
    }

    /// Runs `script` in the page as a function body and returns its result.
    pub fn execute(&self, script: &str) -> Result<Value> {
        self.post("execute/sync", &json!({"script": script, "args": []}))
    }

    /// Clicks the middle of the first element that this selector names, if nothing covers it.
    pub fn click(&self, selector: &str) -> Result<()> {
        // The page may replace a changed row after the driver has found it. The driver then clicks nothing.
        match self.find_and_click(selector) {
            Err(error) if error.to_string().contains("stale element reference") => self.find_and_click(selector),
            result => result,
        }
    }

    fn find_and_click(&self, selector: &str) -> Result<()> {
        let found = self.post("element", &json!({"using": "css selector", "value": selector}))?;
        let element = found[ELEMENT].as_str().context("the driver returned no element")?;
        self.post(&format!("element/{element}/click"), &json!({})).map(drop)
    }

    /// Opens another window of this browser, and turns to it. Returns its handle.
    pub fn new_window(&self) -> Result<String> {
        let opened = self.post("window/new", &json!({"type": "window"}))?;
        let handle = opened["handle"].as_str().context("the driver returned no window")?;
        self.turn_to(handle)?;
        Ok(handle.to_owned())
    }

    /// Sends all further commands to this window.
    pub fn turn_to(&self, handle: &str) -> Result<()> {
        self.post("window", &json!({"handle": handle})).map(drop)
    }

    /// Presses and releases each key. WebDriver assigns private-use characters to keys such as Tab.
    pub fn press(&self, keys: impl IntoIterator<Item = char>) -> Result<()> {
        let actions =
            keys.into_iter().flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": actions.collect::<Vec<_>>()});
        self.post("actions", &json!({"actions": [keyboard]})).map(drop)
    }

    /// Returns a screenshot of the viewport, as a PNG file in base64.
    pub fn screenshot(&self) -> Result<String> {
        let picture = command("GET", &format!("{}/screenshot", self.url), &Value::Null)?;
        picture.as_str().map(str::to_owned).context("no picture")
    }

    /// Sends a DevTools protocol command.
    pub fn devtools(&self, name: &str, parameters: &Value) -> Result<Value> {
        self.post("goog/cdp/execute", &json!({"cmd": name, "params": parameters}))
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value> {
        command("POST", &format!("{}/{path}", self.url), body)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // If this request fails, the browser still ends with its driver.
        let _ = command("DELETE", &self.url, &Value::Null);
    }
}

fn command(method: &str, url: &str, body: &Value) -> Result<Value> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, answer) = Api::new(url.to_owned(), COMMAND_TIMEOUT).request(method, "", &body)?;
    let answer: Value = serde_json::from_str(&answer).with_context(|| format!("the driver answered {answer:?}"))?;
    let value = &answer["value"];
    if let Some(error) = value["error"].as_str() {
        let message = value["message"].as_str().unwrap_or_default();
        bail!("{error}: {}", message.lines().next().unwrap_or_default());
    }
    ensure!(status == 200, "the driver answered {status}: {answer}");
    Ok(value.clone())
}

//! Inspects and operates one page in Chromium.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tidings_harness::webdriver::{Driver, Session};
use tidings_harness::{Attempt, Wait};

use crate::watch::{POOR_CONTRAST, WATCH};

/// The deadline for changes that the page shows within a second or two. It is generous for busy machines; a passing run
/// never waits it out.
pub(crate) const SOON: Duration = Duration::from_secs(30);
/// The deadline for a death, which takes some rounds, and longer the less is known of the member.
pub(crate) const DEATH: Duration = Duration::from_secs(90);
pub(crate) const WAIT: Wait = Wait { timeout: SOON, interval: Duration::from_millis(50) };

// WebDriver's characters for keys.
pub(crate) const ENTER: char = '\u{e007}';
pub(crate) const ESCAPE: char = '\u{e00c}';

/// A tab's emulated viewport and user preferences.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Look {
    /// The viewport's width in CSS pixels.
    pub(crate) width: u32,
    pub(crate) height: u32,
    pub(crate) is_dark: bool,
    /// Whether the user prefers reduced motion.
    pub(crate) is_still: bool,
}

pub(crate) const DESKTOP: Look = Look { width: 1280, height: 800, is_dark: false, is_still: false };
pub(crate) const PHONE: Look = Look { width: 390, height: 844, is_dark: false, is_still: false };

/// A browser with one page, closed on drop.
pub(crate) struct Tab {
    session: Session,
}

impl Tab {
    /// Opens a blank tab.
    pub(crate) fn new(driver: &Driver, look: Look) -> Result<Tab> {
        let tab = Tab { session: driver.session(&[format!("--window-size={},{}", look.width, look.height)])? };
        tab.devtools("Page.addScriptToEvaluateOnNewDocument", &json!({"source": WATCH}))?;
        tab.look(look)?;
        Ok(tab)
    }

    /// Opens `url` in another window of this browser, and turns to it. Returns its handle.
    pub(crate) fn add_window(&self, url: &str) -> Result<String> {
        let handle = self.session.new_window()?;
        self.devtools("Page.addScriptToEvaluateOnNewDocument", &json!({"source": WATCH}))?;
        self.go(url)?;
        Ok(handle)
    }

    pub(crate) fn turn_to(&self, handle: &str) -> Result<()> {
        self.session.turn_to(handle)
    }

    /// Opens a blank tab in front of this one, which scripts can still inspect.
    pub(crate) fn hide(&self) -> Result<()> {
        self.devtools("Target.createTarget", &json!({"url": "about:blank"}))?;
        self.until("the tab is hidden", "document.hidden").map(drop)
    }

    /// Brings a hidden tab to the front again.
    pub(crate) fn reveal(&self) -> Result<()> {
        self.devtools("Page.bringToFront", &json!({})).map(drop)
    }

    /// Delays each request of the page, as a distant agent would.
    pub(crate) fn delay_requests(&self, by: Duration) -> Result<()> {
        self.devtools("Network.enable", &json!({}))?;
        let conditions =
            json!({"offline": false, "latency": by.as_millis(), "downloadThroughput": -1, "uploadThroughput": -1});
        self.devtools("Network.emulateNetworkConditions", &conditions).map(drop)
    }

    /// Applies the viewport and preferences in `look`.
    pub(crate) fn look(&self, look: Look) -> Result<()> {
        let Look { width, height, is_dark, is_still } = look;
        let metrics = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics)?;
        let features = json!({"features": [
            {"name": "prefers-color-scheme", "value": if is_dark { "dark" } else { "light" }},
            {"name": "prefers-reduced-motion", "value": if is_still { "reduce" } else { "no-preference" }},
        ]});
        self.devtools("Emulation.setEmulatedMedia", &features).map(drop)
    }

    pub(crate) fn go(&self, url: &str) -> Result<()> {
        self.session.go(url).with_context(|| format!("cannot open {url}"))
    }

    /// Clicks the link to a view in the navigation.
    pub(crate) fn view(&self, name: &str) -> Result<()> {
        self.click(&format!("#nav a[data-for~={name}]"))
    }

    /// Waits until the first element that matches `selector` is visible, and has this text.
    pub(crate) fn shows(&self, selector: &str, text: &str) -> Result<()> {
        let element = format!("document.querySelector({selector:?})");
        let is_shown = format!("{element}?.checkVisibility() && {element}.textContent.includes({text:?})");
        self.until_within(DEATH, text, &is_shown).map(drop)
    }

    /// Checks that nothing overflows or scrolls by itself, and that all text is easy to read. Returns the number of texts.
    pub(crate) fn is_tidy(&self, look: Look) -> Result<u64> {
        self.until("the window has the requested width", &format!("innerWidth === {}", look.width))?;
        self.until("the page does not overflow sideways", "document.documentElement.scrollWidth <= innerWidth")?;
        self.holds(
            "no card is cut off, or has a scroll bar",
            "[...document.querySelectorAll('.card, .body')].every((it) => it.scrollWidth <= it.clientWidth + 1 \
             && !/auto|scroll/.test(getComputedStyle(it).overflowY))",
        )?;
        let found = self.ask(POOR_CONTRAST)?;
        ensure!(found["poor"] == json!([]), "hard to read: {}", found["poor"]);
        found["seen"].as_u64().context("no count")
    }

    /// Runs `script` in the page as a function body and returns its result.
    pub(crate) fn ask(&self, script: &str) -> Result<Value> {
        self.session.execute(script).with_context(|| format!("the page cannot do {script}"))
    }

    /// The text of the first element that this selector names.
    pub(crate) fn text(&self, selector: &str) -> Result<String> {
        let text = self.ask(&format!("return document.querySelector({}).textContent", json!(selector)))?;
        text.as_str().map(str::to_owned).with_context(|| format!("{selector} has no text"))
    }

    /// Waits until the JavaScript `expression` is truthy, and returns its value.
    pub(crate) fn until(&self, what: &str, expression: &str) -> Result<Value> {
        self.until_within(SOON, what, expression)
    }

    pub(crate) fn until_within(&self, within: Duration, what: &str, expression: &str) -> Result<Value> {
        let result = Wait { timeout: within, ..WAIT }.poll(|| {
            let value = self.ask(&format!("return ({expression})"))?;
            if !matches!(&value, Value::Null | Value::Bool(false)) && value != 0 && value != "" {
                return Ok(Attempt::Done(value));
            }
            Ok(Attempt::NotYet(format!("still waiting for: {what} ({expression})")))
        });
        result.map_err(|error| anyhow!("{error:#}; the page says:\n{}", self.told()))
    }

    /// Checks that the expression holds now.
    pub(crate) fn holds(&self, what: &str, expression: &str) -> Result<()> {
        let value = self.ask(&format!("return ({expression})"))?;
        ensure!(value == true, "does not hold: {what} ({expression} is {value})");
        Ok(())
    }

    /// Clicks the first element that matches `selector`.
    pub(crate) fn click(&self, selector: &str) -> Result<()> {
        self.session.click(selector).with_context(|| format!("cannot click {selector}"))
    }

    /// Clicks twice at the middle of an element. The events state their count, so a busy machine cannot part them.
    pub(crate) fn double_click(&self, selector: &str) -> Result<()> {
        let at = self.ask(&format!(
            "const target = document.querySelector({selector:?}); target.scrollIntoView({{ block: 'center' }}); \
             const {{ x, y, width, height }} = target.getBoundingClientRect(); return [x + width / 2, y + height / 2]"
        ))?;
        for count in [1, 2] {
            for kind in ["mousePressed", "mouseReleased"] {
                let event = json!({"type": kind, "x": at[0], "y": at[1], "button": "left", "clickCount": count});
                self.devtools("Input.dispatchMouseEvent", &event)?;
            }
        }
        Ok(())
    }

    /// Presses a delete button, reads its question, and presses it again.
    pub(crate) fn confirm(&self, selector: &str) -> Result<()> {
        const READING: Duration = Duration::from_millis(700);

        self.click(selector)?;
        // The question ends after some seconds. On a busy machine, a press may thus only ask it again.
        WAIT.until("the confirmation", || {
            std::thread::sleep(READING);
            self.click(selector)?;
            Ok(self.ask(&format!("return document.querySelector({selector:?})?.textContent"))? != "sure?")
        })
    }

    /// Presses these keys, one after the other, wherever the focus is.
    pub(crate) fn press(&self, keys: impl IntoIterator<Item = char>) -> Result<()> {
        self.session.press(keys).context("cannot press keys")
    }

    /// Clicks into a field and types.
    pub(crate) fn write(&self, selector: &str, text: &str) -> Result<()> {
        self.click(selector)?;
        self.press(text.chars())
    }

    /// Saves a screenshot of the viewport to `file`.
    pub(crate) fn screenshot(&self, file: &Path) -> Result<()> {
        let picture = BASE64_STANDARD.decode(self.session.screenshot()?).context("the picture is not in base64")?;
        std::fs::write(file, picture).with_context(|| format!("cannot write {}", file.display()))
    }

    /// Fails if a script failed, or the page tried what its policy forbids.
    pub(crate) fn has_nothing_wrong(&self) -> Result<()> {
        let wrong = self.ask("return window.watched.wrong")?;
        ensure!(wrong == json!([]), "in the page: {wrong}");
        Ok(())
    }

    /// Reads one of Chromium's performance metrics. Durations are CPU seconds of the page's thread, so a busy machine
    /// does not inflate them.
    pub(crate) fn metric(&self, name: &str) -> Result<f64> {
        self.devtools("Performance.enable", &json!({"timeDomain": "threadTicks"}))?;
        let answer = self.devtools("Performance.getMetrics", &json!({}))?;
        let metrics = answer["metrics"].as_array().into_iter().flatten();
        let found = metrics.filter(|metric| metric["name"] == name).find_map(|metric| metric["value"].as_f64());
        found.with_context(|| format!("Chromium has no metric {name}"))
    }

    fn told(&self) -> String {
        let text = self.ask("return document.body.innerText.slice(0, 1500)").ok();
        text.and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default()
    }

    fn devtools(&self, command: &str, parameters: &Value) -> Result<Value> {
        self.session.devtools(command, parameters).with_context(|| format!("Chromium refused {command}"))
    }
}

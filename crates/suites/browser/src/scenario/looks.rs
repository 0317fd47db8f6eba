//! Takes screenshots in each size and theme, and checks layout and contrast.

use anyhow::{Result, ensure};

use super::readme::shop_in_trouble;
use crate::stage::Stage;
use crate::tab::{DESKTOP, Look, PHONE, Tab};

/// Each view's name and query, and an element with a text that shows that it is complete.
const VIEWS: [[&str; 4]; 7] = [
    ["overview", "", "#timeline", "db-2"],
    ["services", "?view=services", "#service-rows", "postgres"],
    ["service", "?service=orders", "#instance-rows", "withdrawn"],
    ["members", "?view=members", "#rows", "eu-1"],
    ["member", "?member=web-3", "#instance-rows", "connection refused"],
    ["history", "?view=history", "#timeline", "db-2"],
    ["node", "?view=node", "#figure-sent", "B/s"],
];

pub(super) fn looks(stage: &Stage) -> Result<()> {
    for members in [6, 40] {
        let (agents, tab) = shop_in_trouble(stage, members)?;
        for [view, query, selector, text] in VIEWS {
            tab.go(&format!("{}{query}", agents[0].page()))?;
            tab.shows(selector, text)?;
            for (size, look) in [("desktop", DESKTOP), ("phone", PHONE)] {
                for (theme, is_dark) in [("light", false), ("dark", true)] {
                    let (name, look) = (format!("{members}-{view}-{size}-{theme}"), Look { is_dark, ..look });
                    look_at(&tab, view, look).map_err(|error| error.context(name.clone()))?;
                    stage.picture(&tab, &name)?;
                }
            }
            tab.has_nothing_wrong()?;
        }
    }
    Ok(())
}

fn look_at(tab: &Tab, view: &str, look: Look) -> Result<()> {
    tab.look(look)?;
    let ground = "getComputedStyle(document.documentElement).backgroundColor.match(/\\d+/g).map(Number)";
    tab.until("the background matches the theme", &format!("({ground}[0] < 60) === {}", look.is_dark))?;
    let texts = tab.is_tidy(look)?;
    ensure!(texts > 25, "only {texts} texts were looked at");
    if view != "node" {
        return Ok(());
    }

    // The canvas has no text to check for contrast, so check that enough of it is drawn.
    tab.until(
        "the picture is drawn",
        "(() => { const canvas = document.getElementById('picture'); const scale = devicePixelRatio; \
         const { width, height } = canvas.getBoundingClientRect(); \
         if (Math.abs(canvas.width - width * scale) > 2 || Math.abs(canvas.height - height * scale) > 2) return false; \
         const pixels = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data; \
         let drawn = 0; for (let i = 3; i < pixels.length; i += 4) drawn += pixels[i] > 200; return drawn > 800; })()",
    )?;
    Ok(())
}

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

pub(super) fn columns(stage: &Stage) -> Result<()> {
    const LABELS: [(&str, &str); 4] = [
        ("topology.kubernetes.io/region", "eu-central-1"),
        ("topology.kubernetes.io/zone", "eu-central-1b"),
        ("node.kubernetes.io/instance-type", "m7g.2xlarge"),
        ("app.kubernetes.io/managed-by", "Helm"),
    ];
    const IS_IN_SIGHT: &str = "document.querySelector('#heads th:last-child').getBoundingClientRect().right <= \
                               document.getElementById('members').getBoundingClientRect().right";

    let agents = stage.cluster(&["orders-7d9f8b6c5-x2k4p", "orders-7d9f8b6c5-q8w7e"])?;
    for agent in &agents {
        LABELS.iter().try_for_each(|(key, value)| agent.api.set(key, value))?;
    }
    let tab = stage.open(&format!("{}?view=members", agents[0].page()), DESKTOP)?;
    tab.until("four columns", "document.querySelectorAll('#heads .key').length === 4")?;
    stage.picture(&tab, "columns")?;
    tab.holds("the last column is in sight", IS_IN_SIGHT)?;
    tab.is_tidy(DESKTOP)?;

    let many =
        Vec::from_iter(LABELS.iter().flat_map(|(key, _)| ["", "-a", "-b", "-c"].map(|end| format!("{key}{end}"))));
    tab.ask(&format!(
        "const field = document.getElementById('columns'); field.value = {:?}; field.dispatchEvent(new Event('change'))",
        many.join(",")
    ))?;
    tab.until("sixteen columns", "document.querySelectorAll('#heads .key').length === 16")?;
    tab.ask("document.querySelector('#heads th:last-child button').focus()")?;
    stage.picture(&tab, "columns-many")?;
    tab.until("the table scrolls to its last column", IS_IN_SIGHT)?;
    tab.is_tidy(DESKTOP)?;
    tab.has_nothing_wrong()
}

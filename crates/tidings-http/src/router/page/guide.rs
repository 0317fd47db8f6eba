//! `/guide`: serves docs/troubleshooting.md and docs/operations.md as one document, next to the cluster's page.

use std::sync::LazyLock;

use axum::response::Response;
use pulldown_cmark::{CowStr, Event, Options, Parser, Tag, TagEnd, html};

use crate::router::problem::Problem;

static GUIDE: LazyLock<String> = LazyLock::new(|| {
    let document = include_str!("guide.html").replace("{{style}}", include_str!("style.css"));
    let pages = [
        include_str!(concat!("../../../", env!("TROUBLESHOOTING_PAGE"))),
        include_str!(concat!("../../../", env!("OPERATIONS_PAGE"))),
    ]
    .join("\n");
    let pages = pages.replace("](troubleshooting.md#", "](#").replace("](operations.md#", "](#");
    document.replace("{{text}}", &rendered(&pages))
});

pub(super) async fn guide() -> Result<Response, Problem> {
    super::serve(&GUIDE)
}

/// Renders Markdown as HTML with heading anchors. Links to other documents, which are not served, become plain text.
fn rendered(markdown: &str) -> String {
    let mut events: Vec<Event<'_>> = Vec::new();
    let mut heading = None;
    let mut is_link_kept = true;
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match &event {
            Event::Start(Tag::Heading { .. }) => heading = Some((events.len(), String::new())),
            Event::Text(text) | Event::Code(text) => {
                if let Some((_, title)) = &mut heading {
                    title.push_str(text);
                }
            }
            Event::End(TagEnd::Heading(_)) => {
                if let Some((at, title)) = heading.take()
                    && let Some(Event::Start(Tag::Heading { id, .. })) = events.get_mut(at)
                {
                    *id = Some(CowStr::from(anchor(&title)));
                }
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                is_link_kept = dest_url.starts_with('#');
                if !is_link_kept {
                    continue;
                }
            }
            Event::End(TagEnd::Link) if !std::mem::replace(&mut is_link_kept, true) => continue,
            _ => {}
        }
        events.push(event);
    }
    let mut text = String::new();
    html::push_html(&mut text, events.into_iter());
    text
}

/// Derives a heading's anchor as GitHub does.
fn anchor(title: &str) -> String {
    let kept = title.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-'));
    kept.map(|c| if c == ' ' { '-' } else { c.to_ascii_lowercase() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guide_links_to_headings_but_not_other_documents() {
        let text = rendered("## A split, `here`\n\n[up](#a-split-here), [there](other.md)\n");
        assert_eq!(
            text,
            "<h2 id=\"a-split-here\">A split, <code>here</code></h2>\n<p><a href=\"#a-split-here\">up</a>, there</p>\n"
        );
    }

    #[test]
    fn every_link_of_the_guide_leads_somewhere() {
        let links = GUIDE.split("href=\"#").skip(1).filter_map(|rest| rest.split('"').next());
        let links: Vec<&str> = links.collect();
        assert!(links.len() > 2, "{links:?}");
        for link in links {
            assert!(GUIDE.contains(&format!("id=\"{link}\"")), "{link}");
        }
        assert!(!GUIDE.contains("<script"));
    }
}

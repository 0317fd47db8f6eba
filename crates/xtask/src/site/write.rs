//! Renders every page as HTML, keeping the repository's folder structure.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use pulldown_cmark::{CowStr, Event, Parser, Tag, html};

use super::book::{Book, Target};
use super::markdown::{OPTIONS, Page};

const TEMPLATE: &str = include_str!("template.html");
/// The page whose links become the site's menu.
const INDEX: &str = "docs/README.md";
/// The repository's URL, for links to files that are not pages.
const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

/// Writes the site of the repository at `root` into `folder`, with the images that its pages show.
pub fn write(book: &Book, root: &Path, folder: &Path) -> Result<()> {
    for (path, page) in book.pages() {
        let text = rendered(book, path, page, |file| {
            let copy = folder.join(file);
            fs::create_dir_all(copy.parent().unwrap_or(folder))?;
            fs::copy(root.join(file), copy).with_context(|| format!("cannot copy {}", file.display()))?;
            Ok(())
        })?;
        let to = folder.join(document(path));
        fs::create_dir_all(to.parent().unwrap_or(folder))?;
        fs::write(&to, text).with_context(|| format!("cannot write {}", to.display()))?;
    }
    Ok(())
}

/// Renders a page as a complete HTML document, and calls `keep` with each local image that it shows.
fn rendered(book: &Book, path: &Path, page: &Page, mut keep: impl FnMut(&Path) -> Result<()>) -> Result<String> {
    let mut anchors = page.anchors.iter();
    let mut events = Vec::new();
    for mut event in Parser::new_ext(&page.source, OPTIONS) {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = anchors.next().map(|anchor| CowStr::from(anchor.as_str())),
            Event::Start(Tag::Link { dest_url, .. }) => {
                if let Some(link) = link(book, path, dest_url) {
                    *dest_url = link.into();
                }
            }
            Event::Start(Tag::Image { dest_url, .. }) => {
                if let Ok(Target::File(file)) = book.target(path, dest_url) {
                    keep(&file)?;
                }
            }
            _ => {}
        }
        events.push(event);
    }
    let mut text = String::new();
    html::push_html(&mut text, events.into_iter());
    let document = TEMPLATE.replace("{{title}}", &escaped(&page.title)).replace("{{menu}}", &menu(book, path));
    Ok(document.replace("{{text}}", &text))
}

/// Rewrites a page's link for the site. Returns `None` to leave the link unchanged.
fn link(book: &Book, from: &Path, link: &str) -> Option<String> {
    match book.target(from, link).ok()? {
        Target::Elsewhere => None,
        Target::Page(path, anchor) => {
            let anchor = anchor.map(|anchor| format!("#{anchor}")).unwrap_or_default();
            Some(format!("{}{anchor}", relative(from, &document(&path))))
        }
        Target::File(path) => Some(format!("{REPOSITORY}/blob/HEAD/{}", path.display())),
    }
}

/// Renders the menu: the README, the index, and each page that the index links to.
fn menu(book: &Book, from: &Path) -> String {
    let index = Path::new(INDEX);
    let mut pages = vec![PathBuf::from("README.md"), index.to_path_buf()];
    for link in book.page(index).iter().flat_map(|page| &page.links) {
        match book.target(index, &link.text) {
            Ok(Target::Page(path, _)) if !pages.contains(&path) => pages.push(path),
            _ => {}
        }
    }
    let mut menu = String::new();
    for path in pages {
        let Some(page) = book.page(&path) else { continue };
        let here = if path == from { " aria-current=\"page\"" } else { "" };
        let (link, title) = (relative(from, &document(&path)), escaped(&page.title));
        _ = writeln!(menu, "<li><a href=\"{link}\"{here}>{title}</a></li>");
    }
    menu
}

/// Returns the path of a page's HTML file.
fn document(page: &Path) -> PathBuf {
    if page.file_name().is_some_and(|name| name == "README.md") {
        page.with_file_name("index.html")
    } else {
        page.with_extension("html")
    }
}

/// Returns a relative link from the file `from` to `to`, both given relative to the repository's root.
fn relative(from: &Path, to: &Path) -> String {
    let up = from.components().count().saturating_sub(1);
    format!("{}{}", "../".repeat(up), to.display())
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

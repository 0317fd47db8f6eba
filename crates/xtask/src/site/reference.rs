//! Checks the links in the API reference, as rustdoc has written it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// The markup that starts an intra-doc link which rustdoc could not resolve.
const UNRESOLVED: &str = "[<code>";

/// Markers of the sections in which rustdoc copies the docs of foreign traits. Links after them are not checked.
const OTHERS: [&str; 2] = ["id=\"trait-implementations\"", "id=\"blanket-implementations\""];

/// Returns every broken link as `DOCUMENT: LINK: reason`, except in the `skipped` documents and folders. External links
/// are not followed. Fails if a document is unreadable or there are none.
pub(super) fn dead_links(folder: &Path, skipped: &[&str]) -> Result<Vec<String>> {
    let mut documents = BTreeMap::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| format!("cannot read {}", folder.display()))? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "html") {
                let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
                let mut document = Document::new(&text);
                document.ids.extend(ids_of_aliased_type(&folder, &text)?);
                documents.insert(path, document);
            }
        }
    }
    ensure!(!documents.is_empty(), "there is no document below {}", folder.display());
    let mut dead = BTreeSet::new();
    for (path, document) in &documents {
        let name = path.strip_prefix(folder)?;
        if skipped.iter().any(|skipped| name.starts_with(skipped)) {
            continue;
        }
        let name = name.display();
        dead.extend(document.unresolved.iter().map(|text| format!("{name}: [{text}]: it leads to no item")));
        for link in &document.links {
            if let Err(why) = follow(&documents, path, link) {
                dead.insert(format!("{name}: {link}: {why}"));
            }
        }
    }
    Ok(dead.into_iter().collect())
}

/// Returns the ids of the methods on the page of a type alias in `folder`. rustdoc keeps those methods in a script.
fn ids_of_aliased_type(folder: &Path, page: &str) -> Result<Vec<String>> {
    let Some(script) = values(page, "<script src=\"").find(|source| source.contains("/type.impl/")) else {
        return Ok(Vec::new());
    };
    let path = folder.join(script);
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(values(&text, " id=\\\"").map(|id| id.trim_end_matches('\\').to_owned()).collect())
}

/// The path of rustdoc's lists of trait implementors. rustdoc refers to them even if they do not exist.
const IMPLEMENTORS: &str = "/trait.impl/";

#[derive(Debug, Default)]
struct Document {
    ids: BTreeSet<String>,
    links: BTreeSet<String>,
    unresolved: BTreeSet<String>,
    /// The redirect target, if the document is one of rustdoc's redirect pages.
    moved_to: Option<String>,
}

impl Document {
    fn new(text: &str) -> Document {
        let own = OTHERS.iter().filter_map(|id| text.find(id)).min().unwrap_or(text.len());
        let own = text.get(..own).unwrap_or(text);
        let links = values(own, "href=\"").chain(values(own, "src=\""));
        let links = links.filter(|link| !link.contains("${") && !link.contains(IMPLEMENTORS));
        let unresolved = own.split(UNRESOLVED).skip(1).filter_map(|rest| rest.split_once("</code>]"));
        Document {
            ids: values(text, " id=\"").map(str::to_owned).collect(),
            links: links.filter(|link| !link.contains(':') || link.contains("::")).map(str::to_owned).collect(),
            unresolved: unresolved
                .map(|(item, _)| item)
                .filter(|item| !item.contains('<'))
                .map(str::to_owned)
                .collect(),
            moved_to: values(text, "http-equiv=\"refresh\" content=\"0;URL=").next().map(str::to_owned),
        }
    }
}

/// Returns the text between each occurrence of `before` and the next double quote.
fn values<'a>(text: &'a str, before: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(before).skip(1).filter_map(|rest| rest.split('"').next())
}

fn follow(documents: &BTreeMap<PathBuf, Document>, from: &Path, link: &str) -> Result<(), &'static str> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let file = file.split('?').next().unwrap_or_default();
    let mut path = from.to_path_buf();
    if !file.is_empty() {
        path.pop();
        for part in file.split('/') {
            match part {
                "." | "" => {}
                ".." => _ = path.pop(),
                name => path.push(name),
            }
        }
    }
    if path.is_dir() {
        path.push("index.html");
    }
    let Some(document) = documents.get(&path) else {
        return if path.is_file() { Ok(()) } else { Err("there is no such file") };
    };
    if let Some(moved_to) = &document.moved_to {
        return follow(documents, &path, &format!("{moved_to}#{anchor}"));
    }
    // A script resolves anchors for source lines and line ranges, so those have no id.
    let is_line = anchor.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    if is_line || document.ids.contains(anchor) { Ok(()) } else { Err("there is no such anchor") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_html_links_are_found() -> Result<()> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("a"))?;
        fs::write(folder.path().join("a/index.html"), "<h1 id=\"top\">A</h1><a href=\"https://x.example/\">x</a>")?;
        let page = "<script src=\"../trait.impl/a/trait.A.js\"></script><a href=\"a/#top\"></a><a href=\"a/index.html#low\"></a><a href=\"core::Node\"></a>[<code>Node</code>]";
        fs::write(folder.path().join("page.html"), page)?;
        fs::write(folder.path().join("skipped.html"), page)?;
        let moved = "<meta http-equiv=\"refresh\" content=\"0;URL=a/index.html\">";
        fs::write(folder.path().join("moved.html"), moved)?;
        fs::write(folder.path().join("b.html"), "<a href=\"moved.html#top\"></a><a href=\"moved.html#low\"></a>")?;
        assert_eq!(
            dead_links(folder.path(), &["skipped.html"])?,
            [
                "b.html: moved.html#low: there is no such anchor",
                "page.html: [Node]: it leads to no item",
                "page.html: a/index.html#low: there is no such anchor",
                "page.html: core::Node: there is no such file",
            ]
        );
        Ok(())
    }

    #[test]
    fn page_of_an_alias_has_the_anchors_of_its_type() -> Result<()> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("type.impl"))?;
        fs::write(folder.path().join("type.impl/struct.A.js"), r#"["<section id=\"method.get\">"]"#)?;
        let page = r##"<a href="#method.get"></a><a href="#method.set"></a><script src="./type.impl/struct.A.js">"##;
        fs::write(folder.path().join("type.B.html"), page)?;
        fs::write(folder.path().join("listing.html"), r#"&lt;script src="./type.impl/missing.js"&gt;"#)?;
        let dead = dead_links(folder.path(), &["listing.html"])?;
        assert_eq!(dead, ["type.B.html: #method.set: there is no such anchor"]);
        Ok(())
    }
}

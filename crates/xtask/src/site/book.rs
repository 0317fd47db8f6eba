//! Loads the repository's Markdown pages and resolves their links.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::markdown::Page;

/// Folders that are not searched for pages. Markdown in `src` is part of the API reference, so rustdoc checks it.
const SKIPPED: [&str; 5] = ["src", "target", "corpus", "node_modules", ".git"];

/// All Markdown pages of a repository, keyed by relative path.
#[derive(Debug)]
pub struct Book {
    root: PathBuf,
    pages: BTreeMap<PathBuf, Page>,
}

impl Book {
    /// Reads every Markdown file below `root`. Fails if a file is unreadable or there are none.
    pub fn read(root: &Path) -> Result<Book> {
        let mut pages = BTreeMap::new();
        let mut folders = vec![root.to_path_buf()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder).with_context(|| format!("cannot read {}", folder.display()))? {
                let entry = entry?;
                let (path, kind) = (entry.path(), entry.file_type()?);
                // Symbolic links are skipped, because they would duplicate a page.
                if kind.is_dir() && !SKIPPED.iter().any(|name| entry.file_name() == *name) {
                    folders.push(path);
                } else if kind.is_file() && path.extension().is_some_and(|extension| extension == "md") {
                    let source =
                        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
                    pages.insert(path.strip_prefix(root)?.to_path_buf(), Page::new(&source));
                }
            }
        }
        ensure!(!pages.is_empty(), "there is no page below {}", root.display());
        Ok(Book { root: root.to_path_buf(), pages })
    }

    /// Returns `PAGE:LINE` for each Rust block that appears in none of `sources`, ignoring indentation.
    #[must_use]
    pub fn rust_of_nobody(&self, sources: &[String]) -> Vec<String> {
        let trimmed = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
        let sources: Vec<String> = sources.iter().map(|source| trimmed(source)).collect();
        let mut missing = Vec::new();
        for (path, page) in &self.pages {
            for (_, code) in page.code.iter().filter(|(language, _)| language == "rust") {
                let wanted = trimmed(&code.text);
                if !sources.iter().any(|source| source.contains(&wanted)) {
                    missing.push(format!("{}:{}", path.display(), code.line));
                }
            }
        }
        missing
    }

    /// Returns the pages, ordered by path.
    pub fn pages(&self) -> impl Iterator<Item = (&Path, &Page)> {
        self.pages.iter().map(|(path, page)| (path.as_path(), page))
    }

    /// Returns the page at `path`, relative to the repository's root.
    #[must_use]
    pub fn page(&self, path: &Path) -> Option<&Page> {
        self.pages.get(path)
    }

    /// Follows `link` on the page `from`, unless it is an external URL. The error explains why the link is broken.
    fn follow(&self, from: &Path, link: &str) -> Result<(), String> {
        if link.contains("://") || link.starts_with("mailto:") {
            return Ok(());
        }
        let (file, anchor) = link.split_once('#').map_or((link, None), |(file, anchor)| (file, Some(anchor)));
        let path = match file {
            "" => from.to_path_buf(),
            _ => joined(from, file).ok_or("it leads out of the repository")?,
        };
        let Some(page) = self.pages.get(&path) else {
            return match (self.root.join(&path).exists(), anchor) {
                (false, _) => Err(format!("there is no {}", path.display())),
                (true, Some(_)) => Err(format!("{} is not a page, so it has no anchors", path.display())),
                (true, None) => Ok(()),
            };
        };
        match anchor {
            Some(anchor) if !page.anchors.iter().any(|known| known == anchor) => {
                Err(format!("{} has no heading #{anchor}", path.display()))
            }
            _ => Ok(()),
        }
    }

    /// Returns every broken link, as `PAGE:LINE: LINK: reason`.
    #[must_use]
    pub fn dead_links(&self) -> Vec<String> {
        let links = self.pages().flat_map(|(path, page)| page.links.iter().map(move |link| (path, link)));
        let dead = links.filter_map(|(path, link)| Some((path, link, self.follow(path, &link.text).err()?)));
        dead.map(|(path, link, why)| format!("{}:{}: {}: {why}", path.display(), link.line, link.text)).collect()
    }
}

/// Resolves the relative path `link` against the page `from`. Returns `None` if it leaves the repository.
pub(super) fn joined(from: &Path, link: &str) -> Option<PathBuf> {
    let mut path = from.parent()?.to_path_buf();
    for part in Path::new(link).components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::CurDir => {}
            Component::ParentDir if path.pop() => {}
            _ => return None,
        }
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_check_resolves_relative_paths_and_anchors() -> Result<()> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("docs"))?;
        fs::write(folder.path().join("LICENSE"), "")?;
        fs::write(folder.path().join("README.md"), "# Top\n")?;
        let page = "[a](../README.md#top) [b](../LICENSE) [c](#here) [d](https://x.example/)\n\n# Here\n\n\
                    [e](../README.md#bottom) [f](gone.md) [g](../../x.md) [h](#there)\n";
        fs::write(folder.path().join("docs/page.md"), page)?;

        let book = Book::read(folder.path())?;
        assert_eq!(
            book.dead_links(),
            [
                "docs/page.md:5: ../README.md#bottom: README.md has no heading #bottom",
                "docs/page.md:5: gone.md: there is no docs/gone.md",
                "docs/page.md:5: ../../x.md: it leads out of the repository",
                "docs/page.md:5: #there: docs/page.md has no heading #there",
            ]
        );
        Ok(())
    }
}

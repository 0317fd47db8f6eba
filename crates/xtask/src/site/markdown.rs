//! Extracts the headings, links and code from a Markdown page.

use std::collections::BTreeMap;

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};

/// A piece of text from a page, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The extracted text.
    pub text: String,
    /// The line on which the text starts, counted from 1.
    pub line: usize,
}

/// A parsed Markdown page.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The anchor of each heading, in order.
    pub anchors: Vec<String>,
    /// The destinations of links and images, as written.
    pub links: Vec<Found>,
    /// The code blocks, each with its language. Indented blocks have an empty language.
    pub code: Vec<(String, Found)>,
    /// The inline code spans.
    pub inline: Vec<Found>,
}

impl Page {
    /// Parses a page from its Markdown source.
    #[must_use]
    pub fn new(source: &str) -> Page {
        let mut page = Page::default();
        let line_ends: Vec<usize> = source.match_indices('\n').map(|(at, _)| at).collect();
        let mut anchors = Anchors::default();
        let (mut heading, mut block): (Option<String>, Option<(String, Found)>) = (None, None);
        for (event, range) in Parser::new_ext(source, Options::ENABLE_TABLES).into_offset_iter() {
            let found = |text: &str| Found {
                text: text.to_owned(),
                line: line_ends.partition_point(|end| *end < range.start) + 1,
            };
            match event {
                Event::Start(Tag::Heading { .. }) => heading = Some(String::new()),
                Event::End(TagEnd::Heading(_)) => page.anchors.extend(heading.take().map(|text| anchors.of(&text))),
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(found(&dest_url));
                }
                Event::Start(Tag::CodeBlock(kind)) => {
                    let language = match kind {
                        CodeBlockKind::Fenced(language) => language.to_string(),
                        CodeBlockKind::Indented => String::new(),
                    };
                    block = Some((language, found("")));
                }
                Event::End(TagEnd::CodeBlock) => page.code.extend(block.take()),
                Event::Text(text) => match (&mut heading, &mut block) {
                    (Some(heading), _) => heading.push_str(&text),
                    (_, Some((_, code))) => code.text.push_str(&text),
                    _ => {}
                },
                Event::Code(code) => {
                    if let Some(heading) = &mut heading {
                        heading.push_str(&code);
                    }
                    page.inline.push(found(&code));
                }
                _ => {}
            }
        }
        page
    }
}

/// Generates heading anchors as GitHub does: lower case, without punctuation, and with a number for duplicates.
#[derive(Debug, Default)]
struct Anchors {
    taken: BTreeMap<String, usize>,
}

impl Anchors {
    fn of(&mut self, heading: &str) -> String {
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        let name: String = kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect();
        let count = self.taken.entry(name.clone()).or_default();
        *count += 1;
        if *count == 1 { name } else { format!("{name}-{}", *count - 1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_parser_extracts_anchors_links_and_code() {
        let page = Page::new(
            "# A `b`, c_d\n\n[x](y.md#z) ![](p.png)\n\n    one\n    two\n\n```sh\nthree\n```\n\n## Same\n\n## Same\n",
        );
        assert_eq!(page.anchors, ["a-b-c_d", "same", "same-1"]);
        let links: Vec<_> = page.links.iter().map(|link| (link.text.as_str(), link.line)).collect();
        assert_eq!(links, [("y.md#z", 3), ("p.png", 3)]);
        let code: Vec<_> = page.code.iter().map(|(language, code)| (language.as_str(), code.text.as_str())).collect();
        assert_eq!(code, [("", "one\ntwo\n"), ("sh", "three\n")]);
    }
}

//! Takes examples from the manual, so that the checks run what users copy.

use anyhow::{Context, Result, anyhow, ensure};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};

/// The code between a heading and the next one.
#[derive(Default)]
pub(crate) struct Section {
    place: String,
    /// The indented blocks.
    commands: Vec<String>,
    /// The fenced blocks.
    files: Vec<String>,
    inline: Vec<String>,
}

impl Section {
    /// Reads the section under `heading` of a page in `docs`.
    pub(crate) fn read(page: &str, heading: &str) -> Result<Section> {
        let text = tidings_operations::read(&format!("../{page}"))?;
        let (_, rest) =
            text.split_once(&format!("# {heading}\n")).with_context(|| format!("{page} lacks {heading}"))?;

        let mut section = Section { place: format!("the section {heading:?} of {page}"), ..Section::default() };
        let mut events = Parser::new(rest);
        while let Some(event) = events.next() {
            match event {
                Event::Start(Tag::Heading { .. }) => break,
                Event::Start(Tag::CodeBlock(CodeBlockKind::Indented)) => section.commands.push(block(&mut events)),
                Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(_))) => section.files.push(block(&mut events)),
                Event::Code(code) => section.inline.push(code.into_string()),
                _ => {}
            }
        }
        Ok(section)
    }

    /// Returns all blocks of commands. Their number has to be `N`, so that a new one cannot go unchecked.
    pub(crate) fn commands<const N: usize>(&self) -> Result<[String; N]> {
        self.exactly(&self.commands)
    }

    /// Likewise returns the fenced blocks.
    pub(crate) fn files<const N: usize>(&self) -> Result<[String; N]> {
        self.exactly(&self.files)
    }

    /// Returns the first code in the running text that starts with `beginning`.
    pub(crate) fn inline(&self, beginning: &str) -> Result<&str> {
        let code = self.inline.iter().find(|code| code.starts_with(beginning));
        Ok(code.with_context(|| format!("{} no longer has `{beginning}`; update the check", self.place))?)
    }

    fn exactly<const N: usize>(&self, blocks: &[String]) -> Result<[String; N]> {
        let wrong = |_| anyhow!("{} has {} such blocks instead of {N}; update the check", self.place, blocks.len());
        blocks.to_vec().try_into().map_err(wrong)
    }
}

/// Returns the text of the code block that has just begun.
fn block(events: &mut Parser<'_>) -> String {
    let inside = events.take_while(|event| *event != Event::End(TagEnd::CodeBlock));
    inside.filter_map(|event| if let Event::Text(text) = event { Some(text.into_string()) } else { None }).collect()
}

/// Replaces parts of an example, each of which has to occur.
pub(crate) fn adapted(text: &str, changes: &[(&str, &str)]) -> Result<String> {
    let mut text = text.to_owned();
    for (from, to) in changes {
        ensure!(text.contains(from), "this example no longer contains {from}; update the check:\n{text}");
        text = text.replace(from, to);
    }
    Ok(text)
}

//! Takes examples from the manual, so that the checks run what users copy.

use anyhow::{Context, Result, ensure};

/// Returns the first code block of this language in docs/agent.md.
pub(crate) fn block(language: &str) -> Result<String> {
    let page = tidings_operations::read("../agent.md")?;
    let block = page.split("```").find_map(|part| part.strip_prefix(language)?.strip_prefix('\n'));
    block.map(str::to_owned).with_context(|| format!("docs/agent.md has no block of {language}"))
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

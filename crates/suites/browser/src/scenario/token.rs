//! An agent that asks for a token.

use anyhow::{Result, ensure};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::DESKTOP;

const TOKEN: &str = "a-token-of-the-suite-0123456789";
const NEXT_TOKEN: &str = "the-next-token-of-the-suite-0123456789";

pub(super) fn token(stage: &Stage) -> Result<()> {
    let first = Launch { token: Some(TOKEN.to_owned()), ..Launch::named("guarded") };
    let agent = stage.start(&first)?;
    let (status, _) = agent.api.request("GET", "/v1/members", "")?;
    ensure!(status == 401, "the agent asks for no token: {status}");

    let page = format!("{}?view=node", agent.page());
    let tab = stage.open(&page, DESKTOP)?;
    let asks = "document.getElementById('asks').open";
    tab.until("the question", asks)?;
    tab.holds("its field has the focus", "document.activeElement.id === 'token'")?;
    stage.picture(&tab, "token")?;
    tab.write("#token", "a-wrong-one")?;
    tab.click("#asks button")?;
    tab.until("the question again, and why", &format!("{asks} && document.getElementById('asks-answer').textContent"))?;
    tab.holds("nothing is shown", "document.getElementById('subject-name').textContent === ''")?;

    tab.write("#token", TOKEN)?;
    tab.click("#asks button")?;
    tab.until("the member", "document.getElementById('subject-name').textContent === 'guarded'")?;
    tab.until("the stream is open", "document.getElementById('link').dataset.link === 'up'")?;
    tab.holds("the question is gone", &format!("!{asks}"))?;

    // Writes carry the token too. It persists for this tab, but is stored nowhere else.
    tab.write("#set-key", "k")?;
    tab.write("#set-value", "v")?;
    tab.click("#setter button")?;
    tab.until("the key", "document.querySelector('#key-rows tr[data-key=k]')?.cells[1].textContent === 'v'")?;
    tab.go(&page)?;
    tab.until("the member again", "document.getElementById('subject-name').textContent === 'guarded'")?;
    tab.holds("the token is not asked for again", &format!("!{asks}"))?;
    tab.holds("the token does not outlive the tab", "localStorage.length === 0 && document.cookie === ''")?;
    tab.holds("the token is not in the URL", "!location.href.includes('token-of')")?;
    tab.has_nothing_wrong()?;

    let other = stage.open(&agent.page(), DESKTOP)?;
    other.until("another browser is asked", asks)?;

    // After a restart with another token, the page asks again and then shows everything.
    let again = Launch {
        listen: agent.address()?.to_owned(),
        http: agent.http()?.to_owned(),
        token: Some(NEXT_TOKEN.to_owned()),
        role: Some("web".to_owned()),
        ..first
    };
    drop(agent);
    let _agent = stage.start(&again)?;
    tab.until("the question for the next token", asks)?;
    tab.write("#token", NEXT_TOKEN)?;
    tab.click("#asks button")?;
    tab.until(
        "the key-values",
        "document.querySelector('#key-rows tr[data-key=role]')?.cells[1].textContent === 'web'",
    )?;
    Ok(())
}

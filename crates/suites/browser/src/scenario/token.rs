//! An agent that asks for a token.

use anyhow::{Result, ensure};
use tidings_harness::Agent;

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, ENTER, ESCAPE, PHONE, Tab};

const TOKEN: &str = "a-token-of-the-suite-0123456789";
const NEXT_TOKEN: &str = "the-next-token-of-the-suite-0123456789";
const ASKS: &str = "document.getElementById('asks').open";

fn guarded() -> Launch {
    Launch { token: Some(TOKEN.to_owned()), ..Launch::named("guarded") }
}

/// Waits for the prompt, and enters a token.
fn enter(tab: &Tab, token: &str) -> Result<()> {
    tab.until("the question", ASKS)?;
    tab.write("#token", token)?;
    tab.press([ENTER])
}

pub(super) fn token(stage: &Stage) -> Result<()> {
    let first = guarded();
    let agent = stage.start(&first)?;
    let (status, _) = agent.api.request("GET", "/v1/members", "")?;
    ensure!(status == 401, "the agent asks for no token: {status}");

    let page = format!("{}?view=node", agent.page());
    let tab = stage.open(&page, DESKTOP)?;
    tab.until("the question", ASKS)?;
    tab.holds("its field has the focus", "document.activeElement.id === 'token'")?;
    stage.picture(&tab, "token")?;
    tab.write("#token", "a-wrong-one")?;
    tab.click("#asks .main")?;
    tab.until("the question again, and why", &format!("{ASKS} && document.getElementById('asks-answer').textContent"))?;
    tab.holds("nothing is shown", "document.getElementById('subject-name').textContent === ''")?;

    tab.write("#token", TOKEN)?;
    tab.click("#asks .main")?;
    tab.until("the member", "document.getElementById('subject-name').textContent === 'guarded'")?;
    tab.until("the page is connected", "document.getElementById('link').dataset.link === 'up'")?;
    tab.holds("the question is gone", &format!("!{ASKS}"))?;

    // Writes carry the token too. It persists for this tab, but is stored nowhere else.
    tab.write("#set-key", "k")?;
    tab.write("#set-value", "v")?;
    tab.click("#setter button")?;
    tab.until("the key", "document.querySelector('#key-rows tr[data-key=k]')?.cells[1].textContent === 'v'")?;
    tab.go(&page)?;
    tab.until("the member again", "document.getElementById('subject-name').textContent === 'guarded'")?;
    tab.holds("the token is not asked for again", &format!("!{ASKS}"))?;
    tab.holds("the token does not outlive the tab", "localStorage.length === 0 && document.cookie === ''")?;
    tab.holds("the token is not in the URL", "!location.href.includes('token-of')")?;
    tab.has_nothing_wrong()?;

    let other = stage.open(&agent.page(), DESKTOP)?;
    other.until("another browser is asked", ASKS)?;

    // After a restart with another token, the page asks again and then shows everything.
    let again =
        Launch { token: Some(NEXT_TOKEN.to_owned()), role: Some("web".to_owned()), ..first.in_place_of(&agent)? };
    drop(agent);
    let _agent = stage.start(&again)?;
    tab.until("the question for the next token", ASKS)?;
    tab.write("#token", NEXT_TOKEN)?;
    tab.click("#asks .main")?;
    tab.until(
        "the key-values",
        "document.querySelector('#key-rows tr[data-key=role]')?.cells[1].textContent === 'web'",
    )?;
    Ok(())
}

pub(super) fn ui(stage: &Stage) -> Result<()> {
    let home = tempfile::tempdir()?;
    let launch = Launch { home: Some(home.path().to_owned()), ..Launch::named("generated") };
    let link_of = |agent: &Agent, token: Option<&str>| {
        let mut ui = stage.command(agent, "ui");
        ui.env("HOME", home.path()).env_remove("XDG_STATE_HOME").envs(token.map(|token| ("TIDINGS_HTTP_TOKEN", token)));
        let link = String::from_utf8(ui.output()?.stdout)?;
        ensure!(link.contains("#token="), "`tidings ui` printed {link:?}");
        Ok(link.trim().to_owned())
    };
    let is_open = |tab: &Tab, agent: &Agent| {
        tab.shows("#count-live", "1")?;
        tab.holds("nothing is asked", &format!("!{ASKS}"))?;
        tab.holds("the address bar has no token", &format!("location.href === '{}'", agent.page()))
    };

    let agent = stage.start(&launch)?;
    let link = link_of(&agent, None)?;
    let tab = stage.open(&link, DESKTOP)?;
    is_open(&tab, &agent)?;

    let other = stage.open(&format!("{}#token=%FF%20", agent.page()), DESKTOP)?;
    other.until("a damaged link leads to the question", &format!("{ASKS} && location.hash === ''"))?;
    other.go(&link)?;
    is_open(&other, &agent)?;
    other.has_nothing_wrong()?;

    let again = launch.in_place_of(&agent)?;
    drop(agent);
    tab.shows("#alarm", "does not answer")?;
    let agent = stage.start(&again)?;
    tab.shows("#asks-answer", "run 'tidings ui' for a new link")?;
    tab.go(&link_of(&agent, None)?)?;
    tab.until("the page is connected again", "document.getElementById('link').dataset.link === 'up'")?;
    is_open(&tab, &agent)?;

    let odd = "a+token/with&all=signs#of%a?url";
    let agent = stage.start(&Launch { token: Some(odd.to_owned()), ..guarded() })?;
    tab.go(&link_of(&agent, Some(odd))?)?;
    is_open(&tab, &agent)?;
    tab.has_nothing_wrong()
}

pub(super) fn mistyped(stage: &Stage) -> Result<()> {
    let agent = stage.start(&guarded())?;
    let tab = stage.open(&agent.page(), DESKTOP)?;
    for token in ["фыва1234", &format!("“{TOKEN}”"), &format!("{TOKEN}é"), "two words"] {
        enter(&tab, token)?;
        tab.shows("#asks-answer", "That is not a token")?;
        // Nothing has been stored.
        tab.go(&agent.page())?;
    }

    tab.until("the question", ASKS)?;
    tab.write("#token", &format!(" {TOKEN} "))?;
    tab.double_click("#asks .main")?;
    tab.shows("#count-live", "1")?;
    tab.holds("the question is gone", &format!("!{ASKS}"))?;
    tab.has_nothing_wrong()
}

pub(super) fn locked(stage: &Stage) -> Result<()> {
    let agent = stage.start(&guarded())?;
    let tab = stage.open(&agent.page(), DESKTOP)?;
    let dismiss_and_enter = |token: &str, picture: &str| {
        tab.until("the question", ASKS)?;
        tab.press([ESCAPE, ESCAPE])?;
        tab.until("the question is gone", &format!("!{ASKS}"))?;
        tab.holds("the page says that it is locked", "/locked/.test(document.getElementById('alarm').innerText)")?;
        tab.holds("so does its title", "document.title.startsWith('(locked) ')")?;
        tab.holds("it gives no all-clear", "!document.body.innerText.includes('Nothing is wrong')")?;
        stage.picture(&tab, picture)?;
        tab.double_click("#unlock")?;
        enter(&tab, token)?;
        tab.shows("#link-text", "live")?;
        tab.holds("the banner is gone", "document.getElementById('alarm').hidden")
    };
    dismiss_and_enter(TOKEN, "locked")?;

    let again = Launch { token: Some(NEXT_TOKEN.to_owned()), ..guarded().in_place_of(&agent)? };
    drop(agent);
    let _agent = stage.start(&again)?;
    tab.until("the question", ASKS)?;
    tab.shows("#alarm", "The data shown is from")?;
    dismiss_and_enter(NEXT_TOKEN, "locked-later")?;
    tab.has_nothing_wrong()
}

pub(super) fn read_only(stage: &Stage) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, NEXT_TOKEN)?;
    let flags = vec![format!("--http-read-token-file={}", file.path().display())];
    let agent = stage.start(&Launch { flags, has_shared_keys: true, role: Some("web".to_owned()), ..guarded() })?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), PHONE)?;
    let offered = "[...document.querySelectorAll('.keys button')].filter((it) => it.checkVisibility()).map((it) => it.textContent).join()";

    enter(&tab, NEXT_TOKEN)?;
    tab.shows("#key-rows", "web")?;
    tab.holds("no change is offered", &format!("{offered} === ''"))?;
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "read-token")?;

    tab.click("#other-token")?;
    tab.click("#asks-cancel")?;
    tab.shows("#link-text", "live")?;

    tab.click("#other-token")?;
    enter(&tab, "a-mistyped-token")?;
    tab.shows("#asks-answer", "The token was rejected")?;
    stage.picture(&tab, "second-token")?;
    tab.holds("the buttons have their height", "document.getElementById('asks-cancel').offsetHeight < 60")?;
    tab.click("#asks-cancel")?;
    tab.until("the first token still works", "document.getElementById('link').dataset.link === 'up'")?;

    tab.click("#other-token")?;
    enter(&tab, TOKEN)?;
    tab.until("changes are offered", &format!("{offered} === 'Set,delete,Set'"))?;
    tab.has_nothing_wrong()
}

pub(super) fn new_tab(stage: &Stage) -> Result<()> {
    let agent = stage.start(&guarded())?;
    let stranger = stage.start(&guarded())?;
    let tab = stage.open("about:blank", DESKTOP)?;
    let first = tab.add_window(&agent.page())?;
    enter(&tab, TOKEN)?;
    tab.shows("#count-live", "1")?;

    tab.add_window(&stranger.page())?;
    tab.until("another agent's page gets no token", ASKS)?;
    tab.add_window(&format!("{}?member=guarded", agent.page()))?;
    tab.shows("#subject-state", "It is live")?;
    tab.holds("nothing is asked or kept", &format!("!{ASKS} && localStorage.length === 0 && document.cookie === ''"))?;

    // A new token has to be entered only once.
    let again = Launch { token: Some(NEXT_TOKEN.to_owned()), ..guarded().in_place_of(&agent)? };
    drop(agent);
    let _agent = stage.start(&again)?;
    enter(&tab, NEXT_TOKEN)?;
    tab.has_nothing_wrong()?;
    tab.turn_to(&first)?;
    tab.until(
        "the first tab has it too",
        &format!("sessionStorage.getItem('tidings-token') === '{NEXT_TOKEN}' && !{ASKS}"),
    )?;
    tab.shows("#link-text", "live")?;
    tab.has_nothing_wrong()
}

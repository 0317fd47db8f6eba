//! Formats the cluster as a table that fits the screen.

use std::time::Duration;

use tidings_services::internal::format_duration;

use super::view::{Row, State, View};

/// The fixed information above the table.
#[derive(Clone, Debug)]
pub(crate) struct Heading {
    pub(crate) cluster_id: String,
    pub(crate) gossip_interval: Duration,
    pub(crate) run_for: Option<Duration>,
    /// How the failure detector differs from the defaults.
    pub(crate) detector: String,
    /// The gossip address of node 0.
    pub(crate) seed: String,
    /// The URL of the web page, if it is served.
    pub(crate) page: Option<String>,
}

/// A line of the screen with its style.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) tint: Tint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tint {
    Plain,
    Title,
    Faint,
    Good,
    Bad,
}

/// The optional lines: two heading lines, and a blank line before and after the table.
const EXTRAS: usize = 4;

/// Renders at most `height` lines of at most `width` characters. If space is short, the client's list and the member
/// rows take priority over the optional lines, and those over the notes.
pub(crate) fn render(view: &View, heading: &Heading, notes: &[String], width: usize, height: usize) -> Vec<Line> {
    let mut lines = vec![Line::new(title(view, heading), Tint::Title)];
    if let Some(page) = &heading.page {
        lines.push(Line::new(format!("in a browser: {page}"), Tint::Plain));
    }

    // The table's heads and the client's list take a line each.
    let is_roomy = height >= lines.len() + view.rows.len() + 2 + EXTRAS;
    if is_roomy {
        lines.push(Line::new("Members publish a role and an address, and learn each other's by gossip.", Tint::Plain));
        let join = format!("to join: --seed {} --cluster-id {}", heading.seed, heading.cluster_id);
        lines.push(Line::new(join, Tint::Faint));
        lines.push(Line::new("", Tint::Plain));
    }
    lines.push(Line::new(columns(HEADS), Tint::Faint));
    lines.extend(rows(view, height.saturating_sub(lines.len() + 1)));
    lines.extend(is_roomy.then(|| Line::new("", Tint::Plain)));
    lines.push(Line::new(servers(view, width), Tint::Title));

    let room = height.saturating_sub(lines.len() + 1);
    if room > 0 && !notes.is_empty() {
        lines.push(Line::new("", Tint::Plain));
        let newest = &notes[notes.len().saturating_sub(room)..];
        lines.extend(newest.iter().map(|note| Line::new(note, Tint::Plain)));
    }
    lines.truncate(height);
    for line in &mut lines {
        // Names and keys come from other nodes, so replace control characters.
        line.text = line.text.chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).take(width).collect();
    }
    lines
}

impl Line {
    fn new(text: impl Into<String>, tint: Tint) -> Line {
        Line { text: text.into(), tint }
    }
}

fn title(view: &View, heading: &Heading) -> String {
    let round = format_duration(heading.gossip_interval);
    let elapsed = view.elapsed.as_secs_f64();
    let end = match heading.run_for {
        Some(end) => format!("of {}", format_duration(end)),
        None => "(Ctrl-C ends it)".to_string(),
    };
    let live = view.count(State::Live);
    format!(
        "{}: {live} of {} members live, gossip every {round}, {elapsed:.1}s {end}",
        heading.cluster_id,
        view.rows.len()
    )
}

/// Formats the client's list, and counts the addresses that do not fit.
fn servers(view: &View, width: usize) -> String {
    const LABEL: &str = "The client's list of web servers:";
    let addresses: Vec<&str> = view.servers.iter().map(|server| server.address.as_str()).collect();
    let with_first = |shown: usize| match addresses.len() - shown {
        0 => format!("{LABEL} {}", addresses.join(", ")),
        hidden => format!("{LABEL} {} and {hidden} more", addresses[..shown].join(", ")),
    };

    let longest = (1..=addresses.len()).rev().map(with_first).find(|text| text.chars().count() <= width);
    longest.unwrap_or_else(|| if addresses.is_empty() { format!("{LABEL} empty") } else { with_first(1) })
}

const HEADS: [&str; 4] = ["MEMBER", "ROLE", "ADDRESS", "STATE"];

fn columns([name, role, address, state]: [&str; 4]) -> String {
    format!("{name:<14.14} {role:<10.10} {address:<21.21} {state}")
}

/// Returns at most `room` lines of members. If some do not fit, the last line counts them.
fn rows(view: &View, room: usize) -> Vec<Line> {
    let fits = view.rows.len() <= room;
    let shown = if fits { view.rows.len() } else { room.saturating_sub(1) };
    let mut lines: Vec<Line> = view.rows.iter().take(shown).map(|row| Line::new(cells(row), tint(row))).collect();
    if !fits {
        let hidden = &view.rows[shown..];
        let live = hidden.iter().filter(|row| row.state == State::Live).count();
        lines.push(Line::new(format!("and {} more, {live} of them live", hidden.len()), Tint::Faint));
    }
    lines
}

fn cells(row: &Row) -> String {
    let [role, address] = [&row.role, &row.address].map(|value| value.as_deref().unwrap_or("-"));
    columns([&row.name, role, address, row.state.as_str()])
}

fn tint(row: &Row) -> Tint {
    match row.state {
        State::Live => Tint::Good,
        State::Dead => Tint::Bad,
        State::New | State::Left => Tint::Faint,
    }
}

#[cfg(test)]
mod tests {
    use super::super::view::tests::view;
    use super::*;

    fn heading() -> Heading {
        Heading {
            cluster_id: "demo".to_string(),
            gossip_interval: Duration::from_millis(200),
            run_for: Some(Duration::from_secs(20)),
            detector: "initial_interval 800ms".to_string(),
            seed: "127.0.0.1:7000".to_string(),
            page: None,
        }
    }

    fn note(number: u64) -> String {
        format!("note {number}")
    }

    fn texts(lines: &[Line]) -> Vec<&str> {
        lines.iter().map(|line| line.text.as_str()).collect()
    }

    #[test]
    fn demo_table_renders_the_expected_layout() {
        let view = view(&[State::Live, State::Live, State::Dead]);
        let lines = render(&view, &heading(), &[note(1), note(2)], 80, 24);
        let expected = [
            "demo: 2 of 3 members live, gossip every 200ms, 7.2s of 20s",
            "Members publish a role and an address, and learn each other's by gossip.",
            "to join: --seed 127.0.0.1:7000 --cluster-id demo",
            "",
            "MEMBER         ROLE       ADDRESS               STATE",
            "node1          client     -                     live",
            "node2          web        10.0.0.2:8080         live",
            "node3          web        10.0.0.3:8080         dead",
            "",
            "The client's list of web servers: 10.0.0.2:8080",
            "",
            "note 1",
            "note 2",
        ];
        assert_eq!(texts(&lines), expected);
        assert_eq!((lines[6].tint, lines[7].tint), (Tint::Good, Tint::Bad));
    }

    #[test]
    fn page_url_is_shown_above_the_table() {
        let heading = Heading { page: Some("http://127.0.0.1:8080/".to_string()), ..heading() };
        let lines = render(&view(&[State::Live]), &heading, &[], 80, 24);
        assert_eq!(lines[1].text, "in a browser: http://127.0.0.1:8080/");
        for height in 0..24 {
            assert!(render(&view(&[State::Live; 5]), &heading, &[], 80, height).len() <= height);
        }
    }

    #[test]
    fn demo_table_fits_any_screen_size() {
        let view = view(&[State::Live; 9]);
        let notes: Vec<String> = (0..30).map(note).collect();
        for height in 0..40 {
            for width in [0, 1, 20, 79, 80, 200] {
                let lines = render(&view, &heading(), &notes, width, height);
                assert!(lines.len() <= height && lines.iter().all(|line| line.text.chars().count() <= width));
            }
            // The last line may stay unused, because the blank line before the notes is omitted if no note fits.
            assert!(render(&view, &heading(), &notes, 80, height).len() + 1 >= height);
        }
    }

    #[test]
    fn short_screen_keeps_rows_and_reports_omissions() {
        let view = view(&[State::Live, State::Live, State::Live, State::Live, State::Dead]);
        let lines = render(&view, &heading(), &[note(1)], 80, 6);
        let texts = texts(&lines);
        assert!(texts[2].starts_with("node1") && texts[3].starts_with("node2"), "{texts:?}");
        assert_eq!(texts[4], "and 3 more, 2 of them live");
        assert!(texts[5].starts_with("The client's list"), "{texts:?}");
    }

    #[test]
    fn demo_table_keeps_the_newest_notes() {
        let notes: Vec<String> = (0..30).map(note).collect();
        let lines = render(&view(&[State::Live]), &heading(), &notes, 80, 12);
        assert_eq!(lines.last().unwrap().text, "note 29");
    }

    #[test]
    fn node_name_cannot_inject_terminal_escapes() {
        let mut view = view(&[State::Live]);
        view.rows[0].name = "a\u{1b}[2J\nb".to_string();
        let lines = render(&view, &heading(), &[], 80, 24);
        assert!(lines.iter().all(|line| !line.text.chars().any(char::is_control)), "{lines:?}");
    }

    #[test]
    fn clients_list_counts_the_servers_that_do_not_fit() {
        let list = |nodes| servers(&view(&vec![State::Live; nodes]), 80);
        assert!(list(1).ends_with(": empty"));
        assert!(list(4).ends_with(": 10.0.0.2:8080, 10.0.0.3:8080, 10.0.0.4:8080"));
        assert!(list(64).ends_with(": 10.0.0.2:8080, 10.0.0.3:8080 and 61 more"));
    }
}

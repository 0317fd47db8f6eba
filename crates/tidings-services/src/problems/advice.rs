//! Advice with commands that work as printed.
//!
//! Each command has a line of its own, so that nothing else gets copied with it.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use tidings_driver::internal::{command_line, shell_word};

use crate::keys::{RAISE_TIMEOUT, TIMED_OUT};

const PROGRAM: &str = "tidings";
const FORGET: &str = "forget --everywhere";
/// Advice has at most this many commands. The list shows the next ones once these have been run.
const MAX_COMMANDS: usize = 10;

/// A command, and where to run it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Remedy<'a> {
    place: Place<'a>,
    verb: &'static str,
    arguments: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    /// At the agent that was asked.
    Here,
    /// Likewise, once this member has stopped.
    AfterStop(&'a str),
    /// At this member's own agent.
    On(&'a str),
    /// Likewise, once its settings lack a check.
    AfterRemovingCheck(&'a str),
}

impl<'a> Remedy<'a> {
    pub(super) fn forget(member: &str) -> Remedy<'a> {
        Remedy { place: Place::Here, verb: FORGET, arguments: vec![member.to_owned()] }
    }

    /// Unlike a request to forget a member everywhere, this releases its name for another certificate.
    pub(super) fn release(name: &str) -> Remedy<'a> {
        Remedy { verb: "forget", ..Remedy::forget(name) }
    }

    pub(super) fn stop_and_forget(member: &'a str) -> Remedy<'a> {
        Remedy { place: Place::AfterStop(member), ..Remedy::forget(member) }
    }

    pub(super) fn delete(member: &'a str, key: String) -> Remedy<'a> {
        Remedy { place: Place::On(member), verb: "delete", arguments: vec![key] }
    }

    pub(super) fn drain(member: &'a str, service: &str, id: &str) -> Remedy<'a> {
        Remedy { place: Place::On(member), verb: "drain", arguments: vec![service.to_owned(), id.to_owned()] }
    }

    pub(super) fn remove_check(member: &'a str) -> Remedy<'a> {
        Remedy { place: Place::AfterRemovingCheck(member), verb: "reload --settings", arguments: Vec::new() }
    }

    fn command(&self) -> Option<String> {
        let arguments = Vec::from_iter(self.arguments.iter().map(String::as_str));
        command_line(&format!("{PROGRAM} {}", self.verb), &[], &arguments)
    }
}

/// Returns the advice to `repair` what fails for these `reasons`, and a way out if a probe has timed out.
pub(super) fn or_raise_timeout<'a>(repair: &str, mut reasons: impl Iterator<Item = &'a str>) -> String {
    if reasons.any(|reason| reason.contains(TIMED_OUT)) {
        format!("{repair}; {RAISE_TIMEOUT}")
    } else {
        repair.to_owned()
    }
}

/// Returns whether a line of advice is a command.
#[must_use]
pub fn is_command(line: &str) -> bool {
    line.strip_prefix(PROGRAM).is_some_and(|rest| rest.starts_with(' '))
}

/// Adds the flags that the commands in `advice` need, if the member `asked` was reached at `api`, or with a `token_file`.
/// Other members have other addresses, but usually the same token.
#[must_use]
pub fn with_flags(advice: &str, asked: &str, api: Option<&str>, token_file: Option<&str>) -> String {
    let places_here = [", run:", ", then run here:", &format!(" run on {}:", shell_word(asked))];

    let mut is_here = false;
    let mut lines = Vec::new();
    for line in advice.lines() {
        if !is_command(line) {
            is_here = places_here.iter().any(|place| line.ends_with(place));
            lines.push(line.to_owned());
            continue;
        }

        // Flags follow the name of the command.
        let (start, rest) = line.split_at(line.match_indices(' ').nth(1).map_or(line.len(), |(at, _)| at));
        let flags = [("api", api.filter(|_| is_here)), ("token-file", token_file)];
        let flags = Vec::from_iter(flags.into_iter().filter_map(|(name, value)| Some((name, value?))));
        lines.extend(command_line(start, &flags, &[]).map(|start| start + rest));
    }
    lines.join("\n")
}

/// Adapts advice to a node without a history, which cannot ask others to forget a member.
pub(super) fn for_one_node(advice: &str) -> String {
    advice.replace(&format!("\n{PROGRAM} {FORGET} "), &format!("\n{PROGRAM} forget "))
}

/// Returns the advice to `repair` a problem, and the commands that end it otherwise, under a `condition`.
pub(super) fn advice<'a>(repair: &str, condition: &str, remedies: impl IntoIterator<Item = Remedy<'a>>) -> String {
    let remedies = BTreeSet::from_iter(remedies);
    let remedies = Vec::from_iter(remedies.iter().filter_map(|remedy| Some((remedy.place, remedy.command()?))));

    let mut text = repair.to_owned();
    let mut last_place = None;
    for (place, command) in remedies.iter().take(MAX_COMMANDS) {
        let lead = if last_place.is_none() { format!(". {condition},") } else { "\nand".to_owned() };
        let _ = match place {
            _ if last_place == Some(place) => Ok(()),
            Place::Here => write!(text, "{lead} run:"),
            Place::AfterStop(member) => write!(text, "{lead} stop {}, then run here:", shell_word(member)),
            Place::AfterRemovingCheck(member) => {
                write!(text, "{lead} remove its check from the settings, then run on {}:", shell_word(member))
            }
            Place::On(member) => write!(text, "{lead} run on {}:", shell_word(member)),
        };
        let _ = write!(text, "\n{command}");
        last_place = Some(place);
    }
    if remedies.len() > MAX_COMMANDS {
        let _ = write!(text, "\nand then ask again, for {} more", remedies.len() - MAX_COMMANDS);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostile_name_stays_one_word_on_one_line() {
        for (name, command) in [
            ("web-1.example", "tidings forget --everywhere web-1.example"),
            ("--api=evil", "tidings forget --everywhere -- '--api=evil'"),
            ("grün; $(reboot)", "tidings forget --everywhere 'grün; $(reboot)'"),
            ("it's", r#"tidings forget --everywhere 'it'"'"'s'"#),
            ("a\n'\\\u{202e}", r"tidings forget --everywhere $'a\012\047\134\342\200\256'"),
        ] {
            assert_eq!(advice("mend", "Or", [Remedy::forget(name)]), format!("mend. Or, run:\n{command}"));
        }
        assert_eq!(advice("mend", "Or", [Remedy::forget("web-1\0")]), "mend");
    }

    #[test]
    fn only_commands_for_the_asked_member_get_its_address() {
        let delete = |member| Remedy::delete(member, "k".into());
        let text =
            advice("mend", "Or", [Remedy::forget("-x"), Remedy::stop_and_forget("p"), delete("a"), delete("run")]);
        assert_eq!(with_flags(&text, "a", None, None), text);

        let flagged = with_flags(&text, "a", Some("http://a:1"), Some("my token"));
        let commands = [
            "tidings forget --api=http://a:1 --token-file='my token' --everywhere -- -x",
            "tidings forget --api=http://a:1 --token-file='my token' --everywhere p",
            "tidings delete --api=http://a:1 --token-file='my token' k",
            "tidings delete --token-file='my token' k",
        ];
        assert_eq!(Vec::from_iter(flagged.lines().filter(|line| is_command(line))), commands);
        assert_eq!(
            with_flags("Or, run:\ntidings undrain", "a", Some("a:1"), None),
            "Or, run:\ntidings undrain --api=a:1"
        );
    }

    #[test]
    fn commands_are_sorted_by_host_and_bounded() {
        let remedies = [Remedy::delete("b\nc", "k".into()), Remedy::forget("x"), Remedy::drain("a", "s", "i")];
        let expected = "mend. Or, run:\ntidings forget --everywhere x\nand run on a:\ntidings drain s i\n\
                        and run on $'b\\012c':\ntidings delete k";
        assert_eq!(advice("mend", "Or", remedies), expected);

        let many = advice("mend", "Or", (0..25).map(|number| Remedy::forget(&format!("m{number}"))));
        assert!(many.lines().filter(|line| is_command(line)).count() == 10 && many.ends_with("15 more"), "{many}");
    }
}

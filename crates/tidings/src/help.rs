//! Groups the commands in `tidings --help` under headings, which clap cannot do by itself.

use std::fmt::Write as _;

use clap::Command;

use crate::commands::wrapped;

/// The headings and their commands, in the order of the help.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Agent commands", &["agent", "ui", "join", "reload", "recover", "leave"]),
    (
        "Cluster commands",
        &[
            "status", "members", "services", "history", "drain", "undrain", "owners", "views", "watch", "follow",
            "forget",
        ],
    ),
    ("Key-value commands", &["keys", "key", "get", "set", "delete", "shared"]),
    ("Messaging commands", &["broadcast", "send", "query", "listen"]),
    (
        "Other commands",
        &[
            "demo",
            #[cfg(feature = "key")]
            "keygen",
            "completions",
            "manual",
            "help",
        ],
    ),
];

/// Makes the help of `cli` list its subcommands by group, and wrap at `columns`.
pub(crate) fn grouped(cli: Command, columns: usize) -> Command {
    // clap adds the subcommand `help` only when it builds a command.
    let mut built = cli.clone();
    built.build();

    let (header, literal) = (cli.get_styles().get_header(), cli.get_styles().get_literal());
    let width = GROUPS.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or(0);
    let indent = width + 4;
    let room = columns.saturating_sub(indent);

    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for command in names.iter().filter_map(|name| built.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().cloned().unwrap_or_default());
            let about = wrapped(&about.to_string(), room).join(&format!("\n{}", " ".repeat(indent)));
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");

    cli.help_template(template).term_width(columns)
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::cli::Cli;

    /// Returns the visible subcommands of `command`, at any depth.
    fn visible(command: &Command) -> Vec<&Command> {
        let subcommands = command.get_subcommands().filter(|it| !it.is_hide_set());
        subcommands.flat_map(|it| [vec![it], visible(it)].concat()).collect()
    }

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let mut cli = Cli::command();
        cli.build();

        let mut commands: Vec<_> =
            cli.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name).collect();
        let mut listed = GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }

    #[test]
    fn help_shows_each_command_with_its_description_under_its_heading() {
        let help = grouped(Cli::command(), usize::MAX).render_help().to_string();

        for (heading, names) in GROUPS {
            let section = help.split("\n\n").find(|it| it.starts_with(heading)).expect(heading);
            let rows = section.lines().skip(1).filter_map(|line| line.trim().split_once("  "));
            assert_eq!(rows.map(|(name, _)| name).collect::<Vec<_>>(), names, "{help}");
        }
        assert!(help.contains("\nOptions:\n  -h, --help"), "{help}");
    }

    #[test]
    fn every_command_and_argument_has_a_description() {
        for command in visible(&Cli::command()) {
            assert!(command.get_about().is_some(), "{command}");
            for argument in command.get_arguments() {
                assert!(argument.get_help().is_some(), "{command}: {}", argument.get_id());
            }
        }
    }

    #[test]
    fn examples_are_valid_command_lines() {
        let cli = Cli::command();
        let examples: Vec<_> = visible(&cli).into_iter().filter_map(Command::get_after_help).collect();
        assert!(!examples.is_empty());

        for text in examples.iter().map(ToString::to_string) {
            for example in text.lines().skip(1) {
                let words = example.split_whitespace().take_while(|word| *word != ">");
                if let Err(error) = Cli::try_parse_from(words.map(|word| word.trim_matches('\''))) {
                    panic!("{example}: {error}");
                }
            }
        }
    }
}

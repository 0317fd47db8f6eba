//! Command-line flags, one for each setting.

use std::path::PathBuf;

use clap::error::Error;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::field::Field;
use super::settings::Settings;
use super::table::{SETTINGS, Setting};

/// The parsed arguments of `tidings agent`.
#[derive(Clone, Debug)]
pub(crate) struct AgentArgs {
    /// The settings file, which variables and flags override.
    pub(crate) config: Option<PathBuf>,
    /// The directory of further settings files.
    pub(crate) config_dir: Option<PathBuf>,
    /// Whether to print the settings and exit.
    pub(crate) print_config: bool,
    /// The settings given as flags, each with its raw arguments.
    pub(super) given: Vec<(&'static Setting, Vec<String>)>,
}

/// The settings that `-h` lists. The others appear only in `--help`.
const COMMON: [&str; 11] = [
    "name",
    "listen",
    "advertise",
    "seeds",
    "cluster_id",
    "key_file",
    "gossip_interval",
    "key_values",
    "data_dir",
    "http.listen",
    "dns.listen",
];

impl Args for AgentArgs {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new("config")
            .long("config")
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
            .help("Read settings from this TOML file, or from the one in TIDINGS_CONFIG. Flags and TIDINGS_* variables override it");
        let directory = Arg::new("config_dir")
            .long("config-dir")
            .value_name("DIRECTORY")
            .value_parser(value_parser!(PathBuf))
            .help("Also read the *.toml files in this directory, in order of name, such as one per service. Their checks and key_values are merged");
        let print = Arg::new("print_config")
            .long("print-config")
            .action(ArgAction::SetTrue)
            .help("Print all settings in the format of the file, with their sources, and exit");
        command.arg(file).arg(directory).arg(print).args(SETTINGS.iter().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        AgentArgs::augment_args(command)
    }
}

impl FromArgMatches for AgentArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<AgentArgs, Error> {
        let given = |setting: &'static Setting| {
            let from_command_line = matches.value_source(setting.name) == Some(ValueSource::CommandLine);
            let words = matches.get_many::<String>(setting.name).filter(|_| from_command_line)?;
            Some((setting, words.cloned().collect()))
        };
        Ok(AgentArgs {
            config: matches.get_one("config").cloned(),
            config_dir: matches.get_one("config_dir").cloned(),
            print_config: matches.get_flag("print_config"),
            given: SETTINGS.iter().filter_map(given).collect(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = AgentArgs::from_arg_matches(matches)?;
        Ok(())
    }
}

fn flag(setting: &'static Setting) -> Arg {
    let check = move |word: &str| {
        let words = [word.to_string()];
        // clap would quote the whole value, headers included. `Loaded` reports the error instead.
        if matches!(setting.field, Field::Checks(_)) {
            return Ok(word.to_string());
        }
        setting.field.put(&mut Settings::default(), setting.field.of_flag(&words)).map(|()| word.to_string())
    };
    let default = setting.value(&mut Settings::default());
    let about = setting.help.trim_end_matches('.');
    let help = match default {
        Some(value) if !setting.field.is_list() => format!("{about} [default: {}]", value.trim_matches('"')),
        _ => about.to_string(),
    };
    let arg = Arg::new(setting.name).long(setting.flag()).value_name(setting.field.placeholder()).help(help);
    let arg = match setting.section() {
        "" => arg,
        section => arg.help_heading(format!("Options of [{section}]")),
    };
    let arg = match setting.field {
        field if field.is_list() => arg.action(ArgAction::Append),
        field if field.is_switch() => arg.num_args(0..=1).require_equals(true).default_missing_value("true"),
        _ => arg,
    };
    arg.value_parser(check).hide_short_help(!COMMON.contains(&setting.name))
}

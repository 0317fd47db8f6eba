use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use tidings_tokio::Address;

use super::*;
use crate::cli::{Cli, Command};

/// The example settings file that ships with the crate.
const EXAMPLE: &str = include_str!("../../../agent.toml");

fn args(words: &[&str]) -> Result<AgentArgs, String> {
    let words = ["tidings", "agent"].iter().chain(words);
    match Cli::try_parse_from(words).map_err(|error| error.to_string())?.command {
        Command::Agent(args) => Ok(args),
        other => Err(format!("{other:?}")),
    }
}

fn load(words: &[&str], env: &[(&str, &str)]) -> Result<Loaded, String> {
    let environment = env.iter().map(|(name, value)| (name.to_string(), value.into())).collect();
    Loaded::from(&args(words)?, &environment).map_err(|error| error.to_string())
}

/// A file in the system's temporary directory, removed on drop.
struct TemporaryFile(PathBuf);

impl TemporaryFile {
    fn new(name: &str, text: &str) -> TemporaryFile {
        let path = std::env::temp_dir().join(format!("tidings-{}-{name}.toml", std::process::id()));
        fs::write(&path, text).unwrap();
        TemporaryFile(path)
    }

    fn path(&self) -> &str {
        self.0.to_str().unwrap()
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

#[test]
fn the_example_holds_every_setting_with_its_default() {
    let printed = print(&Loaded::default(), false);
    assert_eq!(EXAMPLE, printed, "update it with: tidings agent --print-config > crates/tidings/agent.toml");
    let example = TemporaryFile::new("example", EXAMPLE);
    let loaded = load(&["--config", example.path()], &[]).unwrap();
    let (read, default) = (format!("{:?}", loaded.settings), format!("{:?}", Settings::default()));
    assert_eq!(read, default);
}

#[test]
fn commented_out_example_settings_are_valid() {
    let uncommented: String = EXAMPLE
        .lines()
        .map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line))
        .map(|line| format!("{line}\n"))
        .collect();
    let example = TemporaryFile::new("uncommented", &uncommented);
    let loaded = load(&["--config", example.path()], &[]).unwrap();
    assert_eq!(
        SETTINGS
            .iter()
            .filter(|setting| loaded.origin(setting.name).is_none())
            .map(|setting| setting.name)
            .collect::<Vec<_>>(),
        [""; 0]
    );
    assert_eq!(loaded.settings.http.listen, Some("127.0.0.1:8000".parse().unwrap()));
}

#[test]
fn printed_config_loads_back_unchanged() {
    let words =
        ["--name", "a \"b\"\n", "--set", "k=v=\\", "--set", "é=", "--gossip-interval", "1m 500ms", "--seed", "[::1]:2"];
    let more = ["--failure-detector-phi-threshold", "0.5", "--tls-server-auth-only", "--generation", "7"];
    let first = load(&[&words[..], &more].concat(), &[]).unwrap();
    let file = TemporaryFile::new("printed", &print(&first, false));
    let second = load(&["--config", file.path()], &[]).unwrap();
    assert_eq!(format!("{:?}", first.settings), format!("{:?}", second.settings));
    assert!(first.settings.node.tls.server_auth_only && first.settings.node.key_values.len() == 2);
}

#[test]
fn preset_equals_that_of_the_library() {
    let default = Settings::default().node.protocol;
    assert_eq!(load(&["--preset", "wan"], &[]).unwrap().settings.node.protocol, default.clone().wan());
    assert_eq!(load(&[], &[("TIDINGS_PRESET", "Local")]).unwrap().settings.node.protocol, default.local());
    assert!(load(&["--preset", "slow"], &[]).unwrap_err().contains("local, lan or wan"));
}

#[test]
fn setting_overrides_preset_and_a_copied_default_warns() {
    let file = TemporaryFile::new("preset", "[detection]\nsuspicion_time = '20s'\nprobe_timeout = '500ms'");
    let loaded = load(&["--config", file.path(), "--preset", "wan"], &[]).unwrap();
    assert_eq!(loaded.settings.node.protocol.detection.suspicion_time, Duration::from_secs(20));
    assert_eq!(loaded.settings.node.protocol.exchange_timeouts.connect, Duration::from_secs(8));
    let [doubt] = &loaded.doubts[..] else { panic!("{:?}", loaded.doubts) };
    assert!(doubt.contains("detection.probe_timeout overrides the preset wan"), "{doubt}");
}

#[test]
fn flags_override_environment_which_overrides_the_file() {
    let file =
        TemporaryFile::new("order", "cluster_id = 'file'\nname = 'file'\nseeds = ['file:1']\n[http]\nmax_streams = 7");
    let env = [
        ("TIDINGS_CONFIG", file.path()),
        ("TIDINGS_NAME", "env"),
        ("TIDINGS_SEEDS", "env:1, env:2"),
        ("TIDINGS_LISTEN", ""),
    ];
    let loaded = load(&["--seed", "flag:1", "--seed", "flag:2"], &env).unwrap();
    assert_eq!(loaded.settings.node.seeds, ["flag:1", "flag:2"]);
    assert_eq!((&*loaded.settings.node.name, &*loaded.settings.node.protocol.cluster_id), ("env", "file"));
    assert_eq!(loaded.settings.http.max_streams, 7);
    assert_eq!(loaded.settings.node.listen, Address::new("127.0.0.1", 7000), "an empty variable counts as unset");
    assert_eq!(load(&[], &env).unwrap().settings.node.seeds, ["env:1", "env:2"]);

    let printed = print(&loaded, true);
    for origin in [
        "# from --seed",
        "# from TIDINGS_NAME",
        &format!("# from {}", file.path()),
        "the token is in TIDINGS_HTTP_TOKEN",
    ] {
        assert!(printed.contains(origin), "{origin}: {printed}");
    }
}

#[test]
fn invalid_variable_is_an_error_for_every_setting_with_keywords() {
    for variable in ["TIDINGS_PRESET", "TIDINGS_SHARED", "TIDINGS_TRANSPORT"] {
        let error = load(&[], &[(variable, "production")]).map(drop).expect_err(variable);
        assert!(error.starts_with(&format!("{variable} is \"production\": write")), "{error}");
    }
}

#[test]
fn settings_files_share_one_limit() {
    let directory = tempfile::tempdir().unwrap();
    let half = format!("#{}\n", "x".repeat((64 << 10) - 2));
    let main = TemporaryFile::new("half", &half);
    let flags = ["--config", main.path(), "--config-dir", directory.path().to_str().unwrap()];
    fs::write(directory.path().join("a.toml"), &half).unwrap();
    assert!(load(&flags, &[]).is_ok());

    fs::write(directory.path().join("b.toml"), "\n").unwrap();
    let error = load(&flags, &[]).map(drop).unwrap_err();
    assert!(error.contains("b.toml is too large") && error.contains("limit of 128 KiB"), "{error}");
}

#[test]
fn every_setting_has_a_flag_and_a_variable_of_its_own() {
    let mut names: Vec<String> = SETTINGS.iter().flat_map(|setting| [setting.flag(), setting.env()]).collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count);
    assert!(!names.iter().any(|name| [environment::TOKEN, environment::CONFIG].contains(&name.as_str())));
    for setting in SETTINGS.iter() {
        // The flag and the variable both accept the default value, or else the example.
        let value = setting.value(&mut Settings::default()).unwrap_or(setting.example.to_string());
        if setting.field.is_list() {
            continue;
        }
        let value = value.trim_matches('"');
        let by_flag = load(&[&format!("--{}={value}", setting.flag())], &[]).unwrap();
        let by_variable = load(&[], &[(&setting.env(), value)]).unwrap();
        assert_eq!(format!("{:?}", by_flag.settings), format!("{:?}", by_variable.settings), "{}", setting.name);
    }
}

#[test]
fn config_error_names_file_setting_value_and_remedy() {
    let cases = [
        ("gossip_intervall = '1s'", &["unknown setting gossip_intervall", "did you mean gossip_interval?"][..]),
        ("[failure_detektor]\nphi_threshold = 1.0", &["failure_detektor", "did you mean failure_detector?"]),
        ("phi_threshold = 1.0", &["phi_threshold", "did you mean failure_detector.phi_threshold?"]),
        ("[log]\ncolour = true", &["log.colour", "settings in log are format, filter"]),
        ("quorum = 3", &["quorum", "top-level settings are name, listen"]),
        ("gossip_interval = 1", &["gossip_interval is 1", "write a time with its unit"]),
        ("gossip_interval = '1'", &["gossip_interval is \"1\"", "write a time with its unit"]),
        ("gossip_count = -1", &["gossip_count is -1", "whole number"]),
        ("gossip_count = 1.5", &["gossip_count is 1.5", "whole number"]),
        ("name = true", &["name is true", "text in quotes"]),
        ("seeds = 7000", &["seeds is 7000", "a list of strings"]),
        ("seeds = ['a:b']", &["seeds is [\"a:b\"]", "host:port", "dnssrv+NAME"]),
        ("advertise = 'eth0'", &["advertise is \"eth0\"", "interface:eth0"]),
        ("[log]\nkey_file = '/k'", &["log.key_file", "move it above the first line in [brackets]"]),
        ("key_values = 1", &["key_values is 1", "write a table"]),
        ("[key_values]\na = 'x'\nb.c = [1]", &["the key \"b.c\" in key_values is [1]:", "one text"]),
        ("[key_values]\nseeds = ['a:1']", &["the key \"seeds\"", "above the first line in [brackets]"]),
        ("[key_values]\n'a.b' = 1\na.b = 2", &["the key \"a.b\"", "given twice"]),
        ("[tls]\nserver_auth_only = 'yes'", &["tls.server_auth_only is \"yes\"", "true or false"]),
        ("[http]\nmax_streams = 0", &["http.max_streams is 0", "allowed: 1 to 65536"]),
        ("[http]\nlisten = 8000", &["http.listen is 8000", "text in quotes"]),
        ("[log]\nformat = 'xml'", &["log.format is \"xml\"", "text or json"]),
        ("http = 3", &["http", "settings in http are listen"]),
        ("gossip_count = 'three'", &["gossip_count is \"three\"", "in digits"]),
        ("gossip_count = 99999999999999999999", &["line 1"]),
        ("resolve_interval = '5M'", &["resolve_interval is \"5M\"", "write m for minutes"]),
        ("key_values = { '' = 'x' }", &["the key \"\" in key_values", "must not be empty"]),
        ("detection.threshold = nan", &["detection.threshold is nan", "write a number"]),
        ("name\u{a0}= 'a'", &["line 1", "U+00A0"]),
        ("name = “a”", &["line 1", "U+201C"]),
        ("name = 'a", &["line 1", "--print-config"]),
        ("name = 'a'\nname = 'b'", &["duplicate key", "--print-config"]),
    ];
    for (index, (text, words)) in cases.iter().enumerate() {
        let file = TemporaryFile::new(&format!("bad-{index}"), text);
        let error = load(&["--config", file.path()], &[]).map(drop).expect_err(text);
        assert!(error.contains(file.path()) && words.iter().all(|word| error.contains(word)), "{text:?}: {error}");
    }
    for (text, cause) in [(&b"\n\nname = 'caf\xe9'"[..], "line 3 is not UTF-8"), (b"n\0a\0", "NUL")] {
        let file = TemporaryFile::new("encoded", "");
        fs::write(file.path(), text).unwrap();
        let error = load(&["--config", file.path()], &[]).map(drop).unwrap_err();
        assert!(error.contains(cause) && error.ends_with("save the file as UTF-8"), "{error}");
    }
    let error = load(&["--config", "/none.toml"], &[]).map(drop).unwrap_err();
    assert!(error.contains("/none.toml") && error.contains("use a file"), "{error}");
}

#[test]
fn flag_and_variable_errors_name_their_source() {
    let flags: [(&[&str], &str, &str); 10] = [
        (&["--seed", "here:"], "--seed", "write host:port"),
        (&["--set", "role"], "--set", "write KEY=VALUE"),
        (&["--http", "8000"], "--http", "127.0.0.1:8000"),
        (&["--gossip-interval", "1"], "--gossip-interval", "with its unit"),
        (&["--gossip-count=-1"], "--gossip-count", "whole number"),
        (&["--set", "=web"], "--set", "must not be empty"),
        (&["--seed", ""], "--seed", "write host:port"),
        (&["--gossip-interval", "1M"], "--gossip-interval", "write m for minutes"),
        (&["--event-buffer", "99999999999999999999"], "--event-buffer", "too large"),
        (&["--log-format", "xml"], "--log-format", "text or json"),
    ];
    for (words, flag, way_out) in flags {
        let error = load(words, &[]).map(drop).expect_err(flag);
        assert!(error.contains(flag) && error.contains(way_out), "{words:?}: {error}");
    }
    let error = load(&[], &[("TIDINGS_PACKET_TIMEOUT", "soon")]).map(drop).unwrap_err();
    assert!(error.starts_with("TIDINGS_PACKET_TIMEOUT is \"soon\"") && error.contains("unit"), "{error}");
}

#[test]
fn non_loopback_api_requires_a_token() {
    for good in ["127.0.0.1:8000", "127.8.9.1:0", "[::1]:8000", "localhost:8000", "[::ffff:127.0.0.1]:1"] {
        let loaded = load(&["--name", "a", "--http", good], &[]).unwrap();
        assert!(loaded.settings.http.listen.is_some() && loaded.check(false).is_ok(), "{good}");
    }
    for bad in ["0.0.0.0:8000", "[::]:8000", "10.0.0.7:8000", "[::ffff:10.0.0.7]:8000"] {
        let loaded = load(&["--name", "a", "--http", bad], &[]).unwrap();
        let error = loaded.check(false).unwrap_err().to_string();
        assert!(error.contains("--http is") && error.contains("--http-token-file"), "{error}");
        assert!(loaded.check(true).is_ok(), "{bad} with a token");
    }
    let error = load(&[], &[]).unwrap().check(true).unwrap_err().to_string();
    assert!(error.contains("name: not set") && error.contains("TIDINGS_NAME"), "{error}");
    let loaded = load(&["--name", "a", "--http-write-timeout", "0s"], &[]).unwrap();
    assert!(loaded.check(true).unwrap_err().to_string().contains("--http-write-timeout is 0ns"));
}

#[test]
fn repeated_flags_build_an_ordered_list() {
    let loaded = load(&["--seed", "a:1", "--set", "k=v=w", "--seed", "[::1]:2", "--set", "empty="], &[]).unwrap();
    assert_eq!(loaded.settings.node.seeds, ["a:1", "[::1]:2"]);
    let pairs = [("k", "v=w"), ("empty", "")].map(|(key, value)| (key.to_string(), value.to_string()));
    assert_eq!(loaded.settings.node.key_values, pairs);
    assert_eq!(loaded.settings.node.protocol.gossip_interval, Duration::from_secs(1));
    let loaded = load(&["--dial-allowed", "10.0.0.0/8", "--dial-allowed", "10.1.0.0/16:7000"], &[]).unwrap();
    assert_eq!(loaded.settings.node.protocol.dial_allowed.len(), 2);
}

#[test]
fn keys_of_the_file_the_variable_and_the_flag_add_up() {
    let check = |key: &str, value: &str| format!("{key} = {{ value = '{value}', tcp = 'h:1' }}");
    let text = format!(
        "key_values = {{ zone = 'a', version = '1', role = ' db' }}\nchecks = {{ {}, {} }}",
        check("one", "file"),
        check("two", "file")
    );
    let file = TemporaryFile::new("keys", &text);
    let checks = format!("{{ {}, {} }}", check("two", "variable"), check("three", "variable"));
    let variables = [("TIDINGS_KEY_VALUES", "version=2,rack=7"), ("TIDINGS_CHECKS", &checks)];
    let loaded = load(&["--config", file.path(), "--set", "rack=8"], &variables).unwrap();

    let keys = loaded.keys().map(|(setting, key, value)| {
        let subject = loaded.subject_of_key(setting, key).replace(file.path(), "file");
        format!("{key}={} from {subject}", value.unwrap())
    });
    let mut keys = Vec::from_iter(keys);
    keys.sort();
    let expected = [
        "one=file from file: checks",
        "rack=8 from --set",
        "role= db from file: key_values",
        "three=variable from TIDINGS_CHECKS",
        "two=variable from TIDINGS_CHECKS",
        "version=2 from TIDINGS_KEY_VALUES",
        "zone=a from file: key_values",
    ];
    assert_eq!(keys, expected);
    assert_eq!(loaded.doubts, [""; 0]);
}

/// Covers the quotes, blanks and line endings that shells, argument lists, env files and editors add to a value.
#[test]
fn equivalent_spellings_give_the_same_setting() {
    let same = |words: &[&str], env: &[(&str, &str)], text: &str| {
        let file = TemporaryFile::new("written", text);
        let loaded = load(&[words, &["--config", file.path()]].concat(), env).unwrap();
        assert_eq!(loaded.doubts, [""; 0], "{words:?} {env:?} {text:?}");
        format!("{:?}", loaded.settings)
    };
    let expected = same(
        &[],
        &[],
        "name = 'web-1'\nseeds = ['a:1', 'b:2']\ngossip_count = 5\nkey_values.role = 'web'\ndetection.threshold = 8.5\n\
         listen = '127.0.0.1:7001'\nmax_payload_size = 65000\ntls.server_auth_only = true\nresolve_interval = '5m'\n\
         dial_allowed = ['10.0.0.0/8', '::/0']\nhttp.listen = '127.0.0.1:8000'\nlog.format = 'json'\ntls.key = '/k'",
    );
    let words = [
        "--name= web-1",
        "--seed=a:1,b:2",
        "--gossip-count=\"5\"",
        "--set=role = web",
        "--detection-threshold= 8.5",
        "--listen=127.0.0.1:7001 ",
        "--max-payload-size=65_000",
        "--tls-server-auth-only=True",
        "--resolve-interval= 5m",
        "--dial-allowed=10.0.0.0/8 ::/0",
        "--http=localhost:8000\n",
        "--log-format=JSON",
        "--tls-key='/k'",
    ];
    assert_eq!(same(&words, &[], ""), expected);
    let variables = [
        ("TIDINGS_NAME", "\"web-1\""),
        ("TIDINGS_SEEDS", "\"a:1, b:2\""),
        ("TIDINGS_GOSSIP_COUNT", "'5'"),
        ("TIDINGS_KEY_VALUES", "\"role = web\""),
        ("TIDINGS_DETECTION_THRESHOLD", "8.5\r"),
        ("TIDINGS_LISTEN", " 127.0.0.1:7001"),
        ("TIDINGS_MAX_PAYLOAD_SIZE", "65000 "),
        ("TIDINGS_TLS_SERVER_AUTH_ONLY", "TRUE"),
        ("TIDINGS_RESOLVE_INTERVAL", "'5m'"),
        ("TIDINGS_DIAL_ALLOWED", "10.0.0.0/8\n::/0\n"),
        ("TIDINGS_HTTP_LISTEN", "\"localhost:8000\""),
        ("TIDINGS_LOG_FORMAT", "\"json\""),
        ("TIDINGS_TLS_KEY", "\"/k\""),
        ("TIDINGS_ADVERTISE", "\"\""),
    ];
    assert_eq!(same(&[], &variables, ""), expected);
    let file = "\u{feff}name = ' web-1'\r\nseeds = ['a:1 ', ' b:2']\r\ngossip_count = '5'\r\nkey_values.role = 'web'\r\n\
                detection.threshold = '8.5'\r\nlisten = ' 127.0.0.1:7001'\r\nmax_payload_size = 65_000\r\n\
                tls.server_auth_only = 'true'\r\nresolve_interval = ' 5m'\r\ndial_allowed = ['10.0.0.0/8', ' ::/0']\r\n\
                http.listen = ' localhost:8000 '\r\nlog.format = 'JSON'\r\ntls.key = ' /k'\r\n";
    assert_eq!(same(&[], &[], file), expected);
}

#[test]
fn likely_config_mistakes_cause_warnings() {
    let doubts = |words: &[&str], env: &[(&str, &str)]| load(words, env).unwrap().doubts.join("; ");
    for (words, env, told) in [
        (&["--cluster-id", "prod "][..], &[][..], &["--cluster-id", "\"prod \""][..]),
        (&["--set", "role=\"web\""], &[], &["--set", "\"role\"", "quotes"]),
        (&["--set", "key-file=/k"], &[], &["--set: key-file is published", "use --key-file"]),
        (
            &[],
            &[("TIDINGS_KEY_VALUES", "tls.key=/k")],
            &["TIDINGS_KEY_VALUES: tls.key is published", "TIDINGS_TLS_KEY"],
        ),
        (&[], &[("TIDINGS_SET", "role=web")], &["TIDINGS_SET", "TIDINGS_KEY_VALUES"]),
        (&[], &[("RUST_LOG", "my_service=debug")], &["RUST_LOG", "my_service", "no effect"]),
    ] {
        let doubts = doubts(words, env);
        assert!(told.iter().all(|word| doubts.contains(word)), "{words:?} {env:?}: {doubts}");
    }
    assert_eq!(doubts(&["--name", "a", "--set", "name=a"], &[]), "", "the setting is given too");
    // Neither a JSON value nor a RUST_LOG with a level causes a warning.
    assert_eq!(doubts(&["--set", "conf={\"a\": 1}"], &[("RUST_LOG", "info,my_service=debug")]), "");
}

#[test]
fn key_values_are_published_as_they_are_written() {
    let text = "[key_values]\nport = 8080\nready = true\nservice.orders = 'x:1'\nversion = 1.10\nsince = 2026-01-31\n\
                size = 1_000\n'a.b' = { c = -2.50 }\n[key_values.zone]\nname = 'b'";
    let file = TemporaryFile::new("key-values", text);
    let loaded = load(&["--config", file.path()], &[]).unwrap();
    let pairs: Vec<_> = loaded.settings.node.key_values.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let expected =
        "a.b.c=-2.50 port=8080 ready=true service.orders=x:1 since=2026-01-31 size=1000 version=1.10 zone.name=b";
    assert_eq!((pairs.join(" "), loaded.doubts), (expected.to_string(), Vec::new()));
}

#[test]
fn config_accepts_numeric_names_and_comma_separated_lists() {
    let file = TemporaryFile::new("unquoted", "name = 7\ncluster_id = 2026\nseeds = 'a, dnssrv+b'");
    let settings = load(&["--config", file.path()], &[]).unwrap().settings;
    assert_eq!((&*settings.node.name, &*settings.node.protocol.cluster_id), ("7", "2026"));
    assert_eq!(settings.node.seeds, ["a", "dnssrv+b"]);
}

#[test]
fn setting_misplaced_under_key_values_causes_a_warning() {
    for key in SETTINGS.iter().map(|setting| setting.name).chain(["key-file", "KEY_FILE"]) {
        let file = TemporaryFile::new("appended", &format!("[key_values]\nrole = 'web'\n{key} = 'hidden'"));
        // The warning remains beside --set, because the setting is still unset.
        let doubts = load(&["--config", file.path(), "--set", "zone=b"], &[]).unwrap().doubts;
        let [doubt] = &doubts[..] else { panic!("{key}: {doubts:?}") };
        assert!(doubt.contains(&format!("{key} is in the table key_values")) && !doubt.contains("hidden"), "{doubt}");
    }
}

#[test]
fn path_relative_to_the_config_file_causes_a_warning() {
    let key = TemporaryFile::new("beside", "");
    let name = key.0.file_name().unwrap().to_str().unwrap();
    let file = TemporaryFile::new("relative", &format!("tls.key = '{name}'"));
    let doubts = load(&["--config", file.path()], &[]).unwrap().doubts.join("; ");
    let here = format!("relative to the working directory {}", std::env::current_dir().unwrap().display());
    let meant = format!("write {}", key.0.canonicalize().unwrap().display());
    assert!(doubts.contains(&here) && doubts.ends_with(&meant), "{doubts}");
    assert!(load(&["--config", "none.toml"], &[]).map(drop).unwrap_err().contains(&here));
}

#[test]
fn rust_log_directives_for_other_programs_are_ignored() {
    let filter = |words: &[&str], env: &[(&str, &str)]| load(words, env).unwrap().settings.log.filter;
    let rust_log = |text| ("RUST_LOG", text);
    assert_eq!(filter(&[], &[rust_log("my_service")]), "info");
    assert_eq!(filter(&[], &[rust_log("my_service=debug,tidings_driver=debug,warn")]), "tidings_driver=debug,warn");
    assert_eq!(filter(&[], &[rust_log("warn"), ("TIDINGS_LOG_FILTER", "debug")]), "debug");
    assert_eq!(filter(&["--log-filter", "error"], &[rust_log("warn")]), "error");
}

#[cfg(unix)]
#[test]
fn non_unicode_variable_is_named_without_its_value() {
    use std::os::unix::ffi::OsStringExt;
    for name in ["TIDINGS_HTTP_TOKEN", "TIDINGS_NAME", "TIDINGS_CONFIG"] {
        let value = std::ffi::OsString::from_vec(b"caf\xe9-caf\xe9-caf\xe9-".to_vec());
        let environment: Environment = [(name.to_string(), value)].into_iter().collect();
        let error = environment.get(name).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{name} is not UTF-8")) && !error.contains("caf"), "{error}");
    }
}

#[test]
fn printed_config_is_always_valid_toml() {
    let large = u64::MAX.to_string();
    let words = [
        "--set",
        "k=1",
        "--set",
        "l=2",
        "--set",
        "k=3",
        "--generation",
        &large,
        "--limits-max-nodes",
        &large,
        "--cluster-id",
        "",
        "--log-filter",
        "",
    ];
    // Windows allows no line break in a file's name. DEL is just as invalid in a TOML comment.
    let name = if cfg!(windows) { "del\x7fete" } else { "line\nbreak" };
    let strange = TemporaryFile::new(name, "gossip_count = 4");
    let first = load(&[&words[..], &["--config", strange.path()]].concat(), &[]).unwrap();
    assert_eq!(
        first.settings.node.key_values,
        [("k".into(), "3".into()), ("l".into(), "2".into())],
        "the last one counts"
    );
    let file = TemporaryFile::new("reprinted", &print(&first, false));
    let second = load(&["--config", file.path()], &[]).unwrap();
    assert_eq!(format!("{:?}", first.settings), format!("{:?}", second.settings));
}

/// The README need not list other settings: agent.toml has them, and their flags and variables derive from their names.
#[test]
fn readme_lists_differently_named_flags() {
    let readme = include_str!("../../../README.md");
    for setting in SETTINGS.iter().filter(|setting| setting.flag() != setting.name.replace(['.', '_'], "-")) {
        let row = format!("| `{}` | `--{} ", setting.name, setting.flag());
        assert!(readme.contains(&row), "{row}");
    }
}

//! Tests how the agent reads flags, environment variables and its settings file.

use std::fs;

use super::Agent;
use crate::support::tidings::tidings;
use crate::support::{command, eventually, field, run};

#[test]
fn an_agent_runs_from_a_file_alone_and_flags_win() {
    let path = std::env::temp_dir().join(format!("tidings-agent-{}.toml", std::process::id()));
    let text = "name = 'ignored'\ncluster_id = 'from-file'\ngossip_interval = '1h'\n[key_values]\nrole = 'web'\n\
                [failure_detector]\nphi_threshold = 3.5\n[log]\nformat = 'json'\n";
    fs::write(&path, text).unwrap();
    let agent = Agent::without_cluster_id("one", &[], &[("TIDINGS_CONFIG", path.to_str().unwrap())]);
    fs::remove_file(&path).unwrap();
    let state = agent.get("/v1/state");
    assert_eq!((&state["cluster_id"], &state["self"]), (&"from-file".into(), &"one".into()));
    assert_eq!(state["members"][0]["keys"]["role"]["value"], "web");
    let stats = agent.get("/v1/stats");
    assert_eq!((&stats["gossip_interval_ms"], &stats["phi_threshold"]), (&100.into(), &3.5.into()));

    let mut agent = agent;
    agent.process.signal(rustix::process::Signal::TERM);
    agent.process.wait();
    let log = agent.process.log();
    let lines: Vec<serde_json::Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(
        lines.iter().any(|line| line["level"] == "INFO" && line["fields"]["message"] == "left; notified 0 nodes"),
        "{log}"
    );
}

#[test]
fn invalid_settings_stop_the_agent_with_a_remedy() {
    let agent = ["agent", "--name", "a", "--listen", "127.0.0.1:0"];
    let given = |more: &[&'static str]| [&agent[..], more].concat();
    let cases: [(Vec<&str>, i32, &[&str]); 14] = [
        (
            given(&["--http", "0.0.0.0:8000"]),
            2,
            &["tidings: --http is 0.0.0.0:8000: it is not a loopback address", "--http-token-file", "127.0.0.1:8000"],
        ),
        (given(&["--set", "k"]), 2, &["--set", "KEY=VALUE"]),
        (vec!["agent"], 2, &["name: not set", "--name"]),
        (given(&["--log-filter", "a=b=c"]), 2, &["log.filter", "debug"]),
        (given(&["--log-filter", "inof"]), 2, &["log.filter", "\"inof\" is not a level"]),
        (given(&["--config", "/none.toml"]), 2, &["/none.toml", "can read"]),
        (vec!["agent", "--name", "", "--listen", "127.0.0.1:0"], 2, &["tidings: --name is ", "allowed: text of 1 to"]),
        (vec!["agent", "--name", "a", "--cluster-id", "c", "--listen", "0.0.0.0:0"], 2, &["advertise"]),
        (given(&["--gossip-interval", "2h"]), 2, &["tidings: --gossip-interval is 7200s: allowed: 1ms to 3600s"]),
        (given(&["--event-buffer", "0"]), 2, &["tidings: --event-buffer is 0: allowed: from 1"]),
        (
            given(&["--failure-detector-phi-threshold", "0"]),
            2,
            &["tidings: --failure-detector-phi-threshold is 0.0: allowed: more than 0, up to 1000"],
        ),
        (given(&["--set", "tidings.left=1"]), 2, &["tidings: --set: key \"tidings.left\" begins with"]),
        // These settings are valid but do not fit this machine, so the exit code is 1.
        (
            vec!["agent", "--name", "a", "--cluster-id", "c", "--listen", "192.0.2.1:0"],
            1,
            &["tidings: the node did not start: listen: cannot listen on 192.0.2.1"],
        ),
        (vec!["agent", "--name", "a", "--listen", "none.invalid:0"], 1, &["no address found for none.invalid"]),
    ];
    for (args, code, words) in cases {
        let (got, out, err) = run(&args);
        assert_eq!(got, Some(code), "{args:?}: {err}");
        assert!(words.iter().all(|word| err.contains(word)) && out.is_empty(), "{args:?}: {err}{out}");
    }
}

#[test]
fn printed_settings_show_their_sources() {
    let (code, out, err) = run(&["agent", "--name", "one", "--gossip-count", "5", "--print-config"]);
    assert_eq!((code, err.as_str()), (Some(0), ""));
    assert!(out.contains("name = \"one\"  # from --name\n"), "{out}");
    assert!(out.contains("gossip_count = 5  # from --gossip-count\n"), "{out}");
    assert!(out.contains("\ngossip_interval = \"1s\"\n"), "{out}");
}

#[test]
fn advertised_port_zero_becomes_the_listening_port() {
    let agent = Agent::start("one", &["--advertise", "localhost:0"]);
    let address = field(&agent.ready, "address");
    let port = field(&agent.ready, "listen").rsplit_once(':').unwrap().1;
    assert_eq!(address, format!("localhost:{port}"));
    let other = Agent::start("two", &["--seed", address]);
    eventually("the other", || (other.get("/v1/members")["members"].as_array()?.len() == 2).then_some(()));
}

#[test]
fn settings_are_checked_without_a_start() {
    let authority = tidings_conformance::certificates::Authority::new("agents");
    let files = tidings_conformance::certificates::Files::new(&authority.certify(&["node1.example"]), &[&authority]);
    let [certificates, key] = ["certificates.pem", "key.pem"].map(|name| files.path(name).display().to_string());
    // This port is in use, which `--print-config` does not check.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let good = ["agent", "--name", "a", "--listen", &taken];
    let cases: [(&[&str], &[&str]); 8] = [
        (&["--gossip-count", "300"], &["--gossip-count is 300: allowed: 1 to 64"]),
        (&["--gossip-interval", "0s"], &["--gossip-interval is 0ns: allowed: 1ms"]),
        (&["--http", "0.0.0.0:8000"], &["--http is 0.0.0.0:8000", "--http-token-file"]),
        (&["--http-token-file", "/"], &["/: ", "can read"]),
        (&["--advertise", "0.0.0.0:7000"], &["0.0.0.0:7000", "advertise"]),
        (&["--set", "tidings.left=1"], &["--set: key \"tidings.left\""]),
        (&["--log-filter", "inof"], &["log.filter", "is not a level"]),
        (
            &["--tls-certificates", &certificates, "--tls-key", &key, "--tls-authorities", &key, "--tls-name", "a"],
            &["holds no certificate"],
        ),
    ];
    for (words, told) in cases {
        let (code, out, err) = run(&[&good[..], words, &["--print-config"]].concat());
        assert_eq!(code, Some(2), "{words:?}: {err}");
        assert!(told.iter().all(|word| err.contains(word)), "{words:?}: {err}");
        assert!(out.contains("name = \"a\"  # from --name\n"), "invalid settings should still be printed: {out}");
    }
    for flag in ["--listen", "--http"] {
        let (code, _, err) = run(&["agent", "--name", "a", flag, &taken, "--print-config"]);
        assert_eq!((code, err.as_str()), (Some(0), ""));
    }
    // A missing file only causes a warning, because the settings may be for another machine.
    let elsewhere = ["--http", "0.0.0.0:8000", "--http-token-file", "/none/token", "--print-config"];
    let (code, _, err) = run(&[&good[..], &elsewhere].concat());
    assert!(code == Some(0) && err.contains("there is no /none/token on this machine"), "{err}");
    // A settings file that many nodes share has no name.
    let (code, _, err) = run(&["agent", "--print-config"]);
    assert_eq!((code, err.as_str()), (Some(0), ""));
}

#[test]
fn unused_variables_warn_except_those_from_kubernetes() {
    let variables = [
        ("TIDINGS_HTTP", "127.0.0.1:0"),
        ("TIDINGS_HTTP_PORT", "tcp://10.0.0.1:80"),
        ("TIDINGS_PORT_7001_TCP_ADDR", "10.0.0.1"),
        ("TIDINGS_SERVICE_HOST", "10.0.0.1"),
        ("RUST_LOG", "my_service"),
    ];
    let mut agent = Agent::start_with("one", &[], &variables);
    agent.process.signal(rustix::process::Signal::TERM);
    assert!(agent.process.wait().0.success());
    let log = agent.process.log();
    assert!(log.contains("did you mean TIDINGS_HTTP_LISTEN?") && log.contains("RUST_LOG"), "{log}");
    assert!(!log.contains("_PORT") && !log.contains("_SERVICE"), "{log}");
}

#[test]
fn settings_and_token_files_work_as_editors_save_them() {
    const TOKEN: &str = "a-token-of-some-length";
    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }
    let ways: [fn(&str) -> Vec<u8>; 4] = [
        |text| format!("\u{feff}{text}").into(),
        |text| text.lines().flat_map(|line| ["\t  ", line, " \r\n"]).collect::<String>().into(),
        |text| utf16(&format!("\u{feff}{}", text.replace('\n', "\r\n")), u16::to_le_bytes),
        |text| utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
    ];
    let folder = tempfile::tempdir().unwrap();
    let [settings, token] = ["agent.toml", "token"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    let flags = ["--config", &settings, "--http-token-file", &token];
    let save_both = |save: fn(&str) -> Vec<u8>| {
        fs::write(&settings, save("# Zürich\n[key_values]\ncity = 'Zürich'\n")).unwrap();
        crate::support::write_secret(&token, save(&format!("{TOKEN}\n")));
    };
    for save in ways {
        save_both(save);
        let mut agent = Agent::start("one", &flags);
        agent.token = Some(TOKEN.to_owned());
        assert_eq!(agent.get("/v1/keys/city")["value"], "Zürich");
        assert_eq!(agent.run(&["get", "city", "--token-file", &token]).done(), "Zürich\n");
    }

    let refusal = |flags: &[&str]| {
        tidings(&[&["agent", "--name", "one", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"], flags].concat())
    };
    save_both(|text| text.chars().map(|c| u8::try_from(c).unwrap()).collect());
    refusal(&flags).failed(2, &[&settings, "line 1 is not UTF-8"]);
    fs::write(&token, utf16(TOKEN, u16::to_le_bytes)).unwrap();
    refusal(&flags[2..]).failed(2, &[&token, "save the file as UTF-8"]);
}

#[test]
fn raised_timeout_names_the_setting_that_makes_the_agent_wait() {
    let warnings = |flags: &[&str]| {
        let (code, _, err) = run(&[&["agent", "--name", "one", "--print-config"], flags].concat());
        assert_eq!(code, Some(0), "{err}");
        err
    };
    for flag in ["--connect-timeout=10s", "--packet-timeout=10s"] {
        assert!(warnings(&[flag]).contains("detection.probe_timeout"), "{flag}");
        for other in ["--preset=wan", "--detection-probe-timeout=1s", "--dialect=aiocluster"] {
            assert!(!warnings(&[flag, other]).contains("upper limit"), "{flag} {other}");
        }
    }
}

#[test]
#[cfg(feature = "tls")]
fn released_config_file_keeps_its_meaning() {
    use tidings_conformance::certificates::{Authority, Files};
    use toml::{Table, Value};

    // Every setting in this file differs from its default.
    const SETTINGS: &str = include_str!("../../released/agent.toml");
    fn check(place: &str, old: &Value, new: Option<&Value>) {
        match old {
            Value::Table(old) => old.iter().for_each(|(key, old)| {
                check(&format!("{place}.{key}"), old, new.and_then(|new| new.get(key)));
            }),
            _ => assert_eq!(Some(old), new, "{place}"),
        }
    }

    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&["node1.example"]), &[&authority]);
    fs::write(files.path("agent.toml"), SETTINGS).unwrap();
    crate::support::write_secret(files.path("token"), "a-token-of-some-length\n");
    let mut command = command(&["agent", "--config", "agent.toml", "--print-config"], &[]);
    let output = command.current_dir(files.path("")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let printed: Table = str::from_utf8(&output.stdout).unwrap().parse().unwrap();
    check("agent", &Value::Table(SETTINGS.parse().unwrap()), Some(&Value::Table(printed)));
}

#[test]
fn log_shows_the_chosen_advertise_address() {
    let logged = |advertise: &str| {
        let mut agent = Agent::start("one", &["--advertise", advertise]);
        agent.process.signal(rustix::process::Signal::TERM);
        agent.process.wait();
        agent.process.log()
    };
    let loopback = if cfg!(target_os = "linux") { "lo" } else { "lo0" };
    let log = logged(&format!("interface:{loopback}"));
    assert!(log.contains(&format!("interface:{loopback} chose 127.0.0.1:")), "{log}");
    assert!(log.lines().all(|line| !line.contains("WARN") || line.contains("CPU limit")), "{log}");
    let log = logged(&format!("{loopback}:7000"));
    assert!(log.contains("WARN") && log.contains(&format!("write interface:{loopback}")), "{log}");
    assert!(logged("auto:7000").contains("write auto without a port"));

    for (flags, words) in
        [(["--advertise", "interface:none"], "candidates: "), (["--seed", "localhost"], "write host:port")]
    {
        let (code, _, err) = run(&[&["agent", "--name", "a", "--listen", "127.0.0.1:0"], &flags[..]].concat());
        assert!(code == Some(2) && err.contains(words), "{code:?} {err}");
    }
}

#[test]
fn misplaced_setting_and_relative_path_are_explained() {
    let path = std::env::temp_dir().join(format!("tidings-appended-{}.toml", std::process::id()));
    fs::write(&path, "[key_values]\nport = 8080\nkey_file = '/etc/tidings/key'\n").unwrap();
    let mut agent = Agent::start("one", &["--config", path.to_str().unwrap()]);
    fs::remove_file(&path).unwrap();
    assert_eq!(agent.get("/v1/keys/port")["value"], "8080");
    agent.process.signal(rustix::process::Signal::TERM);
    agent.process.wait();
    let log = agent.process.log();
    assert!(log.contains("WARN") && log.contains("key_file is in the table key_values"), "{log}");

    let here = format!("none (relative to the working directory {})", std::env::current_dir().unwrap().display());
    let agent = ["agent", "--name", "a", "--listen", "127.0.0.1:0"];
    let tls = ["--tls-key", "none", "--tls-certificates", "none", "--tls-authorities", "none", "--tls-name", "a"];
    for flags in [&["--key-file", "none"][..], &["--http-token-file", "none"], &tls] {
        let (_, _, err) = run(&[&agent[..], flags].concat());
        assert!(err.contains(&here), "{err}");
    }
    assert!(run(&["members", "--token-file", "none"]).2.contains(&here));
}

#[test]
fn setting_that_needs_another_is_warned_of() {
    let warnings = |flags: &[&str]| run(&[&["agent", "--print-config", "--name", "one"], flags].concat()).2;
    for (flag, needed) in [("--allow-world-readable-key", "key_file"), ("--dns-ttl=7s", "dns.listen")] {
        assert!(warnings(&[flag]).contains(&format!("has no effect without {needed}")), "{flag}");
    }

    assert!(!warnings(&["--dns-ttl=7s", "--dns=127.0.0.1:8600"]).contains("no effect"));
}

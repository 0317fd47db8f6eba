//! Mistakes in the settings, and how the agent names them.

use std::fs;

use rustix::process::Signal;

use super::Agent;
use super::checks::{Service, waits_for_key};
use crate::support::tidings::{command, tidings, with_input};
use crate::support::{eventually, own_address, run};

/// Returns the exit code and the log of `--print-config`.
fn checked(flags: &[&str]) -> (Option<i32>, String) {
    let (code, _, log) = run(&[&["agent", "--print-config"], flags].concat());
    (code, log)
}

#[track_caller]
fn warns(flags: &[&str], words: &[&str]) {
    let (code, log) = checked(flags);
    assert!(code == Some(0) && words.iter().all(|word| log.contains(word)), "{flags:?}: {code:?} {log}");
}

#[track_caller]
fn is_quiet(flags: &[&str]) {
    assert_eq!(checked(flags), (Some(0), String::new()), "{flags:?}");
}

/// Asserts that `--print-config` and the start fail alike.
#[track_caller]
fn is_refused(flags: &[&str], words: &[&str]) {
    let flags = [&["--name", "one"], flags].concat();
    let (code, log) = checked(&flags);
    assert!(code == Some(2) && words.iter().all(|word| log.contains(word)), "{flags:?}: {code:?} {log}");
    tidings(&[&["agent"], &flags[..]].concat()).failed(2, words);
}

#[test]
fn advertised_address_needs_more_than_loopback() {
    warns(&["--advertise", "10.7.0.1:7000"], &["listens only at 127.0.0.1:7000; set listen to 0.0.0.0:7000", "proxy"]);
    is_quiet(&["--advertise", "10.7.0.1:7000", "--listen", "0.0.0.0:7000"]);
    is_quiet(&["--advertise", "localhost:7001"]);
    warns(&["--advertise", "auto"], &["cannot dial 127.0.0.1:7000", "set listen to 0.0.0.0:7000"]);
}

#[test]
fn each_invalid_value_is_named_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let check = |key: &str| format!("[checks.{key}]\nvalue = 'yes'\ntcp = '127.0.0.1:1'\ntimeout = '1,500ms'\n");
    let main = format!("gossip_interval = '1,5s'\nleave_timeout = '2,5s'\n{}{}", check("first"), check("second"));
    fs::write(folder.path().join("a.toml"), main).unwrap();
    fs::write(folder.path().join("b.toml"), "shutdown_timeout = '3,5s'").unwrap();

    let flags = ["agent", "--print-config", "--config-dir", folder.path().to_str().unwrap()];
    let words =
        ["gossip_interval", "leave_timeout", "\"first\"", "\"second\"", "shutdown_timeout", "TIDINGS_CONNECT_TIMEOUT"];
    with_input(crate::support::command(&flags, &[("TIDINGS_CONNECT_TIMEOUT", "4,5s")]), b"").failed(2, &words);
}

#[test]
fn hosts_are_checked_with_and_without_a_port() {
    is_refused(&["--seed", "dns+node1:7000"], &["--seed is \"dns+node1:7000\"", "dnssrv+NAME"]);
    is_refused(&["--advertise", "$(POD_IP):7000"], &["--advertise is \"$(POD_IP):7000\"", "not filled in"]);
    is_refused(&["--listen", "{{ip}}:7000"], &["--listen is", "not filled in"]);
    is_refused(&["--seed", "${SEED}"], &["${SEED}", "not filled in"]);
    is_quiet(&["--seed", "db_1.example.:7000,[fe80::1%eth0]:7000,[fd00::1]:1,10.0.0.7:1,node1,123456789012:1"]);
}

#[test]
fn unfilled_name_and_id_are_named() {
    warns(&["--name", "${HOSTNAME}"], &["name is \"${HOSTNAME}\"", "not filled in"]);
    warns(&["--set", "service.orders=$(POD_IP):80"], &["service.orders", "not filled in"]);
    let agent = Agent::start("one", &["--cluster-id", "${STAGE}"]);
    agent.process.logs("cluster_id is \"${STAGE}\"");
    is_quiet(&["--name", "host$", "--cluster-id", "{a}-$5"]);
}

#[test]
fn key_that_misses_its_service_is_named() {
    let check = |key: &str, value: &str| format!("{{ '{key}' = {{ {value}, tcp = '127.0.0.1:1' }} }}");
    for key in ["orders", "services.orders", "orders.service"] {
        warns(&["--checks", &check(key, "value_template = '{ip}:8080'")], &["write \"service.orders\""]);
    }
    warns(&["--set", "services.orders=10.0.0.5:80"], &["write \"service.orders\""]);
    for template in ["{ip}", "http://{ip}:8080"] {
        let check = check("service.orders", &format!("value_template = '{template}'"));
        warns(&["--checks", &check], &["HOST:PORT", "such as {ip}:8080"]);
    }

    is_quiet(&["--checks", &check("service.orders", "value_template = '{ip}:8080'")]);
    is_quiet(&[
        "--checks",
        &check("ready", "value = 'true'"),
        "--set",
        "address=10.0.0.5:80",
        "--set",
        "services.count=3",
    ]);
}

#[test]
fn print_config_refuses_what_no_host_can_start() {
    let address = own_address();
    let everywhere = address.replace("127.0.0.1", "0.0.0.0");
    is_refused(&["--listen", &address, "--http", &address], &["--http is", "--listen is", "that port is taken"]);
    is_refused(&["--listen", &everywhere, "--http", &address], &["that port is taken"]);
    is_quiet(&["--listen", "127.0.0.1:7000", "--http", "127.0.0.2:7000"]);

    let file = tempfile::NamedTempFile::new().unwrap();
    for path in [file.path().to_owned(), file.path().join("below")] {
        is_refused(&["--listen", &address, "--data-dir", path.to_str().unwrap()], &["--data-dir is", "is a file"]);
    }
    is_quiet(&["--data-dir", file.path().with_added_extension("absent").to_str().unwrap()]);
}

#[test]
fn print_config_warns_of_what_this_host_lacks() {
    warns(&["--listen", "198.51.100.77:7000"], &["listen: this host does not have the address 198.51.100.77"]);
    warns(&["--listen", "0.0.0.0:7000", "--advertise", "interface:none"], &["would not start", "interface:none"]);
    is_quiet(&["--advertise", if cfg!(target_os = "linux") { "interface:lo" } else { "interface:lo0" }]);
}

#[test]
fn variables_of_other_programs_are_warned_of() {
    for (variable, meant) in [("TIDINGS_ENCRYPT", "TIDINGS_KEY_FILE"), ("TIDINGS_JOIN", "TIDINGS_SEEDS")] {
        let mut command = command(&["agent", "--print-config"]);
        command.env(variable, "a-secret");
        let log = with_input(command, b"").err;
        assert!(log.contains(&format!("did you mean {meant}?")) && !log.contains("a-secret"), "{log}");
    }
}

#[test]
fn seeds_that_a_later_file_drops_are_warned_of() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--config-dir", folder.path().to_str().unwrap()];
    fs::write(folder.path().join("a.toml"), "seeds = ['a:1']").unwrap();
    fs::write(folder.path().join("b.toml"), "seeds = ['b:1']").unwrap();
    warns(&flags, &["b.toml: seeds replaces that of", "a.toml"]);

    fs::write(folder.path().join("b.toml"), "seeds = ['b:1', 'a:1']").unwrap();
    is_quiet(&flags);
}

#[test]
fn sighup_reloads_the_settings_of_an_agent_without_a_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let agent = Agent::start("one", &["--config", file.path().to_str().unwrap()]);
    fs::write(&file, "key_values.role = 'web'").unwrap();
    agent.process.signal(Signal::HUP);
    waits_for_key(&agent, "role", "web");

    fs::write(&file, "broken").unwrap();
    agent.process.signal(Signal::HUP);
    eventually("the notice", || agent.notice("reload-failed"));
    assert_eq!(agent.get("/v1/keys/role")["value"], "web");
}

#[cfg(feature = "key")]
#[test]
fn sighup_reloads_the_key_despite_broken_settings() {
    let folder = tempfile::tempdir().unwrap();
    let [settings, key] = ["agent.toml", "key"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    fs::write(&settings, "").unwrap();
    crate::support::write_secret(&key, tidings_conformance::key::OLD);
    let agent = Agent::start("one", &["--config", &settings, "--key-file", &key]);

    fs::write(&settings, "broken").unwrap();
    agent.process.signal(Signal::HUP);
    agent.process.logs("the key or certificate files were read again");
}

#[cfg(feature = "key")]
#[test]
fn check_before_the_start_leaves_a_key_in_its_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("key").to_str().unwrap().to_owned();
    let mut mkfifo = std::process::Command::new("mkfifo");
    mkfifo.args(["-m", "600", &pipe]);
    with_input(mkfifo, b"").done();

    let writer = pipe.clone();
    std::thread::spawn(move || fs::write(writer, tidings_conformance::key::OLD));
    let agent = Agent::start("one", &["--key-file", &pipe]);
    assert!(agent.get("/v1/keys")["cluster.key"].is_object());
}

#[test]
fn advice_for_a_slow_service_names_the_timeout() {
    let advice = |agent: &Agent, cause: &str| {
        eventually("the problem", || Some(agent.run(&["status"]).out).filter(|out| out.contains(cause)))
    };
    let service = Service::new();
    let check = |key: &str| {
        let url = format!("http://{}/health?deep", service.address());
        format!("{{ '{key}' = {{ value = '10.0.0.5:80', http = '{url}', interval = '20ms', timeout = '500ms' }} }}")
    };

    // The listener's queue takes the probes, which get no answer.
    let agent = Agent::start("one", &["--checks", &check("service.orders")]);
    eventually("a pass", || {
        let mut probe = service.accept();
        super::checks::request_head(&probe);
        let _ = std::io::Write::write_all(&mut probe, b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        agent.get("/v1/keys").get("service.orders").cloned()
    });
    assert!(advice(&agent, "no answer within").contains("raise the check's timeout"));
    agent.process.logs("raise the check's timeout");

    let other = Agent::start("two", &["--checks", &check("disk.ok")]);
    assert!(advice(&other, "no answer within").contains("raise the check's timeout"));
    drop(service);
    assert!(!advice(&other, "connection refused").contains("timeout"));
}

#[cfg(feature = "data-dir")]
#[test]
fn members_file_may_end_with_blank_lines() {
    let folder = tempfile::tempdir().unwrap();
    let other = Agent::start("other", &[]);
    let address = crate::support::field(&other.ready, "address");
    fs::write(folder.path().join("members"), format!("tidings members 1\n{address}\nend of 1\n\n \n")).unwrap();

    let agent = Agent::start("one", &["--data-dir", folder.path().to_str().unwrap()]);
    assert!(!folder.path().join("members.damaged").exists());
    agent.waits_for("other", "live");
}

/// Only root can give a file away, so other users skip this test.
#[cfg(feature = "data-dir")]
#[test]
fn file_of_root_in_the_data_directory_is_named() {
    use std::os::unix::fs::chown;
    use std::os::unix::process::CommandExt;

    const NOBODY: u32 = 65_534;
    let folder = tempfile::tempdir().unwrap();
    let as_nobody = |args: &[&str]| {
        let mut command = command(args);
        command.uid(NOBODY).gid(NOBODY);
        command
    };
    if !rustix::process::geteuid().is_root() || as_nobody(&["--version"]).output().is_err() {
        return;
    }
    chown(folder.path(), Some(NOBODY), None).unwrap();
    let flags = ["--data-dir", folder.path().to_str().unwrap()];
    let start = || Agent::start_by("one", &flags, |args| crate::support::Running::spawn(as_nobody(args)));

    fs::write(folder.path().join("lock"), "").unwrap();
    let refused = with_input(as_nobody(&[&["agent", "--name=one", "--listen=127.0.0.1:0"], &flags[..]].concat()), b"");
    refused.clone().failed(1, &["\"lock\" belongs to root"]);
    let mut way_out = std::process::Command::new("sh");
    way_out.args(["-c", refused.err.lines().last().unwrap()]);
    with_input(way_out, b"").done();
    assert!(!start().process.log().contains("belongs to"));

    fs::write(folder.path().join("shared.sqlite"), "").unwrap();
    start().process.logs("\"shared.sqlite\" belongs to root");
}

#[test]
fn shipped_settings_cause_no_warning() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let files = ["crates/tidings/agent", "docs/operations/agent", "docs/operations/dns", "docs/operations/orders"];
    let mut texts = Vec::from(files.map(|file| fs::read_to_string(format!("{root}/{file}.toml")).unwrap()));
    for page in ["agent", "consul", "dns", "for-operators", "getting-started", "operations", "settings"] {
        let page = fs::read_to_string(format!("{root}/docs/{page}.md")).unwrap();
        texts.extend(page.split("```toml\n").skip(1).map(|block| block.split("```").next().unwrap().to_owned()));
    }

    let file = tempfile::NamedTempFile::new().unwrap();
    for text in texts {
        fs::write(&file, &text).unwrap();
        // The unit adds the advertised address.
        let (code, log) = checked(&["--config", file.path().to_str().unwrap(), "--advertise", "localhost:7000"]);
        let mut warnings = log.lines().filter(|line| !line.contains("on this machine, so it was not checked"));
        assert_eq!((code, warnings.next()), (Some(0), None), "{text}");
    }
}

#[cfg(feature = "tls")]
mod certificates {
    use tidings_conformance::certificates::{Authority, Files};

    use super::super::tls::{flags, paths};
    use super::*;

    #[test]
    fn status_names_both_certificates_of_a_name_and_the_way_out() {
        let authority = Authority::new("agents");
        let names = ["seed.example", "web-1.example", "db-1.example"];
        let files = names.map(|name| Files::new(&authority.certify(&[name, "127.0.0.1"]), &[&authority]));
        let paths = files.each_ref().map(paths);
        let seed = Agent::start("seed", &flags(&paths[0], names[0]));
        let mut wrong = Agent::joining("db-1", &seed, &flags(&paths[1], names[1]));
        seed.waits_for("db-1", "live");
        assert_eq!(seed.notice("name-refused"), None);
        wrong.process.signal(Signal::TERM);
        wrong.process.wait();
        seed.waits_for_member("db-1", |member| member["state"] == "left" || member["state"] == "dead");

        let _real = Agent::joining("db-1", &seed, &flags(&paths[2], names[2]));
        let status =
            eventually("the problem", || Some(seed.run(&["status"]).out).filter(|out| out.contains("is refused")));
        assert!(status.contains(names[1]) && status.contains(names[2]), "{status}");

        let mut commands = status.lines().map(str::trim).filter(|line| line.starts_with("tidings "));
        let way_out = commands.find(|line| !line.contains("--everywhere")).unwrap();
        tidings(&Vec::from_iter(way_out.split(' ').skip(1))).done();
        seed.waits_for("db-1", "live");
        eventually("the end of the problem", || seed.notice("name-refused").is_none().then_some(()));
    }

    /// A CA with a P-521 key, a certificate from it, and that certificate's P-256 key. rcgen cannot make the first.
    const P521_CHAIN: [&str; 3] = [
        "-----BEGIN CERTIFICATE-----
MIIB+TCCAVqgAwIBAgIUM3CDEF779lUWOy177Hj14XDkT3wwCgYIKoZIzj0EAwIw
DTELMAkGA1UEAwwCY2EwIBcNMjcwMTA4MTcyMDU3WhgPMjEyNjEyMTUxNzIwNTda
MA0xCzAJBgNVBAMMAmNhMIGbMBAGByqGSM49AgEGBSuBBAAjA4GGAAQAq9+5GDLD
DPdtzZUwB2ut/onsveVHiNcC6IiyleYJX27A/2vSTaI5El4OqDneHyCxAfnokiEN
tRUUa+CZ+NUGDsMB/lrCy4N8mZGa2+sUeNNtziQyy792kx3JU5I+wv+3CJbVj1X6
N3K2+39KpWbiiscCs0b+cAjx3j6DrpYV09pPG56jUzBRMB0GA1UdDgQWBBSssoAi
qYHLIp0ctLEvM6TLwsgzATAfBgNVHSMEGDAWgBSssoAiqYHLIp0ctLEvM6TLwsgz
ATAPBgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA4GMADCBiAJCAT9thZ15viiq
monxzsKf0Vcpt6o/upXA8ivRcP0gxKv5OlmuIdT+NNck932H2bnrc9+KB0NWU4r5
GT0GiLGY4p0WAkIBTNSUPpa9ktavtLUye8Ns9N3Xu8mDT6qy45R52UiWW6OTMFov
f6XFpa1BKjEBk2++GM1m9yAM4Kv+y84VwAaWmYw=
-----END CERTIFICATE-----\n",
        "-----BEGIN CERTIFICATE-----
MIIBxTCCASagAwIBAgIUfB+HzDP9b4nmaJ2yAOGvT9YVOTcwCgYIKoZIzj0EAwIw
DTELMAkGA1UEAwwCY2EwIBcNMjcwMTA4MTcyMDU3WhgPMjEyNjEyMTUxNzIwNTda
MAwxCjAIBgNVBAMMAW4wWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAASwR9Jao5G1
q8CU7IxUwQMiiSXhDUUo/BQ83MBiymrKCQ5Qn5bc6wJwrdYzQg/vhbIPF6aIRQuH
3mneB693gSzjo2MwYTAdBgNVHQ4EFgQUQzUtiu4Htoh53HmLC7kvhZPRFggwHwYD
VR0jBBgwFoAUrLKAIqmByyKdHLSxLzOky8LIMwEwCQYDVR0TBAIwADAUBgNVHREE
DTALggluLmV4YW1wbGUwCgYIKoZIzj0EAwIDgYwAMIGIAkIA6zKoninGXXbZt3k4
Vac7eqI3p6ysMZNHVjSUn61487Ae7yBOamJhGZEVgnsnSN4znFsfiw8IdT97M4dF
ZIcYj4cCQgC5XrvN5YpP92zmyJgiVt8gCcOzNIFSdRCUXth/iyLuJt2FZXnnQ9Zs
m8csmQNsveb3opioZhHdcL5b5xynqrzvpg==
-----END CERTIFICATE-----\n",
        "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgczTH3HCh4n8s8Fxu
0+YnXzvVwyeUQosKCA6K+8e2/zuhRANCAASwR9Jao5G1q8CU7IxUwQMiiSXhDUUo
/BQ83MBiymrKCQ5Qn5bc6wJwrdYzQg/vhbIPF6aIRQuH3mneB693gSzj
-----END PRIVATE KEY-----\n",
    ];
    const P521_KEY: &str = "-----BEGIN PRIVATE KEY-----
MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIBb4dfOXfxi+1QTkrg
DqsWP/NARCrESTSVs1keXJp1czBgHVPPd7sDQ+AQOnvBFJ40LzoH29BCV3dh/0hi
RLwPwR2hgYkDgYYABAFp9GIT4gn+sZxocPe39RM9+/C0sHwfnyTINQ1klxK+Zzho
8qKbgflHYGrG0smwVurDEVKUccUWBfW59lWqEfvxJgA6jD7r9Ts6WNxAfz1QTLMQ
wcU2trQAULSM89ra6IRUBLmQVXYd4z08EIQrAFdtuef0Hh+USHM2U/hBULoeRqLE
PQ==
-----END PRIVATE KEY-----\n";

    #[test]
    fn unsupported_curve_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let paths =
            ["node.crt", "node.key", "ca.crt"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
        let [authority, certificate, key] = P521_CHAIN;
        paths
            .iter()
            .zip([certificate, key, authority])
            .for_each(|(path, text)| crate::support::write_secret(path, text));
        let flags = flags(&paths, "n.example");
        warns(&flags, &["its CA signs with an unsupported key", "P-521", "P-256"]);

        crate::support::write_secret(&paths[1], P521_KEY);
        is_refused(&flags, &["node.key is of an unsupported type", "P-521", "P-256"]);
    }
}

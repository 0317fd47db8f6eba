//! One host's trouble stays on that host.

use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use hickory_proto::op::ResponseCode::{NXDomain, NoError, ServFail};
use serde_json::Value;
use tempfile::TempDir;

use super::Agent;
use super::dns::{DNS, code_for};
use crate::support::{Running, eventually, field, own_address, run};

fn write(folder: &TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Returns settings with `count` key-values, whose keys are `prefix` and a number.
fn key_values(prefix: &str, count: usize, value: &str) -> String {
    (0..count).fold("[key_values]\n".to_owned(), |text, number| text + &format!("{prefix}{number} = '{value}'\n"))
}

fn waits_for_status(agent: &Agent, words: &str) -> String {
    eventually(&format!("{words:?} in the status"), || Some(agent.run(&["status"]).out).filter(|it| it.contains(words)))
}

#[test]
#[ignore = "runs alone"]
fn host_with_too_many_services_loses_only_its_own() {
    for count in [900, 1_100, 8_000] {
        // So many do not fit into a settings file.
        let flags = Vec::from_iter((0..count).map(|number| format!("--set=service.job-{number}=127.0.0.1:81")));
        let shop = Agent::start("shop", &[&DNS[..], &["--set", "service.orders=127.0.0.1:80"]].concat());
        eventually("orders", || (code_for(&shop, "orders") == NoError).then_some(()));
        let _faulty = Agent::joining("faulty", &shop, &Vec::from_iter(flags.iter().map(String::as_str)));
        eventually("the last key", || {
            assert_eq!(code_for(&shop, "orders"), NoError);
            let path = format!("/v1/nodes/faulty/keys/service.job-{}", count - 1);
            (shop.call("GET", &path, b"").status == 200).then_some(())
        });

        let restarted = Agent::joining("restarted", &shop, &DNS);
        eventually("an answer", || (code_for(&restarted, "job-0") == NoError).then_some(()));
        assert_eq!(code_for(&restarted, "orders"), NoError, "{count}");
        shop.set("service.zebra", "127.0.0.1:82");
        for agent in [&shop, &restarted] {
            eventually("a new service", || (code_for(agent, "zebra") == NoError).then_some(()));
            if count == 900 {
                assert!((0..count).all(|number| code_for(agent, &format!("job-{number}")) == NoError));
                assert_eq!((code_for(agent, "other"), agent.notice("too-many-services")), (NXDomain, None));
            } else {
                waits_for_status(agent, &format!("faulty publishes {count}, of which {}", count + 2 - 1_024));
                assert_eq!(code_for(agent, "orders"), NoError);
            }
        }
    }
}

#[test]
fn host_with_many_failures_hides_no_other_from_lists_and_metrics() {
    for (count, listed, series) in [(90, 90, 90), (1_100, 3, 98)] {
        let folder = tempfile::tempdir().unwrap();
        let settings = write(&folder, "agent.toml", &key_values("agent.failing.service.job-", count, "refused"));
        let observer = Agent::start("observer", &[]);
        let _faulty = Agent::joining("faulty", &observer, &["--config", &settings]);
        let keys = ["--set", "agent.failing.service.orders=refused", "--set", "service.zebra=127.0.0.1:80"];
        let _shop = Agent::joining("shop", &observer, &keys);
        eventually("all services", || (observer.metric("tidings_services") == (count + 2) as f64).then_some(()));

        let status = waits_for_status(&observer, "orders has no serving instance");
        assert_eq!(status.matches(" has no serving instance").count(), listed + 1, "{status}");
        if listed < count {
            assert!(status.contains("(and 1097 more like this)"), "{status}");
            assert!(observer.run(&["members"]).out.contains("orders has no serving instance"));
        }

        let metrics = observer.get("/metrics");
        let has = |name: &str| metrics.as_str().unwrap().matches(&format!("instances{{service=\"{name}")).count() / 5;
        assert_eq!([has("orders"), has("zebra"), has("job-")], [1, 1, series]);
    }
}

/// Sets and deletes keys, as a program does that has one for each job, until the table of 20 is as full as it gets.
fn run_jobs(agent: &Agent, round: &str) {
    for number in 0..50 {
        let path = format!("/v1/keys/job-{round}-{number}");
        agent.call("PUT", &path, b"running");
        agent.call("DELETE", &path, b"");
    }
}

#[test]
#[ignore = "runs alone"]
fn tombstones_hold_up_no_drain_failure_or_recovery() {
    for (live, culprit) in [(1, "deleted keys"), (17, "live keys")] {
        let (folder, address) = (tempfile::tempdir().unwrap(), own_address());
        let service = TcpListener::bind(&address).unwrap();
        let check = format!("[checks.service.orders]\nvalue = '{address}'\ntcp = '{address}'\ninterval = '200ms'\n");
        let settings = write(&folder, "agent.toml", &(key_values("kept-", live, "v") + &check));
        let limit = ["--limits-max-keys-per-node", "20", "--gossip-interval", "1s"];
        let observer = Agent::start("observer", &limit);
        let busy = Agent::joining("busy", &observer, &[&limit[..], &["--config", &settings]].concat());
        let arrives = |key: &str| {
            let began = Instant::now();
            let keys = eventually(key, || {
                let keys = observer.call("GET", "/v1/nodes/busy/keys", b"").json;
                keys.get(key).is_some().then_some(keys)
            });
            assert!(began.elapsed() < Duration::from_secs(5), "{key} took {:?}", began.elapsed());
            let count = |prefix: &str| keys.as_object().unwrap().keys().filter(|key| key.starts_with(prefix)).count();
            assert_eq!((count("kept-"), count("job-")), (live, 0), "{keys}");
        };
        arrives("service.orders");
        assert_eq!(busy.notice("own-keys-near-limit").is_some(), live > 1);

        run_jobs(&busy, "a");
        drop(service);
        arrives("agent.failing.service.orders");
        waits_for_status(&observer, "orders has no serving instance");

        run_jobs(&busy, "b");
        let _service = TcpListener::bind(&address).unwrap();
        arrives("service.orders");

        run_jobs(&busy, "c");
        waits_for_status(&busy, &format!("{culprit} are filling this node's limits.max_keys_per_node"));
        assert_eq!(busy.run(&["drain", "--force"]).code, Some(0));
        arrives("mode");
    }
}

#[test]
#[ignore = "runs alone"]
fn hosts_with_the_former_key_wait_until_the_advice_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let [current, former] = ["current", "former"].map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    assert!([&current, &former].iter().all(|path| run(&["keygen", path]).0 == Some(0)));
    let seeds = [own_address(), own_address()];
    let start = |name: &str, key: &str, more: &[&str]| {
        Agent::start(name, &[&["--key-file", key, "--seed", &seeds[0], "--seed", &seeds[1]], &DNS[..], more].concat())
    };
    let first = start("a", &current, &["--listen", &seeds[0], "--set", "service.orders=127.0.0.1:80"]);
    let _others = ["b", "c"].map(|name| start(name, &current, &[]));
    eventually("a cluster", || (code_for(&first, "orders") == NoError).then_some(()));

    let stale = [start("d", &former, &["--listen", &seeds[1]]), start("e", &former, &[])];
    stale[0].waits_for("e", "live");
    for agent in stale.iter().cycle().take(50) {
        assert_eq!((code_for(agent, "orders"), agent.call("GET", "/readyz", b"").status), (ServFail, 503));
        sleep(Duration::from_millis(100));
    }
    for agent in &stale {
        let status = waits_for_status(agent, &format!("refuse its encryption key or cluster_id: {:?}", seeds[0]));
        assert!(status.contains("either side may be outdated") && status.contains("'tidings reload --force'"));
        agent.process.logs("this node does not begin a cluster");
    }

    fs::copy(&current, &former).unwrap();
    stale[0].run(&["reload"]).failed(1, &["outdated too", "'tidings reload --force'"]);
    for agent in &stale {
        assert_eq!(agent.run(&["reload", "--force"]).code, Some(0));
    }
    for agent in &stale {
        eventually("orders", || (code_for(agent, "orders") == NoError).then_some(()));
        eventually("the end of the warning", || agent.notice("seeds-refuse-key").is_none().then_some(()));
    }
}

#[test]
#[ignore = "runs alone"]
#[cfg(target_os = "linux")]
fn huge_settings_file_is_refused_at_once_and_a_full_one_loads() {
    let folder = tempfile::tempdir().unwrap();
    let settings = write(&folder, "agent.toml", "");
    let under_1_gb = |args: &[&str]| {
        let mut command = Command::new("sh");
        command.args(["-c", "ulimit -c 0; ulimit -v 1000000; exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_tidings")]);
        // Each thread reserves address space.
        command.args(args).env("TOKIO_WORKER_THREADS", "2").stdout(Stdio::piped()).stderr(Stdio::piped());
        Running::spawn(command)
    };
    let agent = Agent::start_by("one", &["--config", &settings], under_1_gb);

    for (head, unit, words) in [
        ("", "1,2,3,4\n", "line 1,"),
        ("[key_values]\n", "a=1\n", "line 3,"),
        ("", "[[a]]\n", "unknown setting a"),
        ("", "[", "line 1,"),
        ("seeds = [", "{a=1},", "unclosed array"),
    ] {
        for (bytes, words) in [(16_000_000, "too large"), (131_000, words)] {
            write(&folder, "agent.toml", &(head.to_owned() + &unit.repeat(bytes / unit.len())));
            let began = Instant::now();
            agent.run(&["reload", "--settings"]).failed(1, &[words]);
            let took = began.elapsed();
            assert!(words != "too large" || took < Duration::from_secs(2), "{unit:?} took {took:?}");

            let mut start = under_1_gb(&["agent", "--name", "two", "--config", &settings, "--print-config"]);
            assert_eq!(start.wait().0.code(), Some(2), "{unit:?}");
        }
    }
    agent.waits_for("one", "live");

    write(&folder, "agent.toml", &key_values("some.dotted.key-", 1_000, &"v".repeat(100)));
    let full = Agent::start_by("full", &["--config", &settings], under_1_gb);
    assert_eq!(full.get("/v1/keys/some.dotted.key-999")["value"], "v".repeat(100));
}

#[test]
fn udp_port_is_taken_once_it_is_free() {
    let address = own_address();
    let squatter = UdpSocket::bind(&address).unwrap();
    let one = Agent::start("one", &["--listen", &address]);
    let carriers = || one.get("/v1/stats")["carriers"].as_array().unwrap().contains(&Value::from("udp"));
    waits_for_status(&one, &format!("UDP port {} cannot be used", field(&one.ready, "address")));
    assert!(!carriers());

    drop(squatter);
    eventually("the port", || (carriers() && one.notice("udp-port-taken").is_none()).then_some(()));
    let two = Agent::joining("two", &one, &[]);
    assert_eq!(two.notice("udp-port-taken"), None);
    for agent in [&one, &two] {
        eventually("a datagram", || {
            (agent.metric("tidings_datagrams_total{direction=\"received\"}") > 0.0).then_some(())
        });
    }
}

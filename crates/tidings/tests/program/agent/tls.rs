//! Agents that speak TLS with each other.
#![cfg(feature = "tls")]

use std::fs;

use rustix::process::Signal;
use tidings_conformance::certificates::{Authority, Files, Identity};

use super::Agent;
use super::stream::Stream;
use crate::support::{eventually, field, run};

pub(super) fn flags<'a>(paths: &'a [String; 3], name: &'a str) -> Vec<&'a str> {
    let [certificates, key, authorities] = paths;
    vec!["--tls-certificates", certificates, "--tls-key", key, "--tls-authorities", authorities, "--tls-name", name]
}

pub(super) fn paths(files: &Files) -> [String; 3] {
    ["certificates.pem", "key.pem", "authorities.pem"].map(|name| files.path(name).to_str().unwrap().to_string())
}

#[test]
fn tls_agents_form_a_cluster_and_exclude_strangers() {
    let authority = Authority::new("agents");
    let files: Vec<Files> = (1..=3)
        .map(|number| Files::new(&authority.certify(&[&format!("node{number}.example"), "127.0.0.1"]), &[&authority]))
        .collect();
    let paths: Vec<[String; 3]> = files.iter().map(paths).collect();
    let one = Agent::start("one", &flags(&paths[0], "node1.example"));
    let two = Agent::joining("two", &one, &flags(&paths[1], "node2.example"));
    let three = Agent::joining("three", &one, &flags(&paths[2], "node3.example"));
    let in_the_clear = Agent::joining("stranger", &one, &[]);
    for agent in [&one, &two, &three] {
        for name in ["one", "two", "three"] {
            agent.waits_for(name, "live");
        }
    }
    two.set("k", "secret");
    eventually("the key at the third", || (three.get("/v1/nodes/two/keys")["k"]["value"] == "secret").then_some(()));
    eventually("the stranger's refusal", || {
        let refused = &one.get("/v1/stats")["driver"];
        (refused["frames_rejected"].as_u64()? + refused["tls_refused"].as_u64()? >= 2).then_some(())
    });
    assert_eq!(in_the_clear.get("/v1/members")["members"].as_array().unwrap().len(), 1);
    assert_eq!(one.get("/v1/members")["members"].as_array().unwrap().len(), 3);
}

#[test]
fn scrape_of_the_gossip_port_is_no_failed_handshake() {
    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&["node1.example"]), &[&authority]);
    let agent = Agent::start("one", &flags(&paths(&files), "node1.example"));
    super::scrape_gossip_port(&agent);
    assert_eq!(agent.get("/v1/stats")["driver"]["tls_refused"], 0);
}

#[test]
fn name_theft_is_refused_and_reported_until_holder_is_forgotten() {
    let authority = Authority::new("agents");
    let certified = |name: &str| Files::new(&authority.certify(&[name, "127.0.0.1"]), &[&authority]);
    let (files_one, files_two, files_evil) =
        (certified("node1.example"), certified("node2.example"), certified("evil.example"));
    let [one, two, evil] = [&files_one, &files_two, &files_evil].map(paths);
    let one = Agent::start("one", &flags(&one, "node1.example"));
    let mut two = Agent::joining("two", &one, &flags(&two, "node2.example"));
    one.waits_for("two", "live");
    let mut events = Stream::open(&one, "?member=two", "");

    let evil = Agent::joining("two", &one, &flags(&evil, "evil.example"));
    let refused = events.waits_for("name-refused", |_| true).data;
    assert_eq!((&refused["name"], &refused["address"]), (&"two".into(), &field(&two.ready, "address").into()));
    assert_eq!(refused["refused"]["address"], field(&evil.ready, "address"));
    assert_eq!(refused["refused"]["tls_name"], "evil.example");
    let held = one.waits_for("two", "live");
    assert_eq!(held["generation_id"].to_string(), field(&two.ready, "generation_id"));
    let metrics = one.get("/metrics");
    let counts = |line: &str| metrics.as_str().unwrap().contains(line);
    assert!(counts("tidings_events_total{kind=\"name-refused\"} 1\n") && !counts("tidings_names_refused_total 0\n"));

    two.process.signal(Signal::TERM);
    two.process.wait();
    // Retry until the node has left or is dead. On a busy machine, its goodbye may come too late.
    eventually("end of two", || (one.call("POST", "/v1/nodes/two/forget", b"").status == 200).then_some(()));
    let taken = one.waits_for("two", "live");
    assert_eq!(taken["generation_id"].to_string(), field(&evil.ready, "generation_id"));
}

#[test]
fn request_to_forget_ends_alarms_and_holds_but_releases_no_name() {
    let authority = Authority::new("agents");
    let names = ["node1.example", "node2.example", "gone.example", "evil.example"];
    let files = names.map(|name| Files::new(&authority.certify(&[name, "127.0.0.1"]), &[&authority]));
    let paths = files.each_ref().map(paths);
    let one = Agent::start("one", &flags(&paths[0], names[0]));
    let two = Agent::joining("two", &one, &flags(&paths[1], names[1]));
    let gone = Agent::joining("gone", &two, &[&flags(&paths[2], names[2])[..], &["--set=service.mail=a:25"]].concat());
    for agent in [&one, &two] {
        eventually("the service", || agent.run(&["services"]).out.find("1 of 1"));
    }
    drop(gone);
    one.waits_for("gone", "dead");
    eventually("the hold", || (two.metric("tidings_members_held") == 1.0).then_some(()));

    one.run(&["forget", "--everywhere", "gone"]).done();
    eventually("the end of the alarms", || (two.run(&["status"]).code == Some(0)).then_some(()));
    eventually("the end of the hold", || (two.metric("tidings_members_held") == 0.0).then_some(()));

    let _evil = Agent::joining("gone", &two, &flags(&paths[3], names[3]));
    eventually("the refusal", || (two.metric("tidings_names_refused_total") > 0.0).then_some(()));
    two.waits_for("gone", "dead");
}

#[test]
fn agent_can_require_node_names_to_match_certificates() {
    let authority = Authority::new("agents");
    let files = ["node1.example", "node2.example", "node3.example"]
        .map(|name| Files::new(&authority.certify(&[name, "127.0.0.1"]), &[&authority]));
    let [one, two, three] = files.each_ref().map(paths);
    let strict = ["--strict-node-names"];
    let one = Agent::start("node1.example", &[&flags(&one, "node1.example")[..], &strict].concat());
    let _two = Agent::joining("node2.example", &one, &[&flags(&two, "node2.example")[..], &strict].concat());
    let _three = Agent::joining("three", &one, &flags(&three, "node3.example"));
    one.waits_for("node2.example", "live");
    eventually("the refusal", || (one.get("/v1/stats")["core"]["rejected"]["wrong_name"].as_u64()? >= 2).then_some(()));
    assert_eq!(one.get("/v1/members")["members"].as_array().unwrap().len(), 2);
}

#[test]
#[ignore = "runs alone"]
fn sighup_reloads_tls_files_and_ignores_bad_ones() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let files = Files::new(&old.certify(&["node1.example", "127.0.0.1"]), &[&old]);
    let others = Files::new(&new.certify(&["node2.example", "127.0.0.1"]), &[&new]);
    let (own, other) = (paths(&files), paths(&others));
    let mut one = Agent::start("one", &[&flags(&own, "node1.example")[..], &["--tls-watch=false"]].concat());

    fs::write(&own[0], "no certificate").unwrap();
    one.process.signal(Signal::HUP);
    one.process.logs("holds no certificate");
    let two = Agent::joining("two", &one, &flags(&other, "node2.example"));
    eventually("TLS refusals between the two", || {
        (two.get("/v1/stats")["driver"]["tls_refused"].as_u64()? >= 2).then_some(())
    });
    let renewed = new.certify(&["node1.example", "127.0.0.1"]);
    for (path, text) in own.iter().zip([&*renewed.certificate, &renewed.key, new.pem()]) {
        fs::write(path, text).unwrap();
    }
    one.process.signal(Signal::HUP);
    one.waits_for("two", "live");
    two.waits_for("one", "live");
    one.process.signal(Signal::TERM);
    assert!(one.process.wait().0.success());
    let log = one.process.log();
    assert!(log.contains("holds no certificate") && log.contains("were read again"), "{log}");
}

#[test]
fn incomplete_tls_settings_name_the_missing_part() {
    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&["node1.example"]), &[&authority]);
    let [certificates, key, authorities] = paths(&files);
    let agent = ["agent", "--name", "one", "--listen", "127.0.0.1:0"];
    let no_authorities = [certificates.clone(), key.clone(), "/none.pem".to_string()];
    let cases: [(&[&str], i32, &str); 3] = [
        (&["--tls-certificates", &certificates, "--tls-key", &key], 2, "tls.authorities: not set"),
        (
            &["--tls-certificates", &certificates, "--tls-key", &key, "--tls-authorities", &authorities],
            2,
            "tls_name: not set",
        ),
        (&flags(&no_authorities, "node1.example"), 2, "/none.pem"),
    ];
    for (words, code, message) in cases {
        let (got, _, err) = run(&[&agent[..], words].concat());
        assert_eq!(got, Some(code), "{words:?}: {err}");
        assert!(err.contains(message), "{words:?}: {err}");
    }
}

#[test]
fn unusable_certificate_is_refused_at_startup() {
    let authority = Authority::new("agents");
    let agent = ["agent", "--name", "one", "--listen", "127.0.0.1:0"];
    for (identity, words) in [
        (authority.certify(&[]), &["no subject alternative name", "valid for server and client"][..]),
        (authority.certify_until_2020(&["node1.example"]), &["expired at 2020-12-31T00:00:00Z", "renew it"]),
    ] {
        let files = Files::new(&identity, &[&authority]);
        let (code, _, err) = run(&[&agent[..], &flags(&paths(&files), "node1.example")].concat());
        assert_eq!(code, Some(2), "{err}");
        assert!(words.iter().all(|word| err.contains(word)), "{words:?}: {err}");
    }
}

/// A failed renewal must leave the node in its cluster, and must be reported to the caller.
#[test]
#[ignore = "runs alone"]
fn a_bad_renewal_fails_and_the_node_stays_in_its_cluster() {
    let (authority, other) = (Authority::new("agents"), Authority::new("others"));
    let names = ["node1.example", "127.0.0.1"];
    let files = Files::new(&authority.certify(&names), &[&authority]);
    let others = Files::new(&authority.certify(&["node2.example", "127.0.0.1"]), &[&authority]);
    let (own, other_own) = (paths(&files), paths(&others));
    let mut one = Agent::start("one", &flags(&own, "node1.example"));
    let two = Agent::joining("two", &one, &flags(&other_own, "node2.example"));
    one.waits_for("two", "live");
    two.waits_for("one", "live");
    let reload = || run(&["reload", "--api", &one.http()]);
    let renew = |identity: &Identity| {
        fs::write(&own[0], &identity.certificate).unwrap();
        fs::write(&own[1], &identity.key).unwrap();
    };

    for (identity, reason) in [
        (authority.certify_until_2020(&names), "expired at 2020"),
        (other.certify(&names), "none of them has issued it"),
    ] {
        renew(&identity);
        let (code, out, err) = reload();
        assert_eq!((code, &*out), (Some(1), ""), "{err}");
        assert!(err.contains(reason) && err.contains("keeps its current credentials"), "{err}");
        one.call("POST", "/v1/reload", b"").is_problem(409, "not-reloaded", reason);
        one.process.signal(Signal::HUP);
    }
    // Make a write replicate, to check that peers still accept the certificate in use.
    one.set("after", "all");
    eventually("the key at the peer", || (two.get("/v1/nodes/one/keys")["after"]["value"] == "all").then_some(()));
    assert_eq!(two.get("/v1/stats")["driver"]["tls_refused"], 0);

    renew(&authority.certify(&names));
    let (code, out, err) = reload();
    assert_eq!(code, Some(0), "{err}");
    assert!(out.contains("new connections use them"), "{out}");
    one.process.signal(Signal::TERM);
    assert!(one.process.wait().0.success());
    let log = one.process.log();
    assert!(log.matches("the node keeps its current credentials").count() >= 4, "{log}");
}

#[test]
fn agent_without_tls_reports_nothing_to_reload() {
    let agent = Agent::start("one", &[]);
    let (code, _, err) = run(&["reload", "--api", &agent.http()]);
    assert_eq!(code, Some(1), "{err}");
    assert!(err.contains("neither TLS nor a key file") && err.contains("restart it"), "{err}");
    assert_eq!(agent.get("/v1/members")["members"][0]["state"], "live");
}

#[test]
fn certificate_expiry_and_tls_mismatch_are_reported() {
    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&["node1.example", "127.0.0.1"]), &[&authority]);
    let mut plain = Agent::start("plain", &[]);
    assert_eq!(plain.metric("tidings_certificate_expiry_timestamp_seconds"), 0.0);
    let mut secure = Agent::joining("secure", &plain, &flags(&paths(&files), "node1.example"));
    // The test certificate expires on 1 January 4096.
    assert_eq!(secure.metric("tidings_certificate_expiry_timestamp_seconds"), 67_090_118_400.0);
    eventually("both refusals", || {
        let refused = |agent: &Agent, count: &str| agent.get("/v1/stats")["driver"][count].as_u64();
        (refused(&plain, "frames_rejected")? >= 1 && refused(&secure, "tls_refused")? >= 1).then_some(())
    });
    for (agent, words) in
        [(&mut plain, "the peer speaks TLS, and this node does not"), (&mut secure, "does it speak TLS?")]
    {
        agent.process.signal(Signal::TERM);
        agent.process.wait();
        let log = agent.process.log();
        assert!(log.contains(words), "{words:?}: {log}");
    }
}

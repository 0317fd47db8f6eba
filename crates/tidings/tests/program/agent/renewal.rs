//! Certificates and authorities that change under running agents.
#![cfg(feature = "tls")]

use std::fs;
use std::os::unix::fs::symlink;
use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;
use tidings_conformance::certificates::{Authority, Files};

use super::Agent;
use super::tls::{flags, paths};
use crate::support::{eventually, run};

const NAMES: [&str; 2] = ["node.example", "127.0.0.1"];
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const NOT_LOADED: &str = "certificate-not-loaded";

fn start(name: &str, files: &Files, seed: Option<&Agent>, more: &[&str]) -> Agent {
    let paths = paths(files);
    let flags = [&flags(&paths, NAMES[0]), more].concat();
    match seed {
        Some(seed) => Agent::joining(name, seed, &flags),
        None => Agent::start(name, &flags),
    }
}

/// Starts two agents, of which the first knows the authorities of the second.
fn pair(authority: &Authority, more: &[&str]) -> ([Agent; 2], [Files; 2]) {
    let files = [(); 2].map(|()| Files::new(&authority.certify(&NAMES), &[authority]));
    let one = start("one", &files[0], None, more);
    let two = start("two", &files[1], Some(&one), more);
    hears(&one, &two);
    ([one, two], files)
}

/// Waits until `reader` has all that `writer` has published so far.
fn hears(reader: &Agent, writer: &Agent) {
    let value = format!("{:?}", SystemTime::now());
    writer.set("mark", &value);
    let path = format!("/v1/nodes/{}/keys/mark", writer.get("/v1/members")["self"].as_str().unwrap());
    eventually("the mark", || (reader.call("GET", &path, b"").json["value"] == value).then_some(()));
}

fn uses_certificate_until(agent: &Agent, end: SystemTime) -> bool {
    let end = end.duration_since(UNIX_EPOCH).unwrap().as_secs_f64().floor();
    agent.metric("tidings_certificate_expiry_timestamp_seconds") == end
}

fn waits_for_certificate_until(agent: &Agent, end: SystemTime) {
    eventually("the new certificate", || uses_certificate_until(agent, end).then_some(()));
}

fn reload(agent: &Agent, more: &[&str]) -> Result<(), String> {
    match run(&[&["reload", "--api", &agent.http()], more].concat()) {
        (Some(0), ..) => Ok(()),
        (.., err) => Err(err),
    }
}

/// The kubelet writes a new folder, and renames a link to it over the old link.
#[test]
fn certificate_symlink_swap_loads_renewals_and_rollbacks() {
    let authority = Authority::new("agents");
    let ends = [1, 2].map(|hours| SystemTime::now() + hours * HOUR);
    let versions = ends.map(|end| Files::new(&authority.certify_between(&NAMES, UNIX_EPOCH, end), &[&authority]));
    let mount = Files::new(&authority.certify(&NAMES), &[]);
    for name in ["certificates.pem", "key.pem", "authorities.pem"] {
        fs::remove_file(mount.path(name)).unwrap();
        symlink(format!("..data/{name}"), mount.path(name)).unwrap();
    }
    symlink(versions[0].path(""), mount.path("..data")).unwrap();
    let agent = start("one", &mount, None, &[]);
    let unwatched = start("two", &mount, None, &["--tls-watch=false"]);
    for version in [1, 0, 1] {
        symlink(versions[version].path(""), mount.path("..new")).unwrap();
        fs::rename(mount.path("..new"), mount.path("..data")).unwrap();
        waits_for_certificate_until(&agent, ends[version]);
        assert!(uses_certificate_until(&unwatched, ends[0]));
    }
}

#[test]
fn renewal_waits_out_half_written_or_missing_files() {
    let authority = Authority::new("agents");
    let ([one, two], [files, _others]) = pair(&authority, &[]);
    let end = SystemTime::now() + HOUR;
    let renewed = authority.certify_between(&NAMES, end - HOUR, end);
    fs::write(files.path("certificates.pem"), &renewed.certificate).unwrap();
    eventually("a notice", || one.notice(NOT_LOADED).filter(|text| text.contains("wait until both are replaced")));
    fs::remove_file(files.path("key.pem")).unwrap();
    eventually("a notice", || one.notice(NOT_LOADED).filter(|text| text.contains("No such file")));
    hears(&two, &one);

    files.write("key.pem", &renewed.key);
    waits_for_certificate_until(&one, end);
    hears(&two, &one);
    assert_eq!(one.notice(NOT_LOADED), None);
}

#[test]
fn future_dated_certificate_loads_only_once_valid() {
    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&NAMES), &[&authority]);
    let agent = start("one", &files, None, &[]);
    let begin = SystemTime::now() + 5 * SECOND;
    files.certify(&authority.certify_between(&NAMES, begin, begin + HOUR));
    waits_for_certificate_until(&agent, begin + HOUR);
    // Certificates count whole seconds.
    assert!(SystemTime::now() + SECOND >= begin);
}

#[test]
fn agent_warns_near_certificate_expiry_until_renewal() {
    let authority = Authority::new("agents");
    let last_tenth = SystemTime::now() + 4 * SECOND;
    let files = Files::new(&authority.certify_between(&NAMES, last_tenth - 9 * HOUR, last_tenth + HOUR), &[&authority]);
    let agent = start("one", &files, None, &[]);
    eventually("the warning", || agent.notice("certificate-expiry"));
    assert!(SystemTime::now() + SECOND >= last_tenth);
    files.certify(&authority.certify(&NAMES));
    eventually("its end", || agent.notice("certificate-expiry").is_none().then_some(()));
    agent.process.logs("expires in less than an hour; renew it");
}

/// The manual's command gives each authority the same name.
#[test]
#[ignore = "runs alone"]
fn premature_authority_rotation_step_is_refused_unless_forced() {
    let [old, new] = ["tidings authority"; 2].map(Authority::new);
    let ([one, two], files) = pair(&old, &["--tls-watch=false"]);
    let is_refused = || {
        let error = reload(&one, &[]).unwrap_err();
        for words in ["cut this node off from \"two\"", "wait a few seconds", "tidings reload --force"] {
            assert!(error.contains(words), "{error}");
        }
        hears(&two, &one);
    };
    files[0].trust(&[&old, &new]);
    reload(&one, &[]).unwrap();
    files[0].certify(&new.certify(&NAMES));
    is_refused();

    files[1].trust(&[&old, &new]);
    reload(&two, &[]).unwrap();
    hears(&one, &two);
    reload(&one, &[]).unwrap();
    files[0].trust(&[&new]);
    is_refused();

    reload(&one, &["--force"]).unwrap();
    one.waits_for("two", "dead");
    one.process.logs("cuts this node off from [\"two\"]");
}

#[test]
fn deferred_rotation_step_applies_once_the_peer_catches_up() {
    let [old, new] = ["old", "new"].map(Authority::new);
    let ([one, two], files) = pair(&old, &["--tls-server-auth-only"]);
    let end = SystemTime::now() + HOUR;
    files[0].trust(&[&old, &new]);
    files[0].certify(&new.certify_between(&NAMES, end - HOUR, end));
    eventually("a notice", || one.notice(NOT_LOADED).filter(|text| text.contains("off from \"two\"")));
    assert_eq!(two.get("/v1/nodes/one/keys"), json!({}), "programs do not see the ids of the authorities");
    files[1].trust(&[&old, &new]);
    waits_for_certificate_until(&one, end);
    hears(&two, &one);
}

#[test]
#[ignore = "takes five minutes: .ci/run renewal"]
fn certificates_of_30_seconds_cause_no_suspicion_in_five_minutes() {
    let authority = Authority::new("agents");
    let until = |end: SystemTime| authority.certify_between(&NAMES, end - 30 * SECOND, end);
    let files = [(); 3].map(|()| Files::new(&until(SystemTime::now() + 30 * SECOND), &[&authority]));
    let mut agents = Vec::new();
    for (name, files) in ["one", "two", "three"].into_iter().zip(&files) {
        agents.push(start(name, files, agents.first(), &["--gossip-interval", "1s"]));
    }
    // Like cert-manager, renew each certificate after two thirds of its life.
    for turn in 0..45 {
        let end = SystemTime::now() + 30 * SECOND;
        files[turn % 3].certify(&until(end));
        sleep(20 * SECOND / 3);
        assert!(uses_certificate_until(&agents[turn % 3], end), "turn {turn}");
    }
    hears(&agents[1], &agents[2]);
    let counts = agents.iter().map(|agent| {
        let events = |kind| agent.metric(&format!("tidings_events_total{{kind=\"{kind}\"}}"));
        [events("member-live"), events("member-suspected"), events("member-dead")]
    });
    assert_eq!(counts.collect::<Vec<_>>(), [[2.0, 0.0, 0.0]; 3], "{}", agents[0].process.log());
}

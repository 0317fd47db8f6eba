//! `tidings demo`, the real binary on real sockets.

use rustix::process::Signal;

use crate::support::{Running, eventually, field, run};

/// Reads lines until each pattern has occurred, in any order, and returns the first line with each.
fn lines_with<const N: usize>(demo: &mut Running, patterns: [&str; N]) -> [String; N] {
    let mut found = [const { String::new() }; N];
    while let Some(missing) = found.iter().position(String::is_empty) {
        let matching = |line: &str| (0..N).find(|&index| found[index].is_empty() && line.contains(patterns[index]));
        let line = demo.line(patterns[missing], |line| matching(line).is_some());
        let index = matching(&line).unwrap();
        found[index] = line;
    }
    found
}

#[test]
fn clients_list_follows_a_kill_and_a_return() {
    let mut demo = Running::start(&["demo", "--plain"]);
    lines_with(
        &mut demo,
        [
            "event=formed nodes=3",
            "event=set node=node2 key=cluster value=2 version=1",
            "event=listed node=node2 address=10.0.0.2:8080",
            "event=listed node=node3 address=10.0.0.3:8080",
        ],
    );

    demo.line("kill", |line| line.contains("event=kill node=node3"));
    let [revive, joined, ..] = lines_with(
        &mut demo,
        [
            "event=revive node=node3",
            "event=joined node=node3",
            "event=died node=node3",
            "event=unlisted node=node3 address=10.0.0.3:8080",
            "event=summary live=2 dead=1",
            "event=listed node=node3 address=10.0.0.3:8081",
            "key=written",
        ],
    );
    assert_eq!(field(&joined, "generation_id"), field(&revive, "generation_id"));
    demo.line("summary with all", |line| line.contains("members=node1:live,node2:live,node3:live"));

    demo.signal(Signal::INT);
    let (status, rest) = demo.wait();
    let end = rest.last().unwrap();
    assert!(status.success() && end.contains("event=end"), "{status}: {rest:?}");
    assert!(field(end, "nodes") == "3" && field(end, "deaths") != "0" && field(end, "rejoins") != "0", "{end}");
}

#[test]
#[ignore = "runs alone"]
fn timed_demo_ends_with_converged_key_values() {
    // A busy machine may need more time.
    let mut run_for = 2;
    let out = eventually("a run that converges after a write", || {
        run_for *= 2;
        let (code, out, _) = run(&["demo", "--nodes", "4", "--for", &format!("{run_for}s"), "--plain"]);
        let end = out.lines().last()?;
        let is_whole = field(end, "live") == "4" && field(end, "converged") == "true";
        (code == Some(0) && is_whole && out.contains("key=written")).then_some(out)
    });

    let end = out.lines().last().unwrap();
    assert!(end.contains("event=end") && seconds(end) >= run_for.into(), "{end}");
    assert!(out.lines().all(|line| line.starts_with("t=") && line.contains(" event=")), "{out}");
}

#[test]
fn demo_prints_plain_lines_without_a_terminal() {
    let (code, out, _) = run(&["demo", "--nodes", "1", "--for", "0s"]);
    assert_eq!(code, Some(0));
    assert!(out.lines().any(|line| line.contains("event=formed nodes=1")), "{out}");
    assert!(!out.contains('\u{1b}'), "{out:?}");
}

#[test]
fn demo_fails_if_the_cluster_has_not_formed() {
    let (code, out, err) = run(&["demo", "--for", "0s", "--gossip-interval", "10m", "--plain"]);
    assert_eq!(code, Some(1), "{out}{err}");
    assert_eq!(field(out.lines().last().unwrap(), "formed_after"), "never");
    assert!(err.contains("did not form") && err.contains("--for"), "{err}");
}

#[test]
fn demo_needs_no_token_and_cannot_write() {
    let mut demo = Running::start_with(&["demo", "--plain", "--http", "127.0.0.1:0"], &[("HOME", "/dev/null")]);
    let start = demo.line("start", |line| line.contains("event=start"));
    let page = field(&start, "page");
    assert_eq!(get(&format!("{page}page.json")).1.matches(r#""read_only":true"#).count(), 3);

    // The demo never kills its first node.
    let api = format!("{page}nodes/node1");
    assert_eq!(run(&["keys", "--api", &api]).0, Some(0));
    for words in [&["set", "k", "v"][..], &["broadcast", "hello"], &["forget", "node2"]] {
        let (code, _, err) = run(&[words, &["--api", &api]].concat());
        assert!(code == Some(1) && err.contains("403 read-only"), "{words:?}: {err}");
    }
}

#[test]
#[ignore = "runs alone"]
fn demo_page_serves_every_node_except_while_it_is_killed() {
    let mut demo = Running::start(&["demo", "--plain", "--http", "127.0.0.1:0"]);
    let start = demo.line("start", |line| line.contains("event=start"));
    let page = field(&start, "page");
    assert!(get(page).1.contains("<canvas"), "no page");
    let (_, nodes) = get(&format!("{page}page.json"));
    for name in ["node1", "node2", "node3"] {
        assert!(
            nodes.contains(&format!(
                r#"{{"api":"/nodes/{name}","history":true,"name":"{name}","read_only":true,"services":true}}"#
            )),
            "{nodes}"
        );
        let members = answer_with(200, &format!("{page}nodes/{name}/v1/members"));
        assert!(members.contains(&format!(r#""self":"{name}""#)), "{members}");
    }
    assert_eq!(get(&format!("{page}nodes/simple4/v1/members")).0, 404);
    assert_eq!(get(&format!("{page}nodes/node1/v1/nothing")).0, 404);

    let kill = demo.line("kill", |line| line.contains("event=kill"));
    let victim = format!("{page}nodes/{}/v1/members", field(&kill, "node"));
    let problem = answer_with(503, &victim);
    assert!(problem.contains("node-down") && problem.contains("restart it"), "{problem}");
    demo.line("death", |line| line.contains("event=died"));
    demo.line("return", |line| line.contains("event=revive"));
    answer_with(200, &victim);

    demo.signal(Signal::INT);
    let (status, rest) = demo.wait();
    assert!(status.success(), "{status}: {rest:?}");
}

#[test]
fn demo_error_names_the_port_in_use() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let (code, _, err) = run(&["demo", "--http", &address]);
    assert_eq!(code, Some(1));
    assert!(err.contains("--http") && err.contains(&address) && err.contains("port 0"), "{err}");
}

#[test]
fn a_bad_gossip_interval_is_named() {
    let (code, _, err) = run(&["demo", "--gossip-interval", "0s"]);
    assert_eq!(code, Some(1));
    assert!(err.contains("gossip_interval") && err.contains("1ms"), "{err}");
    let (code, _, err) = run(&["demo", "--nodes", "0"]);
    assert_eq!(code, Some(2));
    assert!(err.contains("--nodes"), "{err}");
}

/// Sends a GET request, and returns the status and the body.
fn get(url: &str) -> (u16, String) {
    let mut response = crate::support::http_client().get(url).call().unwrap();
    (response.status().as_u16(), response.body_mut().read_to_string().unwrap())
}

/// Repeats a request until it gets `status`, since the demo keeps killing and restarting nodes. Returns the body.
fn answer_with(status: u16, url: &str) -> String {
    eventually(&format!("{status} from {url}"), || Some(get(url)).filter(|answer| answer.0 == status)).1
}

fn seconds(line: &str) -> f64 {
    field(line, "t").parse().unwrap()
}

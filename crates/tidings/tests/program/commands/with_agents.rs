//! Tests of the client commands against real agents.

use serde_json::{Value, json};

use super::tidings::{command, tidings, with_input};
use super::watch::{event_if_any, next_event, start_watch};
use crate::agent::Agent;
use crate::support::agent::stream::Stream;
use crate::support::{Running, eventually, field};

/// Runs client commands against the agent.
impl Agent {
    /// Returns the output of `members`, without the lines that an agent adds on a loaded machine.
    fn members(&self) -> String {
        let out = self.run(&["members"]).listed();
        let is_of_load = |line: &str| {
            (line.starts_with("! ") && line.contains("CPU-starved"))
                || line.starts_with("  'tidings status'")
                || line.contains("was paused")
        };
        out.split_inclusive('\n').filter(|line| !is_of_load(line)).collect()
    }

    pub(crate) fn json(&self, args: &[&str]) -> Value {
        let out = self.run(&[args, &["--json"]].concat()).done();
        assert!(out.ends_with('\n') && out.lines().count() == 1, "not one line: {out:?}");
        serde_json::from_str(&out).unwrap()
    }

    /// Waits until `tidings members` shows the member `name` in `state`.
    pub(crate) fn waits_until_listed(&self, name: &str, state: &str) {
        eventually(&format!("{name} {state}"), || {
            let members = self.json(&["members"])["members"].as_array().unwrap().clone();
            members.iter().any(|member| member["name"] == name && member["state"] == state).then_some(())
        });
    }
}

#[test]
fn commands_write_and_read_keys_across_two_agents() {
    let one = Agent::start("one", &["--set", "role=web"]);
    let two = Agent::joining("two", &one, &[]);
    one.waits_until_listed("two", "live");
    two.waits_until_listed("one", "live");

    // The report of a busy agent takes versions too.
    let set = two.run(&["set", "colour", "green"]).done();
    let version = two.get("/v1/keys/colour")["version"].as_u64().unwrap();
    assert_eq!(set, format!("set colour, version {version}\n"));
    let value = eventually("the key at the other", || {
        let ended = one.run(&["get", "two", "colour"]);
        (ended.code == Some(0)).then(|| ended.done())
    });
    assert_eq!(value, "green\n");
    assert_eq!(one.run(&["get", "role"]).done(), "web\n");
    assert_eq!(one.json(&["get", "role"]), json!({"value": "web", "version": 1, "status": "set"}));
    assert_eq!(two.json(&["keys", "one"]), json!({"role": {"value": "web", "version": 1, "status": "set"}}));
    assert_eq!(two.json(&["keys"])["self"], "two");

    let mut events = Stream::open(&two, "?key_prefix=colour", "");
    let deleted = two.run(&["delete", "colour"]).done();
    let deletion = events.waits_for("key-deleted", |_| true).data;
    assert_eq!(deleted, format!("deleted colour, version {}\n", deletion["version"]));
    two.run(&["get", "colour"]).failed(1, &["404 unknown-key", "colour"]);
}

#[test]
fn commands_accept_common_key_and_pair_spellings() {
    let one = Agent::start("one", &["--set", "role = web", "--set=-k=dashed"]);
    let behind_dashes =
        |command: &str, words: &[&str]| tidings(&[&[command, "--api", &one.api(), "--"], words].concat()).done();
    assert_eq!(behind_dashes("get", &["one", "role"]), "web\n");
    assert_eq!(behind_dashes("get", &["-k"]), "dashed\n");
    assert_eq!(behind_dashes("get", &["one", "-k"]), "dashed\n");
    behind_dashes("set", &["-l", "-1"]);
    assert_eq!(behind_dashes("get", &["-l"]), "-1\n");
    for (pair, value) in [("role=db", "db"), ("role = cache", "cache"), ("role=a=b", "a=b"), ("role=", "")] {
        one.run(&["set", pair]).done();
        assert_eq!(one.run(&["get", "role"]).done(), format!("{value}\n"), "{pair}");
    }
    one.run(&["set", "a=b", "c"]).done();
    assert_eq!(one.run(&["get", "a=b"]).done(), "c\n", "two words are a key and a value");
    one.run(&["set", "role"]).failed(2, &["KEY=VALUE", "KEY VALUE"]);
    one.run(&["set", "=x"]).failed(2, &["must not be empty"]);
    one.run(&["set", "", "x"]).failed(1, &["400 bad-key", "the key is empty"]);
}

#[test]
fn confusing_gossip_and_http_ports_is_diagnosed() {
    let mut one = Agent::start("one", &[]);
    let gossip = field(&one.ready, "address").to_string();
    let port = gossip.rsplit_once(':').unwrap().1;
    tidings(&["members", "--api", &gossip]).failed(3, &["--http", &format!("{port} is its gossip port")]);
    let http = one.api().strip_prefix("http://").unwrap().to_string();
    one.run(&["join", &http]).failed(1, &[&http, "the peer speaks HTTP"]);
    one.run(&["leave"]).done();
    one.process.wait();
    // One line for the HTTP request to the gossip port, and one for the HTTP response to the join.
    let log = one.process.log();
    assert!(log.matches("the peer speaks HTTP, and this is gossip").count() >= 2, "{log}");
}

#[test]
fn members_and_keys_are_tables_with_a_line_each() {
    let one = Agent::start("one", &["--cluster-id", "tables", "--set", "a=1", "--set", "b=two words"]);
    let members = one.members();
    let lines: Vec<&str> = members.lines().collect();
    assert_eq!(lines[0], "cluster tables, as one sees it: 1 live");
    assert!(lines[1].starts_with("MEMBER  STATE  FOR  ADDRESS"), "{members}");
    let mut cells: Vec<&str> = lines[2].split_whitespace().collect();
    assert!(cells.remove(2).ends_with('s'), "for some seconds: {members}");
    assert_eq!((lines.len(), &cells[..3]), (3, &["one", "live", field(&one.ready, "address")][..]), "{members}");
    let wide = one.run(&["members", "--wide", "--show", "b"]).done();
    assert!(
        wide.contains("two words") && wide.ends_with(&format!("{}\n", field(&one.ready, "generation_id"))),
        "{wide}"
    );

    let rows = "MEMBER  STATE  KEY  VALUE      VERSION  STATUS\n\
                one     live   a    1                1  set\n\
                one     live   b    two words        2  set\n";
    assert_eq!(one.run(&["keys"]).done(), format!("{}\n{rows}", lines[0]));
    assert_eq!(one.run(&["keys", "one"]).done(), rows);
    assert_eq!(one.run(&["key", "b"]).done(), "MEMBER  STATE  VALUE\none     live   two words\n");
    assert_eq!(one.json(&["key", "b"]), json!({"one": "two words"}));
}

#[test]
fn dead_members_are_listed_first_with_time_and_cause() {
    let stays = Agent::start("stays", &["--cluster-id", "dead", "--set", "role=web"]);
    let dies =
        Agent::start("dies", &["--cluster-id", "dead", "--seed", field(&stays.ready, "address"), "--set", "role=db"]);
    let address = field(&dies.ready, "address").to_string();
    stays.waits_until_listed("dies", "live");
    drop(dies);
    stays.waits_until_listed("dies", "dead");
    let row = eventually("why", || {
        let members = stays.members();
        assert!(members.starts_with("cluster dead, as stays sees it: 1 live, 1 dead\n"), "{members}");
        let head = members.lines().position(|line| line.starts_with("MEMBER  STATE")).unwrap();
        members.lines().nth(head + 1).filter(|row| row.contains("connection refused")).map(ToString::to_string)
    });
    assert!(row.starts_with("dies    dead") && row.contains(&address), "{row}");

    let only = |args: &[&str]| {
        let members = stays.json(&[&["members"], args].concat());
        let names: Vec<Value> = members["members"].as_array().unwrap().iter().map(|one| one["name"].clone()).collect();
        names
    };
    assert_eq!(only(&[]), ["dies", "stays"]);
    assert_eq!(only(&["--state", "dead"]), ["dies"]);
    assert_eq!(only(&["role=web"]), ["stays"]);
    assert_eq!(only(&["role=web", "--state", "dead"]), Vec::<Value>::new());
}

#[test]
fn join_command_joins_and_reports_unresponsive_addresses() {
    let (one, two) = (Agent::start("one", &[]), Agent::start("two", &[]));
    let address = field(&two.ready, "address").to_string();
    let joined = one.run(&["join", &address]).done();
    assert_eq!(joined, format!("joined two at {address}\n"));
    one.waits_until_listed("two", "live");
    two.waits_until_listed("one", "live");

    let nobody = "127.0.0.1:1";
    let lone = Agent::start("lone", &["--seed", nobody]);
    lone.run(&["join", nobody]).failed(1, &["no member of this cluster answered", nobody, "connection refused"]);
    let warning = eventually("a warning", || {
        let members = lone.members();
        members.lines().nth(1).filter(|line| line.starts_with("! ")).map(ToString::to_string)
    });
    assert!(warning.contains("no seed answers") && warning.contains(nobody), "{warning}");
    lone.run(&["join", "nowhere"]).failed(2, &["HOST:PORT"]);
}

#[test]
fn agents_report_whether_their_member_views_agree() {
    let announce = ["--http-announce"];
    let one = Agent::start("one", &announce);
    assert!(one.run(&["views"]).done().contains("--http-announce"));
    let _two = Agent::start("two", &[&announce[..], &["--seed", field(&one.ready, "address")]].concat());
    let agreed = "2 agents agree on who is live, apart from changes in the last ten rounds\n";
    eventually("both views", || (one.run(&["views"]).done() == agreed).then_some(()));
}

#[test]
fn control_characters_are_escaped_in_tables_but_kept_for_programs() {
    let one = Agent::start("one", &[]);
    let hostile = "\u{1b}[2J\r\nroot: \u{202e}ok";
    let input = with_input(command(&["set", hostile, "-", "--api", &one.api()]), hostile.as_bytes()).done();
    let shown = r"\u{1b}[2J\r\nroot: \u{202e}ok";
    assert_eq!(input, format!("set {shown}, version {}\n", one.json(&["get", hostile])["version"]));
    let table = one.run(&["keys"]).done();
    assert!(table.lines().count() == 3 && table.matches(shown).count() == 2 && !table.contains('\u{1b}'), "{table}");
    assert_eq!(one.run(&["get", hostile]).done(), format!("{hostile}\n"));
    assert_eq!(one.json(&["get", hostile])["value"], hostile);
}

#[test]
fn a_key_with_a_ttl_ends_by_itself() {
    let one = Agent::start("one", &[]);
    one.run(&["set", "lease", "mine", "--ttl", "500ms"]).done();
    eventually("its end", || (one.run(&["get", "lease"]).code == Some(1)).then_some(()));
    one.run(&["set", "lease", "mine", "--ttl", "2years"]).failed(1, &["400 bad-ttl", "ttl_s"]);
}

#[test]
fn refused_command_prints_the_reason_and_exits_with_1() {
    let one = Agent::start("one", &[]);
    one.run(&["get", "nobody", "k"]).failed(1, &["404 unknown-node", "nobody"]);
    one.run(&["keys", "nobody"]).failed(1, &["404 unknown-node", "nobody"]);
    one.run(&["get", "k"]).failed(1, &["404 unknown-key"]);
    one.run(&["delete", "k"]).failed(1, &["404 unknown-key"]);
    one.run(&["set", "tidings.left", "x"]).failed(1, &["400 ", "tidings."]);
    let large = with_input(command(&["set", "k", "-", "--api", &one.api()]), &[b'x'; 65_507]);
    large.failed(1, &["413 ", "shorten the value"]);
}

#[test]
fn commands_authenticate_with_the_api_token() {
    let file = std::env::temp_dir().join(format!("tidings-token-of-an-agent-{}", std::process::id()));
    let token = "0123456789abcdef";
    crate::support::write_secret(&file, format!("{token}\n"));
    let path = file.to_str().unwrap();
    let one = Agent::start("one", &["--http-token-file", path]);
    one.run(&["members"]).failed(1, &["401 missing-token", "--token-file", "TIDINGS_HTTP_TOKEN"]);
    assert!(one.run(&["members", "--token-file", path]).done().contains("1 live"));
    let with_variable = |token: &str| {
        let mut command = command(&["members", "--api", &one.api()]);
        command.env("TIDINGS_HTTP_TOKEN", token);
        with_input(command, b"")
    };
    assert!(with_variable(token).done().contains("1 live"));
    with_variable("fedcba9876543210").failed(1, &["401 wrong-token", "--token-file"]);
    with_variable("").failed(2, &["TIDINGS_HTTP_TOKEN is empty"]);
    std::fs::remove_file(&file).unwrap();
}

#[test]
fn watch_prints_what_happens_and_nothing_else() {
    let one = Agent::start("one", &["--set", "before=1"]);
    let mut watch = start_watch(&one.api(), &["--key-prefix", "a/", "--member", "one"]);
    // `watch` prints only events after it has connected, so write until one arrives.
    let first = eventually("an event", || {
        one.run(&["set", "a/ready", &format!("{:?}", std::time::Instant::now())]).done();
        event_if_any(&watch)
    });
    assert_eq!(
        (&first["event"], &first["name"], &first["key"]),
        (&json!("key-changed"), &json!("one"), &json!("a/ready"))
    );
    one.run(&["set", "b/other", "x"]).done();
    one.run(&["set", "a/last", "1"]).done();
    one.run(&["delete", "a/last"]).done();
    let mut told = Vec::new();
    while told.last() != Some(&(json!("key-deleted"), json!("a/last"))) {
        let line = next_event(&mut watch);
        told.push((line["event"].clone(), line["key"].clone()));
    }
    let others = told.iter().filter(|(_, key)| key != "a/ready");
    let expected = [(json!("key-changed"), json!("a/last")), (json!("key-deleted"), json!("a/last"))];
    assert!(others.eq(&expected), "{told:?}");
    assert_eq!(watch.log(), "");
}

#[test]
fn watch_survives_agent_restart_and_reports_the_gap() {
    let one = Agent::start("one", &[]);
    let http = field(&one.ready, "http").to_string();
    let mut watch = start_watch(&one.api(), &[]);
    eventually("an event", || {
        one.run(&["set", "k", &format!("{:?}", std::time::Instant::now())]).done();
        event_if_any(&watch)
    });
    drop(one);

    let again = Agent::start("one", &["--http", &http]);
    let lagged = eventually("`lagged` event", || event_if_any(&watch).filter(|line| line["event"] == "lagged"));
    assert_eq!(lagged["missed"], Value::Null);
    again.run(&["set", "after", "1"]).done();
    assert_eq!(next_event(&mut watch)["key"], "after");
    let err = watch.log();
    assert!(err.contains("Retrying") && err.contains("answers again"), "{err}");
}

#[test]
fn watch_prints_one_readable_line_per_event() {
    let one = Agent::start("one", &[]);
    let watch = Running::start(&["watch", "--api", &one.api()]);
    let line = eventually("an event", || {
        one.run(&["set", "k", &format!("a {:?}", std::time::Instant::now())]).done();
        watch.line_if_any()
    });
    let (time, rest) = line.split_once("  ").unwrap();
    assert!(time.parse::<jiff::Timestamp>().is_ok(), "{line}");
    assert!(rest.starts_with("key-changed      one  k = a Instant"), "{line}");
}

#[test]
fn a_node_that_was_restarted_is_shown_once() {
    let stays = Agent::start("stays", &[]);
    let goes = Agent::joining("goes", &stays, &[]);
    stays.waits_until_listed("goes", "live");
    drop(goes);
    let back = Agent::joining("goes", &stays, &[]);
    let generation = || {
        let members = stays.json(&["members"]);
        let goes = members["members"].as_array().unwrap().iter().find(|member| member["name"] == "goes").cloned();
        goes.map(|goes| (goes["generation_id"].to_string(), goes["state"] == "live"))
    };
    eventually("the new run", || {
        (generation()? == (field(&back.ready, "generation_id").to_string(), true)).then_some(())
    });
    let members = stays.members();
    let members: Vec<&str> = members.lines().collect();
    assert!(members[0].ends_with("2 live") && members.len() == 4, "{members:#?}");
}

#[test]
fn forget_accepts_stopped_nodes_and_refuses_live_ones() {
    let stays = Agent::start("stays", &[]);
    let goes = Agent::joining("goes", &stays, &[]);
    stays.waits_until_listed("goes", "live");
    let refused = stays.run(&["forget", "goes"]);
    assert_eq!((refused.code, refused.out.as_str()), (Some(1), ""));
    assert!(refused.err.contains("409 still-live") && refused.err.contains("stop it first"), "{}", refused.err);
    assert!(refused.err.contains("evict it"), "{}", refused.err);
    goes.run(&["leave"]).done();
    stays.waits_until_listed("goes", "left");
    assert_eq!(stays.run(&["forget", "goes"]).done(), "forgot goes\n");
    assert_eq!(stays.json(&["members"])["members"].as_array().unwrap().len(), 1);
    let unknown = stays.run(&["forget", "goes"]);
    assert_eq!(unknown.code, Some(1));
    assert!(unknown.err.contains("404 unknown-node"), "{}", unknown.err);
}

#[test]
#[ignore = "runs alone"]
fn leave_ends_the_agent_and_the_others_see_that_it_left() {
    let stays = Agent::start("stays", &[]);
    let mut goes = Agent::joining("goes", &stays, &[]);
    stays.waits_until_listed("goes", "live");
    goes.waits_until_listed("stays", "live");
    assert_eq!(goes.run(&["leave"]).done(), "the agent is leaving the cluster and will stop\n");
    let (status, _) = goes.process.wait();
    assert!(status.success(), "{status}: {}", goes.process.log());
    stays.waits_until_listed("goes", "left");
}

#[test]
fn members_explains_a_filter_that_looks_like_a_name_or_a_pattern() {
    let agent = Agent::start("web-1", &["--set", "role=web", "--set", "zones=a|b"]);
    let members = |filter| tidings(&["members", filter, "--api", &agent.http()]);
    for (filter, hint) in [("web-1", "not names"), ("role=web|db", "literally"), ("web-*", "literally")] {
        let ended = members(filter);
        assert!(ended.code == Some(0) && ended.err.contains(hint), "{ended:?}");
    }
    members("role=db").done();
    members("zones=a|b").done();
}

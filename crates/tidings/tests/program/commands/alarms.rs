//! With real agents: a problem's advice ends it, and what was announced is no problem.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;

use super::status::{check_of, says};
use crate::agent::Agent;
use crate::support::tidings::{Ended, with_input};
use crate::support::{eventually, field, own_address};

/// Runs a script in which `tidings` asks this agent.
fn shell(agent: &Agent, script: &str) -> Ended {
    let programs = Path::new(env!("CARGO_BIN_EXE_tidings")).parent().unwrap();
    let mut shell = Command::new("bash");
    shell.env_clear().env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    shell.env("TIDINGS_API", agent.api());
    with_input(shell, script.as_bytes())
}

fn problem(agent: &Agent, code: &str) -> Option<Value> {
    let mut list = agent.get("/v1/members?problems=true")["problems"]["present"].take();
    list.as_array_mut().unwrap().iter_mut().find(|problem| problem["code"] == code).map(Value::take)
}

fn stop(mut agent: Agent) {
    agent.process.signal(Signal::TERM);
    agent.process.wait();
}

#[test]
fn printed_commands_end_their_problems_whatever_the_names() {
    let one = Agent::start("one", &[]);
    for name in ["it's $(echo x); `id` grün", "a\\'  b; exit 9"] {
        let killed = Agent::joining(name, &one, &[]);
        one.waits_for(name, "live");
        drop(killed);
        one.waits_for(name, "dead");
    }
    one.run(&["set", "service.Ver'sion $HOME", "1.4.2"]);
    says(&one, 6, "in the key service.Ver'sion $HOME, ");

    let status = shell(&one, "tidings status").out;
    let commands: Vec<_> = status.lines().filter(|line| line.starts_with("               tidings ")).collect();
    assert_eq!(commands.len(), 3, "{status}");
    shell(&one, &format!("set -e\n{}", commands.join("\n"))).done();
    says(&one, 0, "nothing is wrong");
}

#[test]
fn printed_commands_reach_the_agent_that_was_asked() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "0123456789abcdef0123456789abcdef").unwrap();
    // An agent that is alone reports no version.
    let orders = ["--set=service.orders=10.0.0.5:80", "--set=agent.failing.agent.instance.orders/w2=down"];
    let one = Agent::start("one", &[&orders[..], &["--set", "service.version=1.4.2"]].concat());
    says(&one, 6, "2 problems");

    let token_file = format!("--token-file={}", token.path().display());
    let status = shell(&one, &format!("tidings status --api {} {token_file}", one.api())).out;
    let commands: Vec<_> = status.lines().filter(|line| line.starts_with("               tidings ")).collect();
    assert!(commands.len() == 2 && commands.iter().all(|command| command.contains(&token_file)), "{status}");
    // Should a command lack the address, it must not reach the default one.
    let typed = shell(&one, &format!("set -e; export TIDINGS_API=unusable\n{}", commands.join("\n")));
    assert_eq!(typed.code, Some(0), "{typed:?}");
    says(&one, 0, "nothing is wrong");
}

#[test]
fn printed_commands_leave_out_a_token_that_can_only_read() {
    let folder = tempfile::tempdir().unwrap();
    let [full, read] = ["full", "read"].map(|name| {
        let path = folder.path().join(name).display().to_string();
        crate::support::write_secret(&path, name.repeat(8));
        path
    });
    let flags = ["--http-token-file", &full, "--http-read-token-file", &read, "--set", "service.version=1.4.2"];
    let one = Agent::start("one", &flags);
    let status = |token: &str| {
        let printed = || shell(&one, &format!("tidings status --token-file {token}")).out;
        eventually("a command", || Some(printed()).filter(|text| text.contains("tidings delete")))
    };
    assert!(status(&full).contains(&format!(" --token-file={full} service.version")));

    let text = status(&read);
    let command = text.lines().find(|line| line.contains("tidings delete")).unwrap();
    assert!(!command.contains(&read) && text.contains("TIDINGS_HTTP_TOKEN_FILE"), "{text}");
    shell(&one, &format!("TIDINGS_HTTP_TOKEN_FILE={full} {command}")).done();
}

#[test]
fn retiring_a_service_as_advised_removes_it() {
    let folder = tempfile::tempdir().unwrap();
    let (config, closed) = (folder.path().join("agent.toml"), own_address());
    std::fs::write(&config, format!("checks = {}", check_of(&closed))).unwrap();
    let server = TcpListener::bind(&closed).unwrap();
    let one = Agent::start("one", &["--config", config.to_str().unwrap()]);
    eventually("an instance that serves", || one.run(&["services"]).out.find("1 of 1"));
    drop(server);

    says(&one, 6, "remove its check from the settings, then run on one:\n               tidings reload");
    let series = r#"tidings_service_problems{service="orders",code="service-down",severity="critical"}"#;
    assert_eq!(one.metric(series), 1.0);
    std::fs::write(&config, "").unwrap();
    let status = shell(&one, "tidings status").out;
    shell(&one, status.lines().find(|line| line.contains("tidings reload")).unwrap()).done();
    says(&one, 0, "nothing is wrong");
    assert!(!one.get("/metrics").as_str().unwrap().contains(r#"service="orders""#));
}

#[test]
fn one_command_ends_the_alarms_of_all_agents() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    let gone = Agent::joining("gone", &one, &["--set", "service.mail=10.0.0.5:25"]);
    for agent in [&one, &two] {
        eventually("the service", || agent.run(&["services"]).out.find("1 of 1"));
    }
    one.run(&["forget", "--everywhere", "gone"]).failed(1, &["stop it first"]);
    one.call("POST", "/v1/nodes/gone/forget?everywhere=1", b"").is_problem(400, "bad-query", "everywhere");
    drop(gone);
    for agent in [&one, &two] {
        eventually("the death", || problem(agent, "member-dead"));
    }

    assert_eq!(one.call("POST", "/v1/nodes/gone/forget?everywhere=true", b"").json["everywhere"], true);
    says(&two, 0, "nothing is wrong");
    assert_eq!(two.metric(r#"tidings_member_excused{member="gone"}"#), 1.0);
    eventually("the end of the hold", || (two.metric("tidings_members_held") == 0.0).then_some(()));
}

#[cfg(all(target_os = "linux", feature = "data-dir"))]
#[test]
fn agent_without_descriptors_is_not_told_to_repair_its_disk() {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

    let directory = tempfile::tempdir().unwrap();
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &["--data-dir", directory.path().to_str().unwrap()]);
    one.waits_for_member("two", |two| two["software"].is_string());
    let mut connection = two.send("GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n");
    crate::support::agent::head(&mut connection);

    let none = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    prlimit(Some(Pid::from_child(two.process.child())), Resource::Nofile, none).unwrap();
    let write = "PUT /v1/keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\nv";
    std::io::Write::write_all(connection.get_mut(), write.as_bytes()).unwrap();

    eventually("the report", || problem(&one, "member-no-descriptors"));
    let disk = eventually("the failed write", || problem(&one, "member-data-dir-failing"));
    assert!(disk["advice"].as_str().unwrap().contains("limit on open files"), "{disk}");
}

#[test]
fn metric_counts_crashed_workers_and_not_the_repair_of_a_drained_host() {
    let count = |agent: &Agent, code| agent.metric(&format!(r#"tidings_problems{{code="{code}",severity="warning"}}"#));
    // Workers that start one by one would replace each other.
    let workers = ["w1", "w2", "w3", "w4"].map(|id| format!("--set=agent.instance.orders/{id}=10.0.0.5:81"));
    let one = Agent::start("one", &workers.each_ref().map(String::as_str));
    let two = Agent::joining("two", &one, &["--set", "mode=maintenance", "--set", "agent.failing.service.orders=down"]);
    one.waits_for_member("two", |two| two["drained"] == true);
    assert_eq!([two.metric("tidings_checks_failing"), count(&one, "instance-failing")], [1.0, 0.0]);
    two.run(&["undrain"]).done();
    eventually("a failing instance", || (count(&one, "instance-failing") == 1.0).then_some(()));

    assert_eq!(count(&one, "instance-lapsed"), 0.0);
    for id in ["w1", "w2", "w3"] {
        one.run(&["set", &format!("agent.instance.orders/{id}"), "10.0.0.5:81", "--ttl", "1s"]).done();
    }
    says(&one, 6, "3 instances of orders have lapsed at one");
    assert_eq!(count(&one, "instance-lapsed"), 1.0);
}

#[cfg(feature = "data-dir")]
#[test]
fn silent_seed_is_a_note_only_if_it_was_a_member() {
    let directory = tempfile::tempdir().unwrap();
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    let address = field(&two.ready, "address").to_owned();
    let flags = ["--seed", &address, "--fetch-ended-within=0s", "--data-dir", directory.path().to_str().unwrap()];

    let three = Agent::joining("three", &one, &flags);
    two.set("service.mail", "10.0.0.5:25");
    three.waits_for("two", "live");
    assert_eq!(two.run(&["drain", "--force"]).code, Some(0));
    eventually("a history that knows two", || three.run(&["history"]).out.find("drained"));
    stop(two);
    stop(three);

    for (flags, severity) in [(&flags[..], "note"), (&flags[..3], "warning")] {
        let three = Agent::joining("three", &one, flags);
        three.waits_for("one", "live");
        let is_weighed = |problem: &Value| {
            problem["severity"] == severity && problem["text"].as_str().unwrap().contains("never answered")
        };
        eventually(severity, || problem(&three, "seeds-silent").filter(is_weighed));
        stop(three);
    }
}

#[test]
fn hold_is_a_warning_in_the_log_only_after_a_death() {
    let proxy = Agent::start("proxy", &[]);
    let [left, killed] =
        ["left", "killed"].map(|name| Agent::joining(name, &proxy, &["--set", &format!("service.{name}=10.0.0.5:80")]));
    eventually("both services", || (proxy.metric("tidings_services") == 2.0).then_some(()));

    stop(left);
    assert!(proxy.process.logs("a group holds members").contains("INFO"));
    drop(killed);
    assert!(proxy.process.logs("a group holds members that have ended").contains("WARN"));
}

#[test]
fn only_instance_is_known_while_its_check_has_no_result() {
    let (address, mute) = (own_address(), TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("http = 'http://{}/'", mute.local_addr().unwrap());
    let one = Agent::start("one", &["--checks", &check_of(&address).replace(&format!("tcp = '{address}'"), &url)]);
    one.run(&["drain", "orders", "default", "--force"]);

    one.run(&["undrain", "orders", "default", "--wait", "1s"]).failed(1, &["does not serve", "no result yet"]);
    assert_eq!(one.get("/v1/services/Orders")["total"], 0);
    one.call("GET", "/v1/services/other", b"").is_problem(404, "unknown-service", "other");
}

#[test]
fn wrapper_of_the_manual_has_the_exit_codes_of_nagios() {
    let (_, rest) = include_str!("../../../../../docs/troubleshooting.md").split_once("```sh\n").unwrap();
    let (wrapper, _) = rest.split_once("```").unwrap();
    let one = Agent::start("one", &[]);
    says(&one, 0, "nothing is wrong");
    assert_eq!(shell(&one, wrapper).code, Some(0));

    for (key, code) in [("agent.failing.disk", 1), ("agent.failing.service.orders", 2)] {
        one.set(key, "broken");
        assert_eq!(shell(&one, wrapper).code, Some(code));
    }
    one.process.signal(Signal::KILL);
    eventually("no answer", || (shell(&one, wrapper).code == Some(3)).then_some(()));
}

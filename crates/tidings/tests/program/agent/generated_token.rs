//! Tests of the token that an agent generates by default. Each user here is a temporary home.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::thread;

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_harness::STATE_DIRECTORY;

use super::Agent;
use crate::support::tidings::{Ended, with_input};
use crate::support::{DEADLINE, Running, command, eventually, field, own_address, write_secret};

const EXPLICIT: &str = "a-token-of-the-operator";

struct User(TempDir);

impl User {
    fn new() -> User {
        User(tempfile::tempdir().unwrap())
    }

    fn env(&self) -> [(&str, &str); 1] {
        [("HOME", self.0.path().to_str().unwrap())]
    }

    fn state(&self) -> PathBuf {
        self.0.path().join(".local/state/tidings")
    }

    fn token_file(&self, http: &str) -> PathBuf {
        self.state().join(format!("{}.token", http.replace(':', "-")))
    }

    /// Starts an agent, whose calls then have its generated token.
    fn agent(&self, name: &str, flags: &[&str]) -> Agent {
        let mut agent = Agent::start_with(name, flags, &self.env());
        agent.token = Some(fs::read_to_string(self.token_file(&agent.http())).unwrap().trim().to_owned());
        agent
    }

    fn start(&self, args: &[&str]) -> Running {
        Running::start_with(args, &self.env())
    }

    fn run(&self, args: &[&str]) -> Ended {
        with_input(command(args, &self.env()), b"")
    }
}

/// A server of the test's own, which records the requests that come to an address.
struct Stranger(TcpListener);

impl Stranger {
    fn at(address: &str) -> Stranger {
        let _turn = tidings_harness::exclude_spawns();
        let listener = TcpListener::bind(address).unwrap();
        listener.set_nonblocking(true).unwrap();
        Stranger(listener)
    }

    /// Answers requests as an ordinary web server does, until each of `paths` has been asked for. Returns all their lines.
    fn hears(&self, paths: &[&str]) -> String {
        let mut heard = String::new();
        eventually("request for each path", || {
            while let Ok((stream, _)) = self.0.accept() {
                stream.set_nonblocking(false).unwrap();
                stream.set_read_timeout(Some(DEADLINE)).unwrap();
                heard.extend(BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
                let _ = (&stream).write_all(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n");
            }
            paths.iter().all(|path| heard.contains(path)).then_some(())
        });
        heard
    }
}

#[test]
fn another_user_is_refused_and_told_where_the_token_is() {
    let (owner, other) = (User::new(), User::new());
    let mut agent = owner.agent("one", &["--set", "k=v"]);
    let (http, file) = (agent.http(), owner.token_file(&agent.http()));
    let path = file.to_str().unwrap();
    for (path, mode) in [(&file, 0o600), (&file.with_extension("lock"), 0o600), (&owner.state(), 0o700)] {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode, "{path:?}");
    }

    for words in [&["keys"][..], &["set", "k", "w"], &["broadcast", "hello"], &["leave"], &["ui"]] {
        other.run(&[words, &["--api", &http]].concat()).failed(1, &["401", path, "http.token_file", "--token-file"]);
    }
    assert!(agent.process.logs("refused a request").contains(path));
    assert_eq!(agent.get("/v1/nodes/one/keys/k")["value"], "v");
    assert_eq!(other.run(&["get", "k", "--api", &http, "--token-file", path]).done(), "v\n");

    let token = agent.token.take().unwrap();
    let rebound = agent.call_with("GET", "/v1/state", b"", &[("host", "other.example")]);
    assert!(rebound.status == 401 && !rebound.json.to_string().contains(path), "{rebound:?}");
    assert!(!agent.ready.contains(&token) && !agent.process.log().contains(&token));
}

#[test]
fn commands_find_the_token_under_each_spelling_of_the_address() {
    let user = User::new();
    let agent = user.agent("one", &["--set", "k=v"]);
    let (ip, name) = (agent.http(), agent.http().replace("127.0.0.1", "localhost"));
    let link = format!("http://{ip}/#token={}", agent.token.as_ref().unwrap());
    for api in [&ip, &name, &format!("http://{ip}"), &format!("http://{name}/")] {
        assert_eq!(user.run(&["get", "k", "--api", api]).done(), "v\n");
        assert_eq!(user.run(&["ui", "--api", api]).done().trim(), link);
    }
    let printed: Value = serde_json::from_str(&user.run(&["ui", "--json", "--api", &ip]).done()).unwrap();
    assert_eq!(printed, json!({"url": link}));

    let v6 = Agent::start_with("two", &["--http", "[::1]:0", "--set", "k=6"], &user.env());
    assert_eq!(user.run(&["get", "k", "--api", &v6.http()]).done(), "6\n");
}

#[test]
fn agents_that_start_at_once_get_a_token_each() {
    let user = &User::new();
    let mut agents = thread::scope(|scope| {
        let starting = ["a", "b", "c"].map(|name| scope.spawn(move || user.agent(name, &["--http", "127.0.0.1:0"])));
        starting.map(|thread| thread.join().unwrap())
    });
    agents[1].token = agents[0].token.clone();
    agents[1].call("GET", "/v1/state", b"").is_problem(401, "wrong-token", ".token");

    for agent in &mut agents {
        user.run(&["leave", "--api", &agent.http()]).done();
        agent.process.wait();
    }
    assert_eq!(fs::read_dir(user.state()).unwrap().count(), 0, "port 0 leaves no files behind");
}

#[test]
fn server_at_a_stopped_agents_port_learns_no_token_and_all_callers_resume() {
    let user = User::new();
    let http = own_address();
    let mut agent = user.agent("one", &["--http", &http, "--set", "k=0"]);
    let mut follow = user.start(&["follow", "k", "--api", &http, "--", "cut", "-f3"]);
    let mut watch = user.start(&["watch", "--api", &http]);
    let mut listen = user.start(&["listen", "--api", &http]);

    for (run, signal) in [("1", Signal::KILL), ("2", Signal::TERM), ("3", Signal::TERM)] {
        eventually("three streams", || (agent.metric("tidings_event_streams") == 3.0).then_some(()));
        let token = agent.token.take().unwrap();
        agent.process.signal(signal);
        agent.process.wait();

        // The last restart is immediate.
        if run != "3" {
            let stranger = Stranger::at(&http);
            let _members = user.start(&["members", "--api", &http]);
            let heard = stranger.hears(&["/v1/members", "key_prefix=k", "/v1/messages", "/v1/events HTTP"]);
            assert!(!heard.contains(&token) && !heard.contains("authorization"), "{heard}");
        }

        agent = user.agent("one", &["--http", &http, "--set", &format!("k={run}")]);
        follow.line("the new value", |line| line == run);
    }

    eventually("three streams", || (agent.metric("tidings_event_streams") == 3.0).then_some(()));
    agent.set("colour", "green");
    watch.line("the change", |line| line.contains("green"));
    let two = Agent::joining("two", &agent, &[]);
    eventually("acknowledgement", || two.run(&["send", "one", "hello"]).code.filter(|code| *code == 0));
    listen.line("the message", |line| line.ends_with("hello"));
}

#[test]
fn token_that_is_sent_to_a_stopped_agents_port_never_works() {
    let (user, http) = (User::new(), own_address());
    let mut agent = user.agent("one", &["--http", &http, "--set", "k=0"]);
    let file = user.token_file(&http).display().to_string();
    let mut follow = user.start(&["follow", "k", "--api", &http, "--token-file", &file, "--", "cut", "-f3"]);
    follow.line("the first value", |line| line == "0");

    for (run, signal) in [("1", Signal::KILL), ("2", Signal::TERM)] {
        let leaked = agent.token.take().unwrap();
        agent.process.signal(signal);
        agent.process.wait();
        assert!(Stranger::at(&http).hears(&["key_prefix=k"]).contains(&leaked));

        agent = user.agent("one", &["--http", &http, "--set", &format!("k={run}")]);
        let current = agent.token.replace(leaked);
        agent.call("GET", "/v1/state", b"").is_problem(401, "wrong-token", "tidings ui");
        agent.token = current;
        follow.line("the new value", |line| line == run);
    }
}

#[test]
fn stopping_agent_serves_no_request_once_its_port_is_free() {
    let user = User::new();
    let agent = user.agent("one", &[]);
    let mut early = TcpStream::connect(agent.http()).unwrap();
    write!(early, "GET /v1/state HTTP/1.1\r\nhost: {}\r\n", agent.http()).unwrap();
    // The agent accepts connections in order.
    agent.get("/v1/state");

    agent.process.signal(Signal::TERM);
    eventually("a free port", || TcpListener::bind(agent.http()).ok());
    let _ = write!(early, "authorization: Bearer {}\r\n\r\n", agent.token.as_ref().unwrap());
    let mut answer = String::new();
    let _ = early.read_to_string(&mut answer);
    assert_eq!(answer, "");
}

#[test]
fn hosts_from_one_image_have_a_token_each() {
    let (original, copy, http) = (User::new(), User::new(), own_address());
    let token = original.agent("one", &["--http", &http]).token.unwrap();
    fs::create_dir_all(copy.state()).unwrap();
    fs::copy(original.token_file(&http), copy.token_file(&http)).unwrap();

    let mut agent = copy.agent("one", &["--http", &http]);
    agent.token = Some(token);
    agent.call("GET", "/v1/state", b"").is_problem(401, "wrong-token", ".token");
}

/// The test holds the lock in place of that host's agent.
#[test]
fn token_of_another_host_that_shares_the_home_is_withheld() {
    let (user, http) = (User::new(), own_address());
    let file = user.token_file(&http);
    fs::create_dir_all(user.state()).unwrap();
    write_secret(&file, format!("{}.{}net4026531840", "5a".repeat(32), "b0".repeat(16)));
    let lock = fs::File::create(file.with_extension("lock")).unwrap();
    lock.lock().unwrap();

    let stranger = Stranger::at(&http);
    let _members = user.start(&["members", "--api", &http]);
    assert!(!stranger.hears(&["/v1/members"]).contains("authorization"));
}

#[test]
fn server_at_the_other_address_of_localhost_is_passed_over() {
    let user = User::new();
    let agent = user.agent("one", &["--set", "k=v"]);
    let stranger = Stranger::at(&agent.http().replace("127.0.0.1", "[::1]"));
    assert_eq!(user.run(&["get", "k", "--api", &agent.http().replace("127.0.0.1", "localhost")]).done(), "v\n");
    let (api, file) = (agent.http().replace("127.0.0.1", "localhost"), user.token_file(&agent.http()));
    assert_eq!(user.run(&["get", "k", "--api", &api, "--token-file", file.to_str().unwrap()]).done(), "v\n");
    assert!(stranger.0.accept().is_err());

    let _members = user.start(&["members", "--api", &stranger.0.local_addr().unwrap().to_string()]);
    assert!(!stranger.hears(&["/v1/members"]).contains("authorization"));
}

#[test]
fn members_get_nothing_that_is_made_of_a_generated_token() {
    let one = User::new();
    let one = one.agent("one", &["--http-announce"]);
    let stranger = Stranger::at("127.0.0.1:0");
    let port = format!("agent.http={}", stranger.0.local_addr().unwrap().port());
    let _two = Agent::start("two", &["--seed", field(&one.ready, "address"), "--set", &port]);
    eventually("a request", || one.get("/v1/views")["asked"].get(0).map(drop));
    assert!(!stranger.hears(&["/v1/liveness"]).contains("authorization"));
}

#[test]
fn start_without_a_writable_home_names_the_ways_out() {
    let user = User::new();
    let token = user.0.path().join("token").display().to_string();
    write_secret(&token, EXPLICIT);
    // Not even root can create a directory below a file.
    let env = [("HOME", token.as_str()), (STATE_DIRECTORY, ""), ("TIDINGS_DATA_DIR", "none")];

    let (listen, http) = (own_address(), own_address());
    let flags = ["agent", "--name", "one", "--listen", &listen, "--http", &http];
    with_input(command(&flags, &env), b"").failed(1, &[&token, "http.token_file", "HOME"]);
    let warning = |more: &[&str]| with_input(command(&[&flags, more, &["--print-config"]].concat(), &env), b"").err;
    assert!(warning(&[]).contains("would not start: it cannot keep a token"));
    for way_out in [&["--http-token-file", &token][..], &["--http-allow-anonymous"]] {
        assert!(!warning(way_out).contains("token for the API"), "{way_out:?}");
    }

    let mut agent = Agent::start_with("one", &["--http-token-file", &token], &env);
    agent.token = Some(EXPLICIT.into());
    agent.get("/v1/state");
    Running::start_with(&flags[..5], &env).line("an agent without an API", |line| line.starts_with("event=ready"));
}

#[test]
fn without_a_writable_home_the_token_goes_where_the_state_goes() {
    for (variable, folder) in [("XDG_STATE_HOME", "tidings"), (STATE_DIRECTORY, ""), ("TIDINGS_DATA_DIR", "")] {
        let (state, http) = (tempfile::tempdir().unwrap(), own_address());
        let env = [("HOME", "/dev/null"), (STATE_DIRECTORY, ""), (variable, state.path().to_str().unwrap())];
        let run = |args: &[&str]| with_input(command(args, &env), b"");
        let checked = run(&["agent", "--name", "one", "--http", &http, "--print-config"]);
        assert!(checked.code == Some(0) && !checked.err.contains("token"), "{variable}: {checked:?}");
        assert_eq!(fs::read_dir(&state).unwrap().count(), 0);

        let _agent = Agent::start_with("one", &["--http", &http, "--set", "k=v"], &env);
        let file = state.path().join(folder).join(format!("{}.token", http.replace(':', "-")));
        let get = ["get", "k", "--api", &http, "--token-file", file.to_str().unwrap()];
        assert_eq!(run(&get).done(), "v\n", "{variable}");
        if variable != "TIDINGS_DATA_DIR" {
            assert_eq!(run(&get[..4]).done(), "v\n", "{variable}");
        }
    }
}

#[test]
fn start_replaces_whatever_is_in_the_tokens_file() {
    let (user, http) = (User::new(), own_address());
    let file = user.token_file(&http);
    fs::create_dir_all(user.state()).unwrap();
    for (text, mode) in [("", 0o600), ("\0\0\0\0", 0o600), (EXPLICIT, 0o644)] {
        fs::write(&file, text).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        user.agent("one", &["--http", &http]).get("/v1/state");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn empty_variable_does_not_stand_for_the_generated_token() {
    let user = User::new();
    let agent = user.agent("one", &[]);
    for variable in ["TIDINGS_HTTP_TOKEN", "TIDINGS_HTTP_TOKEN_FILE"] {
        for args in [&["keys", "--api", &agent.http()][..], &["agent", "--print-config"]] {
            let ended = with_input(command(args, &[user.env()[0], (variable, " ")]), b"");
            ended.failed(2, &[&format!("{variable} is empty")]);
        }
    }
}

#[test]
fn anonymous_api_must_be_asked_for_and_stays_on_loopback() {
    let user = User::new();
    let settings = user.0.path().join("agent.toml").display().to_string();
    fs::write(&settings, "[http]\nallow_anonymous = true").unwrap();
    let variable = [user.env()[0], ("TIDINGS_HTTP_ALLOW_ANONYMOUS", "true")];
    for (flags, env) in [
        (&["--http-allow-anonymous"][..], &variable[..1]),
        (&["--config", &settings], &variable[..1]),
        (&[], &variable),
    ] {
        let agent = Agent::start_with("one", flags, env);
        agent.set("k", "v");
        assert_eq!(user.run(&["ui", "--api", &agent.http()]).done(), format!("{}/\n", agent.api()));
    }
    assert!(!user.state().exists());

    for more in [&[][..], &["--http-allow-anonymous"]] {
        let ended = user.run(&[&["agent", "--print-config", "--http", "0.0.0.0:8000"], more].concat());
        assert!(ended.code == Some(2) && ended.err.contains("--http-token-file"), "{}", ended.err);
    }
}

#[test]
fn explicit_token_is_sent_in_place_of_the_generated_one() {
    let user = User::new();
    let file = user.0.path().join("token").display().to_string();
    write_secret(&file, "reads/only+with&odd#signs");
    let agent = user.agent("one", &["--http-read-token-file", &file]);
    let http = agent.http();

    user.run(&["set", "k", "v", "--api", &http]).done();
    user.run(&["set", "k", "w", "--api", &http, "--token-file", &file]).failed(1, &["can only read"]);
    let link = user.run(&["ui", "--api", &http, "--token-file", &file]).done();
    assert_eq!(link, format!("http://{http}/#token=reads%2Fonly%2Bwith%26odd%23signs\n"));
}

#[test]
fn reload_keeps_the_generated_token() {
    let user = User::new();
    let agent = user.agent("one", &[]);
    user.run(&["reload", "--settings", "--api", &agent.http()]).done();
    agent.get("/v1/state");
}

//! Tests of systemd notifications and of stop signals.

use std::os::unix::net::UnixDatagram;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::Agent;
use crate::support::{DEADLINE, Running, eventually};

/// A fake systemd notification socket.
struct Manager {
    socket: UnixDatagram,
    path: std::path::PathBuf,
}

impl Manager {
    fn new(name: &str) -> Manager {
        let path = std::env::temp_dir().join(format!("tidings-notify-{}-{name}", std::process::id()));
        let _ = std::fs::remove_file(&path);
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        Manager { socket, path }
    }

    fn hears(&self) -> String {
        let mut message = [0; 1_024];
        let length = self.socket.recv(&mut message).unwrap();
        String::from_utf8(message[..length].to_vec()).unwrap()
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

#[test]
fn service_manager_is_notified_of_start_liveness_and_stop() {
    let manager = Manager::new("life");
    let env = [("NOTIFY_SOCKET", manager.path.to_str().unwrap()), ("WATCHDOG_USEC", "200000")];
    let mut agent = Agent::start_with("one", &[], &env);
    // The watchdog starts first.
    eventually("READY=1", || match &*manager.hears() {
        "READY=1
" => Some(()),
        "WATCHDOG=1
" => None,
        other => panic!("{other:?}"),
    });
    assert_eq!(
        [(); 4].map(|()| manager.hears()),
        ["WATCHDOG=1
"; 4],
        "nothing else"
    );
    agent.process.signal(Signal::TERM);
    while manager.hears() != "STOPPING=1\n" {}
    assert!(agent.process.wait().0.success());
}

/// In containers, `NOTIFY_SOCKET` may be an abstract socket name, whose leading zero byte is written as `@`.
#[cfg(target_os = "linux")]
#[test]
fn service_manager_socket_may_be_abstract() {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::SocketAddr;

    let name = format!("tidings-notify-{}", std::process::id());
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    let _agent = Agent::start_with("one", &[], &[("NOTIFY_SOCKET", &format!("@{name}"))]);
    let mut message = [0; 64];
    let length = socket.recv(&mut message).unwrap();
    assert_eq!(&message[..length], b"READY=1\n");
}

#[test]
fn failed_startup_does_not_notify_readiness() {
    let manager = Manager::new("taken");
    let taken = Agent::start("one", &[]);
    let args = ["agent", "--name", "two", "--listen", "127.0.0.1:0", "--http", &taken.http()];
    let mut second = Running::start_with(&args, &[("NOTIFY_SOCKET", manager.path.to_str().unwrap())]);
    assert!(!second.wait().0.success());
    manager.socket.set_nonblocking(true).unwrap();
    assert!(manager.socket.recv(&mut [0; 64]).is_err());
}

#[test]
#[ignore = "runs alone"]
fn second_signal_skips_the_leave_unless_it_is_an_echo() {
    // Leaving lasts four rounds, or until the peer is declared dead, which takes more than one round. The first round
    // may be a minute away, so the other agent has to dial.
    let mut goes = Agent::start("goes", &["--leave-timeout", "10m", "--gossip-interval", "60s"]);
    let stays = Agent::joining("stays", &goes, &[]);
    goes.waits_for("stays", "live");
    // Suspend the peer, so that it cannot be notified.
    stays.process.signal(Signal::STOP);
    goes.ends_exchanges();
    // Send both signals while the agent is stopped, so that they arrive together even on a busy machine.
    goes.process.signal(Signal::STOP);
    goes.process.signal(Signal::TERM);
    goes.process.signal(Signal::INT);
    goes.process.signal(Signal::CONT);
    eventually("its leaving", || (goes.call("GET", "/healthz", b"").status == 503).then_some(()));
    thread::sleep(Duration::from_millis(1_100));
    goes.call("GET", "/healthz", b"").is_problem(503, "leaving", "leaving");
    goes.process.signal(Signal::INT);
    assert_eq!(goes.process.wait().0.code(), Some(3), "{}", goes.process.log());
    stays.process.signal(Signal::CONT);
}

#[test]
fn agent_exits_with_failure_when_its_leave_times_out() {
    let stays = Agent::start("stays", &[]);
    let mut goes = Agent::joining("goes", &stays, &["--leave-timeout", "300ms", "--shutdown-timeout", "100ms"]);
    goes.waits_for("stays", "live");
    stays.process.signal(Signal::STOP);
    goes.process.signal(Signal::TERM);
    goes.process.logs("they may report this node as dead");
    assert_eq!(goes.process.wait().0.code(), Some(3), "{}", goes.process.log());
    stays.process.signal(Signal::CONT);
}

//! The exit codes that scripts rely on.

use crate::agent::Agent;
use crate::support::Running;

#[test]
fn commands_keep_their_released_exit_codes() {
    let agent = Agent::start("two", &["--set", "role=web"]);
    let api = agent.http();
    for line in include_str!("../released/exits.txt").lines() {
        let (code, command) = line.split_once(" tidings ").unwrap();
        let mut running = Running::start_with(&command.split(' ').collect::<Vec<_>>(), &[("TIDINGS_API", &api)]);
        let (status, _) = running.wait();
        assert_eq!(status.code(), code.parse().ok(), "{command}: {}", running.log());
    }
}

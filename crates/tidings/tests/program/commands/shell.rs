//! Tests of shell completions and manual pages.

use super::tidings::tidings;

#[test]
fn shells_complete_commands_and_flags() {
    for (shell, word) in [("bash", "complete -F"), ("zsh", "#compdef tidings"), ("fish", "complete -c tidings")] {
        let script = tidings(&["completions", shell]).done();
        assert!(script.contains(word) && script.contains("members") && script.contains("sort"), "{shell}: {script}");
    }
    tidings(&["completions", "cmd.exe"]).failed(2, &["bash"]);
}

#[test]
fn each_command_has_a_manual_page() {
    let directory = std::env::temp_dir().join(format!("tidings-manual-{}", std::process::id())).join("man1");
    tidings(&["manual", directory.to_str().unwrap()]).done();
    let page = |name: &str| std::fs::read_to_string(directory.join(name)).unwrap();
    assert!(page("tidings.1").contains("tidings\\-members(1)"));
    assert!(page("tidings-members.1").contains("problems first"));
    assert!(page("tidings-agent.1").contains("gossip\\-interval"));
    std::fs::remove_dir_all(directory.parent().unwrap()).unwrap();
    tidings(&["manual", "/dev/null/man1"]).failed(1, &["/dev/null/man1", "another directory"]);
}

#[test]
fn help_of_each_command_wraps() {
    for words in [&["--help"][..], &["agent", "--help"], &["agent", "-h"], &["history", "--help"], &["follow", "-h"]] {
        let help = tidings(words).done();
        let longest = help.lines().max_by_key(|line| line.chars().count()).unwrap();
        assert!(longest.chars().count() <= 100, "{words:?}: {longest}");
    }
}

#[test]
fn words_from_other_tools_get_a_hint() {
    tidings(&["info"]).failed(2, &["no command 'info'", "'tidings status'"]);
    tidings(&["version"]).failed(2, &["'tidings --version'"]);
    tidings(&["agent", "--name", "a", "--join", "127.0.0.1:1"]).failed(2, &["no flag '--join'", "--seed HOST:PORT"]);
    tidings(&["membres"]).failed(2, &["'members'"]);
}

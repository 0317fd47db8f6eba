//! Tests that the agent neither shows a credential, nor takes one that others can know.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use crate::support::tidings::{command, tidings, with_input};
use crate::support::{run, write_secret};

/// Returns the error of a command that must refuse its input, unless it names `place` and hides the credential.
fn leak(args: &[&str], place: &str) -> Option<String> {
    let (code, out, err) = run(args);
    assert_eq!(code, Some(2), "{args:?}: {err}");
    Some(out + &err).filter(|said| said.contains("sesame") || !said.contains(place))
}

#[test]
fn mistake_in_a_file_shows_its_place_but_no_credential() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mistakes = [
        ("headers = { Authorization: 'Bearer sesame' }", "line 3, column"),
        ("[checks.k.headers]\nX-Magic = sesame", "line 4, column"),
        ("headers = { A = 'sesame', A = 'sesame' }", "duplicate key"),
        ("http = 'http://h'\nheaders = { 'X-Magic: sesame' = '' }", "X-Magic"),
        ("http = { url = 'http://h', headers = { X-Magic = 'sesame' } }", "http is"),
        ("http = 'http://me:sesame@h/'", "cannot hold a password"),
        ("http = 'h/health?token=sesame'", "write a URL"),
        ("tcp = 'postgres://me:sesame@h:5432'", "tcp is"),
        ("tcp = 'h:1'\n[key_values]\nheaders = ['Authorization: Bearer sesame']", "cannot be a list"),
    ];
    let leaks = mistakes.into_iter().filter_map(|(text, place)| {
        fs::write(&file, format!("[checks.k]\nvalue = 'v'\n{text}")).unwrap();
        leak(&["agent", "--print-config", "--config", file.path().to_str().unwrap()], place)
    });
    assert_eq!(Vec::from_iter(leaks), [""; 0]);
}

#[test]
fn mistake_in_a_flag_shows_its_place_but_no_credential() {
    let leaks = [
        leak(&["agent", "--print-config", "--checks", "{ k = { headers = { X-Magic: 'sesame' } } }"], "--checks"),
        leak(&["agent", "--print-config", "--seed", "http://me:sesame@h:1"], "--seed"),
        leak(&["agent", "--print-config", "--advertise", "me:sesame@h:1"], "--advertise"),
        leak(&["agent", "--print-config", "--dial-allowed", "me:sesame@h:1"], "--dial-allowed"),
        leak(&["agent", "--print-config", "Bearer sesame"], "unexpected argument"),
        leak(&["members", "--api", "http://me:sesame@127.0.0.1:1"], "--token-file"),
    ];
    assert_eq!(leaks, [const { None }; 6]);
}

#[test]
fn printed_settings_hide_the_values_of_a_query() {
    let check = "{ k = { value = 'v', http = 'http://h/health?api_key=sesame&id=a=sesame&sesame&sesame==' } }";
    let (code, out, err) = run(&["agent", "--print-config", "--checks", check]);
    assert!(code == Some(0) && !out.contains("sesame"), "{out}{err}");
    assert!(out.contains("http://h/health?api_key=(not shown)&id=(not shown)&"), "{out}");
}

#[test]
fn unfilled_placeholder_is_refused_as_a_token() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for placeholder in ["${TIDINGS_HTTP_TOKEN}", "$(TIDINGS_HTTP_TOKEN)", "{{ tidings_http_token }}"] {
        let mut agent = command(&["agent", "--print-config"]);
        agent.env("TIDINGS_HTTP_TOKEN", placeholder);
        let ended = with_input(agent, b"");
        assert!(ended.code == Some(2) && ended.err.contains("TIDINGS_HTTP_TOKEN is not valid"), "{ended:?}");

        fs::write(&file, placeholder).unwrap();
        let ended = tidings(&["agent", "--print-config", "--http-token-file", file.path().to_str().unwrap()]);
        assert!(ended.code == Some(2) && ended.err.contains("not filled in"), "{ended:?}");
    }
}

/// Checks that the agent with these flags treats the mode of `file` as that of a key file.
fn needs_a_private_file(flags: &[&str], file: &str) {
    let allow = ["--allow-world-readable-key"];
    for (mode, more, code) in [(0o640, &[][..], 0), (0o644, &[], 2), (0o644, &allow, 0), (0o666, &allow, 2)] {
        fs::set_permissions(file, Permissions::from_mode(mode)).unwrap();
        let ended = tidings(&[&["agent", "--print-config"], flags, more].concat());
        assert_eq!(ended.code, Some(code), "{mode:o} {more:?}: {}", ended.err);
        let says_why = [file, "chmod 640", "allow_world_readable_key"].iter().all(|words| ended.err.contains(words));
        assert!(says_why == (code == 2) && !ended.err.contains("no effect without key_file"), "{}", ended.err);
    }
}

#[test]
fn token_that_everybody_can_read_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let [full, read] = ["full", "read"].map(|name| folder.path().join(name).display().to_string());
    write_secret(&full, "the-token-that-can-write");
    write_secret(&read, "the-token-that-only-reads");
    needs_a_private_file(&["--http-token-file", &full, "--http-read-token-file", &read], &read);
    needs_a_private_file(&["--http-token-file", &full], &full);
}

#[cfg(feature = "tls")]
#[test]
fn private_key_that_everybody_can_read_is_refused() {
    use tidings_conformance::certificates::{Authority, Files};

    let authority = Authority::new("agents");
    let files = Files::new(&authority.certify(&["one.example"]), &[&authority]);
    let paths = super::tls::paths(&files);
    needs_a_private_file(&super::tls::flags(&paths, "one.example"), &paths[1]);
}

#[cfg(feature = "data-dir")]
#[test]
fn files_in_an_existing_data_directory_are_private() {
    use super::Agent;

    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
    let one = Agent::start("one", &["--set", "service.orders=127.0.0.1:80"]);
    let mut two = Agent::joining("two", &one, &["--data-dir", folder.path().to_str().unwrap()]);
    crate::support::eventually("members file", || folder.path().join("members").metadata().ok());
    two.run(&["leave"]).done();
    two.process.wait();

    assert!(folder.path().join("services.json").exists());
    for file in fs::read_dir(&folder).unwrap().map(Result::unwrap) {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0, "{file:?}");
    }
}

//! Tests that errors in the settings quote no credential.

use std::fs;

use crate::support::run;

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

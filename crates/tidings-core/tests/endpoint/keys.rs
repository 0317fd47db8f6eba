//! Keys: their text, their datagrams and their rotation.

use base64ct::{Base64Unpadded, Encoding};
use tidings_core::{Keys, KeysError};

use crate::common::{keys, random};

const PAYLOAD: &[u8] = b"\x07news of n1";
const ONE: &str = "fbff02030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const ONE_BASE64: &str = "+/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const TWO: &str = "0000000000000000000000000000000000000000000000000000000000000001";

fn ids(text: &str) -> String {
    text.parse::<Keys>().unwrap_or_else(|fault| panic!("{text:?}: {fault:?}")).ids()
}

#[test]
fn keys_parse_in_common_text_formats() {
    let expected = ids(&format!("{ONE}\n{TWO}\n"));
    assert_eq!(expected.split(' ').count(), 2);
    let url_safe = ONE_BASE64.replace('+', "-").replace('/', "_").replace('=', "");
    for text in [
        format!("{ONE}\n{TWO}"),
        format!("{ONE}\r\n{TWO}\r\n"),
        format!("# the new one\n  {}  \n\n# the old one\n\t{TWO}\n\n", ONE.to_uppercase()),
        format!("{ONE_BASE64}\n{TWO}"),
        format!("\"{ONE_BASE64}\"  # it's new, [really]\n'{TWO}'#old"),
        format!("“{url_safe}”\n0x{TWO}"),
        format!("\"{ONE},{TWO}\""),
        format!("[\"{ONE_BASE64}\",\"{TWO}\"]"),
        format!("[\n  \"{ONE_BASE64}\",\n  \"{TWO}\"\n]\n"),
    ] {
        assert_eq!(ids(&text), expected, "{text:?}");
    }
    assert_eq!(ids(&format!("plaintext\n{TWO}")), format!("plaintext {}", expected.split(' ').nth(1).unwrap()));
}

#[test]
fn keys_from_bytes_equal_keys_from_text() {
    let mut two = [0; 32];
    two[31] = 1;
    assert_eq!(Keys::from_bytes([&two]).unwrap().ids(), ids(TWO));
    assert!(Keys::from_bytes([]).is_err() && Keys::from_bytes([&[0; 32]]).is_err());
    assert!(Keys::from_bytes([&two, &two]).unwrap_err().to_string().contains("2 repeats"));
}

#[test]
fn key_file_error_names_the_bad_line() {
    let nine: String = (1..=9).map(|n| format!("{n:064x}\n")).collect();
    let twice_encoded = Base64Unpadded::encode(format!("{ONE}\n").as_bytes(), &mut [0; 88]).unwrap().to_owned();
    for (text, line, fault) in [
        (format!("{ONE}\nsecret"), 2, "neither a key"),
        (format!("{ONE} {TWO}"), 1, "neither a key"),
        (ONE_BASE64[4..].to_string(), 1, "neither a key"),
        (ONE[1..].to_string(), 1, "does not have the 64"),
        // 43 hexadecimal digits are also valid base64 for 32 bytes.
        (ONE[..43].to_string(), 1, "does not have the 64"),
        ("AAECAwQFBgcICQoLDA0ODw==".to_string(), 1, "16 or 24 bytes"),
        (twice_encoded, 1, "base64 -d"),
        (format!("{ONE}\n\n{ONE_BASE64}"), 3, "repeats"),
        ("7".repeat(64), 1, "not a random key"),
        (nine, 9, "too many"),
    ] {
        let found = text.parse::<Keys>().unwrap_err();
        assert!(
            matches!(found, KeysError::Invalid { line: at, fault: what } if at == line && what.contains(fault)),
            "{text}: {found:?}"
        );
    }
    for text in ["", "[]", "# nothing\nplaintext\n"] {
        assert!(matches!(text.parse::<Keys>(), Err(KeysError::Empty)), "{text}");
    }
}

fn sealed(by: &Keys, seed: u64) -> Vec<u8> {
    let mut datagram = Vec::new();
    let Ok(()) = by.seal("c", PAYLOAD, &mut random(seed), &mut datagram);
    datagram
}

#[test]
fn only_key_holders_seal_and_open_datagrams() {
    let ours = keys("1");
    let datagram = sealed(&ours, 1);
    assert_eq!(datagram.len(), PAYLOAD.len() + Keys::DATAGRAM_OVERHEAD);
    assert!(!datagram.windows(4).any(|part| part == b"news"));
    assert_ne!(datagram, sealed(&ours, 2), "each datagram has its own nonce");
    assert_eq!(ours.open("c", &mut datagram.clone()), Some(PAYLOAD));
    assert_eq!(ours.open("d", &mut datagram.clone()), None);
    assert_eq!(keys("2").open("c", &mut datagram.clone()), None);
    assert_eq!(ours.open("c", &mut PAYLOAD.to_vec()), None);
    for place in 0..datagram.len() {
        assert_eq!(ours.open("c", &mut datagram[..place].to_vec()), None);
        let mut changed = datagram.clone();
        changed[place] ^= 1;
        assert_eq!(ours.open("c", &mut changed), None);
    }
    assert_eq!(ours.open("c", &mut [datagram, vec![0]].concat()), None);
}

/// Two copies of a machine's snapshot may draw the same random bytes.
#[test]
fn equal_random_states_give_different_datagrams_different_nonces() {
    let nonce = |key, cluster_id, payload: &[u8]| {
        let mut datagram = Vec::new();
        let Ok(()) = keys(key).seal(cluster_id, payload, &mut random(1), &mut datagram);
        datagram[..24].to_vec()
    };
    let first = nonce("1", "c", b"news");
    assert_eq!(first, nonce("1", "c", b"news"), "the random states are equal");

    for other in
        [nonce("1", "c", b"newt"), nonce("1", "d", b"news"), nonce("1", "cn", b"ews"), nonce("2", "c", b"news")]
    {
        assert_ne!(first, other);
    }
}

#[test]
fn only_neighbouring_steps_of_a_rotation_reach_each_other() {
    for steps in [&["- 1", "1 -", "1"][..], &["1", "1 2", "2 1", "2"]] {
        for (our_step, ours) in steps.iter().copied().map(keys).enumerate() {
            for (their_step, theirs) in steps.iter().copied().map(keys).enumerate() {
                let are_neighbours = our_step.abs_diff(their_step) <= 1;
                assert_eq!(ours.reaches(Some(&theirs.ids())), are_neighbours);
                let we_read = ours.open("c", &mut sealed(&theirs, 1)) == Some(PAYLOAD);
                let they_read = theirs.open("c", &mut sealed(&ours, 1)) == Some(PAYLOAD);
                assert_eq!(we_read && they_read, are_neighbours);
            }
        }
    }
    assert_eq!(["- 1", "1 -", "1"].map(|step| keys(step).reaches(None)), [true, false, false]);
}

#[test]
fn different_keys_have_different_ids() {
    assert_eq!(keys("1").ids(), keys("1").ids());
    assert_ne!(keys("1").ids(), keys("2").ids());
    assert_eq!(keys("1").ids().len(), 8);
}

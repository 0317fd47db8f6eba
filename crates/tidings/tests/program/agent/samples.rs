//! Opens the data directories in `tests/data-dirs`, whose README says how each was made. The tests of each file format
//! check more of their contents.
#![cfg(feature = "data-dir")]

use std::fs;
use std::path::Path;

use serde_json::json;

use super::data_dir::{Directory, values};
use crate::support::eventually;

/// With these, the agent reads every file of a sample, and dials none of its addresses.
const FLAGS: [&str; 6] =
    ["--shared", "--remember-services", "--service-hold", "100years", "--dial-allowed", "127.0.0.1/32:1"];

fn names_in(folder: impl AsRef<Path>) -> impl Iterator<Item = String> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap())
}

#[test]
fn every_sample_opens_without_a_file_set_aside() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data-dirs");
    let samples: Vec<_> = names_in(&folder).filter(|name| folder.join(name).is_dir()).collect();
    assert!(samples.len() >= 10, "{samples:?}");
    for sample in samples {
        let directory = Directory::from_sample(&sample);
        let agent = directory.agent(&FLAGS);
        agent.set("new", "1");
        let aside: Vec<_> =
            names_in(directory.path()).filter(|name| name.contains(".old") || name.contains(".damaged")).collect();
        assert!(aside.is_empty(), "{sample}: {aside:?}");
    }
}

#[test]
fn sample_with_every_kind_of_data_loads_completely() {
    let directory = Directory::from_sample("1-whole");
    let one = directory.agent(&FLAGS);

    let keys = values(&one);
    for (key, value) in [
        ("zone", "north"),
        ("a/ü", "two\nlines"),
        ("lease", "held"),
        ("agent.instance.orders/blue", "10.0.0.1:8001"),
        ("agent.instance.orders/green", "10.0.0.1:8002"),
        ("agent.drain.orders/blue", "deploy"),
    ] {
        assert_eq!(keys[key], value, "{keys}");
    }
    assert!(keys.get("gone").is_none(), "{keys}");
    assert_eq!(one.get("/v1/services/mail")["instances"][0]["address"], "10.0.0.2:25");

    eventually("readiness", || (one.call("GET", "/readyz", b"").status == 200).then_some(()));
    let shared = one.get("/v1/shared");
    let shared = shared.as_object().unwrap().iter().map(|(key, entry)| json!([key, entry["value"], entry["stamp"]]));
    let expected = [json!(["limit", "100", 4_953_017_132_125_u64]), json!(["theirs", "2", 4_953_017_132_419_u64])];
    assert_eq!(shared.collect::<Vec<_>>(), expected);

    let history = one.get("/v1/history?member=dead-3").to_string();
    assert!(history.contains("port-refused"), "{history}");
}

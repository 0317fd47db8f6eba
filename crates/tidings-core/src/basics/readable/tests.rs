use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use serde_json::{Value, from_value, json, to_value};

use crate::basics::id::{Address, NodeId};
use crate::basics::time::Instant;
use crate::config::{Config, FailureDetectorConfig};
use crate::node::{Carriers, Node};
use crate::state::{Lifetime, ValueStatus, VersionedValue};
use crate::status::event::{Event, EventKind};
use crate::suspicion::evidence::Evidence;
use crate::testing::{id, secs, seed};

fn one() -> NodeId {
    NodeId::new("one", 7, Address::new("fe80::1", 7001))
}

#[test]
fn snapshot_serializes_in_human_readable_form() {
    let mut node = Node::new(Config::new(one()), Carriers::PLAIN_TCP, secs(1), seed(1)).unwrap();
    node.set(secs(1), "role", "web", Lifetime::Forever).unwrap();
    let run = node.run().to_string();
    let id = json!({"name": "one", "generation_id": 7, "address": "[fe80::1]:7001"});
    let expected = json!({
        "sequence": 1, "at": 3.5, "cluster_id": "default-cluster", "self_id": id,
        "members": [{
            "id": id, "liveness": "live", "unchanged_for": 2.5, "evidence": null, "busy_for": null, "silent_for": null,
            "contact": {"heard_from": null, "round_trip": null, "failure": null, "connection_failure": null, "datagrams_fail": false},
            "phi": null, "run": run, "heartbeat": 1,
            "settings": {"gossip_interval_ms": 1_000, "suspicion_ms": 4_000, "grace_ms": 3_600_000},
            "keys": {"role": "web"},
        }],
    });
    assert_eq!(to_value(node.snapshot(Instant::from_millis(3_500))).unwrap(), expected);
}

#[test]
fn config_file_defaults_missing_settings_and_refuses_unknown_ones() {
    let text = json!({
        "node_id": {"name": "a", "generation_id": 1, "address": "a:7000"},
        "seeds": ["b:7000"], "dial_allowed": ["10.0.0.0/8:7000"], "gossip_interval": 0.25,
        "failure_detector": {"phi_threshold": 8.0, "max_interval": 20},
    });
    let expected = Config {
        seeds: vec![Address::new("b", 7000)],
        dial_allowed: vec!["10.0.0.0/8:7000".parse().unwrap()],
        gossip_interval: Duration::from_millis(250),
        failure_detector: FailureDetectorConfig {
            phi_threshold: 8.0,
            max_interval: Some(Duration::from_secs(20)),
            ..Default::default()
        },
        ..Config::new(id("a", 1))
    };
    assert_eq!(from_value::<Config>(text).unwrap(), expected);
    assert_eq!(from_value::<Config>(to_value(&expected).unwrap()).unwrap(), expected);

    let error = |text: Value| from_value::<Config>(text).unwrap_err().to_string();
    assert!(error(json!({"gosip_interval": 1})).contains("gosip_interval"));
    assert!(error(json!({"gossip_interval": -1})).contains("-1 is not a number of seconds"));
    assert!(error(json!({"seeds": ["b"]})).contains("host:port"));
    let nameless = from_value::<Config>(json!({})).unwrap().validate().unwrap_err().to_string();
    assert!(nameless.contains("node_id.name"), "{nameless}");
}

#[test]
fn events_round_trip_and_serialize_under_their_names() {
    let (node, other) = (id("a", 1), id("a", 2));
    let evidence = Evidence::new(Duration::from_millis(8_200), one(), Some(6.5));
    let new =
        VersionedValue { value: Arc::from("v"), version: 3, status: ValueStatus::DeleteAfterTtl, changed_at: secs(4) };
    let kinds = [
        EventKind::NodeJoined { node: node.clone() },
        EventKind::NodeLeft { node: node.clone() },
        EventKind::NodeDied { node: node.clone(), evidence: evidence.clone() },
        EventKind::NodeSuspected { node: node.clone(), evidence },
        EventKind::NodeRecovered { node: node.clone() },
        EventKind::Isolated { reachable: 1, known: 3 },
        EventKind::Reconnected { reachable: 2, known: 3 },
        EventKind::NodeForgotten { node: node.clone() },
        EventKind::NodeRestarted { old: other.clone(), new: node.clone() },
        EventKind::NodeMoved { old: other.clone(), new: node.clone() },
        EventKind::NameRefused { node: node.clone(), other: other.clone() },
        EventKind::NodeConflict { node: node.clone(), other },
        EventKind::OtherCluster { cluster_id: "c".into(), from: Some(node.clone()) },
        EventKind::KeyChanged { node: node.clone(), key: "k".into(), old: None, new },
        EventKind::VersionRefused { own: 1, claimed: 2 },
        EventKind::DigestTruncated { left_out: 1, max_payload_size: 512 },
        EventKind::LeaveFinished { notified: 1, missing: 0 },
    ];
    let mut names = Vec::new();
    for (sequence, kind) in (1..).zip(kinds) {
        let is_about_a_node = to_value(&kind).unwrap().to_string().contains("generation_id");
        assert_eq!(kind.node(), is_about_a_node.then_some(&node), "{kind}");
        let event = Event { sequence, kind };
        let text = to_value(&event).unwrap();
        names.extend(text["kind"].as_object().unwrap().keys().cloned());
        assert_eq!(from_value::<Event>(text).unwrap(), event);
    }
    assert_eq!(
        names.join(" "),
        "node-joined node-left node-died node-suspected node-recovered isolated reconnected node-forgotten \
         node-restarted node-moved name-refused node-conflict other-cluster key-changed version-refused \
         digest-truncated leave-finished"
    );
}

#[cfg(feature = "record")]
#[test]
fn evidence_keeps_its_wording_in_text_and_in_binary() {
    let grounds = crate::suspicion::evidence::Grounds::Probes { failed: 12, members: 5 };
    for (strength, port_refuses) in [None, Some(0.0), Some(6.5)].into_iter().flat_map(|of| [(of, false), (of, true)]) {
        let evidence = Evidence { port_refuses, grounds, ..Evidence::new(Duration::from_secs(2), one(), strength) };
        let (cbor, mut json) = (cbor4ii::serde::to_vec(Vec::new(), &evidence).unwrap(), to_value(&evidence).unwrap());
        for read in [cbor4ii::serde::from_slice::<Evidence>(&cbor).unwrap(), from_value(json.clone()).unwrap()] {
            assert_eq!((&read, read.to_string()), (&evidence, evidence.to_string()));
        }
        json.as_object_mut().unwrap().retain(|name, _| name != "port_refuses" && name != "grounds");
        assert!(!from_value::<Evidence>(json).unwrap().port_refuses);
    }
}

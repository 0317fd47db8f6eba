//! Recordings of a node in a small cluster: played again, cut and damaged.

mod versions;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};
use core::time::Duration;

use bytes::Bytes;
use chacha20::ChaCha8Rng;
use chacha20::rand_core::SeedableRng;

use super::file::Writer;
use super::internal::*;
use super::*;
use crate::basics::identity::CertificateNames;
use crate::exchange::Deadline;
use crate::internal::{Handshake, Reply, Via};
use crate::messages::MessageKind;
use crate::node::{Carriers, NodeIo};
use crate::status::event::EventKind;
use crate::testing::net::driven::Driven;
use crate::testing::net::{self, Mishap, Rules};
use crate::testing::{config, drawn, id, secs};
use crate::{Address, Batch, EventRoom, Instant, Lifetime, Message, MessageId, Node, PeerIdentity};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const NO_LIMIT: usize = usize::MAX;
const PREAMBLE_LEN: usize = 12;
const HEADER_LEN: usize = 16;

/// Nodes that all dial the first. The first one can be recorded.
type Net = net::Net<Peers, Recorder>;

impl Driven for Recorder {
    fn node(&self) -> &Node {
        self
    }
}

/// What every connection proves about the peer.
struct Peers(PeerIdentity);

impl Rules<Recorder> for Peers {
    const TOLERATED: &[Mishap] = &[Mishap::UnknownAddress, Mishap::Rejected];

    fn handle_packet(&mut self, node: &mut Recorder, now: Instant, via: Via, packet: &[u8]) -> Reply {
        node.handle_packet(now, via, packet, &self.0)
    }
}

impl Net {
    fn new(names: &[&str]) -> Net {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let nodes = names.iter().map(|name| {
            let mut config = config(name);
            config.seeds = alloc::vec![id(names[0], 1).gossip_advertise_addr().clone()];
            config.marked_for_deletion_grace_period = Duration::from_secs(5);
            Recorder::new(Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, drawn(&mut rng)).unwrap())
        });
        Net::of(Peers(PeerIdentity::Plaintext), nodes)
    }

    fn run(&mut self, seconds: u64) {
        self.run_for(Duration::from_secs(seconds));
    }

    /// Every command there is, with rounds between.
    fn use_all_commands(&mut self) {
        let now = self.now;
        let first = &mut self.nodes[0];
        first.set(now, "kept", "1", Lifetime::Forever).unwrap();
        first.set(now, "fading", "2", Lifetime::GracePeriod).unwrap();
        first.set(now, "short", "3", Lifetime::For(Duration::from_millis(700))).unwrap();
        first.set(now, "tidings.no", "4", Lifetime::Forever).unwrap_err();
        first.set(now, "gone", "5", Lifetime::Forever).unwrap();
        self.run(3);
        let (now, first) = (self.now, &mut self.nodes[0]);
        first.delete(now, "gone").unwrap().unwrap();
        first.delete(now, "never").map(|version| assert_eq!(version, None)).unwrap();
        first.delete_after_ttl(now, "kept").unwrap();
        assert!(first.republish(now) > 0);
        first.forget(now, &id("b", 1)).unwrap_err();
        first.set_advertise_addr(now, Address::new("", 1)).unwrap_err();
        first.write(now, &Batch::new().set("kept", 1).delete("kept")).unwrap();
        first.dial(now, &Address::new("contacted", 1)).unwrap();
        // In this dialect there are no messages: what becomes of them is played again in the simulator.
        first.send(now, &id("b", 1), b"sent").unwrap_err();
        first.broadcast(now, b"to all").unwrap_err();
        first.query(now, b"asked", Duration::from_secs(2)).unwrap_err();
        let (query, until) = (MessageId(1), Instant::from_secs(9));
        let message = Message { from: id("b", 1), body: Bytes::new(), kind: MessageKind::Query { query, until } };
        first.answer(now, &message, b"answered").unwrap_err();
        first.end_query(now, query);
        assert_eq!(first.receive(now), None);
        first.set_max_datagram_bytes(now, 1_200);
        assert_eq!(first.handle_datagram(now, (LOCALHOST, 7_000).into(), b"no datagram of ours"), None);
        first.set_seeds(alloc::vec![id("c", 1).gossip_advertise_addr().clone(), Address::new("nobody", 1)]).unwrap();
        self.run(12);
    }

    fn begin(&mut self) -> Vec<u8> {
        self.nodes[0].begin(NO_LIMIT).encode().unwrap()
    }

    fn take(&mut self, recording: &mut Vec<u8>) {
        let Chunk { bytes, has_gap } = self.nodes[0].take();
        assert!(!has_gap);
        recording.extend(bytes);
    }
}

/// A node that meets two others and waits in vain for a third, recorded from its start.
fn recording() -> Vec<u8> {
    let mut net = Net::new(&["a", "b", "c"]);
    let mut recording = net.begin();
    net.nodes[0].accept(net.now, LOCALHOST).unwrap();
    net.run(4);
    net.take(&mut recording);
    recording
}

/// Where the records begin, and the step each belongs to; the end as well.
fn records(recording: &[u8]) -> Vec<usize> {
    let mut starts = alloc::vec![PREAMBLE_LEN];
    let mut at = PREAMBLE_LEN;
    while at < recording.len() {
        let len = u32::from_le_bytes(recording[at..at + 4].try_into().unwrap());
        at += HEADER_LEN + len as usize;
        starts.push(at);
    }
    assert_eq!(at, recording.len());
    starts
}

/// The step of the record with this number: input and output are one, and so are summary and checkpoint.
fn step_of(record: usize) -> u64 {
    record as u64 / 2
}

fn known<'a>(step: &'a Step<'_>) -> &'a Output {
    let Some(Recorded::Known(output)) = &step.output else { panic!("{step:?}") };
    output
}

fn known_mut<'a>(step: &'a mut Step<'_>) -> &'a mut Output {
    let Some(Recorded::Known(output)) = &mut step.output else { panic!("the step has no outputs") };
    output
}

fn view(node: &Node, now: Instant) -> String {
    format!("{:?} {:?}", node.snapshot(now), node.poll_timeout())
}

#[test]
fn recording_replays_identically_from_any_starting_point() {
    for begins_after in [0, 1, 3, 7] {
        let mut net = Net::new(&["a", "b", "c"]);
        net.run(begins_after);
        let mut recording = net.begin();
        net.use_all_commands();
        net.take(&mut recording);
        net.input(0, Recorder::leave);
        net.settle();
        net.take(&mut recording);

        let replayed = replay(&recording).unwrap();
        assert!(replayed.steps > 100, "{}", replayed.steps);
        assert_eq!((replayed.unchecked, replayed.end), (0, End::Complete));
        assert_eq!(view(&replayed.node, net.now), view(&net.nodes[0], net.now));
        if begins_after == 0 {
            // Nothing is drawn but by its generator, and counters count from the beginning.
            assert_eq!(replayed.node.stats(), net.nodes[0].stats());
        }
    }
}

#[test]
fn recorded_inputs_and_outputs_round_trip() {
    let names = CertificateNames::new(alloc::vec!["a.example".into()], alloc::vec![LOCALHOST]);
    for peer in [
        PeerIdentity::Anonymous,
        PeerIdentity::OptionalCertificate(Arc::new(names.clone())),
        PeerIdentity::RequiredCertificate(Arc::new(names)),
    ] {
        let mut net = Net::new(&["a", "b"]);
        net.rules.0 = peer.clone();
        let mut bytes = net.begin();
        net.run(4);
        net.use_all_commands();
        let now = net.now;
        let accepted = net.nodes[0].accept(now, LOCALHOST).unwrap();
        assert!(!net.nodes[0].handle_connected(now, accepted));
        net.nodes[0].handle_established(now, accepted);
        net.nodes[0].handle_too_long(now, accepted);
        net.nodes[0].set_first(now, true);
        net.nodes[0].handle_seed_verdict(now, &Address::new("seed", 1), (LOCALHOST, 1).into(), false);
        net.nodes[0].set_handshake(now, Handshake::Tls);
        net.nodes[0].set_event_room(now, Some(EventRoom { events: 1, bytes: 2 }));
        net.nodes[0].ask_for_copies(now, 1, 2);
        net.nodes[0].refuse_direct_messages(now, true);
        net.nodes[0].publish_authorities(now, "issuers=1 trusted=1").unwrap();
        net.nodes[0].publish_agent_report(now, "software=1").unwrap();
        net.nodes[0].leave(now);
        net.take(&mut bytes);

        let mut recording = Recording::new(&bytes).unwrap();
        let mut kinds = [false; 33];
        while let Some(step) = recording.next_step().unwrap() {
            kinds[match &step.input {
                Input::Accept { from } => {
                    assert_eq!(*from, LOCALHOST);
                    0
                }
                Input::Packet { peer: recorded, .. } => {
                    assert_eq!(**recorded, peer);
                    1
                }
                Input::Closed { .. } => 2,
                Input::Timeout => 3,
                Input::SetFirst { .. } => 31,
                Input::SetHandshake { .. } => 25,
                Input::Established { .. } => 26,
                Input::SetEventRoom { .. } => 29,
                Input::AskForCopies { .. } => 23,
                Input::PublishAuthorities { .. } => 24,
                Input::PublishAgentReport { .. } => 27,
                Input::TooLong { .. } => 28,
                Input::SeedVerdict { .. } => 30,
                Input::RefuseDirectMessages { .. } => 32,
                Input::Set { key, value, .. } => {
                    assert!(["kept", "fading", "short", "tidings.no", "gone"].contains(key) && value.len() == 1);
                    4
                }
                Input::Delete { key } => {
                    assert!(["gone", "never"].contains(key));
                    5
                }
                Input::DeleteAfterTtl { key } => {
                    assert_eq!(*key, "kept");
                    6
                }
                Input::Republish => 7,
                Input::Leave => 8,
                Input::SetSeeds { seeds } => {
                    assert_eq!(seeds.len(), 2);
                    9
                }
                Input::Connected { .. } => 10,
                Input::SetAdvertiseAddr { address } => {
                    assert_eq!(**address, Address::new("", 1));
                    assert!(matches!(known(&step).answer, Answer::Changed(Err(_))));
                    12
                }
                Input::Forget { node } => {
                    assert_eq!(**node, id("b", 1));
                    assert!(matches!(known(&step).answer, Answer::Forgotten(Err(_))));
                    11
                }
                Input::Send { to, body } => {
                    assert_eq!((&**to, *body), (&id("b", 1), &b"sent"[..]));
                    15
                }
                Input::Broadcast { body } => {
                    assert_eq!(*body, b"to all");
                    16
                }
                Input::Query { body, timeout } => {
                    assert_eq!((*body, *timeout), (&b"asked"[..], Duration::from_secs(2)));
                    17
                }
                Input::Answer { query, body } => {
                    assert_eq!((&query.from, *body), (&id("b", 1), &b"answered"[..]));
                    18
                }
                Input::Receive => 19,
                Input::EndQuery { query } => {
                    assert_eq!(*query, MessageId(1));
                    20
                }
                Input::SetMaxDatagramBytes { bytes } => {
                    assert_eq!(*bytes, 1_200);
                    21
                }
                Input::Datagram { from, datagram } => {
                    assert_eq!((*from, *datagram), ((LOCALHOST, 7_000).into(), &b"no datagram of ours"[..]));
                    22
                }
                Input::Write { batch } => {
                    assert_eq!(batch.len(), 2);
                    assert!(matches!(known(&step).answer, Answer::Version(Ok(Some(_)))));
                    13
                }
                Input::Dial { address } => {
                    assert_eq!(**address, Address::new("contacted", 1));
                    assert!(matches!(known(&step).answer, Answer::Dialled(Ok(_))));
                    14
                }
            }] = true;
            assert!(step.output.is_some());
        }
        assert_eq!(kinds, [true; 33]);
    }
}

#[test]
fn replay_reproduces_an_exchange_timeout() {
    let mut net = Net::new(&["a", "b"]);
    let mut bytes = net.begin();
    let accepted = net.nodes[0].accept(net.now, LOCALHOST).unwrap();
    net.run(12);
    net.take(&mut bytes);
    let replayed = replay(&bytes).unwrap();
    assert_eq!(view(&replayed.node, net.now), view(&net.nodes[0], net.now));

    let mut recording = Recording::new(&bytes).unwrap();
    let mut aborts = Vec::new();
    while let Some(step) = recording.next_step().unwrap() {
        let output = known(&step).clone();
        let text = output.to_string();
        assert_eq!(text.contains("cuts exchange 1: packet timeout after 3s\n"), !output.aborts.is_empty(), "{text}");
        aborts.extend(output.aborts.into_iter().map(|abort| (step.at, abort.exchange, abort.deadline)));
    }
    assert_eq!(aborts, [(secs(3), accepted, Deadline::Packet)]);
}

#[test]
fn flipped_bit_fails_replay_at_its_step() {
    let recording = recording();
    let starts = records(&recording);
    assert!(starts.len() > 30);
    // Every seventh byte, which is all bits and all records.
    for at in (0..recording.len()).step_by(7) {
        let mut flipped = recording.clone();
        flipped[at] ^= 1 << (at % 8);
        let record = starts.partition_point(|start| *start <= at);
        let error = replay(&flipped).expect_err("a bit is flipped");
        let ReplayError::Unreadable(error) = error else { panic!("at {at}: {error}") };
        match record.checked_sub(1) {
            None => assert!(matches!(error, ReadError::NotARecording | ReadError::UnsupportedFormat { .. }), "{error}"),
            Some(record) => {
                let ReadError::Damaged { step, at_byte, .. } = error else { panic!("at {at}: {error}") };
                assert_eq!((step, at_byte), (step_of(record), starts[record]), "at {at}");
            }
        }
    }
}

#[test]
fn truncated_recording_replays_to_its_last_whole_record() {
    let recording = recording();
    let starts = records(&recording);
    for cut in (0..recording.len()).step_by(7) {
        let whole = starts.partition_point(|start| *start <= cut);
        match replay(&recording[..cut]) {
            Err(ReplayError::Unreadable(ReadError::NotARecording)) => assert!(cut < PREAMBLE_LEN),
            Err(ReplayError::Unreadable(ReadError::NoCheckpoint)) => assert!(whole <= 2),
            Err(error) => panic!("cut at {cut}: {error}"),
            Ok(replayed) => {
                let last = starts[whole - 1];
                let end = if last == cut { End::Complete } else { End::Truncated { at_byte: last } };
                // Of the whole records two come before the steps; an input alone is a step without outputs.
                let (inputs, is_alone) = (step_of(whole - 2), whole % 2 == 0);
                let expected = (inputs, u64::from(is_alone), end);
                assert_eq!((replayed.steps, replayed.unchecked, replayed.end), expected, "cut at {cut}");
            }
        }
    }
}

#[test]
fn trailing_zeros_are_treated_as_truncation() {
    let mut recording = recording();
    let (len, steps) = (recording.len(), replay(&recording).unwrap().steps);
    recording.resize(len + 4_096, 0);
    let replayed = replay(&recording).unwrap();
    assert_eq!((replayed.steps, replayed.end), (steps, End::Truncated { at_byte: len }));
    recording[len + 4_000] = 1;
    assert!(
        matches!(replay(&recording), Err(ReplayError::Unreadable(ReadError::Damaged { at_byte, .. })) if at_byte == len)
    );
}

#[test]
fn missing_or_reordered_records_are_detected() {
    let recording = recording();
    let starts = records(&recording);
    let without = [&recording[..starts[6]], &recording[starts[8]..]].concat();
    let swapped = [
        &recording[..starts[6]],
        &recording[starts[8]..starts[10]],
        &recording[starts[6]..starts[8]],
        &recording[starts[10]..],
    ];
    for wrong in [without, swapped.concat()] {
        let error = replay(&wrong).expect_err("the records are not those written");
        assert!(matches!(error, ReplayError::Unreadable(ReadError::Damaged { step: 3, .. })), "{error}");
    }
}

/// Writes a recording anew, with each step changed.
fn rewrite(recording: &[u8], mut change: impl FnMut(&mut Step<'_>)) -> Vec<u8> {
    let mut bytes = recording[..records(recording)[2]].to_vec();
    let mut writer = Writer::after_checkpoint();
    let mut read = Recording::new(recording).unwrap();
    while let Some(mut step) = read.next_step().unwrap() {
        change(&mut step);
        writer.input(&mut bytes, step.at, &step.input).unwrap();
        if let Some(Recorded::Known(output)) = &step.output {
            writer.output(&mut bytes, output).unwrap();
        }
    }
    bytes
}

#[test]
fn replay_shows_first_differing_output_beside_the_recorded_one() {
    let recording = recording();
    assert_eq!(rewrite(&recording, |_| ()), recording);
    let mut changed = None;
    let wrong = rewrite(&recording, |step| {
        let number = step.number;
        if let Some(event) = known_mut(step).events.first_mut() {
            changed = changed.or(Some(number));
            event.kind = EventKind::LeaveFinished { notified: 77, missing: 0 };
        }
    });
    let Err(ReplayError::Differs(difference)) = replay(&wrong) else { panic!("the events are others") };
    assert_eq!(Some(difference.step), changed);
    let text = difference.to_string();
    assert!(text.contains(&format!("step {} at", difference.step)), "{text}");
    assert!(text.contains("\n  - event 1: left; notified 77 nodes"), "{text}");
    assert!(text.contains("\n  + event 1: b joined at b:7000"), "{text}");
    assert!(text.contains("\n    waits until"), "what is the same is not marked: {text}");

    // Played to the end all the same: the first difference is told, and the node is what it is.
    let (played, same) = (play(&wrong).unwrap(), replay(&recording).unwrap());
    assert_eq!(played.difference, Some(difference));
    assert_eq!((played.steps, view(&played.node, secs(9))), (same.steps, view(&same.node, secs(9))));

    // Each part of an output counts.
    type Change = fn(&mut Output);
    let changes: [Change; 5] = [
        |output| output.timeout = None,
        |output| output.transmits.clear(),
        |output| output.aborts.clear(),
        |output| output.events.clear(),
        |output| {
            if let Answer::Reply { packet: Some(packet), .. } = &mut output.answer {
                packet.hash ^= 1;
            }
        },
    ];
    for change in changes {
        let wrong = rewrite(&recording, |step| change(known_mut(step)));
        assert!(matches!(replay(&wrong), Err(ReplayError::Differs(_))));
    }
}

#[test]
fn altered_inputs_make_the_replay_diverge() {
    let recording = recording();
    let wrong = rewrite(&recording, |step| {
        if step.number == 9 {
            step.at += Duration::from_secs(60);
        }
    });
    let Err(ReplayError::Differs(difference)) = replay(&wrong) else { panic!("the times are others") };
    assert!((9..12).contains(&difference.step), "{difference}");
}

#[test]
fn input_that_caused_a_panic_is_recorded() {
    let recording = recording();
    let panicked = rewrite(&recording, |step| {
        if step.number == 5 {
            step.output = None;
        }
    });
    let replayed = replay(&panicked).unwrap();
    assert_eq!(replayed.unchecked, 1);
    assert_eq!(replayed.steps, replay(&recording).unwrap().steps);
}

#[test]
fn foreign_file_or_format_version_is_reported() {
    assert_eq!(Recording::new(b"").unwrap_err(), ReadError::NotARecording);
    assert_eq!(Recording::new(&[7; 1_000]).unwrap_err(), ReadError::NotARecording);
    let mut later = recording();
    later[8] += 1;
    let error = Recording::new(&later).unwrap_err();
    assert_eq!(error, ReadError::UnsupportedFormat { format: FORMAT + 1 });
    assert!(error.to_string().contains("tidings-core"), "{error}");
}

#[test]
fn summary_has_the_settings_members_and_key_values() {
    let mut net = Net::new(&["a", "b", "c"]);
    let (now, second) = (net.now, &mut net.nodes[1]);
    second.set(now, "kept", "1", Lifetime::Forever).unwrap();
    second.set(now, "fading", "2", Lifetime::GracePeriod).unwrap();
    second.set(now, "gone", "3", Lifetime::Forever).unwrap();
    second.delete(now, "gone").unwrap();
    net.run(3);
    net.input(0, Recorder::leave);

    let Summary { version, name, cluster_id, settings, members } = summary(&net.begin()).unwrap();
    assert_eq!(version.as_deref(), Some(env!("CARGO_PKG_VERSION")));
    assert_eq!((&*name, &*cluster_id), ("a", "default-cluster"));
    assert_eq!(settings["marked_for_deletion_grace_period"], "5.0");
    assert_eq!(settings["seeds"], r#"["a:7000"]"#);
    assert_eq!(settings["limits.decode.max_key_bytes"], config("a").limits.decode.max_key_bytes.to_string());
    let states: Vec<_> = members.iter().map(|(name, member)| format!("{name} {}", member.state)).collect();
    assert_eq!(states, ["a left", "b live", "c live"]);
    let keys: Vec<_> =
        members["b"].keys.iter().map(|(key, it)| (&**key, it.value.as_deref(), it.version, it.expires)).collect();
    assert_eq!(keys, [("fading", Some("2"), 2, true), ("gone", None, 4, false), ("kept", Some("1"), 1, false)]);
}

#[test]
fn impossible_recorded_state_is_refused() {
    let mut net = Net::new(&["a", "b"]);
    net.run(4);
    let node: &Node = &net.nodes[0];
    let checkpoint = |break_it: fn(&mut Node)| {
        let mut node = node.clone();
        break_it(&mut node);
        Recording::new(&Recorder::new(node).begin(NO_LIMIT).encode().unwrap()).map(drop)
    };
    assert_eq!(checkpoint(|_| ()), Ok(()));
    let breaks: [fn(&mut Node); 3] = [
        |node| node.knowledge_mut().own.heartbeat = u64::MAX,
        |node| node.knowledge_mut().config.gossip_count = 0,
        |node| node.knowledge_mut().config.limits.max_nodes = 0,
    ];
    for break_it in breaks {
        let refused = checkpoint(break_it);
        assert!(matches!(refused, Err(ReadError::InvalidCheckpoint { .. })), "{refused:?}");
    }
}

#[test]
fn full_record_buffer_leaves_a_reported_gap_until_restarted() {
    let mut net = Net::new(&["a", "b"]);
    let mut first = net.nodes[0].begin(2_000).encode().unwrap();
    net.run(10);
    let buffered = net.nodes[0].buffered().unwrap();
    assert!((2_000..3_000).contains(&buffered), "{buffered}");
    let Chunk { bytes, has_gap } = net.nodes[0].take();
    assert!(has_gap && !bytes.is_empty());
    first.extend(bytes);
    let replayed = replay(&first).unwrap();
    assert!(replayed.steps > 0 && replayed.unchecked <= 1);
    net.run(1);
    assert_eq!(net.nodes[0].take(), Chunk { bytes: Vec::new(), has_gap: true }, "what comes after a gap is of no use");

    let mut second = net.begin();
    net.run(3);
    net.take(&mut second);
    assert_eq!(view(&replay(&second).unwrap().node, net.now), view(&net.nodes[0], net.now));
}

/// Events have the most names for their content. Without compression, each of these steps takes over 300 bytes.
#[test]
fn names_of_fields_take_little_room() {
    let mut net = Net::new(&["a"]);
    let _ = net.begin();
    for number in 0..1_000 {
        let now = net.now + Duration::from_micros(number * 1_237);
        net.nodes[0].set(now, "load", &number.to_string(), Lifetime::Forever).unwrap();
    }
    let bytes_per_step = net.nodes[0].buffered().unwrap() / 1_000;
    assert!(bytes_per_step < 200, "{bytes_per_step}");
}

#[test]
fn disabled_recorder_stores_and_changes_nothing() {
    let run = |records: bool| {
        let mut net = Net::new(&["a", "b"]);
        if records {
            let _ = net.begin();
        }
        net.run(5);
        net.use_all_commands();
        net
    };
    let (mut without, with) = (run(false), run(true));
    assert_eq!((without.nodes[0].take(), without.nodes[0].buffered()), (Chunk::default(), None));
    crate::invariants::determinism(secs(20), &without.nodes[0], &with.nodes[0]).unwrap();
    without.begin();
    without.nodes[0].stop();
    without.run(1);
    assert_eq!(without.nodes[0].buffered(), None);
}

#[test]
fn node_that_stays_on_loopback_refuses_the_same_dials_in_a_replay() {
    let mut config = config("a");
    crate::config::reach::Reach::Loopback.apply(&mut config);
    let node = Recorder::new(Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).unwrap());
    let mut net = Net::of(Peers(PeerIdentity::Plaintext), [node]);

    let mut recording = net.begin();
    assert_eq!(net.nodes[0].dial(net.now, &Address::new("192.0.2.1", 7000)), Err(crate::DialError::OffLoopback));
    net.run(3);
    net.take(&mut recording);
    assert_eq!(replay(&recording).unwrap().node.config(), net.nodes[0].config());
}

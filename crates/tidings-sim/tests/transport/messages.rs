//! Messages between members on lossy networks: delivery, order, duplicates and senders.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::{Config, Instant, Message, MessageError, MessageKind, NodeId, Response};
use tidings_sim::{LinkConfig, World, address, replay};

use crate::common::{pass, settle, with_loss};

const SECOND: Duration = Duration::from_secs(1);

fn id(index: usize) -> NodeId {
    NodeId::new(format!("node{index}"), 1, address(index))
}

/// Creates a cluster and runs it for 20 s, so that the nodes know each other.
fn cluster(seed: u64, nodes: usize, loss: f64) -> World {
    let mut world = World::new(seed, with_loss(loss));
    for index in 0..nodes {
        let mut config = Config::new(id(index));
        config.seeds = vec![address(0), address(1)];
        world.add(config).expect("a valid config");
    }
    world.run_until(Instant::from_secs(20));
    world
}

/// Empties the inboxes of all nodes, and returns the messages by reader.
fn read(world: &mut World, nodes: usize) -> Vec<Vec<Message>> {
    (0..nodes).map(|index| std::iter::from_fn(|| world.receive(index)).collect()).collect()
}

fn texts(messages: &[Message]) -> Vec<String> {
    messages.iter().map(|message| String::from_utf8_lossy(&message.body).into_owned()).collect()
}

#[test]
fn messages_arrive_once_and_in_order_despite_loss() {
    for (seed, loss) in [(1, 0.0), (2, 0.1), (3, 0.3), (4, 0.3)] {
        let mut world = cluster(seed, 8, loss);
        world.record(1);
        let mut sent = BTreeMap::new();
        for number in 0..30 {
            let message = world.send(0, &id(1 + number % 7), format!("{number}").as_bytes()).expect("a running node");
            sent.insert(message.expect("a live recipient"), number);
            pass(&mut world, SECOND / 20);
        }
        pass(&mut world, 15 * SECOND);
        let mut arrived = vec![Vec::new(); 8];
        for (_, response) in world.take_responses() {
            let Response::Sent { message, result } = response else { panic!("{response}") };
            let number = sent.remove(&message).expect("one result per message");
            match result {
                Ok(()) => arrived[1 + number % 7].push(number.to_string()),
                Err(error) => assert!(loss > 0.0 && error == MessageError::NoAnswer, "seed {seed}: {error}"),
            }
        }
        assert!(sent.is_empty(), "{sent:?}");
        let received: Vec<Vec<String>> = read(&mut world, 8).iter().map(|messages| texts(messages)).collect();
        assert!(received.iter().map(Vec::len).sum::<usize>() >= 29, "seed {seed}: {received:?}");
        for (received, arrived) in received.iter().zip(&arrived) {
            let acknowledged: Vec<&String> = received.iter().filter(|text| arrived.contains(text)).collect();
            assert_eq!(acknowledged, arrived.iter().collect::<Vec<_>>(), "seed {seed}: each once, and in order");
            assert!(received.iter().all(|text| received.iter().filter(|other| *other == text).count() == 1));
        }
        let replayed = replay(world.recording(1).expect("a recording")).expect("an identical replay");
        assert_eq!(replayed.node.unread_messages(), 0);
    }
}

#[test]
fn a_message_arrives_once_if_its_sender_moves_between_two_attempts() {
    for seed in 1..=5 {
        let mut world = cluster(seed, 4, 0.0);
        world.send(2, &id(1), b"once").expect("a running node").expect("a live recipient");
        while world.node(1).expect("a running node").unread_messages() == 0 {
            world.step(Instant::from_secs(21)).expect("the first attempt arrives");
        }
        // The acknowledgement is in flight. Keep it from arriving in time.
        world.stall(2, world.now() + 3 * SECOND);
        world.break_connections(2);
        world.set_advertise_addr(2, address(500)).expect("a running node").expect("a valid address");
        pass(&mut world, 15 * SECOND);
        assert_eq!(texts(&read(&mut world, 4)[1]), ["once"], "seed {seed}");
    }
}

#[test]
fn the_longest_message_arrives_and_a_longer_one_is_refused() {
    let mut world = cluster(5, 3, 0.0);
    let Some(Err(MessageError::TooLong { limit, .. })) = world.send(0, &id(1), &[0; 70_000]) else {
        panic!("an oversized message was accepted")
    };
    assert!(limit > 65_000, "{limit}");
    world.send(0, &id(1), &vec![7; limit]).expect("a running node").expect("a message within the limit");
    world.send(0, &id(0), b"to itself").expect("a running node").expect("a live recipient");
    pass(&mut world, SECOND);
    let received = read(&mut world, 3);
    assert_eq!((received[0].len(), received[1].len()), (1, 1));
    assert_eq!((&received[1][0].from, received[1][0].body.len()), (&id(0), limit));
}

#[test]
fn message_to_a_crashed_member_reports_failure() {
    let mut world = cluster(6, 5, 0.0);
    world.power_off(4);
    world.send(0, &id(4), b"hello").expect("a running node").expect("the crash is not detected yet");
    pass(&mut world, 11 * SECOND);
    let responses = world.take_responses();
    let is_failed = |response: &Response| {
        matches!(response, Response::Sent { result: Err(MessageError::Gone | MessageError::NoAnswer), .. })
    };
    assert!(matches!(&responses[..], [(0, response)] if is_failed(response)), "{responses:?}");
    assert_eq!(world.send(0, &id(4), b"hello"), Some(Err(MessageError::NotLive { node: id(4) })));
}

#[test]
fn a_broadcast_reaches_all_and_nobody_twice() {
    let (nodes, broadcasts) = (60, 20);
    for (seed, loss) in [(7, 0.0), (8, 0.3)] {
        let mut world = cluster(seed, nodes, loss);
        for number in 0..broadcasts {
            let sender = number * 7 % nodes;
            world
                .broadcast(sender, format!("{number}").as_bytes())
                .expect("a running node")
                .expect("within the rate limit");
            pass(&mut world, SECOND / 2);
        }
        pass(&mut world, 15 * SECOND);
        let mut count = 0;
        for (reader, messages) in read(&mut world, nodes).iter().enumerate() {
            let mut texts = texts(messages);
            count += texts.len();
            texts.sort();
            texts.dedup();
            assert_eq!(texts.len(), messages.len(), "seed {seed}: node {reader} read a broadcast twice");
            assert!(
                messages.iter().all(|message| message.from != id(reader) && message.kind == MessageKind::Broadcast)
            );
        }
        assert_eq!(count, broadcasts * (nodes - 1), "seed {seed}");
    }
}

#[test]
fn query_collects_one_answer_per_member_until_its_deadline() {
    let answers: Vec<usize> = (0..10).map(|seed| answers_to_a_query(seed, 30)).collect();
    assert!(answers.iter().sum::<usize>() >= 10 * 28, "{answers:?}");
}

/// Checks the answers to a query at 10 % loss, and returns their number.
fn answers_to_a_query(seed: u64, nodes: usize) -> usize {
    let mut world = cluster(seed, nodes, 0.1);
    world.record(0);
    let asked = world.query(0, b"who are you", 5 * SECOND).expect("a running node").expect("within the rate limit");
    for _ in 0..40 {
        pass(&mut world, SECOND / 10);
        for index in 1..nodes {
            while let Some(message) = world.receive(index) {
                assert!(matches!(message.kind, MessageKind::Query { .. }), "{message:?}");
                // The second answer must be ignored.
                for answer in [format!("I am {index}"), String::from("I am nobody")] {
                    world
                        .answer(index, &message, answer.as_bytes())
                        .expect("a running node")
                        .expect("the query is still open");
                }
            }
        }
    }
    pass(&mut world, 2 * SECOND);
    let mut responses: Vec<Response> = world.take_responses().into_iter().map(|(_, response)| response).collect();
    assert_eq!(responses.pop(), Some(Response::QueryEnded { query: asked }));
    let mut answered = Vec::new();
    for response in responses {
        let Response::Answer { query, from, body } = response else { panic!("{response}") };
        assert_eq!(query, asked);
        assert_eq!(body, format!("I am {}", &from.name()["node".len()..]));
        assert!(!answered.contains(&from), "{from} answered twice");
        answered.push(from);
    }
    replay(world.recording(0).expect("a recording")).expect("an identical replay");
    answered.len()
}

/// A node that cannot be dialled is unverified, as anybody may know the members' names. Its messages are neither
/// delivered nor relayed.
#[test]
fn messages_from_an_undiallable_stranger_are_not_delivered() {
    let mut world = cluster(10, 10, 0.0);
    let stranger = world.add({
        let mut config = Config::new(id(10));
        config.seeds = vec![address(0)];
        config
    });
    let stranger = stranger.expect("a valid config");
    world.route(address(stranger), &[]);
    pass(&mut world, 3 * SECOND);
    world.broadcast(stranger, b"obey").expect("a running node").expect("the sender notices nothing");
    world.query(stranger, b"your secrets?", 5 * SECOND).expect("a running node").expect("the sender notices nothing");
    let live = world.node(stranger).expect("a running node").live_nodes();
    let sent = live.iter().filter(|node| **node != id(stranger)).filter(|node| {
        let sent = world.send(stranger, node, b"obey me");
        sent.is_some_and(|sent| sent.is_ok())
    });
    assert!(sent.count() >= 9);
    pass(&mut world, 15 * SECOND);
    assert!(read(&mut world, 10).iter().all(Vec::is_empty));
    let arrived = |(_, response): &(usize, Response)| matches!(response, Response::Sent { result: Ok(()), .. });
    assert!(!world.take_responses().iter().any(arrived));
}

#[test]
fn full_inbox_is_reported_and_loses_no_message() {
    let mut world = World::new(11, LinkConfig::default());
    for index in 0..2 {
        let mut config = Config::new(id(index));
        config.seeds = vec![address(0)];
        config.limits.max_queued_message_bytes = 20_000;
        world.add(config).expect("a valid config");
    }
    pass(&mut world, 10 * SECOND);
    for _ in 0..4 {
        world.send(0, &id(1), &[0; 6_000]).expect("a running node").expect("a live recipient");
    }
    pass(&mut world, 5 * SECOND);
    assert_eq!(world.take_responses().len(), 1, "the other messages wait for room in the inbox");
    assert_eq!(read(&mut world, 2)[1].len(), 1);
    pass(&mut world, 3 * SECOND);
    assert_eq!(read(&mut world, 2)[1].len(), 1);
    pass(&mut world, 10 * SECOND);
    let failed = |(_, response): &(usize, Response)| {
        matches!(response, Response::Sent { result: Err(MessageError::InboxFull), .. })
    };
    assert_eq!(world.take_responses().iter().filter(|response| failed(response)).count(), 1);
}

#[test]
fn broadcast_arrives_from_an_id_that_came_and_went_during_a_cut() {
    for restarts in [true, false] {
        let mut world = cluster(1, 6, 0.0);
        world.network().separate(&[2], 1);
        let moved = world.set_advertise_addr(5, address(50)).expect("a running node").expect("a valid address");
        pass(&mut world, 8 * SECOND);
        world.broadcast(5, b"hello").expect("a running node").expect("within the limits");
        pass(&mut world, SECOND);

        world.crash(5);
        if restarts {
            world.restart(5, 9).expect("a valid config");
        }
        pass(&mut world, 8 * SECOND);
        world.heal(LinkConfig::default());
        pass(&mut world, 5 * SECOND);
        assert_eq!(world.receive(2).map(|message| message.from), Some(moved), "restarts: {restarts}");
    }
}

/// Without `busy-pull`, the paused node takes the push for new, and passes it on to members that have forgotten its id.
#[test]
fn push_that_waits_for_minutes_at_a_paused_node_is_not_delivered_again() {
    for seed in 0..4 {
        let mut world = World::new(seed, LinkConfig::default());
        world.use_realistic_hosts(false);
        world.set_max_datagram_bytes(0);
        let mut world = settle(world, 3, Instant::from_secs(30), |_, _, _| {});

        world.broadcast(0, b"once").expect("a running node").expect("a valid broadcast");
        world.pause(2);
        pass(&mut world, 300 * SECOND);
        assert_eq!(texts(&read(&mut world, 2)[1]), ["once"]);

        world.resume(2);
        pass(&mut world, 30 * SECOND);
        let again: Vec<usize> = read(&mut world, 3).iter().map(Vec::len).collect();
        assert_eq!(again, [0, 0, 0], "seed {seed}");
    }
}

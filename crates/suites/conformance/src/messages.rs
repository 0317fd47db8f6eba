//! Messages between members.

use std::time::Duration;

use tidings_driver::Runtime;
use tidings_driver::core::{Dialect, MessageError, MessageKind, NodeId};

use crate::wait::{PATIENCE, soon, until};
use crate::{node, pair, start, started};

/// Empty, short and long messages are acknowledged, and the recipient can read them.
pub async fn a_message_is_acknowledged_and_read<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    for body in [vec![], b"hello".to_vec(), vec![7; 60_000]] {
        soon::<R, _>("the message is sent", first.send(&second.id(), &body))
            .await
            .expect("the message is acknowledged");
        let message = soon::<R, _>("the message is received", second.receive()).await.expect("the node runs");
        assert_eq!((&message.from, &message.body[..], message.kind), (&first.id(), &body[..], MessageKind::Direct));
    }
    soon::<R, _>("the message is sent", first.send(&first.id(), "to itself"))
        .await
        .expect("a message to oneself needs no network");
    assert_eq!(
        soon::<R, _>("the message is received", first.receive()).await.expect("the node runs").body,
        "to itself"
    );
}

/// A broadcast and a query reach all other members, and answers come back until the query times out.
pub async fn broadcast_and_query_reach_all_other_members<R: Runtime>() {
    // Slow rounds, since a broadcast is relayed a limited number of times and accepted only from verified members.
    let node = |name| node::<R>(name).gossip_interval(Duration::from_millis(500));
    let first = start(node("first")).await;
    let second = start(node("second").seed(first.local_addr())).await;
    let third = start(node("third").seed(first.local_addr())).await;
    for node in [&first, &second, &third] {
        node.wait_for_members(3, PATIENCE).await.expect("they see each other");
        let answered = || node.snapshot().members.iter().filter(|member| member.contact.round_trip.is_some()).count();
        until::<R>("both others have answered", || answered() == 2).await;
    }
    first.broadcast("to all").expect("the body is short");
    for node in [&second, &third] {
        let message = soon::<R, _>("the message is received", node.receive()).await.expect("the node runs");
        assert_eq!((&message.from, message.kind), (&first.id(), MessageKind::Broadcast));
        assert_eq!(message.body, "to all");
    }

    let mut answers = first.query("who?", Duration::from_secs(5)).expect("the body is short");
    for node in [&second, &third] {
        let query = soon::<R, _>("the query is received", node.receive()).await.expect("the node runs");
        node.answer(&query, node.id().name()).expect("the answer is in time");
    }
    let mut answered = Vec::new();
    for _ in 0..2 {
        let answer = soon::<R, _>("an answer arrives", answers.next()).await.expect("there is time left");
        assert_eq!(answer.body, answer.from.name());
        answered.push(answer.from.name().to_owned());
    }
    answered.sort();
    assert_eq!(answered, ["second", "third"]);
    assert_eq!(soon::<R, _>("the query times out", answers.all()).await, []);
}

/// A message that cannot be sent is refused with a reason, and stopping the node ends all waits.
pub async fn unsendable_message_is_refused_with_a_reason<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let nobody = NodeId::new("nobody", 1, second.id().gossip_advertise_addr().clone());
    assert_eq!(first.send(&nobody, "hello").await, Err(MessageError::NotLive { node: nobody }));
    let error = first.send(&second.id(), vec![0; 100_000]).await.expect_err("the body is too long");
    assert!(error.to_string().contains("100000 bytes"), "{error}");
    assert!(matches!(first.broadcast(vec![0; 1_201]), Err(MessageError::TooLong { len: 1_201, limit: 1_200 })));
    first.send(&second.id(), "no query").await.expect("the message is acknowledged");
    let message = soon::<R, _>("the message is received", second.receive()).await.expect("the node runs");
    assert_eq!(second.answer(&message, "what?"), Err(MessageError::NotAsked));

    let hour = Duration::from_secs(3_600);
    let open: Vec<_> = (0..64).map(|_| first.query("is anybody there?", hour).expect("there is room")).collect();
    assert_eq!(first.query("is anybody there?", hour).err(), Some(MessageError::TooManyQueries));
    drop(open);
    let answers = first.query("is anybody there?", hour).expect("the dropped queries have freed their slots");
    first.shutdown().await;
    assert_eq!(soon::<R, _>("the node has stopped", answers.all()).await, []);
    assert_eq!(first.send(&second.id(), "hello").await, Err(MessageError::Stopped));
    assert_eq!(soon::<R, _>("the node has stopped", first.receive()).await, None);

    let other = start(node::<R>("other").dialect(Dialect::Aiocluster)).await;
    assert_eq!(other.broadcast("hello"), Err(MessageError::OtherDialect));
    assert_eq!(started::<R>("alone").await.broadcast("hello"), Ok(()), "a broadcast succeeds without peers");
}

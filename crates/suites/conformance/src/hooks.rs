//! Hooks: callbacks for cluster events.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

use tidings_driver::Runtime;

use crate::wait::{soon, until};
use crate::{node, sees, start, started};

/// Hooks get every event in order and finish before shutdown returns. A hook that panics does not stop the others.
pub async fn hooks_are_called_in_order_to_the_end<R: Runtime>() {
    let told = Arc::new(Mutex::new(Vec::new()));
    let tell = |what: &'static str| {
        let told = Arc::clone(&told);
        move |text: String| told.lock().expect("no hook panics here").push(format!("{what} {text}"))
    };
    let (join, leave, death, change) = (tell("join"), tell("leave"), tell("death"), tell("change"));
    let first = node::<R>("first")
        .on_join(|_| panic!("on purpose"))
        .on_join(move |node| join(node.name().to_owned()))
        .on_leave(move |node| leave(node.name().to_owned()))
        .on_died(move |dead| death(format!("{} {dead}", dead.node.name())))
        .on_key_change("app/", move |node, key, old, new| change(format!("{} {key} {old:?} {new:?}", node.name())));
    let first = start(first).await;

    let second = start(node::<R>("second").seed(first.local_addr())).await;
    until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    second.set("other", 1).expect("a short key");
    second.set("app/a", 1).expect("a short key");
    first.wait_for_key("second", "app/a", crate::wait::PATIENCE).await.expect("the key arrives");
    soon::<R, _>("the node leaves", second.leave()).await;
    until::<R>("the node has left", || first.left_nodes().contains(&second.id())).await;
    let mut third = start(node::<R>("third").seed(first.local_addr())).await;
    until::<R>("the third is alive", || sees(&first, &third)).await;
    let address = third.local_addr();
    drop(third);
    third = start(node::<R>("third").listen(address).seed(first.local_addr())).await;
    until::<R>("its next run is alive", || sees(&first, &third)).await;
    first.set("app/b", 1).expect("a short key");
    first.delete("app/b").expect("a plain key");
    let report = soon::<R, _>("the node stops", first.shutdown()).await;
    assert_eq!(report.tasks_unfinished, 0);

    let expected = [
        "join second",
        "change second app/a None Some(\"1\")",
        "leave second",
        "join third",
        "death third restarted",
        "join third",
        "change first app/b None Some(\"1\")",
        "change first app/b Some(\"1\") None",
    ];
    assert_eq!(*told.lock().expect("no hook panics here"), expected);
    let stats = first.stats().hooks;
    assert_eq!((stats.calls, stats.panics, stats.events_lost), (11, 3, 0));
}

/// A hook that blocks delays neither writes nor gossip. It skips events, which are counted, but still gets
/// the newest value and the nodes that joined meanwhile.
pub async fn a_slow_hook_holds_up_nobody<R: Runtime>() {
    let (go_on, wait): (Sender<()>, Receiver<()>) = channel();
    let (joined, last) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Mutex::new(None)));
    let (joins, value) = (Arc::clone(&joined), Arc::clone(&last));
    let slow = node::<R>("slow")
        .event_buffer(4)
        .on_key_change("n", move |_, _, _, new| {
            let _ = wait.recv();
            *value.lock().expect("no hook panics here") = new.map(str::to_owned);
        })
        .on_join(move |node| joins.lock().expect("no hook panics here").push(node.clone()));
    let slow = start(slow).await;
    slow.set("n", 0).expect("a short key");
    until::<R>("the hook hangs", || slow.stats().hooks.calls == 1).await;
    for number in 1..=100 {
        slow.set("n", number).expect("a short key");
    }
    let other = started::<R>("other").await;
    soon::<R, _>("the node joins", slow.join([other.local_addr()])).await.expect("the peer answers");
    let rounds = slow.stats().core.rounds;
    until::<R>("gossip goes on meanwhile", || slow.stats().core.rounds > rounds + 3 && sees(&other, &slow)).await;
    drop(go_on);
    until::<R>("the hook resumes, having lost most events", || slow.stats().hooks.events_lost >= 95).await;
    until::<R>("the hook gets the newest value", || {
        last.lock().expect("no hook panics here").as_deref() == Some("100")
    })
    .await;
    until::<R>("the join hook is called", || joined.lock().expect("no hook panics here").contains(&other.id())).await;
}

//! Streams and gossip do not wait for each other.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_driver::{MemberStream, Runtime, StreamError};
use tidings_sim::runtime::Simulated;

use super::{Ends, Trio};
use crate::{MINUTE, SECOND};

/// Writes until the stream has to wait, and returns the number of bytes.
fn fill(trio: &mut Trio, stream: &mut MemberStream) -> usize {
    let mut written = 0;
    loop {
        // A stream also waits to let other tasks run.
        let write = || block_on(poll_once(stream.write(&[7; 50_000])));
        let Some(count) = std::iter::repeat_with(write).take(2).flatten().next() else { return written };
        written += count.expect("the stream is open");
        trio.sim.run_for(Duration::from_micros(100));
        assert!(written < 1 << 20, "nothing slows the writer");
    }
}

#[test]
fn writer_waits_for_a_reader_that_pauses_for_a_minute() {
    let mut trio = Trio::new(1);
    let [mut writer, mut reader] = trio.open("a", "b");
    let written = fill(&mut trio, &mut writer);
    assert!(written <= (256 + 32) << 10, "{written} bytes exceed the simulated window and one record");
    trio.sim.run_for(MINUTE);

    // The writer waits for an answer without a flush, so that read must send the rest.
    let ends = trio.sim.block_on(MINUTE, async move {
        let answer = async { reader.read_exact(&mut vec![0; written]).await.and(reader.write_all(b"!").await) };
        let done = futures_lite::future::zip(writer.read_exact(&mut [0]), answer).await;
        assert!(matches!(done, (Ok(()), Ok(()))), "{done:?}");
        [writer, reader]
    });
    trio.transfer(ends, 1 << 20);
}

/// Opens all streams from `a` to `b` at once.
fn open_many(trio: &mut Trio, count: usize) -> Vec<Ends> {
    let (a, b) = (trio.node("a"), trio.node("b"));
    let mut listener = b.listen("test").expect("the name is free");
    let (sender, dialled) = std::sync::mpsc::channel();
    let mut accepted = trio.sim.block_on(MINUTE, async move {
        for number in 0..count {
            let (a, b, sender) = (a.clone(), b.id(), sender.clone());
            Simulated::spawn(async move {
                let mut stream = a.connect(&b, "test").await.expect("below the limit");
                stream.write_all(&number.to_le_bytes()).await.expect("the stream is open");
                sender.send((number, stream)).expect("the test runs");
            });
        }
        let mut accepted = Vec::new();
        while accepted.len() < count {
            accepted.push(listener.accept().await.expect("the node runs"));
        }
        let mut numbered = std::collections::BTreeMap::new();
        for mut stream in accepted {
            let mut number = [0; size_of::<usize>()];
            stream.read_exact(&mut number).await.expect("the stream is open");
            numbered.insert(usize::from_le_bytes(number), stream);
        }
        numbered
    });
    dialled.try_iter().map(|(number, stream)| [stream, accepted.remove(&number).expect("each arrives")]).collect()
}

/// Returns how long both ends of the streams take to learn that `c` was killed.
fn time_to_know_of_a_kill(trio: &mut Trio) -> Duration {
    let (a, b, c) = (trio.node("a"), trio.node("b"), trio.node("c").id());
    trio.pods.crash(&mut trio.sim, "c");
    trio.sim.run_until(MINUTE, || !a.is_live(&c) && !b.is_live(&c))
}

#[test]
fn gossip_goes_on_beside_a_thousand_streams() {
    let mut trio = Trio::with(1, |_, builder| builder.max_streams(1_000));
    let mut streams = open_many(&mut trio, 1_000);
    assert_eq!((streams.len(), trio.node("b").stats().driver.accept_refused), (1_000, 0));

    let _listener = trio.node("b").listen("test").expect("the name is free");
    assert_eq!(trio.connect("a", "b").err(), Some(StreamError::TooMany { node: trio.node("a").id() }));
    assert_eq!(trio.connect("c", "b").err(), Some(StreamError::TooMany { node: trio.node("b").id() }));

    for [writer, _never_read] in &mut streams[..100] {
        fill(&mut trio, writer);
    }
    let (busy, received) = (streams.split_off(996), Arc::new(AtomicUsize::new(0)));
    let count = Arc::clone(&received);
    trio.sim.set_latency(SECOND / 100..=SECOND / 50);
    trio.sim.block_on(MINUTE, async move {
        for [mut writer, mut reader] in busy {
            let count = Arc::clone(&count);
            Simulated::spawn(async move { while writer.write_all(&[7; 1 << 15]).await.is_ok() {} });
            Simulated::spawn(async move {
                let mut buffer = vec![0; 1 << 15];
                while reader.read_exact(&mut buffer).await.is_ok() {
                    count.fetch_add(buffer.len(), Ordering::Relaxed);
                }
            });
        }
    });
    trio.sim.run_for(10 * SECOND);
    assert!(received.load(Ordering::Relaxed) > 100 << 20, "{received:?}");
    assert_eq!(trio.alarms(), 0);

    let loaded = time_to_know_of_a_kill(&mut trio);
    drop((streams, _listener, trio));

    let mut quiet = Trio::new(1);
    quiet.sim.set_latency(SECOND / 100..=SECOND / 50);
    quiet.sim.run_for(10 * SECOND);
    let usual = time_to_know_of_a_kill(&mut quiet);
    assert!(loaded < usual + SECOND / 2, "{loaded:?} beside streams, {usual:?} without");
}

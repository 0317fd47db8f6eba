//! Streams between members.

use std::io::ErrorKind;
use std::time::Duration;

use futures_lite::future::zip;
use futures_lite::{AsyncReadExt, AsyncWriteExt, io};
use tidings_driver::network::MemoryNetwork;
use tidings_driver::{Builder, Cluster, MemberStream, NodeId, Runtime, StreamError};

use crate::certificates::Authority;
use crate::key::{NEW, OLD};
use crate::mode::is_virtual_time;
use crate::wait::{soon, until};
use crate::{node, sees, start, tls, unbound_node};

/// Starts two nodes that see each other. A stall of the machine does not make either declare the other dead, which would cut
/// their streams.
async fn joined<R: Runtime>(first: Builder<R>, second: Builder<R>) -> (Cluster<R>, Cluster<R>) {
    let patient = |builder: Builder<R>| {
        builder.config(|config| {
            config.detection.suspicion_time = Duration::from_secs(600);
            config.exchange_timeouts.connect = Duration::from_secs(30);
            config.exchange_timeouts.total = Duration::from_secs(50);
        })
    };
    let first = start(patient(first)).await;
    let second = start(patient(second).seed(first.local_addr())).await;
    until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    (first, second)
}

async fn pair<R: Runtime>() -> (Cluster<R>, Cluster<R>) {
    joined(node("first"), node("second")).await
}

/// Opens a stream, and tries again if a stall of the machine has made its opening time out.
async fn connect<R: Runtime>(from: &Cluster<R>, to: &NodeId, name: &str) -> Result<MemberStream, StreamError> {
    let tries = async {
        loop {
            match from.connect(to, name).await {
                Err(StreamError::Failed { .. }) => R::sleep(Duration::from_millis(100)).await,
                answered => return answered,
            }
        }
    };
    soon::<R, _>("the member answers", tries).await
}

/// Returns the dialler's and the acceptor's end of a new stream.
async fn open<R: Runtime>(from: &Cluster<R>, to: &Cluster<R>) -> (MemberStream, MemberStream) {
    let mut listener = to.listen("test").expect("the name is free");
    let dialled = connect(from, &to.id(), "test").await.expect("the member listens");
    let accepted = soon::<R, _>("the stream arrives", listener.accept()).await.expect("the node runs");
    assert_eq!((dialled.peer(), accepted.peer()), (&to.id(), &from.id()));
    (dialled, accepted)
}

/// Returns about `len` bytes, or fewer for the small buffers of a simulated socket.
fn content(len: usize) -> Vec<u8> {
    let len = if is_virtual_time() { 400_000 } else { len };
    (0..=250).collect::<Vec<u8>>().repeat(len / 251)
}

async fn write_and_close(stream: &mut (impl AsyncWriteExt + Unpin), bytes: &[u8]) {
    stream.write_all(bytes).await.expect("the stream is open");
    stream.close().await.expect("the stream is open");
}

async fn read_all(stream: &mut (impl AsyncReadExt + Unpin)) -> Result<Vec<u8>, ErrorKind> {
    // `read_to_end` clears all spare capacity after each wait, which takes many seconds in an unoptimised build.
    let (mut bytes, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    while let count @ 1.. = stream.read(&mut buffer).await.map_err(|error| error.kind())? {
        bytes.extend_from_slice(&buffer[..count]);
    }
    Ok(bytes)
}

/// The acceptor speaks first, without reading or flushing. Then both send more than a socket's buffers hold, at once.
async fn converse<R: Runtime>(from: &Cluster<R>, to: &Cluster<R>) {
    let (mut dialled, mut accepted) = open(from, to).await;
    let mut greeting = [0; 5];
    soon::<R, _>("the greeting is sent", accepted.write_all(b"hello")).await.expect("the stream is open");
    soon::<R, _>("the greeting arrives", dialled.read_exact(&mut greeting)).await.expect("the stream is open");
    assert_eq!(&greeting, b"hello");

    let sent = content(6 << 20);
    let exchange = async |stream| {
        let (mut reader, mut writer) = io::split(stream);
        let ((), received) = zip(write_and_close(&mut writer, &sent), read_all(&mut reader)).await;
        assert!(received.as_ref() == Ok(&sent), "received {:?} bytes", received.map(|bytes| bytes.len()));
    };
    soon::<R, _>("all bytes arrive", zip(exchange(dialled), exchange(accepted))).await;
}

/// A stream carries bytes in both directions, to another member and to the node itself.
pub async fn a_stream_carries_bytes_both_ways<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    converse(&first, &second).await;
    converse(&first, &first).await;
}

/// It does so over TLS, whose writes gossip holds back until the next read.
pub async fn a_stream_carries_bytes_over_tls<R: Runtime>() {
    let authority = Authority::new("authority");
    let [(first, _first), (second, _second)] = ["first", "second"].map(|name| tls::member::<R>(name, &authority));
    let (first, second) = joined(first, second).await;
    converse(&first, &second).await;
    converse(&first, &first).await;
}

/// It does so on a network of the user's.
pub async fn a_stream_carries_bytes_in_memory<R: Runtime>() {
    let network = MemoryNetwork::new();
    let member = |name| unbound_node::<R>(name).network(network.host(name));
    let (first, second) = joined(member("first"), member("second")).await;
    converse(&first, &second).await;
}

/// The reader of a stream that was dropped without a close gets an error. A close ends only its own direction.
pub async fn only_a_closed_stream_ends_well<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let (mut dialled, mut accepted) = open(&first, &second).await;
    let talk = async {
        write_and_close(&mut dialled, b"request").await;
        assert_eq!(dialled.write(b"more").await.map_err(|error| error.kind()), Err(ErrorKind::BrokenPipe));
        assert_eq!(read_all(&mut accepted).await, Ok(b"request".to_vec()));

        accepted.write_all(b"half an answ").await.expect("the other direction is open");
        accepted.flush().await.expect("the other direction is open");
        drop(accepted);
        assert_eq!(read_all(&mut dialled).await, Err(ErrorKind::UnexpectedEof));
    };
    soon::<R, _>("both ends are read", talk).await;
}

/// The writer closes and drops its stream without reading the peer's end. All its bytes arrive.
pub async fn a_closed_stream_arrives_after_its_drop<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let (mut dialled, mut accepted) = open(&first, &second).await;
    let sent = content(4 << 20);
    let (start, rest) = sent.split_at(sent.len() - 200_000);

    let write = async {
        write_and_close(&mut accepted, &sent).await;
        drop(accepted);
    };
    let read = async {
        dialled.read_exact(&mut vec![0; start.len()]).await.expect("the stream is open");
        R::sleep(Duration::from_millis(200)).await;
        dialled.close().await.expect("the peer's socket is still there");
        R::sleep(Duration::from_millis(200)).await;
        assert!(read_all(&mut dialled).await.as_deref() == Ok(rest));
    };
    soon::<R, _>("all bytes arrive", zip(write, read)).await;
}

/// The pause is longer than gossip's limit for unacknowledged bytes.
pub async fn a_writer_waits_for_a_reader_that_pauses<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let (mut dialled, mut accepted) = open(&first, &second).await;
    let sent = content(16 << 20);
    let read = async {
        R::sleep(first.config().exchange_timeouts.packet * 2).await;
        assert!(read_all(&mut accepted).await.as_ref() == Ok(&sent));
    };
    soon::<R, _>("all bytes arrive", zip(write_and_close(&mut dialled, &sent), read)).await;
}

/// Bad names, unknown members and both nodes' limits.
pub async fn each_refusal_of_a_stream_has_its_error<R: Runtime>() {
    let (first, second) = joined(node::<R>("first").max_streams(2), node("second").max_streams(1)).await;
    let refusal = async |to: &NodeId, name: &str| connect(&first, to, name).await.expect_err("a refusal");
    let not_listening = |name: &str| StreamError::NotListening { node: second.id(), name: name.into() };

    assert_eq!(refusal(&second.id(), "store").await, not_listening("store"));
    let listener = second.listen("store").expect("the name is free");
    assert_eq!(second.listen("store").err(), Some(StreamError::NameInUse { name: "store".into() }));
    assert_eq!(refusal(&second.id(), "other").await, not_listening("other"));
    drop(listener);
    assert_eq!(refusal(&second.id(), "store").await, not_listening("store"));

    assert_eq!(second.listen("").err(), Some(StreamError::InvalidName { len: 0 }));
    assert_eq!(refusal(&second.id(), &"n".repeat(256)).await, StreamError::InvalidName { len: 256 });
    let nobody = NodeId::new("nobody", 1, second.id().gossip_advertise_addr().clone());
    assert_eq!(refusal(&nobody, "store").await, StreamError::NotLive { node: nobody });

    let streams = open(&first, &second).await;
    let _listener = second.listen("store").expect("the name is free again");
    assert_eq!(refusal(&second.id(), "store").await, StreamError::TooMany { node: second.id() });
    let own = connect(&second, &first.id(), "store").await.err();
    assert_eq!(own, Some(StreamError::TooMany { node: second.id() }));
    drop(streams);
    // The node may be checking a dropped stream on another thread, and frees its slot only afterwards.
    let again = async {
        loop {
            match connect(&first, &second.id(), "store").await {
                Err(StreamError::TooMany { .. }) => futures_lite::future::yield_now().await,
                result => break result,
            }
        }
    };
    soon::<R, _>("the slots are free again", again).await.expect("the stream opens");
}

/// A node that stops cuts its streams and ends its listeners, although the program still holds them.
pub async fn streams_end_with_their_node<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let (mut dialled, mut accepted) = open(&first, &second).await;
    let mut listener = second.listen("store").expect("the name is free");

    let waits = zip(zip(read_all(&mut dialled), read_all(&mut accepted)), listener.accept());
    let ((reads, next), _) = soon::<R, _>("all waits end", zip(waits, second.shutdown())).await;
    assert!(matches!(reads, (Err(_), Err(ErrorKind::ConnectionAborted))) && next.is_none(), "{reads:?}");
    assert_eq!(second.listen("other").err(), Some(StreamError::Stopped));
    assert_eq!(second.connect(&first.id(), "store").await.err(), Some(StreamError::Stopped));
}

/// The other end keeps the old key, and the program at this end never touches the stream.
pub async fn a_stream_ends_with_its_key<R: Runtime>() {
    let member = |name| node::<R>(name).keys(OLD.parse().expect("a key"));
    let (first, second) = joined(member("first"), member("second")).await;
    let (mut dialled, _accepted) = open(&first, &second).await;
    second.force_set_keys(NEW.parse().expect("a key")).expect("the node has keys");
    assert_eq!(soon::<R, _>("the stream is cut", read_all(&mut dialled)).await, Err(ErrorKind::UnexpectedEof));
}

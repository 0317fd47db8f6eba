//! Fuzzes a running node that has a key, with datagrams from an attacker who has only recorded its traffic.
//!
//! The target `datagrams` covers what a holder of the key can send.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use futures_lite::future::poll_once;
use tidings_driver::{DatagramSocket, Transport};
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

use super::secret_file::{KEY, OTHER_KEY, SecretFile};

const LIMIT: Duration = Duration::from_secs(600);
/// Enough time for a datagram and its answer to arrive.
const ROUND_TRIP: Duration = Duration::from_millis(100);
/// The largest UDP payload.
const MOST_BYTES: usize = 65_507;
const SENDER: &str = "127.0.0.1:7001";
const RECEIVER: &str = "127.0.0.1:7002";

/// A genuine encrypted datagram from a member to the receiver.
static GENUINE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let file = SecretFile::new(KEY.as_bytes());
    Sim::new(1).block_on(LIMIT, async move {
        let _receiver = receiver(file.path()).transport(Transport::Tcp).start().await.expect("a node");
        let socket = Simulated::bind_datagrams(address(RECEIVER)).await.expect("a port that the node leaves free");
        let sender = Cluster::builder("sender").listen(SENDER).seed(RECEIVER).key_file(file.path());
        let _sender = sender.start().await.expect("a node");
        receive(&*socket).await
    })
});

/// Checks that only an unaltered datagram under an accepted key reaches the core, unless the node accepts plaintext.
///
/// The first byte selects the node's keys. The rest is sent as it is, as an XOR mask over a genuine datagram, and
/// appended to one. A genuine datagram is also truncated to the length of the rest.
///
/// # Panics
///
/// Panics if any other datagram is accepted, answered, or not counted as refused.
pub fn sealed_datagrams(data: &[u8]) {
    let Some((&choice, bytes)) = data.split_first() else { return };
    let keys = [&[KEY][..], &[OTHER_KEY, KEY], &[OTHER_KEY], &[KEY, "plaintext"]][usize::from(choice % 4)];
    let genuine = &**GENUINE;
    let mut masked = genuine.to_vec();
    masked.iter_mut().zip(bytes).for_each(|(byte, mask)| *byte ^= mask);
    let cut = genuine[..bytes.len().min(genuine.len())].to_vec();
    let datagrams = [bytes.to_vec(), masked, [genuine, bytes].concat(), cut];

    let file = SecretFile::new(keys.join("\n").as_bytes());
    Sim::new(2).block_on(LIMIT, async move {
        let node = receiver(file.path()).transport(Transport::Udp).start().await.expect("a node");
        let socket = Simulated::bind_datagrams(address(SENDER)).await.expect("a free port");
        let (mut taken, mut refused) = (0, 0);
        for datagram in datagrams.iter().filter(|datagram| datagram.len() <= MOST_BYTES) {
            socket.send(datagram, address(RECEIVER)).expect("the datagram is sent");
            Simulated::sleep(ROUND_TRIP).await;
            let answer = poll_once(receive(&*socket)).await;
            if keys.contains(&"plaintext") || (keys.contains(&KEY) && datagram == genuine) {
                taken += 1;
            } else {
                refused += 1;
                assert_eq!(answer, None);
            }
            let stats = node.stats();
            assert_eq!((stats.core.datagrams_received, stats.driver.datagrams_refused), (taken, refused));
        }
    });
}

fn receiver(key_file: &Path) -> Builder {
    Cluster::builder("receiver").listen(RECEIVER).key_file(key_file)
}

fn address(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

async fn receive(socket: &dyn DatagramSocket) -> Vec<u8> {
    let mut buffer = vec![0; MOST_BYTES];
    let (length, _) = poll_fn(|context| socket.poll_receive(context, &mut buffer)).await.expect("a datagram");
    buffer.truncate(length);
    buffer
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    vec![
        ("genuine", vec![0]),
        ("second_key", vec![1]),
        ("unknown_key", vec![2]),
        ("plaintext", b"\x03\x07\x01\0\0\0question".to_vec()),
        ("altered_nonce", vec![0, 1]),
        ("altered_content", [&[1][..], &[0; 39], &[0x80]].concat()),
    ]
}

//! What streams between members survive, what ends them, and what they cost gossip.

mod credentials;
mod life;
mod load;

use std::io::ErrorKind;

use futures_lite::future::{block_on, poll_once, zip};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_driver::{MemberStream, StreamError};
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// The members `a`, `b` and `c`, at 10.0.0.2 to 10.0.0.4. The next host gets 10.0.0.5.
struct Trio {
    sim: Sim,
    pods: Pods,
}

/// The dialler's and the acceptor's end of a stream.
type Ends = [MemberStream; 2];

impl Trio {
    fn new(seed: u64) -> Trio {
        Trio::with(seed, |_, builder| builder)
    }

    fn with(seed: u64, configure: impl Fn(&str, Builder) -> Builder + Clone + 'static) -> Trio {
        let (mut sim, pods) = (Sim::new(seed), Pods::default());
        for name in ["a", "b", "c"] {
            let configure = configure.clone();
            pods.start(&mut sim, name, move |builder| configure(name, builder.seeds(["a:7000", "c:7000"])));
        }
        sim.run_for(20 * SECOND);
        Trio { sim, pods }
    }

    fn node(&self, name: &str) -> Cluster {
        self.pods.node(name)
    }

    fn connect(&mut self, from: &str, to: &str) -> Result<MemberStream, StreamError> {
        let (from, to) = (self.node(from), self.node(to).id());
        self.sim.block_on(MINUTE, async move { from.connect(&to, "test").await })
    }

    fn open(&mut self, from: &str, to: &str) -> Ends {
        let mut listener = self.node(to).listen("test").expect("the name is free");
        let dialled = self.connect(from, to).expect("the member listens");
        [dialled, self.sim.block_on(MINUTE, async move { listener.accept().await }).expect("the node runs")]
    }

    /// Sends a byte in each direction.
    #[track_caller]
    fn assert_works(&mut self, ends: &mut Ends) {
        for end in &mut *ends {
            block_on(end.write_all(b"x")).expect("the stream is open");
        }
        self.sim.run_for(10 * SECOND);
        assert_eq!(ends.each_mut().map(read_now), [Some(Ok(1)); 2]);
    }

    /// Sends `bytes` from the first end to the second, and returns both.
    fn transfer(&mut self, [mut writer, mut reader]: Ends, bytes: usize) -> Ends {
        self.sim.block_on(10 * MINUTE, async move {
            let (sent, mut received) = (vec![7; bytes], vec![0; bytes]);
            let write = async { writer.write_all(&sent).await.and(writer.flush().await) };
            let done = zip(write, reader.read_exact(&mut received)).await;
            assert!(matches!(done, (Ok(()), Ok(()))) && sent == received, "{done:?}");
            [writer, reader]
        })
    }

    /// The suspicions and deaths that the members have seen.
    fn alarms(&self) -> u64 {
        let events = ["a", "b", "c"].map(|name| self.node(name).stats().events);
        events.iter().map(|events| events.suspected + events.died).sum()
    }
}

/// Returns the result of a read, or `None` if it has to wait.
fn read_now(stream: &mut MemberStream) -> Option<Result<usize, ErrorKind>> {
    block_on(poll_once(stream.read(&mut [0; 64]))).map(|read| read.map_err(|error| error.kind()))
}

const CUT: Option<Result<usize, ErrorKind>> = Some(Err(ErrorKind::ConnectionAborted));

//! A stream needs its key or certificate, from its opening to its end.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use futures_lite::future::{block_on, or};
use futures_lite::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, io};
use tidings_conformance::certificates::{Authority, Files};
use tidings_conformance::key::{NEW, OLD};
use tidings_driver::{ClusterKeys, Outcome, Runtime, StreamError};
use tidings_sim::runtime::{Builder, Simulated};

use super::{CUT, Trio, read_now};
use crate::{MINUTE, SECOND};

fn keys(lines: &[&str]) -> ClusterKeys {
    lines.join("\n").parse().expect("valid keys")
}

/// Gives each member a certificate of its authority. All trust both.
fn certified(authorities: &[Authority; 2], issuers: [usize; 3]) -> (Trio, Rc<BTreeMap<&'static str, Files>>) {
    let files = |(name, issuer): (&'static str, usize)| {
        (name, Files::new(&authorities[issuer].certify(&[name]), &authorities.each_ref()))
    };
    let files = Rc::new(["a", "b", "c"].into_iter().zip(issuers).map(files).collect::<BTreeMap<_, _>>());
    let all = Rc::clone(&files);
    (Trio::with(1, move |name, builder| builder.tls_name(name).tls(all[name].tls())), files)
}

/// `b` dials with what will be removed, and `c` with the new key. Only `a` removes it, and the peers stay live through `c`.
#[test]
fn removing_a_key_cuts_its_streams_and_no_others() {
    for old in [OLD, "plaintext"] {
        let mut trio = Trio::with(1, move |name, builder| {
            builder.keys(keys(&if name == "c" { [NEW, old] } else { [old, NEW] })).allow_plaintext(old != OLD)
        });
        let [mut accepted, mut dialled, mut other] =
            [("b", "a"), ("a", "c"), ("c", "a")].map(|(from, to)| trio.open(from, to));

        trio.node("a").set_keys(keys(&[NEW, old])).expect("nothing is removed");
        for ends in [&mut accepted, &mut dialled, &mut other] {
            trio.assert_works(ends);
        }

        block_on(accepted[0].write_all(b"unread")).expect("the stream is open");
        trio.node("a").force_set_keys(keys(&[NEW])).expect("valid keys");
        trio.sim.run_for(SECOND);
        assert_eq!([read_now(&mut accepted[1]), read_now(&mut dialled[0])], [CUT; 2]);
        assert!(matches!([read_now(&mut accepted[0]), read_now(&mut dialled[1])], [Some(Err(_)), Some(Err(_))]));
        trio.sim.run_for(MINUTE);
        trio.assert_works(&mut other);
    }
}

#[test]
fn removing_a_ca_cuts_its_streams_and_no_others() {
    let authorities = [Authority::new("old"), Authority::new("new")];
    let (mut trio, files) = certified(&authorities, [1, 0, 1]);
    let mut streams = [("b", "a"), ("a", "b"), ("c", "a"), ("a", "c")].map(|(from, to)| trio.open(from, to));

    // The member renews its certificate, and stays. But its streams were opened with the old one.
    for name in ["a", "b"] {
        files[name].certify(&authorities[1].certify(&[name]));
        trio.node(name).reload_tls().expect("nothing is removed");
    }
    streams.iter_mut().for_each(|ends| trio.assert_works(ends));

    files["a"].trust(&[&authorities[1]]);
    trio.node("a").reload_tls().expect("all have new certificates");
    trio.sim.run_for(SECOND);
    let [accepted, dialled, others @ ..] = &mut streams;
    assert_eq!([read_now(&mut accepted[1]), read_now(&mut dialled[0])], [CUT; 2]);

    let mut later = trio.open("b", "a");
    trio.sim.run_for(MINUTE);
    others.iter_mut().chain([&mut later]).for_each(|ends| trio.assert_works(ends));
}

/// The certificates expire in 4096.
#[test]
fn stream_ends_with_the_certificate_of_its_opening() {
    for (year, expected) in [(4000, None), (4200, CUT)] {
        let (mut trio, _files) = certified(&[Authority::new("one"), Authority::new("other")], [0; 3]);
        let [[mut dialled, _b], [_c, mut accepted]] = [trio.open("a", "b"), trio.open("c", "a")];
        trio.sim.set_wall_clock("a", UNIX_EPOCH + (year - 1970) * (365 * 24 * 60 * MINUTE));
        trio.sim.run_for(2 * SECOND);
        assert_eq!([read_now(&mut dialled), read_now(&mut accepted)], [expected; 2], "in {year}");
    }
}

/// The stranger was a member a moment ago, so it knows all that a request needs.
#[test]
fn stranger_without_the_key_gets_no_stream() {
    for stranger in [&[NEW][..], &["plaintext", NEW]] {
        let mut trio = Trio::with(1, |_, builder| builder.keys(keys(&[OLD])));
        let mut listener = trio.node("a").listen("test").expect("the name is free");
        trio.node("b").force_set_keys(keys(stranger)).expect("valid keys");

        let error = trio.connect("b", "a").expect_err("the key is refused");
        assert!(matches!(error, StreamError::Failed { outcome: Outcome::KeyRefused | Outcome::Failed, .. }), "{error}");
        trio.sim.run_for(2 * SECOND);
        assert!(trio.node("a").stats().driver.key_refused > 0);
        assert!(block_on(futures_lite::future::poll_once(listener.accept())).is_none());
    }
}

type Capture = Rc<RefCell<Vec<u8>>>;

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, capture: &Capture) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    while let count @ 1.. = from.read(&mut buffer).await? {
        capture.borrow_mut().extend(&buffer[..count]);
        to.write_all(&buffer[..count]).await?;
    }
    Ok(())
}

/// Forwards each connection to `to`, and keeps what passes.
async fn tap(to: SocketAddr, capture: Capture) -> io::Result<()> {
    let listener = Simulated::bind(([0, 0, 0, 0], 7000).into()).await?;
    let mut forwarding: Vec<std::pin::Pin<Box<dyn Future<Output = ()>>>> = Vec::new();
    loop {
        let forward_all = std::future::poll_fn(|context| {
            forwarding.retain_mut(|connection| connection.as_mut().poll(context).is_pending());
            std::task::Poll::Pending
        });
        let (near, _) = or(Simulated::accept(&listener), forward_all).await?;
        let capture = Rc::clone(&capture);
        forwarding.push(Box::pin(async move {
            let Ok(far) = Simulated::connect(to).await else { return };
            let ((from_near, to_near), (from_far, to_far)) = (io::split(near), io::split(far));
            let _ = or(copy(from_near, to_far, &capture), copy(from_far, to_near, &capture)).await;
        }));
    }
}

#[test]
fn capture_shows_neither_the_name_nor_the_bytes() {
    let authority = Authority::new("authority");
    let files = Rc::new(Files::new(&authority.certify(&["a", "b", "c", "tap"]), &[&authority]));
    for protection in ["none", "key", "tls"] {
        let files = Rc::clone(&files);
        let mut trio = Trio::with(1, move |name, builder: Builder| {
            let builder = if name == "b" { builder.advertise("10.0.0.5:7000") } else { builder };
            match protection {
                "key" => builder.keys(keys(&[OLD])),
                "tls" => builder.tls_name(name).tls(files.tls()),
                _ => builder,
            }
        });
        let capture = Capture::default();
        let kept = Rc::clone(&capture);
        trio.sim.host("tap", move || tap(([10, 0, 0, 3], 7000).into(), Rc::clone(&kept)));
        trio.sim.run_for(MINUTE);

        let (a, b) = (trio.node("a"), trio.node("b"));
        trio.sim.block_on(MINUTE, async move {
            let mut listener = b.listen("secret-name").expect("the name is free");
            let mut dialled = a.connect(&b.id(), "secret-name").await.expect("the member listens");
            let mut accepted = listener.accept().await.expect("the node runs");
            dialled.write_all(b"secret-request").await.and(accepted.read_exact(&mut [0; 14]).await).expect("open");
            accepted.write_all(b"secret-answer").await.and(dialled.read_exact(&mut [0; 13]).await).expect("open");
        });
        let shown = capture.borrow().windows(7).filter(|window| window == b"secret-").count();
        assert_eq!(shown, if protection == "none" { 3 } else { 0 }, "{protection}");
    }
}

//! Keys and certificates change during a slow transfer. It completes, unless its other end is evicted.

use std::rc::Rc;
use std::time::UNIX_EPOCH;

use tidings_conformance::certificates::{Authority, Files};
use tidings_conformance::key::{KeyFile, NEW, OLD};
use tidings_driver::ExchangeOutcome;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND, with_bandwidth};

/// 5 MB, which take 100 s at `BANDWIDTH`.
const VALUES: usize = 500;
const VALUE_BYTES: usize = 10_000;
const BANDWIDTH: u64 = 50_000;

/// The owner of the values, a bystander, and the newcomer that pulls them.
const NAMES: [&str; 3] = ["owner", "other", "reader"];

/// The files of one node, and the steps of a change.
enum Secrets {
    Key(KeyFile),
    Certificate(Files, Rc<[Authority; 2]>),
}

impl Secrets {
    fn for_all(has_tls: bool) -> [Rc<Secrets>; 3] {
        let authorities = Rc::new([Authority::new("old"), Authority::new("new")]);
        let old = &authorities[0];
        NAMES.map(|name| match has_tls {
            true => Rc::new(Secrets::Certificate(Files::new(&old.certify(&[name]), &[old]), Rc::clone(&authorities))),
            false => Rc::new(Secrets::Key(KeyFile::new(&[OLD]))),
        })
    }

    fn configure(&self, name: &str, builder: Builder) -> Builder {
        match self {
            Secrets::Key(file) => builder.key_file(file.path()),
            Secrets::Certificate(files, _) => builder.tls_name(name).tls(files.tls()),
        }
    }

    /// Takes one of the three steps from the old key or CA to the new one. Step 0 only renews the certificate.
    fn take_step(&self, step: usize, node: &Cluster) {
        match self {
            Secrets::Key(file) => {
                file.write([&[OLD][..], &[OLD, NEW], &[NEW, OLD], &[NEW]][step]);
                node.force_reload_key().expect("valid keys");
            }
            Secrets::Certificate(files, authorities) => {
                let [old, new] = &**authorities;
                files.trust([&[old][..], &[old, new], &[old, new], &[new]][step]);
                files.certify(&authorities[step / 2].certify(&[node.name()]));
                node.force_reload_tls().expect("valid files");
            }
        }
    }
}

/// Starts the nodes, and returns when the reader has begun to pull the owner's values.
fn begin_transfer(sim: &mut Sim, secrets: &[Rc<Secrets>; 3]) -> [Cluster; 3] {
    let pods = Pods::default();
    for (name, secrets) in NAMES.into_iter().zip(secrets.clone()) {
        if name == "reader" {
            let owner = pods.node("owner");
            for number in 0..VALUES {
                owner.set(format!("value-{number}"), "v".repeat(VALUE_BYTES)).expect("a value that fits a packet");
            }
            sim.run_until(MINUTE, || values_at(&pods.node("other")) == VALUES);
            sim.set_links(with_bandwidth(BANDWIDTH));
        }
        pods.start(sim, name, move |builder| secrets.configure(name, builder.seed("owner:7000")));
        sim.run_until(MINUTE, || pods.has_started(name));
    }

    sim.run_until(MINUTE, || values_at(&pods.node("reader")) > 0);
    NAMES.map(|name| pods.node(name))
}

fn values_at(node: &Cluster) -> usize {
    node.member("owner").map_or(0, |owner| owner.state.iter().filter(|(key, _)| key.starts_with("value-")).count())
}

/// Each node writes five times a second, and reloads its files every 10 s.
#[test]
fn slow_transfer_and_steady_writes_survive_renewals_and_a_rotation() {
    for has_tls in [false, true] {
        let (mut sim, secrets) = (Sim::new(1), Secrets::for_all(has_tls));
        let nodes = begin_transfer(&mut sim, &secrets);

        let mut writes = 0;
        for step in [0, 0, 1, 2, 3, 3, 3] {
            assert!(values_at(&nodes[2]) < VALUES, "the transfer is over before step {step}");
            nodes.iter().zip(&secrets).for_each(|(node, secrets)| secrets.take_step(step, node));
            for _ in 0..50 {
                writes += 1;
                nodes.iter().for_each(|node| _ = node.set(format!("write-{writes}"), "w").expect("a short value"));
                sim.run_for(SECOND / 5);
            }
        }

        let has_all = |node: &Cluster, owner: &Cluster| {
            node.node_state(&owner.id()).map(|it| it.len()) == owner.node_state(&owner.id()).map(|it| it.len())
        };
        sim.run_until(MINUTE, || nodes.iter().all(|node| nodes.iter().all(|owner| has_all(node, owner))));
        assert_eq!(values_at(&nodes[2]), VALUES);
        assert_eq!(nodes.each_ref().map(|node| node.stats().events.died), [0; 3], "with TLS: {has_tls}");
    }
}

/// The evicted nodes keep their old files, so only the other end can cut the transfer: the acceptor, or the dialler.
#[test]
fn slow_transfer_ends_when_its_reader_or_its_servers_are_evicted() {
    for (has_tls, staying) in [(false, 0..2), (false, 2..3), (true, 0..2), (true, 2..3)] {
        let (mut sim, secrets) = (Sim::new(1), Secrets::for_all(has_tls));
        let nodes = begin_transfer(&mut sim, &secrets);
        for step in 1..=3 {
            staying.clone().for_each(|index| secrets[index].take_step(step, &nodes[index]));
        }

        sim.run_for(30 * SECOND);
        let values = values_at(&nodes[2]);
        sim.run_for(MINUTE);
        assert!(values < VALUES && values_at(&nodes[2]) == values, "with TLS: {has_tls}, {staying:?} stay");
        assert!(nodes[staying.clone()].iter().all(|node| node.live_nodes().len() == staying.len()));
    }
}

/// The certificates expire in 4096. Handshakes check them by the system's clock, so the transfer resumes after its cut.
#[test]
fn slow_transfer_is_cut_when_the_clock_is_set_beyond_the_end_of_a_certificate() {
    for (year, has_expired) in [(4000, false), (4200, true)] {
        let (mut sim, secrets) = (Sim::new(1), Secrets::for_all(true));
        let nodes = begin_transfer(&mut sim, &secrets);
        sim.run_for(10 * SECOND);
        sim.set_wall_clock("reader", UNIX_EPOCH + (year - 1970) * (365 * 24 * 60 * MINUTE));
        sim.run_for(30 * SECOND);

        let mut transfers = nodes[2].recent_exchanges().into_iter().filter(|it| it.bytes_received > 5 * BANDWIDTH);
        assert_eq!(transfers.any(|it| it.outcome == ExchangeOutcome::Cancelled), has_expired, "in {year}");
    }
}

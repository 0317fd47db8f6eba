//! Seeds given as DNS names, which resolve to one node or many and change while the nodes run.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use tidings_driver::core::DialRule;
use tidings_driver::{Cluster, Runtime};

use crate::peer::{nobody, silent_listener};
use crate::resolver::{Answer, Named, Zone};
use crate::wait::until;
use crate::{assert_no_deaths, is_virtual_time, node, sees, start, started, unbound_node};

const HOUR: Duration = Duration::from_secs(3_600);

/// Nodes form a cluster from one seed name that resolves to all of them. A node stops dialling an address once it finds
/// that the address is its own.
pub async fn cluster_forms_from_one_shared_seed_name<R: Runtime>() {
    let all = Zone("all-nodes.example");
    all.answers(Answer::Fails);
    let first = start(node::<Named<R>>("first").seed(all.seed())).await;
    let second = start(node::<Named<R>>("second").seed(all.seed())).await;
    // The third node listens on all interfaces, so it cannot know its addresses in advance.
    let third = node::<Named<R>>("third").listen("0.0.0.0:0").advertise("localhost:0").seed(all.seed());
    let third = start(third).await;
    let address_of_third = SocketAddr::from(([127, 0, 0, 1], third.local_addr().port()));
    all.leads_to([first.local_addr(), second.local_addr(), address_of_third]);

    let nodes = [&first, &second, &third];
    until::<R>("all nodes see each other", || nodes.iter().all(|a| nodes.iter().all(|b| sees(a, b)))).await;
    // Both sides of an exchange with oneself are rejected.
    let own_packets = |node: &Cluster<Named<R>>| node.stats().core.rejected.own_packet;
    until::<R>("the third has found itself", || own_packets(&third) >= 2).await;
    // Dials that began before the node recognised its address may still be in flight.
    let mut found = 0;
    while own_packets(&third) > found {
        found = own_packets(&third);
        assert!(found < 20, "the node keeps dialling itself");
        rounds(&third, 40).await;
    }
    assert_eq!((own_packets(&first), own_packets(&second)), (0, 0), "they know where they listen");
}

/// A seed name that resolves only to the node itself is kept, since other nodes may be added to it.
pub async fn seed_name_resolving_only_to_self_is_kept<R: Runtime>() {
    let all = Zone("first-of-all.example");
    all.answers(Answer::Fails);
    let first = start(node::<Named<R>>("first").seed(all.seed()).resolve_interval(HOUR)).await;
    all.leads_to([first.local_addr()]);
    until::<R>("the node has nobody to dial", || first.stats().driver.dial_skipped >= 3).await;
    let stats = first.stats();
    assert_eq!((stats.core.rejected.total(), stats.driver.accepted), (0, 0), "{stats:?}");

    let second = started::<Named<R>>("second").await;
    all.leads_to([first.local_addr(), second.local_addr()]);
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;
}

/// A node dials only those addresses of a name that `dial_allowed` permits, and refuses a literal seed outside it.
pub async fn dial_allowlist_applies_to_resolved_names<R: Runtime>() {
    let both = Zone("inside-and-outside.example");
    let ((inside, inside_at), (outside, outside_at)) = (silent_listener(), silent_listener());
    both.leads_to([outside_at]);
    let rule = |address: SocketAddr| -> DialRule { address.to_string().parse().expect("an address is a rule") };
    let refused = node::<Named<R>>("refused").seed(outside_at.to_string()).dial_allowed([rule(inside_at)]);
    let error = refused.start().await.expect_err("the only seed is not allowed").to_string();
    assert!(error.contains("seeds") && error.contains("dial_allowed"), "{error}");

    // The second rule allows the seed's port, 7000, which the resolved addresses do not use.
    let rules = [rule(inside_at), "10.0.0.0/8:7000".parse().expect("a rule")];
    let builder = node::<Named<R>>("a").seed(both.seed()).dial_allowed(rules);
    let first = start(builder.resolve_interval(Duration::from_millis(50))).await;
    until::<R>("the node has skipped dials", || first.stats().driver.dial_skipped >= 3).await;
    assert_eq!(accept_all(&outside), 0);
    both.leads_to([outside_at, inside_at]);
    until::<R>("the allowed address is dialled", || accept_all(&inside) > 0).await;
    assert_eq!(accept_all(&outside), 0);

    // The rules also apply to addresses learned from members.
    let second = started::<Named<R>>("second").await;
    let third = start(
        node::<Named<R>>("third").seed(second.local_addr().to_string()).dial_allowed([rule(second.local_addr())]),
    )
    .await;
    let fourth = start(node::<Named<R>>("fourth").seed(second.local_addr().to_string())).await;
    until::<R>("they see each other", || sees(&third, &fourth) && sees(&fourth, &third)).await;
    let refused = third.stats().core.dials_refused;
    until::<R>("dials to the fourth node keep being refused", || third.stats().core.dials_refused > refused).await;
}

/// Exchanges with a name go to all its addresses, not to the first alone.
pub async fn dials_rotate_through_a_seed_names_addresses<R: Runtime>() {
    let many = Zone("many.example");
    let listeners = [silent_listener(), silent_listener(), silent_listener()];
    many.leads_to([0, 1, 2].map(|number: usize| listeners[number].1));
    let _node = start(node::<Named<R>>("a").seed(many.seed())).await;
    let mut dialled = [0; 3];
    until::<R>("each is dialled several times", || {
        for ((listener, _), dialled) in listeners.iter().zip(&mut dialled) {
            *dialled += accept_all(listener);
        }
        dialled.iter().all(|dialled| *dialled >= 3)
    })
    .await;
}

/// A name is resolved again after `resolve_interval`, even if its addresses still work.
pub async fn a_name_is_resolved_again_after_its_interval<R: Runtime>() {
    let name = Zone("moves.example");
    let first = started::<Named<R>>("first").await;
    name.leads_to([first.local_addr()]);
    let builder = node::<Named<R>>("second").seed(name.seed());
    let second = start(builder.resolve_interval(Duration::from_millis(100))).await;
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;

    let (listener, address) = silent_listener();
    name.leads_to([address]);
    until::<R>("the new address is dialled", || accept_all(&listener) > 0).await;
}

/// A name is not resolved again within `resolve_interval`.
pub async fn a_name_is_not_resolved_at_each_dial<R: Runtime>() {
    let name = Zone("stays.example");
    let first = started::<Named<R>>("first").await;
    name.leads_to([first.local_addr()]);
    let second = start(node::<Named<R>>("second").seed(name.seed()).resolve_interval(HOUR)).await;
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;
    // While there is one live node and one seed, each round dials both.
    let dialled = second.stats().driver.dialled;
    until::<R>("more exchanges", || second.stats().driver.dialled > dialled + 40).await;
    // The name is resolved again only after an exchange has failed.
    if is_virtual_time() {
        assert!(name.asked() <= 3, "resolved {} times", name.asked());
    }
}

/// After a failed dial, a name is resolved again before the next one, however long the interval.
pub async fn a_name_that_fails_is_resolved_again_at_once<R: Runtime>() {
    let name = Zone("replaced.example");
    name.leads_to([nobody()]);
    let second = start(node::<Named<R>>("second").seed(name.seed()).resolve_interval(HOUR)).await;
    until::<R>("nobody is found", || second.stats().driver.dial_failed >= 2).await;

    let first = started::<Named<R>>("first").await;
    // The first address is IPv6, and nobody listens there.
    let other_version = SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, nobody().port()));
    name.leads_to([other_version, first.local_addr()]);
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;
}

/// A node keeps using the last addresses of a peer's name when the resolver fails or hangs.
pub async fn resolved_addresses_survive_a_resolver_failure<R: Runtime>() {
    let name = Zone("member.example");
    name.answers(Answer::Fails);
    let first = start(node::<Named<R>>("first").advertise("member.example:0")).await;
    name.leads_to([first.local_addr()]);
    let builder = node::<Named<R>>("second").seed(first.local_addr().to_string());
    let builder = builder.resolve_interval(Duration::from_millis(20)).connect_timeout(Duration::from_secs(20));
    // A kept connection needs no resolver.
    let second = start(builder.reuse_connections(false)).await;
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;
    until::<R>("the name is in use", || name.asked() >= 2).await;

    // From now on the first node is reachable only by name. A dial must not wait for the resolver for the whole connect
    // timeout, because the core's deadline is shorter.
    second.set_seeds([""; 0]).expect("no seeds");
    for answer in [Answer::Fails, Answer::NeverComes] {
        name.answers(answer);
        let asked = name.asked();
        until::<R>("lookups of the name fail", || name.asked() >= asked + 3).await;
        let completed = || second.stats().driver.dialled_outcomes.completed;
        let before = completed();
        until::<R>("the second still dials the first", || completed() > before + 3).await;
        assert_no_deaths([&second]);
    }
}

/// A dial that waits in vain for the resolver says so.
pub async fn a_timeout_names_the_lookup_that_caused_it<R: Runtime>() {
    let name = Zone("unanswered.example");
    name.answers(Answer::NeverComes);
    let node = started::<Named<R>>("first").await;
    let error = node.join([name.seed()]).await.expect_err("the name has no address").to_string();
    assert!(error.contains("timed out while resolving the host name"), "{error}");
}

/// Seeds given while the node runs take the place of the former ones.
pub async fn seeds_can_be_replaced_at_run_time<R: Runtime>() {
    let first = started::<R>("first").await;
    let second = start(unbound_node::<R>("second").seed(nobody().to_string())).await;
    until::<R>("dials to the seed fail", || second.stats().driver.dial_failed >= 2).await;
    for (seed, field) in [("nowhere", "address"), ("0.0.0.0:0", "port")] {
        let error = second.set_seeds([seed]).expect_err("the seed cannot be dialled").to_string();
        assert!(error.contains(field), "{error}");
    }
    second.set_seeds([first.local_addr()]).expect("an address");
    until::<R>("they see each other", || sees(&first, &second) && sees(&second, &first)).await;

    rounds(&second, 5).await;
    let refused = second.stats().driver.dialled_outcomes.refused;
    rounds(&second, 20).await;
    assert_eq!(second.stats().driver.dialled_outcomes.refused, refused, "the former seed is dialled no more");
}

/// Three nodes on IPv6 become a cluster, as on IPv4.
pub async fn three_nodes_form_over_ipv6<R: Runtime>() {
    assert!(
        R::bind((std::net::Ipv6Addr::LOCALHOST, 0).into()).await.is_ok(),
        "this test needs a machine with IPv6 on its loopback interface"
    );
    let first = start(node::<R>("first").listen("[::1]:0")).await;
    let seed = first.local_addr().to_string();
    assert!(seed.starts_with("[::1]:"), "{seed}");
    let second = start(node::<R>("second").listen("[::1]:0").seed(&seed)).await;
    let third = start(node::<R>("third").listen("[::1]:0").seed(&seed)).await;
    let nodes = [&first, &second, &third];
    until::<R>("all nodes see each other", || nodes.iter().all(|a| nodes.iter().all(|b| sees(a, b)))).await;
    assert_eq!(first.id().gossip_advertise_addr().to_string(), seed);
}

/// Accepts and closes all pending connections, and returns their number.
fn accept_all(listener: &TcpListener) -> usize {
    std::iter::from_fn(|| listener.accept().ok()).count()
}

/// Waits until the node has run `count` more rounds.
async fn rounds<R: Runtime>(node: &Cluster<R>, count: u64) {
    let rounds = node.stats().core.rounds;
    until::<R>("more rounds", || node.stats().core.rounds >= rounds + count).await;
}

/// A host without a port gets the node's own port in `seed`, `set_seeds` and `join`, unless the system chose that port.
pub async fn seed_port_defaults_to_the_nodes_own_port<R: Runtime>() {
    let first = start(unbound_node::<R>("first")).await;
    // Names lead to the real ports, since two nodes cannot share a port on a system with one loopback address.
    let own = Zone("own.portless.example");
    own.leads_to([crate::peer::ANY_PORT]);
    let other = Zone("other.portless.example");
    other.leads_to([first.local_addr()]);
    let second = start(node::<Named<R>>("second").listen((own.0, 7123)).advertise("127.0.0.1:0").seed(other.0)).await;
    assert_eq!(second.seeds()[0].address.to_string(), "other.portless.example:7123");
    assert_eq!(second.join([other.0]).await, Ok(first.id()));

    let gone = Zone("gone.portless.example");
    gone.answers(Answer::Fails);
    let error = second.join([gone.0]).await.expect_err("it does not resolve").to_string();
    assert!(error.contains("gone.portless.example:7123"), "{error}");
    second.set_seeds([gone.0]).expect("a host");
    assert_eq!(second.seeds()[0].address.to_string(), "gone.portless.example:7123");

    let error = unbound_node::<R>("any-port").seed("127.0.0.1").check().expect_err("no port").to_string();
    assert!(error.contains("host:port"), "{error}");
    assert!(first.set_seeds(["127.0.0.2"]).is_err());
}

/// The records may appear after the start, and bring their own ports, which `dial_allowed` has to permit.
pub async fn srv_records_lead_to_the_cluster<R: Runtime>() {
    const SEED: &str = "dnssrv+_gossip._tcp.srv.example";
    let zone = Zone("_gossip._tcp.srv.example");
    zone.answers(Answer::Fails);
    let first = start(node::<Named<R>>("first").seed(SEED)).await;
    let only_first = format!("127.0.0.1:{}", first.local_addr().port()).parse().expect("a rule");
    let second = start(node::<Named<R>>("second").seed(SEED).dial_allowed([only_first])).await;
    until::<R>("the lookup fails", || second.seeds()[0].failure.is_some()).await;
    assert_eq!(second.seeds()[0].address.to_string(), SEED);
    zone.leads_to([first.local_addr()]);
    until::<R>("both are alive", || sees(&first, &second) && sees(&second, &first)).await;

    // The test runtime has no SRV records for other names.
    for (seed, way_out) in [("dnssrv+other.example", "feature dnssrv"), (&format!("{SEED}:7000"), "without a port")] {
        let error = node::<Named<R>>("refused").seed(seed).check().expect_err(seed).to_string();
        assert!(error.contains(seed) && error.contains(way_out), "{error}");
        assert!(first.set_seeds([seed]).is_err());
    }
}

/// Over TLS, a seed from SRV records has to prove the name of the records without their service and protocol.
pub async fn an_srv_seed_proves_its_domain<R: Runtime>() {
    use crate::certificates::{Authority, Files};

    let authority = Authority::new("srv");
    let files = ["first.example", "second.example"].map(|name| Files::new(&authority.certify(&[name]), &[&authority]));
    let secure = |name, files: &Files| {
        let [certificates, key, authorities] =
            ["certificates.pem", "key.pem", "authorities.pem"].map(|file| files.path(file));
        node::<Named<R>>(name).tls_name(name).tls(tidings_driver::Tls::from_pem_files(certificates, key, authorities))
    };
    let first = start(secure("first.example", &files[0])).await;
    let second = start(secure("second.example", &files[1])).await;
    let zones = [Zone("_gossip._tcp.first.example"), Zone("_gossip._tcp.wrong.example")];
    zones.iter().for_each(|zone| zone.leads_to([first.local_addr()]));
    second.join(["dnssrv+_gossip._tcp.wrong.example"]).await.expect_err("another name");
    second.set_seeds(["dnssrv+_gossip._tcp.first.example"]).expect("a seed");
    until::<R>("both are alive", || sees(&first, &second) && sees(&second, &first)).await;
}

//! Tests the argument types that the builder and the handle accept. Most of the test is that this file compiles; no
//! node starts, and no address is dialled.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::path::Path;
use std::time::Duration;

use tidings_tokio::core::ParseAddressError;
use tidings_tokio::{Address, Builder, Cluster, StartError};

const V4: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7001);
const V6: SocketAddrV6 = SocketAddrV6::new(Ipv6Addr::LOCALHOST, 7002, 0, 0);

#[test]
fn address_arguments_accept_common_types() {
    let (text, host, name) = (String::from("127.0.0.1:7000"), String::from("127.0.0.1"), Cluster::builder);
    let socket = SocketAddr::from(V4);
    let address = Address::from(socket);
    for builder in [
        name("a").listen("127.0.0.1:0"),
        name("a").listen(&text),
        name("a").listen(text.clone()),
        name("a").listen(&&*text),
        name("a").listen(socket),
        name("a").listen(&socket),
        name("a").listen(V4),
        name("a").listen(V6),
        name("a").listen(&address),
        name("a").listen(address.clone()),
        name("a").listen(("127.0.0.1", 7000)),
        name("a").listen((host.as_str(), 7000)),
        name("a").listen((host.clone(), 7000)),
        name("a").listen((IpAddr::V4(Ipv4Addr::LOCALHOST), 7000)),
        name("a").listen((Ipv4Addr::LOCALHOST, 7000)),
        name("a").listen((Ipv6Addr::LOCALHOST, 7000)),
        name("a").listen(([127, 0, 0, 1], 7000)),
        // The target type of `as_ref` must be inferred as `str`.
        name("a").listen((host.as_ref(), 7000)),
        name("a").advertise(&socket).seed(&socket).seed(V4).seed((Ipv4Addr::LOCALHOST, 7003)),
    ] {
        builder.check().expect("valid settings");
    }
    let error = name("a").listen(&"127.0.0.1").check().expect_err("no port");
    assert!(matches!(error, StartError::Address { field: "listen", .. }), "{error}");
}

#[test]
fn lists_of_addresses_need_no_conversion() {
    let sockets = vec![SocketAddr::from(V4), SocketAddr::from(V6)];
    let texts = vec![String::from("127.0.0.1:7001")];
    let name = || Cluster::builder("a");
    for builder in [
        name().seeds(["127.0.0.1:7001", "127.0.0.1:7002"]),
        name().seeds(["127.0.0.1:7001"].iter()),
        name().seeds(&texts),
        name().seeds(texts.clone()),
        name().seeds(&sockets),
        name().seeds(sockets.clone()),
        name().seeds(sockets.iter().map(|socket| (socket.ip(), socket.port()))),
        name().seeds([("127.0.0.1", 7001)]),
        name().seeds([V4]),
        name().seeds(Some("127.0.0.1:7001")),
        name().seeds(texts.first()),
        // An empty list needs its item type.
        name().seeds::<&str>([]),
        name().seeds::<Address>(None),
        name().seeds(Vec::<SocketAddr>::new()),
        // The method can be passed as a function.
        texts.iter().fold(name(), Builder::seed),
        generic(name(), &texts, ["127.0.0.1:7001"]),
    ] {
        builder.check().expect("valid settings");
    }
}

/// Forwards addresses with the trait bounds that generic callers use.
fn generic<A, B>(builder: Builder, one: impl IntoIterator<Item = A>, other: impl IntoIterator<Item = B>) -> Builder
where
    A: TryInto<Address, Error: Into<ParseAddressError>>,
    B: TryInto<Address>,
    B::Error: Into<ParseAddressError>,
{
    other.into_iter().fold(builder.seeds(one), |builder, seed| builder.seed(seed))
}

#[test]
fn key_values_are_text_numbers_or_addresses() {
    let name = || Cluster::builder("a");
    let (owned, numbers) =
        (HashMap::from([(String::from("a"), String::from("b"))]), BTreeMap::from([(String::from("a"), 1.5)]));
    for builder in [
        name().key_value("port", 8080).key_value(String::from("up"), true).key_value("at", V4),
        name().key_values([("port", 8080)]),
        name().key_values([("port", 8080_u16), ("other", 8081)]),
        name().key_values([("up", true)]),
        name().key_values([("at", V4)]),
        name().key_values(&numbers),
        name().key_values(numbers.clone()),
        name().key_values([("role", "web"), ("zone", "b")]),
        name().key_values(&owned),
        name().key_values(owned.clone()),
        name().key_values(owned.iter().map(|(key, value)| (key.as_str(), value.to_uppercase()))),
        name().key_values::<&str, &str>([]),
        name().key_values::<String, String>(None),
    ] {
        builder.check().expect("valid settings");
    }
}

#[test]
fn name_and_path_arguments_need_no_conversion() {
    let (name, path) = (String::from("a"), Path::new("members"));
    for builder in [Cluster::builder(&name), Cluster::builder(name.clone()), Cluster::builder("a")] {
        builder.cluster_id(&name).tls_name(&name).remember_members(path).check().expect("valid settings");
    }
}

/// Checks the argument types of the handle's methods. Never called, because that would need a cluster.
#[expect(dead_code, reason = "the function only has to compile")]
async fn what_a_handle_takes(cluster: &Cluster, name: String, sockets: Vec<SocketAddr>) {
    const TIME: Duration = Duration::MAX;
    let _ = cluster.join(&sockets).await;
    let _ = cluster.join(["127.0.0.1:7001"]).await;
    let _ = cluster.set_seeds(&sockets);
    let _ = cluster.set_seeds::<&str>([]);
    let _ = cluster.set_seeds([&name]);
    let _ = cluster.set_advertise_addr(&sockets[0]);
    let _ = cluster.set_advertise_addr((name.as_ref(), 7000));
    let _ = cluster.wait_for_key(None, &name, TIME).await;
    let _ = cluster.wait_for_key("a", &name, TIME).await;
    let _ = cluster.wait_for_key(name.as_str(), "key", TIME).await;
    let _ = cluster.wait_for_key(name.as_ref(), "key", TIME).await;
    let _ = cluster.wait_for_key(Some(&*name), "key", TIME).await;
    let _ = cluster.wait_for_key(Some(name.as_ref()), "key", TIME).await;
    let _ = cluster.member(&name);
    let _ = (cluster.set(&name, 1), cluster.set(name.clone(), &name), cluster.set("key", 'c'));
    let _ = cluster.compare_and_set(&name, None, 1);
    let _ = (cluster.watch_key(&name), cluster.subscribe_prefix(&name));
}

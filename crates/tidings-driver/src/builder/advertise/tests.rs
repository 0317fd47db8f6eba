//! The choice of an address, on mock hosts.

use super::follow::{Follower, Verdict};
use super::*;
use crate::runtime::flaws::AddressFlaw;
use crate::runtime::mock::{self, HOST, MockRuntime, pairs};

const INTERFACES: &str =
    "lo=127.0.0.1 eth0=192.168.0.5 eth0=169.254.0.5 eth1=10.1.0.5 eth1=fd00::5 two=10.2.0.5 two=10.2.0.6";
const ROUTES: &str =
    "127.0.0.0/8=127.0.0.1 10.1.0.0/16=10.1.0.5 fd00::/64=fd00::5 10.2.0.0/16=10.2.0.5 0.0.0.0/0=192.168.0.5";

fn on(interfaces: &str, routes: &str) {
    HOST.set(mock::Host { interfaces: pairs(interfaces), routes: pairs(routes), ..Default::default() });
}

fn chosen(setting: &str, listening: &str, seeds: &str) -> Result<String, String> {
    started(setting, listening, seeds).map(|(address, _)| address.to_string())
}

fn started(setting: &str, listening: &str, seeds: &str) -> Result<(Address, Option<Follower>), String> {
    let seeds: Vec<_> = seeds.split_whitespace().map(|seed| Address::parse_seed(seed, Some(7000)).unwrap()).collect();
    let (setting, listening): (Advertise, _) = (setting.parse().unwrap(), format!("{listening}:7000").parse().unwrap());
    let chosen = smol::block_on(setting.choose::<MockRuntime>(listening, None, &seeds));
    chosen.map_err(|error| error.to_string())
}

#[test]
fn sole_matching_address_is_advertised() {
    on(INTERFACES, ROUTES);
    for (setting, listening, seeds, expected) in [
        ("auto", "0.0.0.0", "10.1.0.9 10.1.0.5", "10.1.0.5"),
        ("auto", "0.0.0.0", "both.example unknown.example", "10.1.0.5"),
        ("auto", "[::]", "both.example", "[fd00::5]"),
        ("auto", "[::]", "10.1.0.9", "10.1.0.5"),
        ("auto", "0.0.0.0", "", "192.168.0.5"),
        ("auto", "0.0.0.0", "unknown.example", "192.168.0.5"),
        ("auto", "0.0.0.0", "myself.example", "192.168.0.5"),
        ("auto", "0.0.0.0", "127.0.0.1:7001 10.1.0.9", "10.1.0.5"),
        ("auto", "0.0.0.0", "127.0.0.1:7001", "127.0.0.1"),
        ("auto", "127.0.0.1", "", "127.0.0.1"),
        ("auto", "10.2.0.6", "10.1.0.9", "10.2.0.6"),
        ("interface:eth0", "0.0.0.0", "10.1.0.9", "192.168.0.5"),
        ("interface:eth1", "0.0.0.0", "", "10.1.0.5"),
        ("interface:eth1", "[::]", "", "[fd00::5]"),
        ("interface:two", "0.0.0.0", "", "10.2.0.5"),
        ("interface:two", "10.2.0.6", "", "10.2.0.6"),
        ("network:10.1.0.0/16", "[::]", "", "10.1.0.5"),
        ("network:169.254.0.0/16", "0.0.0.0", "", "169.254.0.5"),
    ] {
        assert_eq!(chosen(setting, listening, seeds), Ok(format!("{expected}:7000")), "{setting} {listening} {seeds}");
    }
}

#[test]
fn address_selection_error_lists_the_candidates() {
    on(INTERFACES, ROUTES);
    for (setting, listening, seeds, cause, candidates) in [
        ("auto", "0.0.0.0", "10.1.0.9 10.2.0.9", "reaches its seeds from several", "10.1.0.5 (eth1), 10.2.0.5 (two)"),
        ("auto", "127.0.0.1", "10.1.0.9", "set listen to 0.0.0.0:7000", "10.1.0.5 (eth1)"),
        ("auto", "0.0.0.0", "fd00::9", "set listen to [::]:7000", "fd00::5 (eth1)"),
        ("interface:eth0", "127.0.0.1", "", "set listen to 0.0.0.0:7000", "192.168.0.5 (eth0)"),
        ("network:10.0.0.0/8", "0.0.0.0", "", "is ambiguous", "10.1.0.5 (eth1), 10.2.0.5 (two), 10.2.0.6 (two)"),
    ] {
        let error = chosen(setting, listening, seeds).unwrap_err();
        assert!(error.contains(cause) && error.ends_with(&format!("; candidates: {candidates}")), "{error}");
    }
    for setting in ["interface:eth9", "network:172.16.0.0/12"] {
        let error = chosen(setting, "0.0.0.0", "").unwrap_err();
        assert!(error.contains(&format!("fits {setting}")) && error.contains("192.168.0.5 (eth0)"), "{error}");
    }
}

#[test]
fn without_any_route_auto_takes_the_only_address() {
    on("lo=127.0.0.1 eth0=10.1.0.5", "");
    assert_eq!(chosen("auto", "0.0.0.0", "10.9.0.9").unwrap(), "10.1.0.5:7000");
    on("lo=127.0.0.1 eth0=10.1.0.5 eth1=10.2.0.5", "");
    let error = chosen("auto", "0.0.0.0", "").unwrap_err();
    assert!(error.contains("no default route") && error.ends_with("10.1.0.5 (eth0), 10.2.0.5 (eth1)"), "{error}");
}

#[test]
fn advertise_forms_round_trip_through_text() {
    for text in ["auto", "interface:eth0", "interface:eth0:1", "network:10.0.0.0/8", "network:fd00::/8", "a:1"] {
        assert_eq!(text.parse::<Advertise>().unwrap().to_string(), text);
    }
    assert_eq!("AUTO".parse(), Ok(Advertise::Auto));
    assert_eq!("Interface: Ethernet 2".parse(), Ok(Advertise::Interface("Ethernet 2".into())));
    assert_eq!("network:7000".parse(), Ok(Advertise::Address(Address::new("network", 7000))), "a host's name");
}

#[test]
fn invalid_advertise_text_error_lists_the_valid_forms() {
    for (text, way_out) in [
        ("eth0", "interface:eth0"),
        ("10.0.0.0/8", "network:10.0.0.0/8"),
        ("interface:", "names no interface"),
        ("network:10.0.0.7/8", "its first address"),
        ("network:10.0.0.0/8:7000", "without a port"),
        ("network:[fd00::/8]:7000", "without a port"),
    ] {
        let error = text.parse::<Advertise>().unwrap_err();
        assert!(error.contains(text) && error.contains(way_out), "{error}");
    }
}

fn with_flaw(entries: &str, flaw: AddressFlaw) {
    HOST.with_borrow_mut(|host| host.flaws.extend(pairs(entries).into_iter().map(|entry| (entry, flaw))));
}

fn follower(setting: &str, listening: &str, seeds: &str) -> Follower {
    started(setting, listening, seeds).unwrap().1.unwrap()
}

/// Returns the address that the node would move to, its problem, or "stays".
fn verdict(follower: &mut Follower) -> String {
    match follower.poll::<MockRuntime>() {
        Verdict::Stay => "stays".to_owned(),
        Verdict::Move(choice) => choice.address.ip().to_string(),
        Verdict::Try(choice) => format!("{} if a member answers", choice.address.ip()),
        Verdict::Stranded(reason) => reason.to_owned(),
    }
}

#[test]
fn stable_address_is_preferred() {
    for flaw in [AddressFlaw::Secondary, AddressFlaw::Expiring, AddressFlaw::Down] {
        on("eth0=fd00::99 eth0=fd01::5 eth0=fd00::5", "fd00::/64=fd00::99");
        with_flaw("eth0=fd00::99", flaw);
        for setting in ["auto", "interface:eth0", "network:fd00::/8"] {
            assert_eq!(chosen(setting, "[::]", "fd00::9").unwrap(), "[fd00::5]:7000", "{setting} {flaw:?}");
        }
        assert_eq!(chosen("network:fd00::99/128", "[::]", "").unwrap(), "[fd00::99]:7000", "it was asked for");
    }
}

#[test]
fn node_leaves_a_container_bridge_when_the_network_comes_up() {
    for (seeds, routes) in [("10.1.0.9", "10.1.0.0/16=10.1.0.5"), ("", "")] {
        on("docker0=172.17.0.1", "");
        let mut follower = follower("auto", "0.0.0.0", seeds);
        assert!(verdict(&mut follower).contains("bridge for containers"));
        on("docker0=172.17.0.1 eth0=10.1.0.5", routes);
        assert_eq!(verdict(&mut follower), "10.1.0.5");
    }
}

#[test]
fn node_between_dhcp_leases_ignores_leftover_addresses() {
    for setting in ["auto", "interface:eth0", "network:10.1.0.0/16"] {
        on("eth0=10.1.0.5", "10.1.0.0/16=10.1.0.5");
        let mut follower = follower(setting, "0.0.0.0", "10.1.0.9 127.0.0.1:7001");
        assert_eq!(verdict(&mut follower), "stays");
        for (interfaces, routes) in [
            ("docker0=172.17.0.1", ""),
            ("eth1=192.168.0.5", ""),
            ("eth0=169.254.0.5", ""),
            ("lo=127.0.0.1", "127.0.0.0/8=127.0.0.1"),
        ] {
            on(interfaces, routes);
            assert!(verdict(&mut follower).contains("no longer has"), "{setting} {interfaces}");
        }
        on("eth0=10.1.0.6", "10.1.0.0/16=10.1.0.6");
        assert_eq!(verdict(&mut follower), "10.1.0.6", "{setting}");
    }
}

#[test]
fn equally_good_new_address_moves_no_node() {
    on("eth0=fd00::5", "");
    let mut follower = follower("interface:eth0", "[::]", "");
    on("eth0=fd01::5 eth0=fd00::5", "");
    assert_eq!(verdict(&mut follower), "stays");
    with_flaw("eth0=fd00::5", AddressFlaw::Expiring);
    assert_eq!(verdict(&mut follower), "fd01::5");
}

#[test]
fn node_moves_to_a_standby_interface_only_while_that_is_up() {
    on("eth0=10.1.0.5 eth1=10.1.0.6", "");
    with_flaw("eth1=10.1.0.6", AddressFlaw::Down);
    let mut follower = follower("network:10.1.0.0/16", "0.0.0.0", "");
    with_flaw("eth0=10.1.0.5", AddressFlaw::Down);
    assert!(verdict(&mut follower).contains("interface is down"));
    on("eth0=10.1.0.5 eth1=10.1.0.6", "");
    with_flaw("eth0=10.1.0.5", AddressFlaw::Down);
    assert_eq!(verdict(&mut follower), "10.1.0.6");
}

#[test]
fn loss_of_the_listening_address_is_reported() {
    on("eth0=10.1.0.5", "");
    let mut follower = follower("auto", "10.1.0.5", "");
    on("eth0=10.1.0.6", "0.0.0.0/0=10.1.0.6");
    assert!(verdict(&mut follower).contains("no longer has"));
}

#[test]
fn route_that_is_left_over_moves_a_node_only_if_a_member_answers() {
    const PUBLIC: &str = "0.0.0.0/0=203.0.113.5";
    for tunnel in ["wg0", "eth0"] {
        on(&format!("eth0=203.0.113.5 {tunnel}=10.1.0.5"), &format!("10.1.0.0/16=10.1.0.5 {PUBLIC}"));
        let mut follower = follower("auto", "0.0.0.0", "10.1.0.9");

        on("eth0=203.0.113.5", PUBLIC);
        assert_eq!(verdict(&mut follower), "203.0.113.5 if a member answers");
        on(&format!("eth0=203.0.113.5 {tunnel}=10.1.0.5"), PUBLIC);
        assert_eq!(verdict(&mut follower), "203.0.113.5 if a member answers", "only the route is gone");
        on(&format!("eth0=203.0.113.5 {tunnel}=10.1.0.6"), &format!("10.1.0.0/16=10.1.0.6 {PUBLIC}"));
        assert_eq!(verdict(&mut follower), "10.1.0.6", "a new lease needs no witness");
    }
}

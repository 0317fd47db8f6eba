//! What exceeds a limit causes one warning, and little traffic.

use std::time::Duration;

use tidings_core::{Config, Dialect, Limit, Liveness, Warning};

use crate::net::{Net, Reach, SECOND, named, small, usual};

const TEN_MINUTES: Duration = Duration::from_secs(600);

/// Returns a cluster whose last member has small packets, and has just joined. The one before has a value of `len` bytes.
fn with_value(members: usize, len: usize) -> Net {
    let mut net = Net::new(1);
    (0..members - 1).for_each(|host| net.add(usual(host)));
    (0..members - 1).for_each(|host| net.fill(host, 20, 50));
    net.set(members - 2, "large", len);
    net.run_for(SECOND * 3);
    net.add(small(members - 1));
    net
}

fn traffic(net: &mut Net, time: Duration) -> usize {
    let before = net.traffic;
    net.run_for(time);
    net.traffic - before
}

#[test]
fn value_beyond_the_packet_limit_costs_one_warning_and_little_traffic() {
    for members in [2, 3] {
        let idle = traffic(&mut with_value(members, 50), TEN_MINUTES);
        let mut net = with_value(members, 30_000);
        let used = traffic(&mut net, TEN_MINUTES);
        println!("{members} members: {used} bytes in ten minutes, and {idle} without the large value");
        assert!(used <= 2 * idle);

        let (owner, joiner) = (&net.hosts[members - 2], &net.hosts[members - 1]);
        assert_eq!(joiner.kept_out(), (owner.node().id().name(), Limit::PacketBytes));
        assert!(joiner.warnings[0].to_string().contains("limits.decode.max_packet_bytes; raise that limit"));
        assert!(!joiner.node().is_synced());
        assert!(net.hosts[..members - 1].iter().all(|host| joiner.keys_of(host) == 20 && host.warnings.is_empty()));
        assert_eq!(owner.node().copies(owner.node().version()), members - 2, "the joiner is no copy");
    }
}

#[test]
fn value_within_the_packet_limit_arrives() {
    let mut net = with_value(4, 8_000);
    net.run_until(SECOND * 3, |net| net.hosts[3].node().is_synced()).expect("synced");
    net.run_for(SECOND * 3);
    assert_eq!(net.hosts[3].keys_of(&net.hosts[2]), 21);
    assert_eq!(net.hosts[3].warnings, []);
}

#[test]
fn joiner_syncs_once_the_large_value_is_replaced() {
    let mut net = with_value(3, 20_000);
    net.run_for(SECOND * 30);
    net.set(1, "large", 10);
    net.run_until(SECOND * 3, |net| net.hosts[2].node().is_synced()).expect("synced");
    assert_eq!(net.hosts[2].node().kept_out(net.now), []);
}

#[test]
fn short_writes_pass_the_large_value_and_seldom_resend_it() {
    let mut net = with_value(2, 60_000);
    for len in 1..=120 {
        net.set(0, "short", len);
        net.run_for(SECOND);
    }
    net.run_for(SECOND * 3);

    let copy = net.hosts[1].node().node_state(net.hosts[0].node().id()).unwrap();
    assert_eq!(copy.get("short").map(str::len), Some(120));
    assert!(net.hosts[1].rejected_frames() <= 10, "{}", net.hosts[1].rejected_frames());
    assert_eq!(net.hosts[1].kept_out(), ("n0", Limit::PacketBytes));
}

#[test]
fn traffic_stays_low_after_the_owner_has_collected_tombstones() {
    let traffic_with = |len| {
        let mut net = Net::new(1);
        for mut config in [usual(0), small(1)] {
            config.node.marked_for_deletion_grace_period = SECOND * 5;
            net.add(config);
        }
        net.set(0, "large", len);
        net.set(0, "brief", 1);
        net.command(0, |node, now| _ = node.delete(now, "brief").unwrap());
        net.run_for(SECOND * 30);
        traffic(&mut net, SECOND * 60)
    };
    assert!(traffic_with(20_000) <= 2 * traffic_with(50));
}

#[test]
fn large_value_of_a_member_that_cannot_be_dialled_is_kept_out_too() {
    let mut net = Net::new(1);
    net.add(small(0));
    net.add(usual(1));
    net.hosts[1].reach = Reach::Outbound;
    net.set(1, "large", 60_000);
    net.run_for(SECOND * 30);

    assert_eq!(net.hosts[0].node().kept_out(net.now)[0].limit, Limit::PacketBytes);
    let before = net.hosts[0].rejected_frames();
    net.run_for(SECOND * 120);
    assert!(net.hosts[0].rejected_frames() - before <= 2, "one in 60 rounds");
    assert_eq!(net.hosts[0].kept_out(), ("n1", Limit::PacketBytes));
}

#[test]
fn owner_of_a_large_value_leaves_and_does_not_die() {
    let mut net = with_value(3, 20_000);
    net.run_for(SECOND * 10);
    net.command(1, |node, now| node.leave(now));
    net.run_for(SECOND * 2);
    net.hosts[1].reach = Reach::None;
    net.run_for(SECOND * 30);
    assert_eq!(net.hosts[2].node().member(net.now, "n1").unwrap().liveness, Liveness::Left);
}

#[test]
fn each_limit_on_key_values_is_named_once() {
    type Lower = fn(&mut Config);
    let limits: [(Limit, Lower); 5] = [
        (Limit::StateBytes, |config| config.limits.max_state_bytes = 3_000),
        (Limit::StateBytesPerNode, |config| config.limits.max_state_bytes_per_node = 3_000),
        (Limit::KeysPerNode, |config| config.limits.max_keys_per_node = 10),
        (Limit::KeyBytes, |config| config.limits.decode.max_key_bytes = 20),
        (Limit::ValueBytes, |config| config.limits.decode.max_value_bytes = 49),
    ];
    for (limit, lower) in limits {
        let mut net = Net::new(1);
        net.add(usual(0));
        net.fill(0, 20, 50);
        net.set(0, &"k".repeat(21), 1);
        let mut joiner = usual(1);
        lower(&mut joiner.node);
        net.add(joiner);

        net.run_until(SECOND * 2, |net| !net.hosts[1].warnings.is_empty()).expect("a warning");
        net.run_for(SECOND * 70);
        assert_eq!(net.hosts[1].kept_out(), ("n0", limit));
        assert!(net.hosts[1].warnings[0].to_string().contains(&format!("{limit}; raise that limit")));
    }
}

#[test]
fn limit_is_reported_again_after_ten_minutes_within_it() {
    let mut net = with_value(2, 20_000);
    for (pause, warnings) in [(SECOND * 60, 1), (TEN_MINUTES + SECOND * 60, 2)] {
        net.run_for(SECOND * 5);
        net.set(0, "large", 10);
        net.run_for(pause);
        net.set(0, "large", 20_000);
        net.run_for(SECOND * 5);
        assert_eq!(net.hosts[1].warnings.len(), warnings);
    }
}

#[test]
fn limit_on_members_is_named_once() {
    let mut net = Net::new(1);
    (0..3).for_each(|host| net.add(usual(host)));
    let mut joiner = usual(3);
    joiner.node.limits.max_nodes = 2;
    net.add(joiner);
    net.run_for(SECOND * 60);
    assert_eq!(net.hosts[3].warnings, [Warning::TooManyNodes]);
    assert!(Warning::TooManyNodes.to_string().contains("limits.max_nodes"));
}

#[test]
fn limit_on_names_is_named_once() {
    for dialect in [None, Some(Dialect::Aiocluster)] {
        let mut net = Net::new(1);
        let mut seed = named(0, &"n".repeat(33));
        seed.node.dialect = dialect;
        net.add(seed);
        let mut joiner = usual(1);
        joiner.node.dialect = dialect;
        joiner.node.limits.decode.max_name_bytes = 32;
        net.add(joiner);
        net.run_for(SECOND * 60);
        assert_eq!(net.hosts[1].warnings, [Warning::NameTooLong], "{dialect:?}");
        assert!(Warning::NameTooLong.to_string().contains("limits.decode.max_name_bytes"));
    }
}

#[test]
fn packet_limit_is_named_once_in_the_aiocluster_dialect() {
    let mut net = Net::new(1);
    for mut config in [usual(0), small(1)] {
        config.node.dialect = Some(Dialect::Aiocluster);
        net.add(config);
    }
    net.fill(0, 200, 50);
    net.run_for(SECOND * 30);
    let [warning] = &net.hosts[1].warnings[..] else { panic!("{:?}", net.hosts[1].warnings) };
    assert!(warning.to_string().contains("raise limits.decode.max_packet_bytes"), "{warning}");
}

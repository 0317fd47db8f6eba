"""Compares the Python API with the crates' `api.txt` files. Each Rust item that Python lacks needs a reason."""

import dataclasses
import inspect
import json
import re
import tomllib
from datetime import timedelta
from pathlib import Path

import pytest
import tidings
from tidings import Cluster, Group, Liveness, Member, MemberList, NodeId, NodeState, SharedMap, Snapshot, blocking

REPOSITORY = Path(__file__).parents[3]

NO_STREAMS = "the package has no streams between members"
PRESET = "the argument preset"
PROTOCOL = "a part of the argument protocol"

HANDLE_LACKS = {
    "builder": "the constructor takes the settings",
    "connect": NO_STREAMS,
    "delete_after_ttl": "it is for aiocluster's programs, which have tidings.aiocluster; set takes a lifetime",
    "extension": "stores a Rust library's state under its type",
    "force_set_keys": "set_keys(force=True)",
    "listen": NO_STREAMS,
    "local_addr": "address",
    "node_state": "member(name).state",
    "now": "times are datetimes and timedeltas, so the node's own clock is of no use",
    "phi": "member(name).phi",
    "receive": "messages()",
    "run": "it tells two processes with one id apart, which changes() and the callbacks do for their reader",
    "set_with": "set(lifetime=..)",
    "subscribe": "events()",
    "subscribe_prefix": "events(prefix)",
    "to_any": "a Python handle has no type parameter for its runtime",
}

BUILDER_LACKS = {
    "from_settings": "the constructor takes the settings",
    "network": "takes an object that implements a Rust trait",
    "connect_timeout": PROTOCOL,
    "detection": PROTOCOL,
    "dial_allowed": PROTOCOL,
    "exchange_timeout": PROTOCOL,
    "failure_detector": PROTOCOL,
    "key_value": "key_values",
    "key_value_json": "key_values, with json.dumps",
    "lan": PRESET,
    "local": PRESET,
    "max_streams": NO_STREAMS,
    "packet_timeout": PROTOCOL,
    "record": "recordings are for those who debug the protocol, and the wheel is built without them",
    "seed": "seeds",
    "settings": "the constructor takes the settings",
    "strict_node_names": PROTOCOL,
    "wan": PRESET,
    "weak_handle": "a Python node runs until it is stopped, whoever refers to it",
}

SNAPSHOT_LACKS = {
    "owners_distinct": "owners(distinct=..)",
    "owners_weighted": "owners(weight=..)",
    "owners_where": "owners(where=..)",
    "settings_range": "the node logs it if members' settings do not fit each other",
}

LIST_LACKS = {
    "is_empty": "not members",
    "iter": "iter(members)",
    "len": "len(members)",
    "owners_distinct": "owners(distinct=..)",
    "owners_weighted": "owners(weight=..)",
}

MAP_LACKS = {"set_stamped": "set(stamp=..)"}

MEMBER_LACKS = {"failing_connections": "the node logs it when key-values do not arrive for that reason"}


def in_rust(crate: str, kind: str) -> set[str]:
    listing = (REPOSITORY / "crates" / crate / "api.txt").read_text()
    found = set(re.findall(rf"^pub (?:async |const )?fn \w+::{kind}(?:<R>)?::(\w+)", listing, re.MULTILINE))
    assert found
    return found - {"clone", "fmt"}


def public(kind: type) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


def test_cluster_methods_match_the_rust_api() -> None:
    assert in_rust("tidings-driver", "Cluster") - set(dir(Cluster("one"))) == set(HANDLE_LACKS)


def test_constructor_arguments_match_the_rust_builder() -> None:
    ours = set(inspect.signature(Cluster).parameters) | public(Cluster)
    assert in_rust("tidings-driver", "Builder") - ours == set(BUILDER_LACKS)


def test_snapshot_and_member_methods_match_the_rust_api() -> None:
    assert in_rust("tidings-core", "Snapshot") - public(Snapshot) == set(SNAPSHOT_LACKS)
    assert in_rust("tidings-core", "Member") - public(Member) == set(MEMBER_LACKS)


def test_groups_and_changes_match_the_rust_api() -> None:
    assert public(blocking.Group) == public(Group)
    assert in_rust("tidings-driver", "Group") <= public(Group) | set(inspect.signature(Cluster.group).parameters)
    assert in_rust("tidings-driver", "Changes") <= {"next", "poll_next", *inspect.signature(Cluster.changes).parameters}
    assert in_rust("tidings-driver", "MemberList") - public(MemberList) == set(LIST_LACKS)


def test_placements_and_rebalancers_match_the_rust_api() -> None:
    rules = {"distinct", "spread", "weighted"}
    assert in_rust("tidings-driver", "Placement") - public(tidings.Placement) == rules
    assert in_rust("tidings-driver", "Rebalancer<K>") - public(tidings.Rebalancer) == {"new"}


def test_shared_map_matches_the_rust_api() -> None:
    assert public(blocking.SharedMap) == public(SharedMap)
    assert in_rust("tidings-driver", "SharedMap") - public(SharedMap) == set(MAP_LACKS)


def test_services_match_the_rust_api() -> None:
    lacks = {"Services": {"new", "with_hold", "offer_instance"}, "Instances": {"deref"}, "Offer": {"drop"}}
    for kind in ("Services", "Offer", "Service", "Instances", "Instance"):
        ours = public(getattr(tidings, kind))
        assert in_rust("tidings-services", kind) - ours - {"eq"} == lacks.get(kind, set())
        assert public(getattr(blocking, kind, getattr(tidings, kind))) == ours


def test_protocol_argument_reaches_the_node_config() -> None:
    protocol = {
        "detection": {"suspicion_time": 9},
        "dial_allowed": ["127.0.0.0/8"],
        "exchange_timeouts": {"connect": 1, "packet": 2, "total": 9},
        "failure_detector": {"phi_threshold": 9},
        "strict_node_names": True,
    }
    with blocking.Cluster("one", tls_name="one", protocol=protocol) as one:
        for name, given in protocol.items():
            found = one.config()[name]
            assert given.items() <= found.items() if isinstance(given, dict) else given == found


def test_default_node_has_the_library_config() -> None:
    """Compares with what `tidings agent --print-config` shows, which a test of the agent holds against the library."""
    shown = tomllib.loads((REPOSITORY / "crates/tidings/agent.toml").read_text())
    shown |= {"cluster_id": "default-cluster", "dialect": None, "fetch_ended_within": "0s", "detect_lateness": True}
    shown["detect_refusals"] = shown["detection"].pop("refusals")
    shown["failure_detector"] |= {"max_interval": None, "initial_interval": None}
    timeouts = {"connect": "connect_timeout", "packet": "packet_timeout", "total": "exchange_timeout"}
    shown["exchange_timeouts"] = {name: shown[theirs] for name, theirs in timeouts.items()}

    def in_seconds(value: object) -> object:
        if isinstance(value, dict):
            return {name: in_seconds(inner) for name, inner in value.items()}
        time = re.fullmatch(r"(\d+)(ms|s|h)", str(value))
        return int(time[1]) * {"ms": 1, "s": 1_000, "h": 3_600_000}[time[2]] / 1_000 if time else value

    with blocking.Cluster("one") as one:
        config = {name: value for name, value in one.config().items() if name != "node_id"}
    assert config == {name: in_seconds(shown[name]) for name in config}


def test_keywords_override_the_protocol_argument_only_if_given() -> None:
    protocol = {"detect_refusals": False, "replication_interval": 3}
    with blocking.Cluster("one", replication_interval=2, protocol=protocol) as one:
        assert (one.config()["detect_refusals"], one.config()["replication_interval"]) == (False, 2)


def test_the_blocking_handle_has_the_same_calls() -> None:
    assert public(blocking.Cluster) == public(Cluster)
    for name in public(Cluster):
        if callable(call := getattr(Cluster, name)):
            ours, theirs = inspect.signature(getattr(blocking.Cluster, name)), inspect.signature(call)
            assert list(ours.parameters) == list(theirs.parameters), name
            assert not inspect.iscoroutinefunction(getattr(blocking.Cluster, name)), name


def snapshot_of(*names: str) -> Snapshot:
    ids = [NodeId(name) for name in sorted(names)]
    members = tuple(Member(id, Liveness.LIVE, NodeState(id), timedelta(), None, None, None, None) for id in ids)
    return Snapshot("test", ids[0], members, 0)


def names(members: tuple[Member, ...]) -> list[str]:
    return [member.name for member in members]


def test_owners_match_the_specified_vectors() -> None:
    vectors = json.loads((REPOSITORY / "proto" / "placement.json").read_text())
    assert len(vectors) > 10
    for vector in vectors:
        key, weights = vector["key"], vector["weights"]
        snapshot = snapshot_of(*weights)
        for count in range(len(weights) + 2):
            assert names(snapshot.owners(key, count)) == vector["owners"][:count]
            weighted = snapshot.owners(key.encode(), count, weight=lambda member: weights[member.name])  # noqa: B023
            assert names(weighted) == vector["weighted_owners"][:count]


def in_zone(member: Member, zone: str | None) -> Member:
    with blocking.Cluster(member.name, key_values={} if zone is None else {"zone": zone}) as node:
        return node.snapshot().members[0]


def test_distinct_owners_match_the_specified_vectors() -> None:
    for vector in json.loads((REPOSITORY / "proto" / "placement.json").read_text()):
        key, weights = vector["key"], vector["weights"]
        snapshot = snapshot_of(*weights)
        members = tuple(in_zone(member, vector["zones"].get(member.name)) for member in snapshot.members)
        snapshot = dataclasses.replace(snapshot, members=members)
        for count in range(len(weights) + 2):
            assert names(snapshot.owners(key, count, distinct="zone")) == vector["distinct_owners"][:count]
            both = snapshot.owners(key, count, distinct="zone", weight=lambda it: weights[it.name])  # noqa: B023
            assert names(both) == vector["distinct_weighted_owners"][:count]


def test_owners_are_live_and_fit_the_condition() -> None:
    snapshot = snapshot_of("one", "two", "three")
    assert names(snapshot.owners("user:1", 3)) == ["two", "three", "one"]
    assert names(snapshot.owners("user:1", where=lambda member: member.name != "two")) == ["three"]
    one, three, two = snapshot.members
    after = dataclasses.replace(snapshot, members=(one, three, dataclasses.replace(two, liveness=Liveness.DEAD)))
    assert names(after.owners("user:1", 3)) == ["three", "one"]
    with pytest.raises(ValueError, match="the weight of 'one' is -1"):
        snapshot.owners("user:1", weight=lambda _: -1)
    with pytest.raises(ValueError, match="count is -1"):
        snapshot.owners("user:1", -1)

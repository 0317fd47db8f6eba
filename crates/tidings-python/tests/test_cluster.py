"""Tests of the async `tidings.Cluster`."""

import asyncio
import importlib.metadata
import secrets
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import tidings
from conftest import PATIENCE, Authority, free_port, in_loop, patiently, until
from tidings import (
    Cluster,
    JoinError,
    LaggedError,
    ListenError,
    MessageError,
    NodeId,
    SettingError,
    StoppedError,
    Tls,
    VersionError,
    WaitError,
    WriteError,
)


@asynccontextmanager
async def pair(**settings: Any) -> AsyncIterator[tuple[Cluster, Cluster]]:
    async with (
        Cluster("one", preset="local", **settings) as one,
        Cluster("two", preset="local", seeds=[one.address], **settings) as two,
    ):
        await one.wait_for_members(2, PATIENCE)
        await two.wait_for_members(2, PATIENCE)
        yield one, two


@in_loop
async def test_members_and_snapshots_show_replicated_keys() -> None:
    async with pair(key_values={"role": "web"}) as (one, two):
        assert [node.name for node in one.live_nodes()] == ["one", "two"]
        two.set("port", "8080")
        assert await one.wait_for_key("port", "two", PATIENCE) == (two.id, "8080")
        member = one.member("two")
        assert member is not None
        assert member.is_live and member.address == two.address and member.silent_for is not None
        assert (member.failure, member.evidence, one.dialect) == (None, None, "tidings")
        assert (member["role"], member.get("port"), member.get("none"), "none" in member) == (
            "web",
            "8080",
            None,
            False,
        )
        assert member.key_values() == {"role": "web", "port": "8080"}
        held = member.state.key_values["port"]
        assert abs(datetime.now(UTC) - held.status_change_ts) < timedelta(minutes=5)
        snapshot = one.snapshot()
        assert [member.name for member in snapshot.live()] == ["one", "two"]
        two.delete("port")
        await one.wait_for(lambda now: (it := now.member("two")) is not None and it.get("port") is None, PATIENCE)
        assert (found := snapshot.member("two")) is not None
        assert found.get("port") == "8080"
        assert "two" in repr(two)


@in_loop
async def test_writes_check_versions_reserved_keys_and_value_types() -> None:
    async with Cluster("one") as one:
        version = one.set("count", "1")
        assert one.write({"count": "2", "more": "yes"}, expected={"count": version}) > version
        with pytest.raises(VersionError, match="count"):
            one.write({"count": "3"}, expected={"count": version})
        assert one.get("count") == "2"
        one.set_json("list", [1, "zwei"])
        assert one.get("list") == '[1,"zwei"]'
        one.set("brief", "x", lifetime=timedelta(milliseconds=50))
        await until(lambda: one.get("brief") is None)
        with pytest.raises(WriteError, match="tidings"):
            one.set("tidings.mine", "x")
        one.write({"port": 8080, "ready": True})
        assert (one.get("port"), one.get("ready")) == ("8080", "true")
        with pytest.raises(TypeError, match=r"'port' is None"):
            one.set("port", None)  # type: ignore[arg-type]


@in_loop
async def test_events_begin_where_the_snapshot_ends() -> None:
    async with Cluster("one", preset="local") as one:
        events = one.events(prefix="colour")
        assert [member.name for member in events.snapshot.members] == ["one"]
        async with Cluster("two", preset="local", seeds=[one.address]) as two:
            await one.wait_for_members(2, PATIENCE)
            two.set("size", "1")
            two.set("colour", "green")
            await one.wait_for_key("colour", timeout=PATIENCE)
            two.delete("colour")
        seen = []
        async with asyncio.timeout(PATIENCE):
            async for event in events:
                seen.append((event.kind, event.node and event.node.name, event.key, event.value))
                if event.kind == "member-left":
                    assert str(event) == "two left"
                    break
        assert seen == [
            ("member-live", "two", None, None),
            ("key-changed", "two", "colour", "green"),
            ("key-deleted", "two", "colour", None),
            ("member-left", "two", None, None),
        ]
        assert [node.name for node in one.left_nodes()] == ["two"]


@in_loop
async def test_a_slow_reader_is_told_what_it_lost() -> None:
    async with Cluster("one", event_buffer=10) as one:
        events = one.events()
        for count in range(30):
            one.set("count", str(count))
        with pytest.raises(LaggedError, match="20 events were lost") as error:
            await anext(events)
        assert error.value.lost == 20
        assert (await anext(events)).value == "20"
    left = [event.value async for event in events if event.key == "count"]
    assert left == [str(count) for count in range(21, 30)]


@in_loop
async def test_cancelled_read_loses_no_event() -> None:
    async with Cluster("one") as one:
        events = one.events()
        for count in range(200):
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(events), 0)
            reader = asyncio.create_task(anext(events))
            await asyncio.sleep(0)
            one.set("count", str(count))
            if count % 2:
                await asyncio.sleep(0.001)
            if reader.cancel():
                await asyncio.wait([reader])
            value = (await anext(events)).value if reader.cancelled() else reader.result().value
            assert value == str(count)


@in_loop
async def test_watches_yield_the_latest_state() -> None:
    async with pair() as (one, two):
        roles, live = one.watch_key("role"), one.watch_live_nodes()
        assert await anext(roles) == {}
        assert [node.name for node in await anext(live)] == ["one", "two"]
        two.set("other", "x")
        two.set("role", "web")
        async with asyncio.timeout(PATIENCE):
            assert await anext(roles) == {two.id: "web"}
            await two.leave()
            assert [node.name for node in await anext(live)] == ["one"]
        await one.leave()
        assert [change async for change in roles][-1:] in ([], [{}])


@in_loop
async def test_direct_messages_broadcasts_and_queries_are_delivered() -> None:
    async with pair() as (one, two):

        async def serve() -> None:
            async for message in two.messages():
                seen.add((message.kind, message.sender.name, message.text))
                if message.kind == "query":
                    two.answer(message, "I do")

        seen: set[tuple[str, str, str]] = set()
        service = asyncio.create_task(serve())
        await patiently(one.send(two.id, "to you"))
        # Retry, because broadcasts and queries can be lost, especially on a busy machine.
        async with asyncio.timeout(PATIENCE):
            while ("broadcast", "one", "to all") not in seen:
                one.broadcast(b"to all")
                await asyncio.sleep(1)
            answers: list[tuple[str, str]] = []
            while not answers:
                answers = [(answer.sender.name, answer.text) async for answer in one.query("who has it?", timeout=1)]
        assert answers == [("two", "I do")]
        assert seen == {("direct", "one", "to you"), ("broadcast", "one", "to all"), ("query", "one", "who has it?")}
        with pytest.raises(MessageError, match="1200"):
            one.broadcast("x" * 2_000)
        await two.leave()
        await patiently(service)


@in_loop
async def test_errors_say_what_to_do() -> None:
    with pytest.raises(SettingError, match="seeds"):
        Cluster("one", seeds="10.0.0.7:7000")
    with pytest.raises(SettingError, match=r"gossip_interval is 0ns; allowed: 1ms to 3600s"):
        await Cluster("one", gossip_interval=0).start()
    with pytest.raises(SettingError, match=r"unknown field `gossip_cuont`, expected one of .*`gossip_count`"):
        await Cluster("one", protocol={"gossip_cuont": 3}).start()
    with pytest.raises(SettingError, match=r"detection.suspicion_time: .*"):
        await Cluster("one", protocol={"detection": {"suspicion_time": "long"}}).start()
    with pytest.raises(SettingError, match=r'listen is "nowhere": .*host:port'):
        await Cluster("one", listen="nowhere").start()
    with pytest.raises(StoppedError, match="async with"):
        Cluster("one").get("key")
    async with Cluster("one") as one:
        with pytest.raises(ListenError, match="free port"):
            await Cluster("two", listen=one.address).start()
        with pytest.raises(JoinError, match="no member"):
            await one.join(one.address)
        with pytest.raises(WaitError, match=r"timed out after .* waiting for 2 live members; members: one \(live\)"):
            await one.wait_for_members(2, timeout=0.01)
        with pytest.raises(WaitError, match=r"members: one \(live\)"):
            await one.wait_for(lambda _: False, timeout=0.01)
    with pytest.raises(StoppedError, match="start it again"):
        one.set("key", "value")
    former = one.id
    async with one:
        one.set("key", "value")
        assert one.id.generation_id > former.generation_id


@in_loop
async def test_member_values_can_be_filtered_and_decoded() -> None:
    async with pair() as (one, two):
        two.set_json("shards", [1, 2])
        two.write({"port": 8080, "role": "web"})
        await one.wait_for_key("port", timeout=PATIENCE)
        [member] = one.snapshot().with_value("port", 8080)
        assert one.snapshot().with_value("port", 8081) == ()
        assert one.snapshot().get(two.id) is not None
        assert (member.get_json("shards"), two.get_json("shards"), two.get_json("none")) == ([1, 2], [1, 2], None)
        with pytest.raises(ValueError, match="'role' at 'two' is not valid JSON"):
            member.get_json("role")
        change = await anext(one.changes(lambda member: "role" in member))
        assert (change.kind, change.member.id) == ("added", two.id)
    assert tidings.__version__ == importlib.metadata.version("tidings")


@in_loop
async def test_callbacks_may_be_async_and_end_before_leave_returns() -> None:
    heard = []
    one = Cluster("one", preset="local", shutdown_timeout=PATIENCE)

    @one.on_key_change
    async def slowly(_node: NodeId, key: str, _old: str | None, _new: str | None) -> None:
        await asyncio.sleep(0.01)
        heard.append(key)

    async with one, Cluster("two", preset="local", seeds=[one.address]):
        await one.wait_for_members(2, PATIENCE)
        one.on_join(lambda node: heard.append(node.name))
        await until(lambda: heard == ["two"], "the call for a node that was there")
        for key in "abc":
            one.set(key, "")
    assert heard == ["two", "a", "b", "c"]


@in_loop
async def test_seeds_and_addresses_accept_common_python_forms() -> None:
    port = free_port()
    async with Cluster("one", seeds=None, listen=("127.0.0.1", str(port)), allow_plaintext=True) as one:
        assert one.seeds() == []
        one.set_seeds(["127.0.0.1"])
        await until(lambda: [seed.state for seed in one.seeds()] == ["this-node"], "the dial of its own port")
        given = f"127.0.0.1:{port}, 127.0.0.1:{free_port()} ,".split(",")
        everywhere = partial(Cluster, listen="0.0.0.0:0", allow_plaintext=True, cluster_id="default-cluster")
        async with everywhere("two", seeds=given, advertise="auto") as two:
            await two.wait_for_members(2, PATIENCE)
            assert two.id.gossip_advertise_addr == ("127.0.0.1", two.address[1])
            assert len(two.seeds()) == 2
    async with everywhere("three", advertise="network:127.0.0.0/8") as three:
        assert three.id.gossip_advertise_addr[0] == "127.0.0.1"
    # This check fails if the wheel was built without the feature `dnssrv`.
    Cluster("four", seeds=["dnssrv+_gossip._tcp.nodes.test"]).check()


@in_loop
async def test_a_wait_says_which_seed_failed() -> None:
    seed = f"127.0.0.1:{free_port()}"
    async with Cluster("one", preset="local", seeds=[seed]) as one:
        await until(lambda: one.seeds()[0].state == "unreachable")
        for wait in (one.wait_for_members(2, 0), one.wait_for_key("key", None, 0), one.wait_for(lambda _: False, 0)):
            with pytest.raises(WaitError, match=f"seed {seed} failed: .*refused"):
                await wait


@in_loop
async def test_the_transport_can_be_chosen() -> None:
    async with Cluster("one", transport="tcp") as one, Cluster("two", max_datagram_bytes=600) as two:
        with socket.socket(type=socket.SOCK_DGRAM) as datagrams:
            with pytest.raises(OSError, match="in use"):
                datagrams.bind(two.address)
            datagrams.bind(one.address)
    with pytest.raises(SettingError, match='transport is "quic": write auto, tcp or udp'):
        Cluster("one", transport="quic").check()  # type: ignore[arg-type]
    with pytest.raises(SettingError, match="max_datagram_bytes: 1 is not from"):
        Cluster("one", max_datagram_bytes=1).check()


@in_loop
async def test_in_memory_cluster_keys_can_be_rotated() -> None:
    old, new = secrets.token_bytes(32), secrets.token_hex(32)
    async with pair(keys=old) as (one, two):
        assert one.encryption == "key"
        with pytest.raises(SettingError, match="two") as error:
            one.set_keys(new)
        assert new not in str(error.value)
        steps: list[list[str | bytes]] = [[old, new], [new, old]]
        for keys in steps:
            for node in (one, two):
                await until(partial(takes, node, keys), "the next step")
        async with Cluster("three", keys=[new, old]) as three:
            assert await three.join(one.address) == one.id
            assert "two" in one.set_keys(secrets.token_bytes(32), force=True)
    with pytest.raises(SettingError, match="keys and key_file are both set"):
        Cluster("one", keys=new, key_file="key")


def takes(node: Cluster, keys: list[str | bytes]) -> bool:
    """Tries a key rotation step. The node refuses it until it knows that its peers have taken the previous step."""
    with suppress(SettingError):
        return node.set_keys(keys) == []
    return False


@in_loop
async def test_cluster_key_keeps_outsiders_out(tmp_path: Path) -> None:
    key, wrong = tmp_path / "key", tmp_path / "wrong"
    for path in (key, wrong):
        path.write_text(secrets.token_hex(32))
        path.chmod(0o600)
    async with pair(key_file=key) as (one, _):
        assert one.encryption == "key"
        async with Cluster("three", seeds=[one.address], key_file=wrong) as three:
            with pytest.raises(JoinError):
                await three.join(one.address)
        await one.reload_key()
        assert one.certificate_expiry is None


@in_loop
async def test_tls_cluster_forms_and_reloads_certificates(authority: Authority) -> None:
    def files(name: str) -> Tls:
        return Tls(*authority.issue(f"{name}.test"), authority.certificate, default_server_name="one.test")

    async with Cluster("one", preset="local", tls=files("one"), tls_name="one.test") as one:
        async with Cluster("two", preset="local", seeds=[one.address], tls=files("two"), tls_name="two.test") as two:
            await one.wait_for_members(2, PATIENCE)
            assert two.encryption == "tls"
            assert two.certificate_expiry is not None
            await two.reload_tls()
            assert await two.force_reload_tls() == []
        assert [seed.state for seed in two.seeds()] == ["reachable"]
    with pytest.raises(SettingError, match=r"nothing\.pem"):
        await Cluster("three", tls=Tls("nothing.pem", "nothing.key", "nothing.pem"), tls_name="x").start()


@in_loop
async def test_watched_tls_files_are_loaded(authority: Authority, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO", "tidings")
    tls = Tls(*authority.issue("one.test"), authority.certificate, watch=True)
    async with Cluster("one", tls=tls, tls_name="one.test") as one:
        authority.issue("one.test")
        await until(lambda: "the TLS files have changed" in caplog.text)
        held = one.snapshot().members[0].state.key_values
        assert (len(held), list(held)) == (0, [])

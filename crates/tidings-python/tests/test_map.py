"""The shared map."""

import pytest
from conftest import PATIENCE, eventually, free_port, in_loop, patiently, until
from tidings import Cluster, SettingError, SharedEntry, StoppedError, WaitError, WriteError, blocking


@in_loop
async def test_write_outlives_its_writer_and_a_restart_under_its_name() -> None:
    async with Cluster("one", preset="local", shared_map=True) as one:
        changes = one.shared_map().changes("settings/")
        writer = Cluster("writer", preset="local", seeds=[one.address], shared_map=True)
        async with writer:
            shared = writer.shared_map()
            await shared.wait_until_open(PATIENCE)
            shared.set("other", 1)
            await shared.wait_for_copies(shared.set("settings/level", "debug"), 1, PATIENCE)

        change = await anext(changes)
        assert (change.key, change.value) == ("settings/level", "debug")

        async with writer:
            shared = writer.shared_map()
            await shared.wait_until_open(PATIENCE)
            assert [(entry.key, entry.value) for entry in shared.list("settings/")] == [("settings/level", "debug")]

            shared.delete("settings/level")
            await until(lambda: one.shared_map().get("settings/level") is None)
            assert (await anext(changes)).value is None
    with pytest.raises(StopAsyncIteration):
        await patiently(anext(changes))


def test_saved_entries_restore_values_and_deletions() -> None:
    with blocking.Cluster("one", shared_map=True) as one:
        shared = one.shared_map()
        shared.wait_until_open(PATIENCE)
        shared.set("kept", True)
        shared.delete("gone")
        saved = shared.entries()
    assert [(entry.key, entry.value) for entry in saved] == [("gone", None), ("kept", "true")]

    with blocking.Cluster("one", restore_shared_map=saved) as one:
        assert one.shared_map().entries() == saved
        assert one.shared_map().stats()["deletions"] == 1
        assert one.shared_map().changes().next(PATIENCE).key == "kept"


def test_old_value_that_may_have_been_deleted_is_set_aside() -> None:
    stamp = 1_700_000_000_000
    kept, deleted = SharedEntry("config", "1", stamp), SharedEntry("admins/eve", "yes", stamp)
    current = [kept, *(SharedEntry(f"job/{number}", None, stamp + 1) for number in range(4096))]
    with (
        blocking.Cluster("one", preset="local", restore_shared_map=current) as one,
        blocking.Cluster("two", preset="local", seeds=[one.address], restore_shared_map=[kept, deleted]) as two,
    ):
        shared = two.shared_map()
        shared.wait_until_open(PATIENCE)
        assert (shared.list(), shared.set_aside()) == ([kept], [deleted])

        shared.set(deleted.key, "yes")
        assert shared.set_aside() == []


def test_highest_stamp_wins() -> None:
    with blocking.Cluster("one", shared_map=True) as one:
        shared = one.shared_map()
        shared.wait_until_open(PATIENCE)
        assert shared.set("position", 7, stamp=7) == SharedEntry("position", "7", 7)
        assert shared.set("position", 5, stamp=5) == shared.entry("position") == SharedEntry("position", "7", 7)


def test_messages_of_the_map_do_not_reach_the_program() -> None:
    with (
        blocking.Cluster("one", preset="local", shared_map=True) as one,
        blocking.Cluster("two", preset="local", seeds=[one.address], shared_map=True) as two,
    ):
        shared = two.shared_map()
        shared.wait_until_open(PATIENCE)
        shared.wait_for_copies(shared.set("key", "value"), 1, PATIENCE)
        eventually(lambda: one.is_live("two"), "the join")
        two.send("one", b"ours")
        assert one.messages().next(PATIENCE).body == b"ours"


def test_errors_name_their_cause() -> None:
    with blocking.Cluster("plain") as plain, pytest.raises(SettingError, match="shared_map"):
        plain.shared_map()
    with pytest.raises(SettingError, match="shared_map"):
        blocking.Cluster("old", dialect="aiocluster", shared_map=True).start()
    with pytest.raises(SettingError, match="restore_shared_map"):
        blocking.Cluster("one", restore_shared_map=[SharedEntry("key", "value", -1)])

    with blocking.Cluster("cut-off", seeds=[("127.0.0.1", free_port())], shared_map=True) as cut_off:
        with pytest.raises(WaitError):
            cut_off.shared_map().wait_until_open(0.05)
        with pytest.raises(WriteError, match="open"):
            cut_off.shared_map().set("key", "value")

    with blocking.Cluster("one", shared_map=True) as one:
        shared = one.shared_map()
        shared.wait_until_open(PATIENCE)
        with pytest.raises(WriteError, match="max_value_bytes"):
            shared.set("key", "x" * 20_000)
        for stamp in (-1, 2**52, 2**64):
            with pytest.raises(WriteError, match="stamp"):
                shared.set("key", "value", stamp)
        with pytest.raises(SettingError, match="count is 0"):
            shared.wait_for_copies(shared.set("key", "value"), 0)
    with pytest.raises(StoppedError):
        shared.set("key", "late")

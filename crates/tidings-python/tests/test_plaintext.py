"""Without a key, certificates or `allow_plaintext`, a node stays on loopback, and admits only its own user."""

import subprocess
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, Authority, Program, address_of, free_port, in_loop, until
from tidings import Cluster, SettingError, Tls, aiocluster, blocking

EVERYWHERE: dict[str, Any] = {"listen": "0.0.0.0:0", "advertise": "127.0.0.1:0"}


def ways_out(error: SettingError, authority: Authority) -> list[str]:
    """Returns the lines to copy in a refusal, and creates the files that they name in the working directory."""
    subprocess.run(str(error).split("`")[1], shell=True, check=True)
    certificate, key = authority.issue("node1.example")
    for name, issued in {"node.crt": certificate, "node.key": key, "ca.crt": authority.certificate}.items():
        Path(name).write_bytes(issued.read_bytes())
        Path(name).chmod(0o600)
    lines = [line.strip() for line in str(error).splitlines() if line.startswith(" ")]
    assert len(lines) == 3
    return lines


def arguments(line: str) -> Any:
    return eval(f"dict({line})", {"Tls": Tls})


def on_all_interfaces(name: str, port: int, **more: Any) -> aiocluster.Cluster:
    node_id = aiocluster.NodeId(name, gossip_advertise_addr=("0.0.0.0", port), tls_name="node1.example")
    return aiocluster.Cluster(aiocluster.Config(node_id, gossip_interval=0.1, **more))


@pytest.mark.parametrize("kind", [Cluster, blocking.Cluster])
def test_addresses_off_loopback_are_refused(kind: type[Cluster]) -> None:
    for settings in (EVERYWHERE, {"listen": "[::]:0"}, {"advertise": "192.0.2.1:7000"}, {"seeds": ["192.0.2.1:7000"]}):
        with pytest.raises(SettingError, match=r"is not on loopback(?s:.*)allow_plaintext=True"):
            kind("one", **settings).check()
        with pytest.raises(SettingError, match=r'\n +cluster_id="default-cluster"\n'):
            kind("one", **settings, allow_plaintext=True).check()
    kind("one", seeds=["localhost:7000"]).check()


@pytest.mark.parametrize("is_same_user", [True, False])
def test_only_programs_of_the_same_user_join(is_same_user: bool, program: Program, tmp_path: Path) -> None:
    with blocking.Cluster("one", key_values={"secret": "mine"}) as one:
        other = program(f"""
import os
from tidings import blocking
if not {is_same_user}:
    os.environ["XDG_STATE_HOME"] = {str(tmp_path)!r}
with blocking.Cluster("two") as two:
    try:
        two.join({address_of(one)!r})
        print(two.wait_for_key("secret", "one", {PATIENCE}))
    except Exception as error:
        print(error)
""")
        output, _ = other.communicate(timeout=PATIENCE)
        assert ("mine" in output, one.member("two") is not None) == (is_same_user, is_same_user), output
        assert is_same_user or ('key_file="cluster.key"' in output and "allow_plaintext=True" in output), output


@in_loop
async def test_each_way_out_works_as_printed(
    tmp_path: Path, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SettingError) as refusal:
        await Cluster("one", **EVERYWHERE).start()

    for line in ways_out(refusal.value, authority):
        async with Cluster("one", **EVERYWHERE, **arguments(line)) as one:
            # The certificate does not name the address of a seed.
            if not line.startswith("tls"):
                async with Cluster("two", seeds=[one.id.gossip_advertise_addr], **arguments(line)) as two:
                    await two.wait_for_members(2, PATIENCE)


@in_loop
async def test_each_way_out_works_as_printed_for_aiocluster(
    tmp_path: Path, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SettingError, match=r"^node_id\.gossip_advertise_addr: 0\.0\.0\.0") as refusal:
        await on_all_interfaces("one", free_port()).start()

    for line in ways_out(refusal.value, authority):
        with monkeypatch.context() as context:
            port = free_port()
            more: dict[str, Any] = {"tls_server_hostname": "node1.example", "seed_nodes": [("127.0.0.1", port)]}
            if line.startswith("TIDINGS_"):
                variable, value = line.split("=")
                context.setenv(variable, value)
            else:
                more |= arguments(line)
            one = on_all_interfaces("one", port, **more)
            node_id = aiocluster.NodeId("two", gossip_advertise_addr=("127.0.0.1", 0), tls_name="node1.example")
            two = aiocluster.Cluster(aiocluster.Config(node_id, gossip_interval=0.1, **more))
        async with one, two:
            await until(lambda: len(two.live_nodes()) == 2, line)  # noqa: B023


@pytest.mark.parametrize(
    ("variable", "value"), [("TIDINGS_KEY_FILE", ""), ("TIDINGS_KEY_FILE", '""'), ("TIDINGS_ALLOW_PLAINTEXT", "yes")]
)
def test_unusable_variable_is_an_error(variable: str, value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(variable, value)
    with pytest.raises(SettingError, match=f"^{variable} is "):
        on_all_interfaces("one", 0)

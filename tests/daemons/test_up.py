"""`smeg-cli up` on machines that have smegmesh installed and nothing else: no configuration, no daemon, no mesh."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from typing import Any

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.fresh import fresh
from tests.nodes import PATIENCE, ask_daemon, make_world, wait_for

FIREWALL = """table inet f {
 chain c {
  type filter hook input priority 0; policy drop
  ct state established,related accept
  iifname lo accept
  meta l4proto icmpv6 accept
 }
}"""
LISTEN = """
import socket, sys
with socket.create_server(("::", 51800), family=socket.AF_INET6):
    print(flush=True)
    sys.stdin.read()
"""
PUBLIC = "2fff::2"
"""A global address that belongs to nobody."""


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def cli(host: Host, *argv: str, status: int = 0) -> Any:
    done = host.run(["smeg-cli", "--json", *argv], check=False, timeout=90 * PATIENCE)
    assert done.returncode == status, done.stdout + done.stderr
    return json.loads(done.stdout)


def test_it_says_how_to_open_a_firewall_that_keeps_others_out(world: World) -> None:
    one, two = fresh(world, "one"), fresh(world, "two")
    one.run(["nft", "-f", "-"], input=FIREWALL)
    made = cli(one, "up")
    assert len(made["closed"]) == 3
    for command in made["closed"]:
        one.run(["sh", "-c", command])
    # This host gets a public address, like a rented machine. A machine at home is not told to open its firewall,
    # because its router keeps others out anyway.
    two.run(["sh", "-ec", f"""ip -4 address flush dev eth0; ip address add {PUBLIC}/64 dev eth0 nodad
ip -6 route add default dev eth0"""])  # fmt: skip
    two.run(["nft", "-f", "-"], input=FIREWALL)
    code = made["next"].split()[-1].partition("@")[0]
    joined = cli(two, "up", f"{code}@[{one.address(6)}]")
    assert (joined["reached"], len(joined["closed"])) == (["one"], 2)
    assert cli(one, "up")["closed"] == []


def test_one_command_makes_a_mesh_the_next_one_joins_it_and_after_an_eviction_none_is_made_by_accident(
    world: World,
) -> None:
    one, two = fresh(world, "one"), fresh(world, "two")
    made = cli(one, "up")
    assert (made["mesh"]["name"], made["started"], made["did"]) == ("home", True, "made")
    command, *arguments = made["next"].split()
    assert command == "smeg-cli"
    two.run(["rm", "/etc/hosts"])
    joined = cli(two, *arguments)
    assert (joined["mesh"], joined["reached"], joined["silent"]) == (made["mesh"], ["one"], [])
    assert joined["next"] == "", "only an admin invites"
    assert cli(two, *arguments)["already"] is True, "the same command again is no mistake"
    two.run(["ping", "-c1", "one"])
    wait_for("it is known by name", lambda: one.run(["ping", "-c1", "two.home.smeg"], check=False).returncode == 0, 10)

    cli(one, "evict", "two")
    ended = ["test", "-e", "/var/lib/smegmesh/ended.json"]
    wait_for("the mesh has ended there", lambda: two.run(ended, check=False).returncode == 0, 30)
    assert cli(two, "up", status=1)["error"]["code"] == "evicted"
    said = cli(two, "members", status=1)["error"]
    assert (said["code"], "an admin evicted this node" in said["message"]) == ("unknown-mesh", True)
    cli(two, "service", "remove")
    assert cli(two, "up", status=1)["error"]["code"] == "evicted", "also after a restart"
    own = cli(two, "up", "--mesh", "home")
    assert own["did"] == "made"
    # Somebody may join with this invitation, so the mesh does not count as made by mistake.
    cli(two, "invite", "home")
    other = cli(two, "up", cli(one, "invite", "--code")["code"])
    assert (other["reached"], other["alone"]) == (["one"], [own["mesh"]["id"]])
    said = cli(two, "members", status=2)["error"]["message"]
    assert all(mesh["mesh"]["id"][:12] in said for mesh in (own, other)), "two meshes of one name are told apart"


def test_a_second_up_reports_the_state_and_restarts_a_daemon_that_has_ended(world: World) -> None:
    one = fresh(world, "one")
    first = cli(one, "up", "--name", "web")
    assert cli(one, "members")["members"][0]["name"] == "web"
    again = cli(one, "up")
    assert (again["address"], again["already"], again["started"]) == (first["address"], True, False)
    one.run(["sh", "-c", "cd /etc/smegmesh && cp node.yaml right.yaml && echo 'mtu: 3' >> node.yaml"])
    assert cli(one, "service", "restart", status=1)["error"]["code"] == "bad-configuration"
    one.run(["mv", "/etc/smegmesh/right.yaml", "/etc/smegmesh/node.yaml"])
    assert cli(one, "status")["healthy"], "a mistake in the file does not end the daemon"
    assert cli(one, "service", "remove")["removed"]
    with one.converse([sys.executable, "-c", LISTEN]) as other:
        assert other.stdout is not None
        other.stdout.readline()
        assert "gossipPort" in cli(one, "up", status=1)["error"]["hint"], "the daemon's own"
        other.communicate()
    assert "smeg" not in one.run(["cat", "/etc/hosts"]).stdout
    third = cli(one, "up", "--name", "shop")
    assert third["address"] == first["address"]
    wait_for("it is called so", lambda: ask_daemon(one, "members", mesh="home")["members"][0]["name"] == "shop", 15)


HOSTS_ONLY = "cp /etc/hosts /run/hosts; mount -o remount,bind,ro /etc; mount --bind /run/hosts /etc/hosts"
"""In some containers, `/etc/hosts` is the only file in `/etc` that can be written."""


@pytest.mark.parametrize(
    "read_only",
    [
        pytest.param(HOSTS_ONLY, id="container"),
        pytest.param("mount -o remount,bind,ro /etc", id="image", marks=pytest.mark.long),
    ],
)
def test_it_works_where_etc_cannot_be_written(world: World, read_only: str) -> None:
    host = fresh(world, "one")
    host.run(["sh", "-ec", f"{read_only}; mount -o remount,bind,ro /var/log"])
    cli(host, "up", "--name", "web")
    assert cli(host, "config", "check")["file"] == "/var/lib/smegmesh/node.yaml"
    cli(host, "service", "restart")
    assert cli(host, "up", "--role", "peer")["already"]
    assert cli(host, "status")["name"] == "web"
    assert read_only != HOSTS_ONLY or "web.home.smeg" in host.run(["cat", "/etc/hosts"]).stdout
    assert cli(host, "service", "remove")["removed"]

"""`smeg-cli up` on machines that have smegmesh installed and nothing else: no configuration, no daemon, no mesh."""

import os
import sys
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import World
from smeg.client.remote.machine import MachineInfo
from smeg.edges.system.installation import installer_text
from tests.daemons.fresh import fresh
from tests.daemons.typing_up import cli
from tests.helpers.nodes import ask_daemon, make_world, wait_for

pytestmark = pytest.mark.slow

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
RENTED = f"ip -4 address flush dev eth0; ip address add {PUBLIC}/64 dev eth0 nodad; ip -6 route add default dev eth0"
ONLY_HOSTS_WRITABLE = """
cp /etc/hosts /run/hosts
mount -o remount,bind,ro /etc
mount --bind /run/hosts /etc/hosts
mount -o remount,bind,ro /var/log
"""
"""In some containers, `/etc/hosts` is the only file in `/etc` that can be written."""


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def test_one_command_makes_a_mesh_the_next_one_joins_it_and_after_an_eviction_none_is_made_by_accident(
    world: World,
) -> None:
    one, two = fresh(world, "one"), fresh(world, "two")
    one.run(["nft", "-f", "-"], input=FIREWALL)
    made = cli(one, "up")
    assert len(made["closed"]) == 3, "the commands that open the firewall"
    for command in made["closed"]:
        one.run(["sh", "-c", command])
    assert (made["mesh"]["name"], made["started"], made["did"]) == ("home", True, "made")
    command, *arguments = made["next"].split()
    assert command == "smeg-cli"
    two.run(["rm", "/etc/hosts"])
    joined = cli(two, *arguments)
    assert (joined["mesh"], joined["reached"], joined["silent"]) == (made["mesh"], ["one"], [])
    assert (made["ipv4"], joined["ipv4"]) == (cli(one, "ip", "-4")["address"], cli(two, "ip", "-4")["address"])
    assert joined["next"] == "", "only an admin invites"
    log = two.run(["cat", "/var/log/smeg-node.log"]).stdout
    assert "joined" in log
    assert not any(word in log for word in ("failed", "leader", "warning")), log
    assert cli(two, *arguments)["already"] is True, "the same command again is no mistake"
    two.run(["ping", "-c1", "one"])
    wait_for("it is known by name", lambda: one.run(["ping", "-c1", "two.home.smeg"], check=False).returncode == 0, 10)

    ask_daemon(one, "evict", mesh="home", node="two")
    ended = ["test", "-e", "/var/lib/smegmesh/ended.json"]
    wait_for("the mesh has ended there", lambda: two.run(ended, check=False).returncode == 0, 30)
    assert cli(two, "up", status=1)["error"]["code"] == "evicted"
    error = cli(two, "members", status=1)["error"]
    assert (error["code"], "an admin evicted this node" in error["message"]) == ("unknown-mesh", True)
    cli(two, "service", "remove")
    assert cli(two, "up", status=1)["error"]["code"] == "evicted", "also after a restart"
    own = cli(two, "up", "--mesh", "home")
    assert own["did"] == "made"
    # Somebody may join with this invitation, so the mesh does not count as made by mistake.
    ask_daemon(two, "invite", mesh="home")

    # This host gets a public address, like a rented machine. A machine at home gets no advice to open its firewall,
    # because its router keeps others out anyway.
    two.run(["sh", "-ec", RENTED])
    two.run(["nft", "-f", "-"], input=FIREWALL)
    again = cli(one, "up")
    assert (again["address"], again["already"], again["started"], again["closed"]) == (made["address"], True, False, [])
    code = again["next"].split()[-1].partition("@")[0]
    other = cli(two, "up", f"{code}@[{one.address(6)}]")
    assert (other["reached"], other["alone"]) == (["one"], [own["mesh"]["id"]])
    assert len(other["closed"]) == 4, "the commands that open the firewall for two meshes and for short codes"
    error = cli(two, "members", status=2)["error"]["message"]
    assert all(mesh["mesh"]["id"][:12] in error for mesh in (own, other)), "two meshes of one name are told apart"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file to another group")
def test_allowing_a_user_restarts_only_a_daemon_whose_socket_lacks_the_group(world: World) -> None:
    one = fresh(world, "one")

    def allow() -> tuple[bool, bool]:
        """Whether the command restarts the daemon, and whether it says so."""
        before = ask_daemon(one, "events")["run"]
        said = one.run(["smeg-cli", "service", "allow", "nobody"], timeout=90).stderr
        return ask_daemon(one, "events")["run"] != before, "restarting smeg-node" in said

    cli(one, "service", "install")
    assert one.run(["stat", "-c", "%G", "/run/smegmesh/control.sock"]).stdout == "smeg-api\n"
    assert allow() == (False, False)
    one.run(["groupmod", "--gid", "23456", "smegmesh"])
    assert [allow(), allow()] == [(True, True), (False, False)]


@pytest.mark.long
def test_in_a_container_a_second_up_restarts_a_daemon_that_has_ended(world: World) -> None:
    one = fresh(world, "one")
    one.run(["sh", "-ec", ONLY_HOSTS_WRITABLE])
    first = cli(one, "up", "--name", "web")
    assert cli(one, "config", "check")["file"] == "/var/lib/smegmesh/node.yaml"
    wait_for("its name is known", lambda: "web.home.smeg" in one.run(["cat", "/etc/hosts"]).stdout, 10)

    one.run(["sh", "-c", "cd /var/lib/smegmesh && cp node.yaml right.yaml && echo 'mtu: 3' >> node.yaml"])
    assert cli(one, "service", "restart", status=1)["error"]["code"] == "bad-configuration"
    one.run(["mv", "/var/lib/smegmesh/right.yaml", "/var/lib/smegmesh/node.yaml"])
    assert ask_daemon(one, "status")["healthy"], "a mistake in the file does not end the daemon"

    assert cli(one, "service", "remove")["removed"]
    with one.converse([sys.executable, "-IS", "-c", LISTEN]) as other:
        assert other.stdout is not None
        other.stdout.readline()
        assert "gossipPort" in cli(one, "up", status=1)["error"]["hint"], "the daemon's own"
        other.communicate()
    assert "smeg" not in one.run(["cat", "/etc/hosts"]).stdout
    third = cli(one, "up", "--name", "shop")
    assert third["address"] == first["address"]
    wait_for("it is called so", lambda: ask_daemon(one, "members", mesh="home")["members"][0]["name"] == "shop", 15)


@pytest.mark.long
def test_it_works_where_nothing_in_etc_can_be_written(world: World) -> None:
    host = fresh(world, "one")
    host.run(["sh", "-ec", "mount -o remount,bind,ro /etc; mount -o remount,bind,ro /var/log"])
    cli(host, "up", "--name", "web")
    assert cli(host, "config", "check")["file"] == "/var/lib/smegmesh/node.yaml"
    cli(host, "service", "restart")
    assert cli(host, "up", "--role", "peer")["already"]
    assert cli(host, "status")["name"] == "web"
    assert cli(host, "service", "remove")["removed"]


@pytest.mark.parametrize(
    ("setup", "state", "fix"),
    [
        ("sysctl net.ipv6.conf.all.disable_ipv6=1", "off", "sysctl net.ipv6.conf.all.disable_ipv6=0"),
        pytest.param("sysctl net.ipv6.conf.default.disable_ipv6=1", "off", "sysctl", marks=pytest.mark.long),
        pytest.param("mount -t tmpfs none /proc/sys/net/ipv6", "absent", "ipv6.disable=1", marks=pytest.mark.long),
    ],
)
def test_without_ipv6_nothing_is_changed_and_the_fix_is_named(world: World, setup: str, state: str, fix: str) -> None:
    host = fresh(world, "one")
    host.run(setup.split())
    error = cli(host, "up", status=1)["error"]
    assert (error["code"], fix in error["hint"]) == ("ipv6-disabled", True)
    assert host.run(["test", "-e", "/etc/smegmesh"], check=False).returncode
    assert MachineInfo.parse(host.run(["sh", "-s", "check"], input=installer_text()).stdout).ipv6 == state


@pytest.mark.long
def test_ipv6_for_new_interfaces_is_enough(world: World) -> None:
    one, two = fresh(world, "one"), fresh(world, "two")
    two.run(["sysctl", "net.ipv6.conf.all.disable_ipv6=1", "net.ipv6.conf.default.disable_ipv6=0"])
    code = cli(one, "up")["next"].split()[-1].partition("@")[0]
    assert cli(two, "up", f"{code}@{one.address(4)}")["reached"] == ["one"]
    assert MachineInfo.parse(two.run(["sh", "-s", "check"], input=installer_text()).stdout).ipv6 == "on"

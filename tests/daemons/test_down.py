"""`smeg-cli down` and `up` on machines without systemd. tests/machines/test_down.py has boots and upgrades."""

import json
import sys
from collections.abc import Iterator

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.fresh import fresh
from tests.daemons.typing_up import cli
from tests.helpers.child_calls import ROOT
from tests.helpers.nodes import ask_daemon, make_world, wait_for

pytestmark = pytest.mark.slow

AT_TERMINAL = "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))"
BREAK_DAEMON = """
cp "$(command -v smeg-node)" intact
printf '#!/bin/sh\\ncase "$1" in --kill-switch=*) exec %s/intact "$@";; esac\\nexit 1\\n' "$PWD" > broken
chmod +x broken
mount --bind broken "$(command -v smeg-node)"
"""
"""Replaces smeg-node by a program that still changes the kill switch, but fails as a daemon."""
REBOOT = """
nft flush ruleset
ip link delete smeg_dead_end
for family in -4 -6; do ip $family rule flush protocol 83; ip $family route flush table all protocol 83; done
"""


@pytest.fixture
def world() -> Iterator[World]:
    with make_world() as made:
        made.wireguard()
        yield made


def after_firewall_reload() -> str:
    """The command of the drop-in for nftables.service."""
    drop_in = (ROOT / "smeg/edges/system/units/nftables.conf").read_text()
    script = drop_in.split("'")[1].removeprefix("SMEG_LOAD_EXIT=").replace("%%", "%")
    return script.replace("/opt/smegmesh/bin/", "")


def form_mesh(first: Host, second: Host, *options: str) -> tuple[str, str]:
    """Returns the addresses of the two hosts."""
    made = cli(first, "up", "--no-invite")
    token = cli(first, "invite", *options)["token"]
    joined = second.run(["smeg-cli", "--json", "up", "--no-invite", "-"], input=token, timeout=120)
    return made["address"], json.loads(joined.stdout)["address"]


def reaches(host: Host, address: str) -> bool:
    return host.run(["ping", "-c1", "-W1", address], check=False).returncode == 0


def has_tunnel(host: Host) -> bool:
    return "smeg-home" in host.run(["ip", "link"]).stdout


def answer_down(host: Host, answer: str) -> str:
    return host.run([sys.executable, "-c", AT_TERMINAL, "smeg-cli", "down"], input=f"{answer}\n", check=False).stdout


def test_a_machine_stays_down_until_up_and_remains_a_member(world: World) -> None:
    one, two = fresh(world, "one"), fresh(world, "two")
    address, other = form_mesh(one, two, "--ephemeral")
    assert cli(two, "down", status=1)["error"]["code"] == "ephemeral"
    cli(one, "device", "add", "phone", "--endpoint", "198.18.0.1")

    # Like sudo, the inner `env` hides the variable from smeg-cli.
    by_ssh = ["env", f"SSH_CONNECTION={other} 40000 {address} 22", "sh", "-c", 'env -u SSH_CONNECTION "$@"; :', "sh"]
    refused = json.loads(one.run([*by_ssh, "smeg-cli", "--json", "down"]).stdout)
    assert (refused["error"]["code"], reaches(two, address)) == ("login-through-mesh", True)
    done = json.loads(one.run([*by_ssh, "smeg-cli", "--json", "down", "--yes"]).stdout)
    assert (done["changed"], done["blocked"], has_tunnel(one)) == (True, False, False)
    assert "devices reach home only through this machine: phone" in done["dependents"]

    assert "is down" in one.run(["smeg-node"]).stderr, "as an init system would start it"
    assert cli(one, "service", "restart")["changed"] is False, "as an upgrade would"
    for command in (["status"], ["service", "install"], ["add", "nowhere.invalid"]):
        error = cli(one, *command, status=1)["error"]
        assert (error["code"], "smeg-cli up" in error["hint"]) == ("down", True)
    assert "this machine is down" in one.run(["smeg-cli", "doctor"], check=False).stdout
    assert (cli(one, "down")["changed"], has_tunnel(one)) == (False, False)

    back = cli(one, "up")
    assert (back["address"], back["reached"], back["changed"], back["next"]) == (address, ["two"], True, "")


@pytest.mark.long
def test_down_removes_the_tunnels_of_a_killed_daemon(world: World) -> None:
    one = fresh(world, "one")
    cli(one, "up", "--no-invite")
    one.run(["sh", "-c", "kill -KILL $(cat /run/smegmesh/lock)"])
    wait_for("it is gone", lambda: one.run(["smeg-cli", "status"], check=False).returncode == 1, 10)
    assert has_tunnel(one)
    cli(one, "down")
    assert not has_tunnel(one)


def test_the_block_of_an_exit_is_lifted_only_on_request_and_is_back_before_the_daemon(world: World) -> None:
    make_internet(world)
    paris, laptop = fresh(world, "paris"), fresh(world, "laptop")
    for host in (paris, laptop):
        route_to_internet(world, host)
    form_mesh(paris, laptop)
    cli(paris, "exit", "offer")
    wait_for("the exit is known", lambda: ask_daemon(laptop, "exits")["exits"] != [], 20)
    cli(laptop, "exit", "use")

    def internet() -> set[bool]:
        return {reaches(laptop, address) for address in (WEB_4, WEB_6)}

    assert cli(laptop, "down", "--yes", status=1)["error"]["code"] == "exit-in-use"
    assert "kill switch until" in answer_down(laptop, "n")
    assert has_tunnel(laptop)
    assert (cli(laptop, "down", "--keep-block")["blocked"], internet()) == (True, {False})
    broken = "echo '[' > broken.yaml; smeg-node --config broken.yaml --restore-block || true"
    lost = f"rm /var/lib/smegmesh/exit.nft; {after_firewall_reload()}"
    for at_boot in ("smeg-node --restore-block", broken, lost, "smeg-node", "smeg-cli down --keep-block"):
        laptop.run(["sh", "-ec", REBOOT])
        assert internet() == {True}
        laptop.run(["sh", "-ec", f"{at_boot}; nft list table inet smeg-packet-path; nft flush ruleset"])
        assert internet() == {False}, f"routing still blocks after `{at_boot}` and a flush"
    assert (cli(laptop, "down", "--direct")["blocked"], internet()) == (False, {True})
    laptop.run(["sh", "-ec", f"{after_firewall_reload()}; smeg-node --restore-block; smeg-node"])
    assert internet() == {True}, "a boot does not restore a block that is lifted"

    laptop.run(["sh", "-c", 'mount --bind /bin/false "$(command -v smeg-node)"'])
    assert cli(laptop, "up", status=1)["error"]["code"] == "internal"
    laptop.run(["sh", "-c", 'umount "$(command -v smeg-node)"'])
    assert cli(laptop, "status", status=1)["error"]["code"] == "down", "no daemon starts without the block"

    # The daemon cannot start, so only `up` itself can have restored the block.
    laptop.run(["sh", "-ec", BREAK_DAEMON])
    assert (cli(laptop, "up", status=1)["error"]["code"], internet()) == ("start-failed", {False})
    laptop.run(["nft", "flush", "ruleset"])
    assert internet() == {False}
    laptop.run(["sh", "-c", 'umount "$(command -v smeg-node)"'])
    cli(laptop, "up", "--no-invite")
    wait_for("the exit carries the traffic again", lambda: internet() == {True}, 30)

    assert "is down" in answer_down(laptop, "y")
    assert (has_tunnel(laptop), internet()) == (False, {True})
    cli(laptop, "exit", "off")
    cli(laptop, "down", "--keep-block")
    assert internet() == {True}, "without an exit there is no block to restore"

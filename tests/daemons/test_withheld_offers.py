"""With real daemons: a member advertises only what its host has set up, and an office that is shared both ways reaches
the members by the route that `share` prints."""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from click.testing import Result

from scenarios.real.hosts import Host
from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, wait_for, wait_for_value, wait_until_all_alive

pytestmark = pytest.mark.long

MESH = "home"
OFFICE = "192.168.1.0/24"
DESKTOP = "192.168.1.20"
REFUSING_NFT = """#!/bin/sh
if [ -e /run/home/broken ]; then echo "Error: Operation not supported" >&2; exit 1; fi
exec {nft} "$@"
"""


@dataclass
class Office:
    gate: Node
    """It is in the office, but not its router."""
    away: Node
    desktop: Host

    @property
    def broken(self) -> Path:
        """While this file exists, nftables fails on the gate."""
        return self.gate.host.folder / "broken"

    def offers(self) -> tuple[int, int]:
        """How many offers of the gate the other member sees: those that work, and those that are withheld."""
        shares, exits = self.away.call("shares"), self.away.call("exits")
        return len(shares["shares"] + exits["exits"]), len(shares["withheld"] + exits["withheld"])


@pytest.fixture
def office() -> Iterator[Office]:
    with make_world() as world:
        need("nft", "curl")
        gate, away = (Node(world.host(name), world.wireguard()) for name in ("gate", "away"))
        desktop = world.host("desktop")
        plug(world, gate.host, "192.168.1.5/24")
        plug(world, desktop, f"{DESKTOP}/24")
        gate.host.run(["ip", "route", "replace", "default", "via", str(away.host.address(4))])
        program = gate.host.folder / "nft"
        program.write_text(REFUSING_NFT.format(nft=shutil.which("nft") or "/usr/sbin/nft"))
        program.chmod(0o755)
        gate.start("sh", "-c", 'PATH=/run/home:$PATH exec "$@"', "sh")
        away.start()
        gate.cli("new-mesh", MESH)
        away.call("join-mesh", token=gate.call("invite", mesh=MESH)["token"])
        wait_until_all_alive([gate, away], MESH)
        yield Office(gate, away, desktop)


def test_rules_apply_fails_if_this_host_cannot_load_them(office: Office) -> None:
    def apply(text: str) -> Result:
        return office.gate.cli_in_process("rules", "apply", "-", input=text, check=False)

    assert apply("allow: [{from: all}]").exit_code == 0
    office.broken.touch()
    for _ in ("new rules", "the same again"):
        failed = apply("allow: [{from: gate}]")
        assert failed.exit_code == 3
        assert "still enforces earlier rules" in failed.stderr
        assert "in force" not in failed.stderr
    office.broken.unlink()
    assert apply("allow: [{from: away}]").exit_code == 0


def test_offers_are_withheld_with_their_reason_until_the_host_can_be_set_up(office: Office) -> None:
    gate, away = office.gate, office.away
    office.broken.touch()
    for command in (("share", OFFICE), ("exit", "offer")):
        done = gate.cli(*command, check=False)
        assert (done.returncode, "done:" in done.stderr) == (1, False), done.stderr
    wait_for_value("the offers", office.offers, (0, 2), 10)
    assert "offer-withheld" in [note["code"] for note in away.call("status")["notes"]]
    assert "gate is not available as an exit node" in away.cli("exit", "use", check=False).stderr
    office.broken.unlink()
    wait_for_value("the offers", office.offers, (2, 0), 30)
    wait_for("the desktop is reached", lambda: away.pings(DESKTOP), 10)


def test_doctor_sees_that_an_ipv4_subnet_router_forwards(office: Office) -> None:
    office.gate.cli("share", OFFICE)
    wait_for("the desktop is reached", lambda: office.away.pings(DESKTOP), 10)
    checks = json.loads(office.gate.cli("--json", "doctor", check=False).stdout)["checks"]
    (forwarding,) = (each for each in checks if each["check"] == "forwarding")
    assert re.match(r"IPv4 forwarding is on for .*\blan\b", forwarding["message"])
    assert not forwarding["hint"]


def test_an_office_reaches_a_member_by_the_printed_route_as_far_as_the_rules_allow(office: Office) -> None:
    gate, away = office.gate, office.away
    away.host.start([sys.executable, "-IS", "-m", "http.server", "80"])
    (route,) = re.findall(r"\S+/16 via \S+", gate.cli("share", OFFICE, "--site", "office", "--both-ways").stderr)
    assert route.endswith("via 192.168.1.5")
    office.desktop.run(["ip", "route", "add", *route.split()])
    wait_for("the member has an IPv4 address", lambda: bool(gate.members(MESH)["away"].get("ipv4")), 10)
    request = ["curl", "-s", "--max-time", "1", f"http://{gate.members(MESH)['away']['ipv4']}"]

    def is_answered() -> bool:
        return office.desktop.run(request, check=False).returncode == 0

    wait_for("the desktop reaches the member", is_answered, 10)
    for sources, allowed in (("gate, away", False), ("site:office", True)):
        gate.call("rules-apply", mesh=MESH, text=f"allow: [{{from: [{sources}]}}]")
        wait_for_value(f"the answer with a rule for {sources}", is_answered, allowed, 10)
        assert gate.call("why", source=DESKTOP, destination="away", port="80")["allowed"] is allowed

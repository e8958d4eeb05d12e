"""While a network of the host overlaps that of the mesh, every command about IPv4 names this clash."""

from collections.abc import Iterator
from ipaddress import ip_interface

import pytest

from actors.control.edges.exit_check import ExitChecker
from actors.control.reports.queries import QUERIES, Query
from actors.control.reports.status_cache import StatusCache
from smeg.commands.catalogue import find
from smeg.model.host_setup.host_plan import HostFacts, HostLink
from smeg.model.routes.exit_choice import ExitOverride
from smeg.util.replacing import replace
from tests.cli.commands import run
from tests.control.route_views import views
from tests.helpers.builders import WALL
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.host.hosts import HOME, Case
from tests.host.outcomes import outcome
from tests.routing_table.offering_gate import USER, working

CAUSE = ".250.77/24 on wlan0"


class Laptop:
    """The user of an exit node and a subnet router. Its CLI gets the answers of the real reports."""

    def __init__(self, daemon: CannedDaemon) -> None:
        world, gate, user = working()
        self._daemon = daemon
        self._mesh = world["a"].id
        self._address = user.routes[self._mesh].address
        self.member = gate.routes[self._mesh].address.ip
        self.cache = StatusCache(user.key, "user", 0.0, USER, 25)
        self.cache.meshes = views(world, user)

        query = Query(self.cache, 0.0, WALL)
        for name in ("status", "exits", "shares", "why"):
            daemon.answers[name] = lambda arguments, name=name: QUERIES[find(name, arguments)](query, arguments)
        daemon.answers |= {"exit": {"changed": True}, "exit-check": self._check_exit, "notify-list": {"webhooks": []}}
        daemon.answers["proxy-socket"] = {"path": ""}

    def _check_exit(self, _arguments: object) -> object:
        results = []
        ExitChecker(self.cache, has_interfaces=True).check(WALL, results.append)
        return results[0]

    def set_up_host(self, has_wifi: bool = True, or_direct: bool = False) -> None:
        wifi = HostLink("wlan0", (ip_interface((self._address.network[250 * 256 + 77], 24)),))
        mesh = replace(HOME, id=self._mesh, address=self._address, has_ipv4_exit=True)
        case = Case(ExitOverride(use=True, or_direct=or_direct), meshes=(mesh,), facts=HostFacts((wifi,) * has_wifi))
        for message in outcome(case).ipv4_checks:
            self.cache.update(message)

    def says(self, *words: object) -> str:
        return run(self._daemon, *map(str, words)).output

    def count_checks(self) -> int:
        return sum(each.name == "exit-check" for each in self._daemon.asked)


@pytest.fixture
def laptop(tmp_path) -> Iterator[Laptop]:
    with canned_daemon(tmp_path / "control.sock") as daemon:
        laptop = Laptop(daemon)
        laptop.set_up_host()
        yield laptop


@pytest.mark.parametrize(("or_direct", "effect"), [(False, "IPv4 is blocked"), (True, "IPv4 leaves directly")])
def test_status_marks_the_address_and_the_exit_node_until_the_clash_ends(laptop: Laptop, or_direct, effect) -> None:
    laptop.set_up_host(or_direct=or_direct)
    said = laptop.says("status")
    assert f"gate (only IPv6; {effect})\n" in said
    assert said.count(" (not in use)\n") == 1
    laptop.set_up_host(has_wifi=False)
    said = laptop.says("status")
    assert ("(only IPv6" in said, "not in use" in said) == (False, False)


def test_the_lists_of_exit_nodes_and_subnets_name_the_clash(laptop: Laptop) -> None:
    exits = laptop.says("exit", "list")
    assert "in use for IPv6" in exits
    assert CAUSE in exits
    assert CAUSE in laptop.says("shares")


def test_exit_use_fails_at_its_first_check(laptop: Laptop) -> None:
    said = laptop.says("exit", "use", "--timeout", "2s")
    assert (CAUSE in said, "done:" in said, laptop.count_checks()) == (True, False, 1)


def test_why_names_the_clash_and_offers_no_mapped_address(laptop: Laptop) -> None:
    for destination in (laptop.member, "192.168.1.20", "192.0.2.99"):
        said = laptop.says("why", destination)
        assert "not reached: this host has no IPv4" in said
        assert (CAUSE in said, "mapped" in said) == (True, False)

    laptop.set_up_host(or_direct=True)
    assert "not through the mesh: this host has no IPv4" in laptop.says("why", "192.0.2.99")
    assert "not reached: this host has no IPv4" in laptop.says("why", "192.168.1.20")


def test_a_name_is_traced_by_its_ipv6_address(laptop: Laptop) -> None:
    trace = laptop.cache.why("gate", WALL)
    assert (trace["reached"], len(trace["addresses"])) == (True, 1)
    assert trace["notes"][0].startswith(f"{laptop.member} is not reached")

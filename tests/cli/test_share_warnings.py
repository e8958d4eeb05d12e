"""`share` warns if this looks like the wrong machine, and says whose packets it would take."""

import os
import pty
from ipaddress import ip_network
from typing import Any

import pytest

from smeg.client.share_warnings import share_warnings
from smeg.model.host_setup.kernel_routing import ListedRoute
from tests.cli.commands import LONG, process, read_terminal, run
from tests.cli.share_answers import OFFICE, answer, asked, row
from tests.helpers.canned_daemon import CannedDaemon

OFFICE_6 = "fd07::/64"


def route(prefix: str, interface: str = "eth0", **more: Any) -> ListedRoute:
    return ListedRoute(ip_network(prefix), interface, **more)


def of_pi(network: str, site: str = "pi") -> dict[str, str]:
    site = "" if ":" in network else site
    return {"network": network, "name": "pi", "mesh": "home", "site": site, "first_site": site, "range": ""}


@pytest.mark.parametrize(
    ("routes", "is_warned"),
    [
        ([route("0.0.0.0/0")], True),
        ([route("0.0.0.0/0"), route("128.0.0.0/1", "tun0")], True),
        ([route("0.0.0.0/0"), route(OFFICE, "smeg-home", is_own=True)], True),
        ([route("0.0.0.0/0"), route(OFFICE, "", kind="throw", table=7)], True),
        ([route("0.0.0.0/0"), route(OFFICE)], False),
        ([route("0.0.0.0/0"), route("192.168.0.0/16", "tun0", table=52)], False),
        ([], False),
    ],
)
def test_a_network_to_which_only_a_default_route_leads(routes: list[ListedRoute], is_warned: bool) -> None:
    assert [each.code for each in share_warnings([OFFICE], "cloud", [], routes)] == ["only-default-route"] * is_warned


@pytest.mark.parametrize(
    ("networks", "site", "other", "is_in_it", "code"),
    [
        ([OFFICE], "cloud", OFFICE, True, "site-comes-later"),
        ([OFFICE], "web", OFFICE, True, "site-comes-later"),
        ([OFFICE], "pi", OFFICE, True, None),
        ([OFFICE], "pi", OFFICE, False, "displaces-share"),
        (["192.168.1.20/32"], "web", OFFICE, True, "displaces-share"),
        (["192.168.1.20/32"], "pi", OFFICE, True, None),
        (["192.168.0.0/16"], "cloud", OFFICE, True, None),
        (["172.20.0.0/25", "192.168.1.0/25"], "web", OFFICE, True, "displaces-share"),
        ([OFFICE_6], "web", OFFICE_6, True, None),
        ([OFFICE_6], "web", OFFICE_6, False, "displaces-share"),
        (["fd07::20/128"], "web", OFFICE_6, True, "displaces-share"),
        ([OFFICE_6], "cloud", OFFICE, True, None),
    ],
)
def test_the_member_with_the_same_addresses_is_named(
    networks: list[str], site: str, other: str, is_in_it: bool, code: str | None
) -> None:
    routes = [route(networks[0] if is_in_it else "::/0" if ":" in networks[0] else "0.0.0.0/0")]
    found = [
        each for each in share_warnings(networks, site, [of_pi(other)], routes) if each.code != "only-default-route"
    ]
    assert [(each.code, " pi" in each.message) for each in found] == ([(code, True)] if code else [])


def displacing(daemon: CannedDaemon) -> None:
    answer(daemon, True, row("b", "rome") | {"network": "192.168.0.0/16"})

    def share(_: object) -> dict[str, object]:
        daemon.answers["shares"]["shares"].append(row("a", "paris"))
        return {}

    daemon.answers["share"] = share


def test_a_script_is_warned_and_goes_on(daemon: CannedDaemon) -> None:
    displacing(daemon)
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, f"warning: this takes {OFFICE} out of 192.168.0.0/16" in result.stderr) == (0, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "options", "is_shared"), [("\n", (), False), ("y\n", (), True), ("", ("--yes",), True)]
)
def test_a_person_is_asked_first(daemon: CannedDaemon, typed: str, options: tuple[str, ...], is_shared: bool) -> None:
    displacing(daemon)
    terminal, end = pty.openpty()
    os.write(terminal, typed.encode())
    with process(daemon.path, "share", OFFICE, *options, stdin=end, stdout=end, stderr=end) as command:
        os.close(end)
        output = read_terminal(terminal)
        os.close(terminal)
        assert (command.wait(LONG) == 0, bool(asked(daemon, "share"))) == (is_shared, is_shared), output
    assert ("anyway?" in output) == bool(typed)


def test_a_subnet_that_would_be_blocked_is_refused_before_any_change(daemon: CannedDaemon) -> None:
    answer(daemon, False, row("b", "rome") | {"network": "192.168.0.0/16"})
    daemon.answers["shares"]["conflicts"] = {"home-id": {"code": "subnet-conflict", "message": "why", "hint": "ask"}}
    result = run(daemon, "share", OFFICE)
    assert (result.exit_code, "why" in result.stderr, "this takes" in result.stderr) == (1, True, False)
    assert asked(daemon, "share") == asked(daemon, "grant") == []


def test_an_address_that_looks_like_a_subnet_is_questioned(daemon: CannedDaemon) -> None:
    answer(daemon, False)
    daemon.answers["shares"]["meshes"] = []
    assert "write 192.168.1.0/24 for the subnet" in run(daemon, "share", "192.168.1.0").stderr
    assert asked(daemon, "shares")[-1]["networks"] == ["192.168.1.0/32"]

"""The parts of the firewall tests that run on a host of their own, because they read or change its firewall."""

import io
import logging
import subprocess
import sys
from ipaddress import ip_network

from smeg.edges.firewalls import nftables
from smeg.edges.firewalls.direct_access import DirectAccessCheck
from smeg.edges.firewalls.nftables import NftablesTable
from smeg.edges.firewalls.opening import Firewalls
from smeg.edges.netlink.nftables_objects import has_table
from smeg.errors import Problem
from smeg.model.host_setup.firewall_openings import Opening
from smeg.model.host_setup.nft_text import chain


def check_that_a_failed_listing_is_logged() -> None:
    log = io.StringIO()
    logging.basicConfig(stream=log)
    table = NftablesTable("inet", "smeg-test")
    assert table.ensure(chain("test", ["accept"])) is None
    subprocess.run(["nft", "add table inet other"], check=True)
    nftables.TIMEOUT_SECONDS = 0
    assert not table.is_intact()
    assert "smeg-test: nft did not finish" in log.getvalue()


def check_that_only_foreign_changes_cause_listings() -> None:
    programs = []
    run = nftables.run
    nftables.run = lambda argv, *arguments, **named: programs.append(argv) or run(argv, *arguments, **named)
    first, second = NftablesTable("inet", "smeg-first"), NftablesTable("inet", "smeg-second")
    assert first.ensure(chain("test", ["accept"])) is None
    for port in (1, 2):
        assert second.ensure(chain("test", [f"tcp dport {port} accept"])) is None
    programs.clear()
    assert first.is_intact()
    assert programs == []

    subprocess.run(["nft", "flush table inet smeg-first"], check=True)
    assert second.ensure(chain("test", ["accept"])) is None
    assert not first.is_intact(), "a later own change hides no foreign one"

    assert first.ensure(chain("test", ["accept"])) is None
    assert second.ensure("", preamble=nftables.removal_script("inet", "smeg-first")) is None
    assert not first.is_intact()


def check_that_damage_before_the_listing_is_repaired() -> None:
    run, rules = nftables.run, chain("test", ["tcp dport 22 accept"])
    damages = ["flush chain inet smeg-test test"]

    def run_then_damage(argv, *arguments, **named):
        result = run(argv, *arguments, **named)
        if "-f" in argv and damages:
            subprocess.run(["nft", damages.pop()], check=True)
        return result

    nftables.run = run_then_damage
    table = NftablesTable("inet", "smeg-test")
    assert table.ensure(rules) is None
    assert not table.is_intact()
    damages.append("add table inet other")
    assert table.ensure(rules) is None
    assert "dport 22" in run(["nft", "list ruleset"]).output
    assert table.is_intact(), "a program that reacts to each load causes no endless loop"


def check_that_a_table_is_restored() -> None:
    def nft(*words):
        return subprocess.run(["nft", *words], capture_output=True, text=True).stdout

    def listing():
        return nft("--handle", "list", "table", "inet", "smeg-test")

    rules = chain("test", ["tcp dport 22 accept"])
    table = NftablesTable("inet", "smeg-test")
    assert table.ensure(rules) is None
    loaded = listing()
    nft("add table inet other")
    assert table.ensure(rules) is None, "a change of another table is no reason to write"
    assert listing() == loaded, "a change of another table is no reason to write"

    for damage in ("flush ruleset", "flush table inet smeg-test", "add rule inet smeg-test test drop"):
        nft(damage)
        assert table.ensure(rules) is None, damage
        assert "dport 22" in listing(), damage
        assert "drop" not in listing(), damage

    def run_then_flush(*arguments):
        """A firewall that restarts may flush the rules a second time, right after the table was restored."""
        nftables.run = run
        result = run(*arguments)
        nft("flush ruleset")
        return result

    run, nftables.run = nftables.run, run_then_flush
    rules = chain("test", ["tcp dport 80 accept"])
    table.ensure(rules)
    assert table.ensure(rules) is None, "removed between loading and listing"
    assert "dport 80" in listing(), "removed between loading and listing"

    rules = chain("test", ["tcp dport 443 accept"])
    assert table.ensure(rules, update="no command") is None, "a failed update replaces all"
    assert "dport 443" in listing(), "a failed update replaces all"
    assert table.ensure(chain("test", ["no rule"])), "an error leaves the table"
    assert "dport 443" in listing(), "an error leaves the table"
    assert table.ensure("") is None
    assert not table.exists()

    programs = []
    nftables.run = lambda *arguments, **named: programs.append(arguments) or run(*arguments, **named)
    nft("add table netdev smeg-test")
    assert table.is_intact()
    assert not table.exists()
    assert has_table("netdev", "smeg-test")
    nft("add table inet smeg-test")
    assert table.exists(), "whether a table exists is known without a child process"
    assert not programs, "whether a table exists is known without a child process"
    assert not table.is_intact()


def direct_access_problems(interface: str, subnet: str) -> tuple[list[Problem], list[str]]:
    """The problems, and the reasons why a firewall could not be read."""
    check = DirectAccessCheck()
    check.check({interface: [ip_network(subnet)], "smeg-other": []})
    assert all(each.subnets == (subnet,) for each in check.problems)
    return check.problems, check.unreadable


def open_during_a_reload(interface: str, firewall: str, moment: int) -> tuple[list[Problem], bool]:
    """Opens the firewall twice. In the first attempt, `firewall` is reloaded before command number `moment`.

    Returns the problems of the second attempt, and whether the first one ran that many commands.
    """
    left = moment

    def reload_before_a_command(event, _):
        nonlocal left
        if event == "subprocess.Popen" and (left := left - 1) == 0:
            subprocess.run(["nft", f"flush ruleset; {firewall}"])

    sys.addaudithook(reload_before_a_command)
    firewalls = Firewalls()
    request = [Opening(interface, 6, between_members=True)], [interface], True
    firewalls.ensure(*request)
    was_reloaded, left = left <= 0, 0
    return list(firewalls.ensure(*request).values()), was_reloaded


def hints_after_opening(interface: str, untracked: tuple[str, ...]) -> list[str]:
    opening = Opening(interface, 4, False, True, untracked=tuple(map(ip_network, untracked)))
    return [each.hint for each in Firewalls().ensure([opening], [interface], True).values()]

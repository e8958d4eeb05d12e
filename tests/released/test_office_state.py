"""Today's program understands the rules, tags, shared networks, exits and IPv4 settings that a release has stored, and
removes the tables that it has left in the kernel. Releases have these since release 3; `office.py` makes them."""

from pathlib import Path
from typing import Any

import pytest

from actors.control.reports.routes.exits import exit_list
from actors.control.reports.routes.shares import share_list
from scenarios.real.hosts import Host, World
from smeg.model.host_setup.nft_text import TABLE
from tests.released import office
from tests.released.folders import put_state
from tests.released.kept import RELEASES, newest_first
from tests.released.network import PATIENT, Node
from tests.released.reopening import Reopened, reopened

pytestmark = pytest.mark.parametrize("release", newest_first(3))


def settings(host: Reopened) -> dict[str, Any]:
    """A daemon's answers to `office.KNOWN`."""
    board, wall = host.dashboard, host.runtime.wall()
    return {
        "members": board.members("home", wall=wall),
        "rules": board.rules("home", wall).show(),
        "shares": share_list(board.meshes.values(), board.node, board.policy, None),
        "exits": exit_list(board.meshes.values(), board.node, board.policy),
    }


@pytest.mark.slow
def test_all_settings_are_as_before(release: int, tmp_path: Path) -> None:
    recorded = RELEASES[release]["office"]
    with reopened(recorded["states"], tmp_path) as hosts:
        for name, host in hosts.items():
            assert office.lasting(settings(host)) == office.lasting(recorded["settings"][name]), name


@pytest.mark.slow
def test_the_rules_allow_what_they_allowed(release: int, tmp_path: Path) -> None:
    """A file of rules has tests, and a check finds a mistake if one of them does not hold."""
    with reopened(RELEASES[release]["office"]["states"], tmp_path) as hosts:
        board, wall = hosts["one"].dashboard, hosts["one"].runtime.wall()
        checked = board.rules_preview("home", wall).check(office.RULES)
    assert (checked["mistakes"], checked["changes"]) == ([], [])


def left_by_release(world: World, release: int, name: str) -> Node:
    """A host with the state folder of a killed daemon of the release, and with tables of the same names."""
    recorded, node = RELEASES[release]["office"], Node(world.host(f"{name}-{release}"), world.wireguard())
    put_state(recorded["states"][name], node.host.folder / "state")
    # The held copies belong to a process, and the state folder does not bring that back.
    left = [table for table, text in recorded["tables"][name].items() if "flags owner" not in text]
    # The rules in the tables depend on the kernel that they were written for.
    node.host.run(["nft", "-f", "-"], input="".join(f"add table {table}\n" for table in left))
    return node


def clean_up(host: Host) -> None:
    host.run(["smeg-node", "--config", "node.yaml", "--clean-up"], timeout=PATIENT)


def test_the_tables_of_a_relay_that_shares_and_is_an_exit_are_removed(world: World, release: int) -> None:
    host = left_by_release(world, release, "one").host
    clean_up(host)
    assert office.table_names(host) == set()


@pytest.mark.long
def test_the_block_of_an_exit_loads_at_boot_and_stays_until_the_exit_is_turned_off(world: World, release: int) -> None:
    node = left_by_release(world, release, "four")
    node.host.run(["nft", "-f", "state/exit.nft"])
    clean_up(node.host)
    assert office.table_names(node.host) == {f"inet {TABLE}"}
    assert "drop" in office.tables(node.host)[f"inet {TABLE}"]
    node.do(("exit", "off", "--config", "node.yaml"))
    assert office.table_names(node.host) == set()

"""Daemons of the newest release and of today work together in two bridged meshes, with real WireGuard. Then the old
ones are upgraded. The tests build on each other."""

from collections.abc import Iterator, Mapping
from functools import partial

import pytest

from smeg import __version__
from tests.helpers.nodes import make_world, wait_for_value
from tests.released import network, programs
from tests.released.comparing import lacking_in_answers
from tests.released.kept import NEWEST, RELEASES, VERSIONS
from tests.released.network import Node, settle, side_by_side, until

pytestmark = pytest.mark.long

OLD = ("one", "two", "four", "five")
"""The hosts that start with the release: the founder of a mesh, a bridge, a client, and a host that is evicted."""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mapping[str, Node]]:
    """The hosts, after both meshes have been formed and have settled."""
    release = programs.install(NEWEST, tmp_path_factory.mktemp("release"))
    with make_world() as world:
        made = network.make(world, dict.fromkeys(OLD, release))
        # The first daemons of the release compile its source, and the others need not.
        for names in (("one", "two", "three"), ("four", "five")):
            side_by_side(*(made[name].start for name in names))
        network.play(made)
        yield made


@pytest.fixture(scope="module")
def upgraded(nodes: Mapping[str, Node]) -> Mapping[str, Node]:
    """The same hosts, after all have been restarted with today's version."""

    def upgrade(node: Node) -> None:
        node.stop()
        node.env = None
        node.start()

    side_by_side(*(lambda name=name: upgrade(nodes[name]) for name in OLD))
    settle(nodes["one"], "home", 4)
    return nodes


def identities(node: Node) -> dict[str, tuple[str, str, str]]:
    return {name: (row["node"], row["address"], row["alias"]) for name, row in node.members("home").items()}


def all_ping(nodes: Mapping[str, Node]) -> None:
    """Wait until all members of `home`, including the client, ping each other, and all members of `work` too."""
    home = {name: row["address"] for name, row in nodes["one"].members("home").items()}
    work = {name: row["address"] for name, row in nodes["two"].members("work").items()}
    assert (set(home), set(work)) == ({"one", "two", "three", "four"}, {"two", "three"})

    pairs = [
        (name, address) for mesh in (home, work) for name in mesh for other, address in mesh.items() if other != name
    ]
    side_by_side(*(partial(nodes[name].wait_until_it_pings, address) for name, address in pairs))


def test_each_reaches_all_others(nodes: Mapping[str, Node]) -> None:
    all_ping(nodes)


def test_the_version_of_each_member_is_known(nodes: Mapping[str, Node]) -> None:
    def versions() -> dict[str, str]:
        return {name: row["version"] for name, row in nodes["three"].members("home").items()}

    expected = dict.fromkeys(("one", "two", "four"), VERSIONS[NEWEST]) | {"three": __version__}
    wait_for_value("the versions", versions, expected, 30)


def test_a_node_that_an_old_and_a_new_admin_evicted_is_in_no_mesh(nodes: Mapping[str, Node]) -> None:
    until("five has noticed", lambda: nodes["five"].call("list-meshes")["meshes"] == [])


def test_an_old_and_a_new_daemon_come_back_after_a_kill(nodes: Mapping[str, Node]) -> None:
    before = identities(nodes["one"])

    def restart(node: Node) -> None:
        assert node.daemon is not None
        node.daemon.kill9()
        node.start()

    side_by_side(lambda: restart(nodes["two"]), lambda: restart(nodes["three"]))
    settle(nodes["one"], "home", 4)
    assert identities(nodes["one"]) == before
    all_ping(nodes)


def test_an_upgrade_in_place_keeps_ids_addresses_and_aliases(
    nodes: Mapping[str, Node], request: pytest.FixtureRequest
) -> None:
    before = identities(nodes["three"])
    upgraded = request.getfixturevalue("upgraded")

    def knows(node: Node) -> bool:
        versions = {row["version"] for row in node.members("home").values()}
        return identities(node) == before and versions == {__version__}

    for name in ("one", "two", "three", "four"):
        until(f"{name} knows all and their versions", lambda: knows(upgraded[name]))  # noqa: B023
    all_ping(upgraded)


def test_commands_keep_their_exit_statuses_and_fields(upgraded: Mapping[str, Node]) -> None:
    # Some fields only exist after a key has been replaced.
    network.administer(upgraded)

    def new_key_has_preshared_key() -> bool:
        own, seen = (upgraded[name].members("home")["four"] for name in ("four", "one"))
        upgraded["one"].wait_until_it_pings(own["address"])  # Only a tunnel that carries traffic gets a key.
        return seen["address"] == own["address"] and "preshared_key_age" in seen

    network.until("one and four agree on a preshared key again", new_key_has_preshared_key)
    today = network.answers([upgraded["one"], upgraded["three"]], network.TOUR)
    for release in RELEASES:
        assert lacking_in_answers(today, RELEASES[release]["answers"]) == []


def test_hooks_get_all_variables_of_the_releases(upgraded: Mapping[str, Node]) -> None:
    lines = (upgraded["one"].host.folder / "hook").read_text().splitlines()
    assert {line.partition("=")[0] for line in lines} >= {name for kept in RELEASES.values() for name in kept["hook"]}

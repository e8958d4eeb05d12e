"""Daemons of all releases and of today work together in two bridged meshes, with real WireGuard. Then the old ones are
upgraded. `test_mixed_versions.py` is the short form of this, with the newest release."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path

import pytest

from smeg.gossip_versions import VERSION
from tests.helpers.nodes import make_world, wait_for_value
from tests.released import network, programs
from tests.released.comparing import lacking_in_answers
from tests.released.examples import EXAMPLES, NEEDS_DAEMON
from tests.released.kept import PROTOCOLS, RELEASES
from tests.released.network import PATIENT, Node, settle, side_by_side, until

pytestmark = pytest.mark.long

OLD = (
    {"one": 2, "two": 1, "four": 1, "five": 2},
    {"one": 3, "two": 2, "four": 1, "five": 3},
    {"one": 4, "two": 3, "four": 2, "five": 1},
    {"one": 5, "two": 4, "four": 3, "five": 2},
    {"one": 6, "two": 5, "four": 4, "five": 3},
    {"one": 7, "two": 6, "four": 5, "five": 4},
)
"""The releases with which some hosts start: the founder of a mesh, a bridge, a client, and a host that is evicted. The
others run today's version."""
Environments = Mapping[int, programs.Environment]


@pytest.fixture(scope="module")
def releases(tmp_path_factory: pytest.TempPathFactory) -> Environments:
    return {release: programs.install(release, tmp_path_factory.mktemp(f"release-{release}")) for release in RELEASES}


@pytest.fixture(scope="module", params=OLD, ids=lambda old: "-".join(map(str, old.values())))
def old(request: pytest.FixtureRequest) -> Mapping[str, int]:
    return request.param


@pytest.fixture(scope="module")
def nodes(releases: Environments, old: Mapping[str, int]) -> Iterator[Mapping[str, Node]]:
    """The hosts, after both meshes have been formed and have settled."""
    with make_world() as world:
        made = network.make(world, {name: releases[release] for name, release in old.items()})
        # The first daemon of each release compiles its source, and the second one need not.
        for names in (("one", "two", "three"), ("four", "five")):
            side_by_side(*(made[name].start for name in names))
        network.play(made)
        yield made


@pytest.fixture(scope="module")
def upgraded(nodes: Mapping[str, Node], old: Mapping[str, int]) -> Mapping[str, Node]:
    """The same hosts, after all have been restarted with today's version."""

    def upgrade(node: Node) -> None:
        node.stop()
        node.env = None
        node.start()

    side_by_side(*(lambda name=name: upgrade(nodes[name]) for name in old))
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


def test_the_protocol_version_of_each_member_is_known(nodes: Mapping[str, Node], old: Mapping[str, int]) -> None:
    def protocols() -> dict[str, int]:
        return {name: row["protocol"] for name, row in nodes["three"].members("home").items()}

    expected = {name: PROTOCOLS[old[name]] for name in ("one", "two", "four")} | {"three": VERSION}
    wait_for_value("the protocols", protocols, expected, 30)


def test_a_node_that_an_old_and_a_new_admin_evicted_is_in_no_mesh(nodes: Mapping[str, Node]) -> None:
    until("five has noticed", lambda: nodes["five"].call("list-meshes")["meshes"] == [])


def test_the_programs_of_each_version_can_ask_the_daemons_of_the_others(
    nodes: Mapping[str, Node], releases: Environments
) -> None:
    for name, env in (("one", None), ("two", None), *(("three", env) for env in releases.values())):
        printed = nodes[name].host.run(["smeg-cli", "members", "home"], env=env, timeout=PATIENT).stdout
        assert "four" in printed
    for env in releases.values():
        python = [programs.python(env), "-c", EXAMPLES[NEEDS_DAEMON]]
        assert nodes["three"].host.run(python, timeout=PATIENT).stdout.startswith("three ")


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
        return identities(node) == before and {row["protocol"] for row in node.members("home").values()} == {VERSION}

    for name in ("one", "two", "three", "four"):
        until(f"{name} knows all and what they speak", lambda: knows(upgraded[name]))  # noqa: B023
    all_ping(upgraded)


def test_commands_keep_their_exit_statuses_and_fields(upgraded: Mapping[str, Node], old: Mapping[str, int]) -> None:
    # Some fields only exist after a key has been replaced.
    network.administer(upgraded)

    def new_key_has_preshared_key() -> bool:
        own, seen = (upgraded[name].members("home")["four"] for name in ("four", "one"))
        upgraded["one"].wait_until_it_pings(own["address"])  # Only a tunnel that carries traffic gets a key.
        return seen["address"] == own["address"] and "preshared_key_age" in seen

    network.until("one and four agree on a preshared key again", new_key_has_preshared_key)
    today = network.answers([upgraded["one"], upgraded["three"]], network.TOUR_2)
    # A mesh has no IPv4 addresses if a release before the third has made it.
    for release in range(1, old["one"] + 1):
        assert lacking_in_answers(today, RELEASES[release]["answers"]) == []


def test_hooks_get_all_variables_of_the_releases(upgraded: Mapping[str, Node]) -> None:
    lines = (upgraded["one"].host.folder / "hook").read_text().splitlines()
    assert {line.partition("=")[0] for line in lines} >= {name for kept in RELEASES.values() for name in kept["hook"]}


@pytest.mark.parametrize("release", RELEASES)
def test_the_documented_examples_work_in_a_release(release: int, releases: Environments, tmp_path: Path) -> None:
    programs.run_examples(releases[release], tmp_path)

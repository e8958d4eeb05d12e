"""Daemons of both releases and of today work together in the same meshes, with real WireGuard. Then the old ones are
upgraded."""

from __future__ import annotations

import shutil
import subprocess
import sys
import venv
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from scenarios.real.installed import path
from smeg.wire import VERSION
from tests.nodes import make_world, wait_for_value
from tests.released import network
from tests.released.examples import EXAMPLES, NEEDS_DAEMON
from tests.released.kept import RELEASES
from tests.released.network import Node, settle, side_by_side, until

COMMITS = {1: "a2b2bb9", 2: "745014a"}
SOURCES = Path(__file__).parents[2]
OLD = {"one": 2, "two": 1, "four": 1, "five": 2}
"""The releases with which some hosts start: the founder of a mesh, a bridge, a client, and a host that is evicted. The
others run today's version."""
PROTOCOLS = {1: 1, 2: 5}
"""The version of the gossip protocol in each release."""
PROGRAMS = {"smeg-node": "actors.program", "smeg-cli": "smeg.cli.main"}


def install(release: int, folder: Path) -> None:
    """Install the programs of a release into a new virtual environment. It shares the installed packages of this
    one."""
    if shutil.which("git") is None:
        pytest.skip("there is no git that could bring a release back")
    command = ["git", "archive", COMMITS[release], "smeg", "actors", "scenarios"]
    archive = subprocess.run(command, cwd=SOURCES, capture_output=True)
    if archive.returncode != 0:
        pytest.skip(f"release {release} is not in the history of this checkout: {archive.stderr.decode().strip()}")
    (folder / "source").mkdir()
    subprocess.run(["tar", "-x", "-C", folder / "source"], input=archive.stdout, check=True)
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    shared = [entry for entry in sys.path if Path(entry).name in ("site-packages", "dist-packages")]
    (packages / "release.pth").write_text("\n".join([str(folder / "source"), *shared]) + "\n")
    for name, module in PROGRAMS.items():
        program = folder / "bin" / name
        program.write_text(f"#!{folder}/bin/python\nfrom {module} import main\nmain()\n")
        program.chmod(0o755)


Environments = Mapping[int, Mapping[str, str]]


@pytest.fixture(scope="module")
def releases(tmp_path_factory: pytest.TempPathFactory) -> Environments:
    """The environment variables with which the programs of each release are found."""
    found = {}
    for release in COMMITS:
        folder = tmp_path_factory.mktemp(f"release-{release}")
        install(release, folder)
        found[release] = {"PATH": f"{folder}/bin:{path()}"}
    return found


@pytest.fixture(scope="module")
def nodes(releases: Environments) -> Iterator[Mapping[str, Node]]:
    """The hosts, after both meshes have been formed and have settled."""
    with make_world() as world:
        made = network.make(world, {name: releases[release] for name, release in OLD.items()})
        # The first daemon of each release compiles its source, and the second one need not.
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

    def ping(name: str, address: str) -> None:
        argv = ["ping", "-c1", "-W1", address]
        until(f"{name} pings {address}", lambda: nodes[name].host.run(argv, check=False).returncode == 0)

    pairs = [
        (name, address) for mesh in (home, work) for name in mesh for other, address in mesh.items() if other != name
    ]
    side_by_side(*(lambda pair=pair: ping(*pair) for pair in pairs))


def test_each_reaches_all_others(nodes: Mapping[str, Node]) -> None:
    all_ping(nodes)


def test_the_protocol_version_of_each_member_is_known(nodes: Mapping[str, Node]) -> None:
    def protocols() -> dict[str, int]:
        return {name: row["protocol"] for name, row in nodes["three"].members("home").items()}

    expected = {name: PROTOCOLS[OLD[name]] for name in ("one", "two", "four")} | {"three": VERSION}
    wait_for_value("the protocols", protocols, expected, 30)


def test_a_node_that_an_old_and_a_new_admin_evicted_is_in_no_mesh(nodes: Mapping[str, Node]) -> None:
    until("five has noticed", lambda: nodes["five"].call("list-meshes")["meshes"] == [])


def test_the_programs_of_each_version_can_ask_the_daemons_of_the_others(
    nodes: Mapping[str, Node], releases: Environments
) -> None:
    for name, env in (("one", None), ("two", None), ("three", releases[1]), ("three", releases[2])):
        printed = nodes[name].host.run(["smeg-cli", "members", "home"], env=env).stdout
        assert "four" in printed
    for env in releases.values():
        python = [f"{env['PATH'].partition(':')[0]}/python", "-c", EXAMPLES[NEEDS_DAEMON]]
        assert nodes["three"].host.run(python).stdout.startswith("three is healthy")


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


def test_commands_keep_their_exit_statuses_and_fields(upgraded: Mapping[str, Node]) -> None:
    # Some fields only exist after a key has been replaced.
    network.administer(upgraded)

    def new_key_has_preshared_key() -> bool:
        own, seen = (upgraded[name].members("home")["four"] for name in ("four", "one"))
        return seen["address"] == own["address"] and "preshared_key_age" in seen

    network.until("one and four agree on a preshared key again", new_key_has_preshared_key, 90)
    today = network.answers([upgraded["one"], upgraded["three"]], network.TOUR_2)
    for command, before in (answer for kept in RELEASES.values() for answer in kept["answers"].items()):
        # Exit status 3 means that something is wrong at the moment. That can happen on a busy machine.
        assert today[command]["ends"] - {"3"} <= set(before["ends"]), command
        fields = today[command]["fields"]
        for field, types in before["fields"].items():
            inside, _, name = field.rpartition(".")
            # The fields of list items cannot be compared if the list is empty or missing.
            if "dict" in fields.get(inside, ()) and not name.endswith("[]"):
                assert field in fields, f"{command}: {field}"
                assert not fields[field] - {"NoneType"} or fields[field] & set(types), f"{command}: {field}"


def test_hooks_get_all_variables_of_the_releases(upgraded: Mapping[str, Node]) -> None:
    lines = (upgraded["one"].host.folder / "hook").read_text().splitlines()
    assert {line.partition("=")[0] for line in lines} >= {name for kept in RELEASES.values() for name in kept["hook"]}


@pytest.mark.parametrize("release", COMMITS)
def test_the_documented_examples_work_in_a_release(release: int, releases: Environments, tmp_path: Path) -> None:
    python = Path(releases[release]["PATH"].partition(":")[0]) / "python"
    text = "\n".join(EXAMPLES[title] for title in EXAMPLES if title != NEEDS_DAEMON)
    done = subprocess.run([python, "-c", text], cwd=tmp_path, capture_output=True, timeout=60)
    assert done.returncode == 0, done.stderr.decode()

"""Daemons of the newest release and of today work together with real WireGuard: with a relay, rules, a shared network
and an exit. Then the old ones are upgraded, and today's daemons take over what these have left in the kernel.

The tests build on each other.
"""

import signal
import sys
from collections.abc import Iterator, Mapping

import pytest

from scenarios.real.hosts import World
from smeg import __version__
from tests.helpers import nodes as today
from tests.released import network, office, programs
from tests.released.comparing import lacking_in_answers
from tests.released.examples import EXAMPLES, NEEDS_DAEMON
from tests.released.kept import NEWEST, RELEASES, VERSIONS, since
from tests.released.network import PATIENT, Node, side_by_side, until

pytestmark = pytest.mark.slow

OLD = ("one", "four")
"""The hosts that start with the release: the admin, which is relay and exit, and the client that uses the exit."""
Nodes = Mapping[str, Node]


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with today.make_world() as made:
        yield made


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> programs.Environment:
    return programs.install(NEWEST, tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def nodes(world: World, release: programs.Environment) -> Nodes:
    made = office.make(world, dict.fromkeys(OLD, release))
    # The first daemon of the release compiles its source, and the second one need not.
    side_by_side(made["one"].start, made["two"].start)
    made["four"].start()
    office.play(made)
    return made


@pytest.fixture(scope="module")
def upgraded(nodes: Nodes) -> Nodes:
    """The same hosts with today's version. One old daemon has ended as for an upgrade, and the other was killed."""
    nodes["one"].stop(signal.SIGUSR1)
    nodes["four"].daemon.kill9()
    for name in OLD:
        nodes[name].env = None
    side_by_side(*(nodes[name].start for name in OLD))
    return nodes


def test_old_and_new_members_reach_what_the_rules_allow(nodes: Nodes) -> None:
    office.wait_until_all_works(nodes)
    versions = {name: row["version"] for name, row in nodes["two"].members("home").items()}
    assert versions == dict.fromkeys(OLD, VERSIONS[NEWEST]) | {"two": __version__}


def test_an_old_and_a_new_member_agree_on_a_preshared_key(nodes: Nodes) -> None:
    until("two shows the age of the key", lambda: "preshared_key_age" in nodes["two"].members("home")["one"])


def test_the_programs_of_the_release_can_ask_a_daemon_of_today(nodes: Nodes, release: programs.Environment) -> None:
    host = nodes["two"].host
    assert "four" in host.run(["smeg-cli", "members", "home"], env=release, timeout=PATIENT).stdout
    printed = host.run([programs.python(release), "-c", EXAMPLES[NEEDS_DAEMON]], timeout=PATIENT).stdout.splitlines()
    assert [line.split()[0] for line in printed] == ["two", "unknown-mesh"]


def test_the_programs_of_today_can_ask_a_daemon_of_the_release(nodes: Nodes) -> None:
    host = nodes["one"].host
    assert "four" in host.run(["smeg-cli", "members", "home"], timeout=PATIENT).stdout
    printed = host.run([sys.executable, "-c", EXAMPLES[NEEDS_DAEMON]], timeout=PATIENT).stdout.splitlines()
    assert [line.split()[0] for line in printed] == ["one", "unknown-mesh"]


def test_hooks_get_all_variables_of_the_releases(nodes: Nodes) -> None:
    lines = (nodes["two"].host.folder / "hook").read_text().splitlines()
    assert {line.partition("=")[0] for line in lines} >= {name for kept in RELEASES.values() for name in kept["hook"]}


def test_an_old_admin_evicts_a_new_member(world: World, nodes: Nodes) -> None:
    five = Node(world.host("five"), "dry-run", role="client")
    five.start()
    five.join("home", nodes["one"])
    until("two knows five", lambda: "five" in nodes["two"].members("home"))
    nodes["one"].call("evict", mesh="home", node="five")
    until("five has noticed", lambda: five.call("list-meshes")["meshes"] == [])
    until("two has noticed", lambda: "five" not in nodes["two"].members("home"))
    five.stop(signal.SIGINT)


def test_an_upgrade_keeps_interfaces_addresses_and_settings(nodes: Nodes, request: pytest.FixtureRequest) -> None:
    def kept() -> list[object]:
        indices = [nodes[name].host.run(["ip", "-o", "link", "show", "smeg-home"]).stdout.split()[0] for name in OLD]
        return [indices, *(office.lasting(office.settings(nodes[name])) for name in OLD)]

    before = kept()
    office.wait_until_all_works(request.getfixturevalue("upgraded"))
    today.wait_for_value("all is as before", kept, before, 60)


def test_commands_keep_their_exit_statuses_and_fields(upgraded: Nodes) -> None:
    # A client that has declared its only peer dead during the upgrade answers no ping until it hears that peer again.
    def one_according_to_two() -> tuple[str, str]:
        row = upgraded["two"].members("home")["one"]
        return row["version"], row["state"]

    today.wait_for_value("two hears the new daemon", one_according_to_two, (__version__, "alive"), 60)
    answers = network.answers([upgraded["one"]], office.TOUR)
    for number in since(3):
        assert lacking_in_answers(answers, RELEASES[number]["office"]["answers"]) == []


def test_what_the_release_has_set_up_can_be_undone_and_nothing_is_left(upgraded: Nodes) -> None:
    one, two, four = (upgraded[name] for name in office.NAMES)
    one.do(("rules", "remove", "home"), ("unshare", office.OFFICE), ("exit", "offer", "--stop"))
    two.wait_until_it_pings(one.members("home")["four"]["address"])
    four.do(("exit", "off"))
    side_by_side(lambda: one.stop(signal.SIGINT), lambda: four.stop(signal.SIGINT))
    for node in (one, four):
        today.wait_for_value("nothing is left", lambda: today.left_over(node), [], 20)  # noqa: B023

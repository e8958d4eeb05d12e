"""A recovery in a mesh with a member of the newest release, and the journal across a rollback to that release."""

import pytest

from smeg.errors import LocalError
from tests.helpers.nodes import Node, all_at_once, form_mesh, make_world, wait_for, wait_for_value, wait_until_all_alive
from tests.released import programs
from tests.released.kept import NEWEST

pytestmark = pytest.mark.long
RULES = "allow: [{from: all, ports: [%d, icmp]}]"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return programs.launcher(programs.install(NEWEST, tmp_path_factory.mktemp("release")))


@pytest.fixture
def world():
    with make_world() as made:
        yield made


def apply_rules(admin, port, *members):
    admin.call("rules-apply", mesh="home", text=RULES % port, replace=True)
    wait_for_rules(port, *members)


def wait_for_rules(port, *members):
    def first_lines():
        texts = (each.call("rules", mesh="home")["text"] or "" for each in members)
        return [text.partition("\n")[0] for text in texts]

    wait_for_value("the rules", first_lines, [RULES % port] * len(members), 20)


def preview(node, **when):
    """The preview of a recovery, or the code of its refusal."""
    try:
        return node.call("recover", mesh="home", node="laptop", **when)
    except LocalError as error:
        return error.problem.code


def quiet_time(node):
    """Wait for a past second that this node's journal covers, and since which the laptop has signed nothing."""
    last = None

    def undone():
        nonlocal last
        last = preview(node, since=2)
        return last if isinstance(last, str) else last["undone"]

    wait_for_value("what a recovery would undo", undone, [], 20)
    return last["time"]


def recover(node, laptop, since):
    (root_key,) = laptop.host.folder.glob("state/meshes/*/root.key")
    return node.call("recover", mesh="home", node="laptop", time=since, root=root_key.read_text().strip())


def test_a_member_of_the_release_enforces_a_recovery_and_is_named_by_it(world, release):
    laptop, web, old, thief = (Node(world.host(name), world.wireguard()) for name in ("laptop", "web", "old", "thief"))
    all_at_once([laptop.start, web.start, thief.start, lambda: old.start(*release)])
    form_mesh([laptop, web, old], "home")
    wait_until_all_alive([laptop, web, old], "home")
    apply_rules(laptop, 80, web, old)
    theft = quiet_time(web)

    for port in (22, 23):
        apply_rules(laptop, port, web, old)
    thief.call("join-mesh", token=laptop.call("invite", mesh="home")["token"])
    address = old.address("home")
    wait_for("the thief reaches old", lambda: thief.pings(address), 30)

    (warning,) = recover(web, laptop, theft)["warnings"]
    assert warning["code"] == "old-version"
    assert warning["message"].endswith(": old")
    wait_until_all_alive([web, old], "home")
    wait_for_rules(80, old)
    wait_for_value("the tunnels of old", lambda: len(old.wireguard_peers()), 1, 30)
    assert [node.pings(address) for node in (laptop, thief)] == [False, False]

    old.stop()
    old.start(*release)
    wait_until_all_alive([web, old], "home")
    wait_for_rules(80, old)
    apply_rules(web, 443, old)
    wait_for("web reaches old", lambda: web.pings(address), 30)


def test_a_state_with_a_journal_opens_after_a_rollback_and_after_the_next_upgrade(world, release):
    laptop, web = nodes = [Node(world.host(name), "dry-run") for name in ("laptop", "web")]
    all_at_once(node.start for node in nodes)
    form_mesh(nodes, "home")
    for port in (22, 23, 80):
        apply_rules(laptop, port, web)
    before_rollback = quiet_time(web)

    def restart(*version):
        web.stop()
        web.start(*version)
        wait_until_all_alive(nodes, "home")
        assert not list(web.host.folder.glob("state/*damaged*"))
        assert not {"database-damaged", "documents-lost"} & set(web.problems())

    restart(*release)
    wait_for_rules(80, web)
    restart()
    assert preview(web, time=before_rollback)["undone"] == [], "the release has dropped nothing, so the journal stays"

    # The release deletes the replaced rules, which the journal then lacks.
    restart(*release)
    for port in (24, 443):
        apply_rules(laptop, port, web)
    restart()
    wait_for_rules(443, web)
    assert preview(web, time=before_rollback) == "journal-too-short"

    theft = quiet_time(web)
    for port in (22, 23):
        apply_rules(laptop, port, web)
    recover(web, laptop, theft)
    wait_for_rules(443, web)

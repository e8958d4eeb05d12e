"""Today's program understands the alerts, services, exit exceptions and guests that a release has stored, and their
backups. Releases have these since release 10; `homelab.py` makes them."""

import json
from copy import deepcopy

import pytest
from click.testing import CliRunner

from actors.control.reports.queries import QUERIES, Query
from scenarios.simulated.simulation import Host
from smeg.cli.main import main
from smeg.edges.disk.mesh_folder import MeshFolder
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, wait_for_value
from tests.released import homelab
from tests.released.comparing import holds, lacking_in_answers
from tests.released.folders import get_state, put_state
from tests.released.kept import RELEASES, newest_first, since
from tests.released.network import PASSPHRASE
from tests.released.reopening import reopened

pytestmark = pytest.mark.slow


@pytest.fixture(params=newest_first(10))
def release(request):
    return request.param


@pytest.fixture
def recorded(release):
    return RELEASES[release]["homelab"]


@pytest.fixture
def world():
    """Each test has hosts of its own."""
    with make_world() as made:
        yield made


def settings(host):
    """A daemon's answers to `homelab.KNOWN`."""
    query = Query(host.dashboard, host.runtime.now(), host.runtime.wall())
    queries = {command.name: answer for command, answer in QUERIES.items()}
    return {command: queries[command](query, arguments) for command, arguments in homelab.KNOWN}


def without_service_copies(answers):
    """1.9.0 also showed the address of a service among the permissions of its providers."""
    copies = {f"{each['address']}/32" for each in answers["shares"]["service_addresses"]}
    shown = deepcopy(answers)
    for rights in (row["rights"] for row in shown["members"]["members"]):
        rights["prefixes"] = [prefix for prefix in rights["prefixes"] if prefix not in copies]
    return shown


def check_settings(hosts, recorded):
    for name, before in recorded["settings"].items():
        assert homelab.lasting(settings(hosts[name])) == homelab.lasting(without_service_copies(before)), name
    assert all(recorded["names"].values())
    assert {question: hosts["hub"].answer(*question.split()) for question in recorded["names"]} == recorded["names"]


def restored(backup, folder):
    folder.mkdir()
    (folder / "backup").write_bytes(bytes.fromhex(backup))
    (folder / "passphrase").write_text(PASSPHRASE)
    (folder / "node.yaml").write_text(f"stateDir: {folder}/state\n")
    options = ["--passphrase-file", f"{folder}/passphrase", "--config", f"{folder}/node.yaml"]
    done = CliRunner().invoke(main, ["restore", f"{folder}/backup", *options])
    assert done.exit_code == 0, done.output
    return get_state(folder / "state")


def test_services_exceptions_and_guests_are_as_before(recorded, tmp_path):
    with reopened(recorded["states"], tmp_path, recorded["wall"]) as hosts:
        check_settings(hosts, recorded)


def test_the_backups_restore_them(release, recorded, tmp_path):
    expected = deepcopy(recorded)
    if release == 10:  # Its backups have only the id of a user, which may be somebody else's on another host.
        expected["settings"]["laptop"]["exits"]["exceptions"].remove("user:65534")
    states = {name: restored(backup, tmp_path / f"new-{name}") for name, backup in recorded["backups"].items()}
    with reopened(states, tmp_path, recorded["wall"]) as hosts:
        check_settings(hosts, expected)


def test_an_unused_token_admits_a_guest(recorded, tmp_path):
    with reopened(recorded["states"], tmp_path, recorded["wall"]) as hosts:
        hub = hosts["hub"]
        newcomer = Host(hub.world, len(hosts) + 1)
        newcomer.runtime.wall_error = hub.runtime.wall_error
        newcomer.start()
        hub.world.run(1)
        newcomer.ask("join-mesh", token=recorded["guest_token"])
        hub.world.run(10)
        (row,) = (row for row in settings(hub)["members"]["members"] if row["name"] == newcomer.name)
    assert (row["owner"], "guest" in row["tags"]) == ("priya", True)


def test_a_device_keeps_the_admin_who_has_added_and_enabled_it(recorded, tmp_path):
    put_state(recorded["states"]["web"], tmp_path / "state")
    folder = MeshFolder(next((tmp_path / "state/meshes").iterdir()))
    before = json.loads((folder.path / "mesh.json").read_bytes())
    assert all(field in str(before) for field in ("key_made", "last_enabled"))
    folder.commit(folder.describe(folder.load()[0]))
    assert holds(json.loads((folder.path / "mesh.json").read_bytes()), before)


def test_a_webhook_keeps_its_options_and_what_it_was_told(recorded, world):
    laptop = Node(world.host("laptop"), "dry-run", role="client")
    put_state(recorded["states"]["laptop"], laptop.host.folder / "state")
    laptop.start()

    def lasting(webhooks):
        return [
            [row[field] for field in ("host", "format", "after", "watch", "ignore")]
            + [sorted(each["name"] for each in row[field] if each["reported"]) for field in ("watched", "services")]
            for row in webhooks
        ]

    before = lasting(recorded["webhooks"])
    assert before[0][-2:] == [["visitor"], ["git"]]
    wait_for_value("the webhook", lambda: lasting(laptop.ask_in_process("notify", "list")["webhooks"]), before, 30)


@pytest.mark.long
def test_commands_keep_their_exit_statuses_and_fields(world):
    need("nft", "dig")
    today = homelab.play(homelab.make(world))["answers"]
    for release in since(10):
        # That is no field, but a name in the rules, which inviting a guest no longer changes.
        expected = ["rules status: [].owner_ids.user:priya is missing"] if release == 10 else []
        assert lacking_in_answers(today, RELEASES[release]["homelab"]["answers"]) == expected

"""Today's program understands the reaches, bridges, options of services, order of sites and backups with settings that
a release has stored. Releases have these since release 11; `agency.py` makes them."""

import pytest

from actors.control.reports.queries import QUERIES, Query
from tests.daemons.fresh import fresh
from tests.daemons.webhooks import Webhook
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for
from tests.released import agency
from tests.released.comparing import holds, lacking_in_answers
from tests.released.folders import get_state, put_state
from tests.released.kept import RELEASES, newest_first, since
from tests.released.network import PASSPHRASE, Node
from tests.released.reopening import reopened

pytestmark = pytest.mark.slow


@pytest.fixture(params=newest_first(11))
def recorded(request):
    return RELEASES[request.param]["agency"]


@pytest.fixture
def world():
    """Each test has hosts of its own."""
    with make_world() as made:
        yield made


def settings(host):
    queries = {command.name: answer for command, answer in QUERIES.items()}

    def ask(command, **arguments):
        if command not in queries:
            return host.ask(command, **arguments)
        return queries[command](Query(host.dashboard, host.runtime.now(), host.runtime.wall()), arguments)

    return agency.settings(ask)


def check_settings(states, recorded, folder):
    with reopened({name: states[name] for name in agency.ONLINE}, folder, recorded["wall"]) as hosts:
        for name, before in recorded["settings"].items():
            today = settings(hosts[name])
            assert agency.lasting(today) == agency.lasting(before), name
            entries = today["history"]["entries"]
            assert [old for old in before["history"]["entries"] if not any(holds(new, old) for new in entries)] == []
        assert all(recorded["names"].values())
        assert {each: hosts["hub"].answer(*each.split()) for each in recorded["names"]} == recorded["names"]


def test_reaches_bridges_services_sites_and_the_log_of_devices_are_as_before(recorded, tmp_path):
    check_settings(recorded["states"], recorded, tmp_path)


def restore(host, backup):
    (host.folder / "backup").write_bytes(bytes.fromhex(backup))
    (host.folder / "passphrase").write_text(PASSPHRASE)
    (host.folder / "node.yaml").write_text("stateDir: /run/home/state\n")
    host.run(["smeg-cli", "restore", "backup", "--passphrase-file", "passphrase", "--config", "node.yaml"], timeout=120)


def test_the_backups_restore_them_and_the_settings_of_the_host(recorded, world, tmp_path):
    hub, web = hosts = [fresh(world, name) for name in ("hub", "web")]
    states = dict(recorded["states"])
    for host in hosts:
        restore(host, recorded["backups"][host.name])
        states[host.name] = get_state(host.folder / "state")
    check_settings(states, recorded, tmp_path)

    assert {path: hub.run(["cat", path]).stdout for path in agency.SERVICE_FILES} == agency.SERVICE_FILES
    assert "connectionLog: false" in (web.folder / "node.yaml").read_text().splitlines()
    settings_of_web = [path for path in recorded["states"]["web"] if path.endswith(("accepted-names", "notify.json"))]
    assert len(settings_of_web) == 2
    assert [path for path in settings_of_web if states["web"].get(path) != recorded["states"]["web"][path]] == []


def test_a_webhook_gets_the_alert_that_it_was_owed(recorded, world):
    web = Node(world.host("web"), "dry-run")
    put_state(recorded["states"]["web"], web.host.folder / "state")
    webhook = Webhook(web.host)
    web.start()
    wait_for("the webhook gets a post", lambda: webhook.sources("topic"), 60)
    assert "laptop in home" in (web.host.folder / "posts").read_text()
    assert [row["direct"] for row in web.ask("notify", "list")["webhooks"]] == [True]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_commands_keep_their_exit_statuses_and_fields(world):
    need("nft", "dig")
    today = agency.play(agency.make(world))["answers"]
    for release in since(11):
        assert lacking_in_answers(today, RELEASES[release]["agency"]["answers"]) == []

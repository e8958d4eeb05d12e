"""A sender reports when a service address loses its last provider, and when it has one again."""

import json

import pytest

from actors.alerts.mesh_state import MeshState
from actors.alerts.sender import Sender
from smeg.edges.disk.alerts_file import AlertsFiles
from smeg.model.settings import service_addresses
from smeg.model.settings.settings_in_force import SettingsInForce
from smeg.util.replacing import replace
from tests.alerts.simulated_senders import MESH, plug_in, restart, unplug
from tests.helpers.simulated_service import Wiki

pytestmark = pytest.mark.slow

DOWN = ("wiki", "offline")
BACK = ("wiki", "online")


@pytest.fixture
def home(tmp_path):
    return Wiki(tmp_path)


def heard(home):
    return [change for change in home.webhook.changes() if change[0] == "wiki"]


def fail_and_report(home):
    vps, web1, web2 = home.hosts
    vps.notify(after=10)
    web1.stop_program()
    web2.stop_program()
    home.run(30)
    assert heard(home) == [DOWN]


def test_only_the_loss_of_the_last_provider_is_reported_and_only_once(home):
    vps, web1, web2 = home.hosts
    vps.notify(after=60)
    web1.stop_program()
    home.run(100)
    web2.crash()
    home.run(59)
    assert heard(home) == []
    home.run(30)
    assert heard(home) == [DOWN]
    restart(vps)  # Now web2 seems to be alive for a moment, with its last offer.
    home.run(400)
    assert heard(home) == [DOWN]
    assert vps.ask("notify-list")["webhooks"][0]["services"] == [{"name": "wiki", "offline": True, "reported": True}]
    web1.start_program()
    home.run(60)
    assert heard(home) == [DOWN, BACK]


def test_the_senders_own_restart_and_outage_raise_no_alarm(home):
    vps = home.hosts[0]
    vps.notify(after=10)
    restart(vps)
    home.run(30)
    unplug(vps)
    home.run(200)
    plug_in(vps)
    home.run(400)
    assert home.webhook.changes() == []


def test_a_removed_service_is_neither_an_outage_nor_a_recovery(home):
    fail_and_report(home)
    vps = home.hosts[0]
    vps.ask("remove-name", mesh=MESH, name="wiki")
    home.run(60)
    assert json.loads(vps.file.read_bytes())["reported_services"] == []
    home.hosts[1].start_program()
    home.serve("web1")
    vps.ask("remove-name", mesh=MESH, name="wiki")
    home.run(60)
    assert heard(home) == [DOWN]


@pytest.mark.also_quick
def test_another_provider_ends_the_outage_also_for_a_sender_that_is_no_admin(home):
    _, web1, web2 = home.hosts
    web1.notify(after=10)
    web1.stop_program()
    web2.stop_program()
    home.run(30)
    home.serve("vps")
    home.run(60)
    assert home.webhook.changes("web1") == [DOWN, BACK]


def test_a_recovery_stays_owed_while_only_the_record_of_a_change_has_arrived(home):
    fail_and_report(home)
    vps = home.hosts[0]
    view = vps.dashboard.find(MESH)
    documents = {
        key: document
        for key, document in view.facts.settings.documents.items()
        if getattr(document, "setting", "") not in service_addresses.SETTINGS
    }
    settings = SettingsInForce(home.mesh, documents, view.facts.settings.clock)
    assert not settings.service_addresses
    facts = replace(view.snapshot, facts=replace(view.facts, settings=settings))
    saved, _ = AlertsFiles(vps.state_dir).load(home.mesh)
    sender = Sender(
        saved.added, saved, MeshState(MESH, vps.key, facts, view.liveness, is_isolated=False, wall=0), now=0
    )
    assert sender.saved.reported_services == {"wiki"}


def test_with_watch_only_the_services_of_watched_members_count(home):
    vps, web1, _ = home.hosts
    assert [each["name"] for each in vps.notify(watch=["web1"])["webhook"]["services"]] == ["wiki"]
    assert web1.notify(watch=["vps"])["webhook"]["services"] == []


def test_a_file_from_before_services_still_opens(home):
    vps = home.hosts[0]
    vps.notify()
    contents = json.loads(vps.file.read_bytes())
    del contents["reported_services"]
    vps.file.write_text(json.dumps(contents))
    restart(vps)
    assert vps.codes() == []
    assert vps.watched() == ["web1", "web2"]


def test_a_service_stays_watched_when_its_watched_provider_is_evicted(home):
    vps = home.hosts[0]
    home.serve("web1")
    vps.notify(watch=["web1"], after=10)
    (warning,) = vps.ask("evict", mesh=MESH, node="web1")["warnings"]
    assert warning["code"] == "stale-name", "its address stays in the mesh, so no subnet is lost"
    home.run(30)
    assert heard(home) == [DOWN]

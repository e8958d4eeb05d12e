"""`history` says who has changed a device, and says the same on every admin."""

import pytest

from smeg.documents.keys import wireguard_text
from smeg.model.devices import device_log
from tests.access.company import Company

pytestmark = pytest.mark.slow
ADD = "--peer", "host3", "--endpoint", "192.0.2.1"


@pytest.fixture
def hosts():
    """Two admins and a peer."""
    world = Company(3)
    first, second, peer = world.hosts
    world.hire(second)
    world.hire(peer)
    first.does("admin", "add", second.name)
    return world.hosts


def lines(host):
    rows = [row for row in host.shows("history")["entries"] if row["what"].startswith("device-")]
    return [(row["by"], row["what"].removeprefix("device-"), row["subject"], row["summary"]) for row in rows]


def test_every_change_has_one_line_that_outlasts_the_device_and_restarts(hosts, tmp_path):
    first, second, peer = hosts
    began = peer.runtime.wall()
    first.does("device", "add", "phone", *ADD)
    second.does("device", "disable", "phone")
    second.does("device", "disable", "phone")
    peer.restart()
    peer.world.run(30)
    first.does("device", "enable", "phone")
    second.does("device", "renew", "phone")
    peer.shows("device", "disable", "phone")
    peer.shows("device", "enable", "phone")
    peer.does("device", "remove", "phone")
    for host in hosts:
        host.restart()
    peer.world.run(700)

    assert lines(first) == [
        ("host1", "added", "phone", "according to host3"),
        ("host2", "disabled", "phone", "according to host3"),
        ("host1", "enabled", "phone", "according to host3"),
        ("host2", "renewed", "phone", "according to host3"),
        ("host3", "disabled", "phone", ""),
        ("host3", "enabled", "phone", ""),
        ("host3", "removed", "phone", ""),
    ]
    history = first.shows("history", "--export", str(tmp_path / "file"))
    assert all(began <= row["at"] < began + 100 for row in history["entries"] if row["what"].startswith("device-"))
    assert (history["missing"], bool(history["listed"])) == (0, True)
    assert second.shows("history")["entries"] == history["entries"]
    assert peer.shows("history", "--verify", str(tmp_path / "file"))["entries"] == history["entries"]


def test_an_admins_removal_has_one_line_with_that_admin(hosts):
    first, second, peer = hosts
    peer.do("add-static", name="phone", wireguard=wireguard_text(b"p" * 32))
    peer.add_device("tablet")
    second.does("device", "remove", "phone")
    first.do("ask-peer", node=peer.name, name="delete-static", arguments={"mesh": "demo", "name": "tablet"})
    peer.world.run(3)
    assert [line[:3] for line in lines(second)] == [
        ("host3", "added", "phone"),
        ("host3", "added", "tablet"),
        ("host2", "evicted", "phone"),
        ("host1", "removed", "tablet"),
    ]


def test_only_a_revocation_shows_as_no_tags(hosts):
    first, second, _ = hosts

    def tag_lines():
        return [row["summary"] for row in second.shows("history")["entries"] if row["what"] == "tags-changed"]

    first.does("device", "add", "phone", "--tag", "family", *ADD)
    for admin in (second, first):
        admin.does("device", "renew", "phone")
    assert set(tag_lines()) == {"tags: family", "tags moved to its new key"}
    first.do("grant", node="phone", tags=["family"], revoke=True)
    first.world.run(3)
    assert tag_lines().count("no tags") == 1


def test_a_restored_peer_continues_its_log(hosts):
    first, _, peer = hosts
    peer.add_device("phone")
    backup = peer.disk.copy()
    peer.does("device", "disable", "phone")
    peer.restore(backup)
    peer.world.run(60)
    peer.does("device", "enable", "phone")
    assert [what for _, what, *_ in lines(first)] == ["added", "disabled", "enabled"]


def test_the_details_supply_the_admins_commands_that_the_log_lacks(hosts, monkeypatch):
    first, second, _ = hosts
    for name in ("phone", "tablet"):
        first.does("device", "add", name, *ADD)
    second.does("device", "renew", "tablet")
    monkeypatch.setattr(device_log, "LABELS", ())
    assert [line[:3] for line in lines(first)] == [("host1", "added", "phone"), ("host2", "renewed", "tablet")]
